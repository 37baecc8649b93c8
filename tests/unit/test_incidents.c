/* The incidents of a queue, as a table. Each row is a script of steps, and the incidents that are open after it. */
#include "incident_world.h"

#define TRIAGE                                                                                     \
    .finish_ms = INT64_C(10) * MINUTE, .triage_ms = INT64_C(1440) * MINUTE, .has_dead_share = true
static const struct objectives triage = {TRIAGE, .dead_share = 0.1}, triage_zero = {TRIAGE};
static const struct objectives none = {0}, zero = {.has_dead_share = true},
                               tenth = {.has_dead_share = true, .dead_share = 0.1},
                               hourly = {.has_dead_per_hour = true, .dead_per_hour = 60},
                               finish = {.finish_ms = INT64_C(10) * MINUTE},
                               all = {.finish_ms = INT64_C(10) * MINUTE,
                                      .success_ms = INT64_C(60) * MINUTE,
                                      .has_dead_share = true};

static const struct {
    const struct objectives *objectives;
    const char *script, *expected;
} rows[] = {
    {&none, "50dA 1m", ""},

    /* Late */
    {&finish, "L", "late"},
    {&finish, "L 1m L 40m L", "late"},
    {&finish, "L 1m 6O s", "late"},
    {&finish, "L 1m 5O s", ""},
    {&finish, "L 1m dA 0O 600m", "late"}, /* I4 */
    {&finish, "L 1m 0O X", ""},
    {&finish, "L 1m X", "late"},
    {&finish, "L 1m X dA 0O", "late"},
    {&finish, "L 1m dA 0O xA", ""},
    {&finish, "dA 1m L 1m xA 0O", "late"},
    {&finish, "L 1m s 29m L", "late"},
    {&finish, "L 1m s 30m L", "(late) late"}, /* I3 */
    {&finish, "L 1m s 30m L 1m 0O s", ""},
    {&finish, "L 99m s 1m L", "(late) late"},
    {&finish, "H 5m L", "(late) late+"},
    {&finish, "H 9m H 5m L 9m L 9m H 9m L", "(late) late"},
    {&finish, "H 6m L 9m H 9m L", "(late) late"},
    {&finish, "H 6m L 1m N s", "(late)"}, /* I8 */
    {&finish, "H 6m L 1m N", "(late) late"},
    {&finish, "H 6m L 1m N s 6m L", "(late) late"},
    {&finish, "H 6m L 1m F s", "late"},

    /* The subjects of late messages */
    {&finish, "EA L 6m L 1m s 600m L", "late"},
    {&finish, "EA L 6m EB L 6m EA L 6m EB L", "(late) late"},
    {&finish, "EA L 1m EB L", "(late) late+"},
    {&finish, "EA L 1m W L", "(late) late"},
    {&finish, "EA L 6m E L", "(late) late"},
    {&finish, "EA L 6m E P", "(late) late"},
    {&finish, "EA L 6m Q 6m E L", "(late) late+"},
    {&finish, "L 6m EA Q", "(late) late"},
    {&finish, "L 6m W L", "(late) late"},
    {&finish, "W L 6m W L", "late"},
    {&finish, "W L 1m W s 30m W L", "(late) late"},
    {&finish, "W L W 29m L s W 9m L", "late"},
    {&finish, "W L W 30m L s W 9m L", "(late) late"},
    {&finish, "L 6m EA L 1m F s", "(late) late"},
    {&finish, "EA L 6m W L 6m W L 1m N N s", "late"},
    {&finish, "EA L 6m EB L 6m EC L 6m ED L 6m EE L 6m EF L", "(late) (late) (late) late"}, /* I2 */
    {&finish, "B 1m s 45m B 1m s 9999m B", "late"},
    {&finish, "P 1m s 45m P 6m H", "(late) late"},
    {&finish, "EA L 6m B", "late"},
    {&triage, "dA 1440m 6m EA B", "kept:A late"},

    /* A share of 0 */
    {&zero, "dA", ""}, /* I7 */
    {&zero, "dA 1m", "dying:A"},
    {&zero, "dA xA 1m", ""},
    {&zero, "2dA 1m xA 1000s 9999m", "(dying:A)"}, /* I4 */
    {&zero, "2dA 1m 2xA", ""},
    {&zero, "dA 600m dA 1m", "dying:A"},
    {&zero, "dA 1m s 29m dA 1m", "dying:A"},
    {&zero, "dA 1m s 30m dA 1m", "(dying:A) dying:A"},
    {&zero, "dA 1m s 30m dA 1m xA", "(kept:A) dying:A"},
    {&zero, "dA 1m s 30m rA 1m", "(dying:A)"},
    {&zero, "dA 2dB 1m", "dying:B dying:A+"},
    {&zero, "dA 5m dB 1m", "dying:A dying:B+"},
    {&zero, "dA 6m dB 1m", "dying:A dying:B"},
    {&zero, "dA 3m dB 3m dC 1m", "dying:A dying:B+ dying:C"},
    {&zero, "dA 9m dB 9m dC 9m dD 9m dE 1m", "dying:A dying:B dying:C dying:*"}, /* I2 */
    {&zero, "dA dB dC dD 20m dE 1m", "dying:A dying:B+ dying:C+ dying:D+ dying:E"},
    {&zero, "dA 9m dB 9m dC dD 9m dE 1m", "dying:A dying:B dying:C dying:D+ dying:*"},
    {&zero, "dA dB dC dD dE dF dG dH dI dJ dK dL dM dN 1m",
     "dying:A dying:B+ dying:C+ dying:D+ dying:E+ dying:F+ dying:G+ dying:H+ dying:I+ dying:J+ dying:K+ dying:L+ dying:*+"},
    {&zero, "d! 1439m", "dying:!"},
    {&zero, "d! 1440m", ""},
    {&zero, "dA 1m lA 1438m", "dying:A"},
    {&zero, "dA lA 1440m", ""},

    /* Letters in other queues */
    {&zero, "dA 60m dB 1m tA tB xB", "dying:A"}, /* I8 */
    {&zero, "dA 60m dB 1m tA tB xA", "dying:B"},
    {&zero, "dA tA 9999m", "dying:A"},
    {&zero, "2dA 1m 2tA xA", "dying:A"},
    {&zero, "dA 9999m tA fA 1439m", "dying:A"},
    {&zero, "dA 9999m tA fA 1440m", "kept:A"},

    /* Surges */
    {&zero, "28pA 99dA 1m", "dying:A"},
    {&zero, "29pA 99dA 1m", "(dying:A) dying:A"},
    {&zero, "28pA 99dA 600m", "(dying:A) dying:A"},
    {&zero, "60pA 45dA 1m", "dying:A"},
    {&zero, "60pA 46dA 1m", "(dying:A) dying:A"},
    {&zero, "60pA 46dA 1m 999dA 1m", "(dying:A) dying:A"},
    {&zero, "60pA 46dA 1m 56xA", "kept:A dying:A"},
    {&zero, "dA 99m 10dA 1m", "dying:A"},
    {&zero, "dA 99m 11dA 1m", "(dying:A) dying:A"},
    {&zero, "50dA 64m 99dA 1m", "dying:A"},
    {&zero, "50dA 65m 99dA 1m", "(dying:A) dying:A"},
    {&tenth, "20dA 70pA 99dA 20m", "dying:A"},
    {&tenth, "20dA 70pA 299dA 20m", "(dying:A) dying:A"},
    {&tenth, "20dA 70pA 299dA 20m 200s zA 1m", ""},
    {&tenth, "12dA 120m 120dA 1088s 1m", "dying:A"},
    {&tenth, "12dA 120m 120dA 1087s 1m", "(dying:A) dying:A"},

    /* Acknowledged causes */
    {&zero, "dA 1m aA s 1439m", "dying:A"},
    {&zero, "dA 1m aA s 1440m", "(dying:A)"},
    {&zero, "dA 1m aA s 60m zA 1m", "(dying:A)"},
    {&zero, "aA dA 1m s 60m dA 1m", ""},
    {&zero, "aA dA 1440m dA 1m", "dying:A"},
    {&zero, "aA dA dB 1m", "dying:B"},
    {&zero, "dA 1m aB s 60m", "(dying:A)"},
    {&zero, "dA 1m aA xA zA", ""},
    {&zero, "dA 1m s 40m aA 60m dA 1m", "(dying:A)"}, /* I3 */
    {&zero, "30dA 1m s 40m aA 299dA 1m", "(dying:A)"},
    {&zero, "30dA 1m s 40m aA 300dA 1m", "(dying:A) dying:A"},
    {&zero, "dA 1m aA 60m 11dA 1m s 60m 11xA 1m", "(kept:A) dying:A"},
    {&zero, "dA 9m aA dB 9m aB dC 9m aC dD 9m dE 1m", "dying:A dying:B dying:C dying:D dying:E"},
    {&tenth, "20dA 9m aA 20dB 9m aB 20dC 9m aC 20dD 9m 20dE 1m",
     "dying:A dying:B dying:C dying:D dying:E"},
    {&all, "dA 1m aA s 60m", "dying:A silent"},
    {&all, "s 1m dA 1m aA 58m", "dying:A"},
    {&all, "s 1m dA 1m aA 59m", "dying:A silent"},
    {&tenth, "30dA 1m aA 999s 600m 299dA 1m", "dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 300dA 1m", "(dying:A) dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 300dA 1m 999s 600m 999dA 1m", "(dying:A) dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 300dA 1m 999s zA 1m", ""},
    {&tenth, "30dA 1m aA 999s 600m zA 1m", ""},
    {&tenth, "30dA 1m 999s 600m aA 299dA 1m", "kept:A"},
    {&tenth, "30dA 1m 999s 600m aA 300dA 1m", "kept:A dying:A"},
    {&tenth, "aA 200pA", ""},
    {&tenth, "aA 200pA 50dA 1m", "dying:A"},
    {&tenth, "10dA 1m aA 5dB 1m", ""},
    {&finish, "EA L aA F s 600m", "kept:A"}, /* I9 */
    {&finish, "EA L aA F s 1440m", ""},
    {&finish, "EA L aA F s zA", ""},
    {&none, "EA DB aA SB", "kept:A"},
    {&all, "EA L aA 5m 99dA 1m", "late"},
    {&all, "EA L aA 120m 99dA 1m", "late dying:A"},
    {&all, "EA L aA 1m s 40m 99dA 1m", "(late) dying:A"},

    /* Credit for the messages that await a retry */
    {&tenth, "20R 980s 4m 20dA 1m", ""},
    {&tenth, "100R 900s 4m 100dA 1m", ""},
    {&tenth, "120R 880s 4m 120dA 1m", "dying:A"},
    {&tenth, "5R 9999s 4m 30dA 1m", "dying:A"},
    {&tenth, "20R 980s 1m 0R 1m 20dA 1m", "dying:A"},
    {&tenth, "20R 980s 4m 20d? 5m", ""},
    {&hourly, "20R 60m 20dA 1m", "dying:A"},

    /* Unattended letters */
    {&tenth, "dA 9999m", ""},
    {&tenth, "30dA 1m 999s 1400m 30dA 1m", "kept:A"},
    {&tenth, "30dA 1m 999s 1441m 30dA 1m", "(kept:A) dying:A"},
    {&triage, "dA 1439m", ""},
    {&triage, "dA 1440m", "kept:A"},
    {&triage, "dA 1m s 1440m", "(kept:A)"},
    {&triage, "dA 1440m xA", ""},
    {&triage, "dA 1440m zA", ""},
    {&triage, "dA 1440m uA", ""},
    {&triage, "dA 1440m aA 1439m", "kept:A"},
    {&triage, "dA 1440m aA dA 1440m", ""},
    {&triage, "dA 1m aA 9999m", ""},
    {&triage, "dA 5m dB 1435m 5m", "kept:A kept:B+"},
    {&triage, "dA 6m dB 1434m 6m", "kept:A kept:B"},
    {&triage_zero, "dA 1m s 9999m", "(dying:A)"},

    /* One page for one problem */
    {&triage, "30dA 1m 999s 9999m", "(kept:A)"},
    {&triage, "30dA 1m 999s 1400m 30dA 1m 999s 1400m 299dA 1m", "kept:A"},
    {&triage, "30dA 1m 999s 1400m 300dA 1m", "kept:A dying:A"},
    {&triage, "30dA 1m 999s 1441m 30dA 1m", "(kept:A) dying:A"},
    {&triage, "30dA 2000m 30dA 1m", "dying:A"},
    {&triage, "30dA 1m 999s 600m 30dB 1m", "kept:A dying:B"},
    {&triage, "30d? 2m 999s 40m 30d? 2m", "(kept:?) dying:?"},
    {&triage, "EA L F dA s 600m L", "kept:A late+"},
    {&triage, "EA L F dA s 600m L F s", "kept:A"},
    {&triage, "EA L F dA s 600m EB L", "kept:A late"},
    {&triage, "EA L F dA s 600m W L", "kept:A late"},
    {&triage, "EA L F dA s 600m L 6m W L", "kept:A (late+) late"},
    {&triage, "EA L F dA s 600m L 6m EB L", "kept:A (late+) late"},
    {&triage, "EA L 60m 99dA 1m", "late dying:A+"},
    {&triage, "EA 99DB dA SB 600m 99DB", "kept:A schedule:B+"},
    {&triage_zero, "EA L 29m s dA 1m", "late dying:A+"},
    {&triage_zero, "dA 1m s 40m dA 1m", "(dying:A) dying:A"},

    /* Outages of a known cause */
    {&tenth, "aA 1m s 1m 5dA 4m 6dA 1m", ""},
    {&tenth, "aA 1m s 1m 5dA 5m 5dA 1m", ""},
    {&tenth, "aA 1m s 1m 5dA 5m 6dA", "dying:A"},
    {&tenth, "aA 1m 11R s 1m 5dA 5m 6dA", ""},
    {&tenth, "aA 1m s 1m 5dA 15m s 15m 6dA 1m", ""},
    {&tenth, "aA 1m s 1m 5dA 5m 6dA 29m s 1m 5dA 5m 6dA", "dying:A"},
    {&tenth, "aA 1m s 1m 5dA 5m 6dA 30m s 1m 5dA 5m 6dA", "(dying:A) dying:A"},
    {&triage, "EA L 11G 1m s 29m s 60m L 11G", "late"},
    {&triage, "EA L 11G 1m s 30m s 60m L 10G", "late"},
    {&triage, "EA L 11G 1m s 30m s 60m L 11G 60m L", "(late) late"},
    {&tenth, "C aA 1m 5dA 30m 6dA 1m", ""},
    {&triage, "dA 1m s 1000m dA 440m 1m s 1m 5dA 30m 6dA", "kept:A dying:A"},
    {&triage, "30dA 1m 999s 600m 5dA 5m 6dA 1m", "kept:A"},
    {&triage, "30dA 1m 999s 600m s 1m 5dA 5m 6dA 1m", "kept:A dying:A"},

    /* Muted causes */
    {&triage, "uA 20dA 1m", "dying:A"},
    {&triage, "uA 20dA dB 1m", "dying:B"},
    {&triage, "uA 20dA dB 9m 20dA 1m", "dying:B dying:A"},
    {&triage, "uA 20dA 1m 999s 1m", ""},

    /* Errors that are reported late */
    {&zero, "d? eA 1m", "dying:A"},
    {&zero, "d? 10m eA 10m", "dying:A"},
    {&zero, "dA 10m d? eA 10m", "dying:A"},
    {&zero, "dA 10m d? 2m eB 1m", "dying:A dying:B"},
    {&zero, "dA 10m d? 1m", "dying:A dying:?"},

    /* A share above 0 */
    {&tenth, "20dA 80s 1m", ""},
    {&tenth, "20dA 80s 1m dA 4s 1m", "dying:A"},
    {&tenth, "1000s 1m 12dA 1m", "dying:A"},
    {&tenth, "5dA 9dB 1m", "dying:B"},
    {&tenth, "50dA 1m 199s 1m", "dying:A"},
    {&tenth, "50dA 1m 200s 1m", "kept:A"},
    {&tenth, "50dA 1m s 29m", "dying:A"},
    {&tenth, "50dA 1m s 30m", "kept:A"},
    {&tenth, "50dA 9999m", "dying:A"},
    {&tenth, "50dA 1m 50xA", ""},
    {&tenth, "999dA 10m 11dB 1m", "dying:A"},
    {&tenth, "999dA 10m 12dB 1m", "dying:A dying:B"},
    {&tenth, "50dA 1m 50dB 1m 50dC 1m 50dD 1m", "dying:A dying:B+ dying:C+ dying:*+"},
    {&tenth, "dB dC dD dE dF dG dH dI dJ dK dL dM dN dO dP dQ dR dS dT dU dV dW dX dY dZ 3dA 1m",
     "dying:A"},

    /* Deaths per hour */
    {&tenth, "C dA 60m dA 60m dA 60m dA 60m dA 60m dA 60m dA 60m 9dA 1m", ""},
    {&tenth, "C 10dA 1m", ""},
    {&tenth, "C 11dA 30m", "dying:A"},
    {&tenth, "C 11dA 31m", "kept:A"},
    {&zero, "C dA 31m dA 1m", "(dying:A) dying:A"},
    {&hourly, "11dA 1m", ""},
    {&hourly, "12dA 1m", "dying:A"},

    /* Silent */
    {&all, "59m", ""},
    {&all, "60m", "silent"},
    {&all, "30m s 59m", ""},
    {&all, "60m s", "silent"},
    {&all, "60m s 1m", ""},
    {&all, "L 600m", "late"},
    {&all, "dA 1m s 60m", "(dying:A) silent"},
    {&all, "s 50m dA 50m dA 59m", "dying:A"},
    {&all, "s 50m dA 50m dA 60m", "dying:A silent"},
    {&all, "60m L", "silent late"},
    {&all, "99DA 60m", "schedule:A"},
    {&all, "99DA 1m s 60m", "schedule:A silent"},

    /* Schedules */
    {&none, "DA DB", "schedule:A schedule:B"},
    {&none, "DA DB SA", "schedule:B"},
    {&none, "DA UA", ""},
    {&finish, "VA 1m UA", "schedule:A"},
    {&finish, "VA 1m SA", ""},
    {&finish, "10DA", "schedule:A"},
    {&finish, "9DA 9m", ""},
    {&finish, "9DA 10m", "schedule:A"},
    {&finish, "4DA 4m 4DA 3m", ""},
    {&finish, "4DA 4m 4DA 4m 4DA", "schedule:A"},
    {&finish, "4DA 4m SA 4m 4DA 9m", ""},

    /* Pages with several kinds */
    {&all, "EA L VB dA 1m", "late schedule:B+ dying:A+"},
    {&all, "EA dA 6m L", "dying:A late+"},
    {&all, "EA dA 7m L", "dying:A late+"},
    {&all, "EA dA 1m s 31m L", "(dying:A) late"},
    {&all, "EB L dA 1m", "late dying:A"},
    {&all, "L VB dA 1m", "late schedule:B+ dying:A"},
    {&all, "VB 1m L", "schedule:B late+"},
    {&all, "L 60m VB", "late schedule:B+"},
    {&all, "L 99DB", "late schedule:B"},
    {&all, "E? 99DB d? eA 1m", "schedule:B dying:A+"},
    {&none, "EA DA DB 6m DC", "schedule:A schedule:B+ schedule:C+"},
    {&none, "EA DA DB 6m EB DC", "schedule:A schedule:B+ schedule:C"},
};

static void each_script_leaves_its_incidents(void) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct world *w = world_new(rows[i].objectives);
        struct buf text = {.max = SIZE_MAX};
        play(w, rows[i].script);
        describe(&w->state, &text);
        if (strcmp((const char *)text.p, rows[i].expected) != 0)
            printf("# \"%s\" leaves \"%s\"\n", rows[i].script, (const char *)text.p);
        CHECK(strcmp((const char *)text.p, rows[i].expected) == 0);
        buf_release(&text);
        world_free(w);
    }
}

static void only_an_incident_that_would_keep_a_letter_takes_its_next_death(void) {
    struct world *w = world_new(&zero);
    play(w, "9m dA 9m");
    CHECK(!incidents_note_repeat(&w->state, &zero, error_named('B'), START, w->facts.now));
    CHECK(!incidents_note_repeat(&w->state, &tenth, error_named('B'), 0, w->facts.now));
    CHECK(incidents_note_repeat(&w->state, &zero, error_named('B'), w->letters[0].died_at,
                                w->facts.now));
    world_free(w);
}

/* I6 */
static void old_incidents_merge_and_keep_their_letters(void) {
    struct world *w = world_new(&zero);
    for (int i = 0; i < 3 * INCIDENT_INACTIVE_MAX; i++) {
        play(w, i % 2 == 0 ? "s 40m dA 1m" : "s 40m dB 1m");
        const struct objective_incident *newest = &w->state.open[w->state.open_count - 1];
        CHECK(newest->opened_at == w->facts.now && newest->page == newest->id);
    }
    CHECK_EQ(w->state.open_count, INCIDENT_INACTIVE_MAX);
    play(w, "24xA 23xB zB");
    CHECK_EQ(w->state.open_count, 1);
    world_free(w);
}

static void outages_with_many_errors_end_no_older_page(void) {
    struct world *w = world_new(&zero);
    for (int i = 1; i <= INCIDENT_INACTIVE_MAX - 1; i++) {
        play(w, "s 40m dA dB dC dD dE dF dG dH dI dJ dK dL dM 1m");
        int pages = 0;
        for (uint32_t k = 0; k < w->state.open_count; k++)
            pages += w->state.open[k].page == w->state.open[k].id;
        CHECK_EQ(pages, i);
        CHECK(w->state.open_count <= 28);
    }
    world_free(w);
}

static void any_number_of_overdue_causes_share_a_page(void) {
    struct world *w = world_new(&triage);
    for (char name = 'A'; name <= 'Z'; name++)
        play(w, (char[]){'d', name, ' ', '9', 's', '\0'});
    play(w, "1440m 60m 60m");
    CHECK_EQ(w->state.open_count, INCIDENT_INACTIVE_MAX);
    for (uint32_t i = 0; i < w->state.open_count; i++)
        CHECK_EQ(w->state.open[i].page, w->state.open[0].id);
    world_free(w);
}

static void schedules_share_a_page_at_the_limit(void) {
    struct world *w = world_new(&none);
    for (char name = 'A'; name <= 'Z'; name++)
        play(w, (char[]){'D', name, '\0'});
    unsigned pages = 0;
    for (uint32_t i = 0; i < w->state.open_count; i++)
        pages += w->state.open[i].page == w->state.open[i].id;
    CHECK_EQ(w->state.open_count, 26);
    CHECK_EQ(pages, INCIDENT_SCHEDULE_PAGES_MAX);
    CHECK(w->state.open[25].page == w->state.open[25].id);
    world_free(w);
}

static void a_clock_that_is_set_back_delays_no_page(void) {
    struct world *w = world_new(&zero);
    play(w, "9999m dA -9000m 1m");
    CHECK_EQ(w->state.open_count, 1);
    world_free(w);
}

static void only_harm_is_worth_a_record(void) {
    struct world *w = world_new(&tenth);
    play(w, "100s dA");
    const uint64_t tolerated = incidents_digest(&w->state, &tenth);
    play(w, "4dA");
    CHECK(incidents_digest(&w->state, &tenth) == tolerated);
    play(w, "100dA");
    const uint64_t digest = incidents_digest(&w->state, &tenth);
    play(w, "100dA");
    CHECK(digest != tolerated && incidents_digest(&w->state, &tenth) == digest);
    world_free(w);
}

int main(void) {
    RUN(each_script_leaves_its_incidents);
    RUN(only_an_incident_that_would_keep_a_letter_takes_its_next_death);
    RUN(old_incidents_merge_and_keep_their_letters);
    RUN(outages_with_many_errors_end_no_older_page);
    RUN(any_number_of_overdue_causes_share_a_page);
    RUN(schedules_share_a_page_at_the_limit);
    RUN(a_clock_that_is_set_back_delays_no_page);
    RUN(only_harm_is_worth_a_record);
    return check_done();
}
