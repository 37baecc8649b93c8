/* Merges, splits and regrouping in the engine. The simulation mixes them with deaths, partial passes, restarts, checkpoints and
 * compaction. Each restart checks engine_verify and the checksum. Once the pass has finished:
 *   G1 two letters share a cause exactly if a naive model of the rules says so;
 *   G2 no letter's time of death or fence order has changed, and the death totals add up to the number of deaths. */
#define RIG_CHECKPOINTS 5
#define RIG_SEGMENT_BYTES LOG_SEGMENT_BYTES_MIN
#include "topology_rig.h"

#include "engine/inspect/causes/regroup.h"
#include "engine/letter_leases.h"
#include "engine/store/append.h"
#include "engine/store/transition.h"
#include "sources/runner/batch.h"

enum { SEEDS = 6, STEPS = 200, CLASSES = 4, COUNTRIES = 3, QUEUES = 3, NOT_MERGED = -1 };

static const struct act ann = {.actor = {(const uint8_t *)"ann", 3}};
/* They keep their letters, move them to one queue, and copy them to two. */
static const char *const queue_names[QUEUES] = {"plain", "moving", "copying"};
static const char *const class_names[CLASSES] = {"Alpha", "Beta", "Gamma", "Delta"};
static const char *const payloads[COUNTRIES] = {"{}", "{\"country\":\"BR\"}", "{\"country\":7}"};

static struct rig rig;

static void begin(void) {
    topology_begin(&rig);
    exchange(&rig, "dlx", EXCHANGE_FANOUT);
    declare(&rig, "plain", NULL);
    declare(&rig, "moving",
            "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"dlq\"}");
    declare(&rig, "copying", "{\"x-dead-letter-exchange\":\"dlx\"}");
    declare(&rig, "dlq", NULL);
    declare(&rig, "left", NULL);
    declare(&rig, "right", NULL);
    bind(&rig, "dlx", "left", "", NULL);
    bind(&rig, "dlx", "right", "", NULL);
}

static uint64_t die(const char *queue, const char *class, const char *payload) {
    const struct rig_death d = {.queue = queue,
                                .class = class,
                                .error = "failed",
                                .payload = payload,
                                .version = "1.0",
                                .permanent = true};
    uint64_t id;
    rig_die(&rig, &d, 1, &id);
    return id;
}

static const struct slot *slot_of(uint64_t id) {
    return slot_at(&rig.engine->st, slot_find(&rig.engine->st, id));
}

static const struct letter *letter_of(uint64_t id) {
    return slot_letter(&rig.engine->st, slot_of(id));
}

static uint64_t key_of(uint64_t id) {
    return group_at(&rig.engine->st, letter_of(id)->group)->image.key;
}

static struct group_view cause(uint64_t key) {
    struct group_view g = {0};
    CHECK(engine_group(rig.engine, rig.now, key, &g) == OK);
    return g;
}

static enum err change(uint64_t key, struct group_change c) {
    const enum err e = engine_group_change(rig.engine, rig.now, key, &c, &ann);
    rig_commit(&rig);
    return e;
}

static enum err merge(uint64_t key, uint64_t target) {
    return change(key, (struct group_change){.has_merge = true, .merge_into = target});
}

static enum err split(uint64_t key, const char *field) {
    return change(key, (struct group_change){.has_split = true, .split_by = s(field)});
}

static void regroup(const char *queue) {
    CHECK(engine_regroup(rig.engine, rig.now, s(queue), &ann, &(uint64_t){0}) == OK);
}

static void finish_pass(void) {
    while (engine_regroup_step(rig.engine, rig.now))
        rig_commit(&rig);
    rig_commit(&rig);
    CHECK(!rig.engine->st.may_regroup);
}

static void tick(void) {
    while (engine_tick(rig.engine, rig.now) <= rig.now)
        rig_commit(&rig);
}

/* -- the simulation ---------------------------------------------------------------------------- */

enum control { NONE, UNMODELLED_MERGE, UNMODELLED_DEATH };

static struct world {
    struct rng rng;
    struct model_cause {
        uint64_t key; /* 0 until its first death */
        int merged_into;
        bool is_split;
    } causes[QUEUES][CLASSES];
    struct model_letter {
        uint64_t id, dead_seq;
        int64_t died_at;
        int queue, class, country;
    } letters[STEPS];
    size_t count;
    const char *violated;
} w;

static struct { unsigned merges, splits, undos, interrupted, compacted; } coverage;

static int below(int n) {
    return (int)rng_below(&w.rng, (uint64_t)n);
}

static int model_cause_of(const struct model_letter *l) {
    int class = l->class;
    while (w.causes[l->queue][class].merged_into != NOT_MERGED)
        class = w.causes[l->queue][class].merged_into;
    const int part = w.causes[l->queue][class].is_split ? l->country : 0;
    return (l->queue * CLASSES + class) * COUNTRIES + part;
}

static void check_model(void) {
    const struct engine_state *st = &rig.engine->st;
    finish_pass();
    for (const struct model_letter *a = w.letters; a < w.letters + w.count; a++) {
        for (const struct model_letter *b = w.letters; b < a; b++)
            if ((key_of(a->id) == key_of(b->id)) != (model_cause_of(a) == model_cause_of(b)))
                w.violated = "G1";
        const struct slot *copy = copy_next(st, slot_of(a->id));
        if ((copy != NULL) != (a->queue == 2) || (copy && key_of(copy->id) != key_of(a->id)))
            w.violated = "G1";
        if (letter_of(a->id)->died_at != a->died_at || letter_of(a->id)->dead_seq != a->dead_seq)
            w.violated = "G2";
    }
    uint64_t deaths = 0;
    for (const struct group *g = NULL; (g = group_next_in(st, NULL, g));)
        deaths += g->image.source.n == 0 ? g->image.total : 0;
    if (deaths != w.count)
        w.violated = "G2";
}

static void step_die(int queue, int class) {
    struct model_letter *l = &w.letters[w.count++];
    *l = (struct model_letter){.queue = queue, .class = class, .country = below(COUNTRIES)};
    l->id = die(queue_names[queue], class_names[class], payloads[l->country]);
    l->died_at = letter_of(l->id)->died_at;
    l->dead_seq = letter_of(l->id)->dead_seq;
    if (w.causes[queue][class].key == 0)
        w.causes[queue][class].key = key_of(l->id);
}

static void step_decide(int queue, int class, enum control control) {
    struct model_cause *c = &w.causes[queue][class];
    const int target = below(CLASSES);
    if (c->merged_into != NOT_MERGED) {
        CHECK(merge(c->key, 0) == OK);
        c->merged_into = NOT_MERGED;
        coverage.undos++;
    } else if (c->is_split || below(3) == 0) {
        if (split(c->key, c->is_split ? NULL : "payload.country") == OK) {
            c->is_split = !c->is_split;
            coverage.splits++;
        }
    } else if (w.causes[queue][target].key && merge(c->key, w.causes[queue][target].key) == OK) {
        c->merged_into = control == UNMODELLED_MERGE ? NOT_MERGED : target;
        coverage.merges++;
    }
}

/* Writes garbage until compaction has removed the oldest segment. */
static void compact(void) {
    static const uint8_t garbage[30000];
    const struct message_new m = {.payload = span_of(garbage, sizeof garbage), .ttl_ms = -1};
    const uint64_t oldest = log_oldest(rig.log);
    for (int i = 0; i < 300 && log_oldest(rig.log) == oldest; i++) {
        CHECK(engine_enqueue(rig.engine, rig.now, s("churn"), &m, 1, &(struct enqueued){0}) == OK);
        CHECK(engine_queue_delete(rig.engine, rig.now, s("churn"), true, &ann) == OK);
        tick();
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
    }
    coverage.compacted += log_oldest(rig.log) > oldest;
}

static const char *simulate(uint64_t seed, enum control control) {
    w = (struct world){0};
    rng_seed(&w.rng, seed);
    for (int i = 0; i < QUEUES * CLASSES; i++)
        w.causes[i / CLASSES][i % CLASSES].merged_into = NOT_MERGED;
    begin();
    if (control == UNMODELLED_DEATH)
        (void)die("plain", "Other", "{}");
    for (int step = 0; step < STEPS && w.violated == NULL; step++) {
        const int queue = below(QUEUES), class = below(CLASSES), action = below(100);
        rig.now += below(3);
        if (action < 50 || w.causes[queue][class].key == 0) {
            step_die(queue, class);
        } else if (action < 75) {
            step_decide(queue, class, control);
        } else if (action < 79) {
            regroup(queue_names[queue]);
        } else if (action < 86) {
            (void)engine_regroup_step(rig.engine, rig.now);
        } else if (action < 92) {
            coverage.interrupted += rig.engine->st.may_regroup;
            topology_restart(&rig);
        } else if (action < 95) {
            compact();
        } else {
            check_model();
        }
    }
    topology_restart(&rig);
    check_model();
    rig_end(&rig);
    return w.violated;
}

static void rules_hold_through_restarts_and_compaction(void) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        const char *violated = simulate(seed, NONE);
        if (violated != NULL)
            printf("# seed %llu violates %s\n", (unsigned long long)seed, violated);
        CHECK(violated == NULL);
    }
    CHECK(coverage.merges && coverage.splits && coverage.undos && coverage.interrupted);
    CHECK(coverage.compacted > 0 && rig_checkpoint_starts > 0);
}

static void each_check_has_a_negative_control(void) {
    CHECK(span_equal_str(s(simulate(1, UNMODELLED_MERGE)), "G1"));
    CHECK(span_equal_str(s(simulate(1, UNMODELLED_DEATH)), "G2"));
}

/* -- scenarios --------------------------------------------------------------------------------- */

static void finish_upgrade(void) {
    while (engine_upgrade_letters(rig.engine, rig.now))
        rig_commit(&rig);
    rig_commit(&rig);
    CHECK(!rig.engine->is_upgrading_causes);
}

static uint64_t die_with(const char *error, const char *fingerprint) {
    const struct rig_death d = {.queue = "plain",
                                .class = "HTTPError",
                                .error = error,
                                .fingerprint = fingerprint,
                                .permanent = true};
    uint64_t id;
    rig_die(&rig, &d, 1, &id);
    return id;
}

/* Stores letters with two errors in one cause that has a key of version 1, and restarts. Returns that key. */
static uint64_t store_outdated_cause(const char *name, uint64_t *ids, size_t count) {
    const struct group *g = group_at(&rig.engine->st, letter_of(die_with("x", name))->group);
    struct record_group image = g->image;
    image.is_explicit = false;
    emit_group(rig.engine, &image);
    for (size_t i = 0; i < count; i++, rig.now++)
        ids[i] = die_with(i % 2 ? "503 Service Unavailable" : "404 Not Found", NULL);
    for (size_t i = 0; i < count; i++) {
        struct record_state r = change_of(rig.engine, slot_of(ids[i]), rig.now, EVENT_NONE);
        struct any_record gone = {RECORD_GROUP_GONE, .number = r.image.letter.group};
        r.image.letter.group = g->number;
        log_frame_begin(rig.log, state_bytes(&r) + record_bytes(&gone));
        append_state(rig.engine, &r);
        if (i + 2 >= count) /* the last letter of its current key */
            append_record(rig.engine, &gone);
        log_frame_end(rig.log);
    }
    rig_commit(&rig);
    topology_restart(&rig);
    return image.key;
}

static void an_upgrade_is_bounded_resumes_and_happens_once(void) {
    begin();
    uint64_t ids[120];
    const uint64_t old = store_outdated_cause("old", ids, 120);
    CHECK(change(old, (struct group_change){.has_owner = true, .owner = s("bob")}) == OK);
    CHECK(engine_upgrade_letters(rig.engine, rig.now));
    CHECK(cause(old).count > 1 && cause(old).count < 121);
    rig_commit(&rig);
    topology_restart(&rig);
    finish_upgrade();
    CHECK(cause(old).count == 1 && cause(old).rules->successor_count == 2);
    for (size_t i = 0; i < 2; i++)
        CHECK(cause(key_of(ids[i])).count == 60 &&
              span_equal_str(cause(key_of(ids[i])).owner, "bob"));
    CHECK_EQ(key_of(die_with("404 Not Found", NULL)), key_of(ids[0]));
    topology_restart(&rig);
    CHECK(!engine_upgrade_letters(rig.engine, rig.now) && log_unsynced_bytes(rig.log) == 0);
    rig_end(&rig);
}

static void a_mute_does_not_spread_to_a_cause_that_gets_the_same_key(void) {
    begin();
    uint64_t muted_id, open_id;
    const uint64_t muted = store_outdated_cause("muted", &muted_id, 1);
    CHECK(change(muted, (struct group_change){.has_muted = true, .is_muted = true}) == OK);
    (void)store_outdated_cause("open", &open_id, 1);
    finish_upgrade();
    const uint64_t later = key_of(die_with("404 Not Found", NULL));
    CHECK(later == key_of(open_id) && !cause(later).rules->is_muted);
    CHECK(key_of(muted_id) == muted && cause(muted).rules->is_muted);
    rig_end(&rig);
}

static void a_merge_of_fingerprints_needs_no_upgrade(void) {
    begin();
    CHECK(merge(key_of(die_with("x", "one")), key_of(die_with("x", "two"))) == OK);
    finish_pass();
    topology_restart(&rig);
    CHECK(!engine_upgrade_letters(rig.engine, rig.now) && log_unsynced_bytes(rig.log) == 0);
    rig_end(&rig);
}

static void a_pass_is_bounded_and_resumes_after_a_restart(void) {
    begin();
    uint64_t ids[120];
    rig_die(&rig, &(struct rig_death){.queue = "plain", .class = "Alpha", .permanent = true}, 120,
            ids);
    const uint64_t target = key_of(die("plain", "Beta", "{}"));
    CHECK(merge(key_of(ids[0]), target) == OK);
    CHECK(engine_regroup_step(rig.engine, rig.now));
    CHECK(cause(target).count > 1 && cause(target).count < 121);
    topology_restart(&rig);
    finish_pass();
    CHECK_EQ(cause(target).count, 121);
    rig_end(&rig);
}

static void a_moved_letter_keeps_its_lease_and_its_job(void) {
    begin();
    const uint64_t leased = die("plain", "Alpha", "{}"), selected = die("plain", "Alpha", "{}");
    const uint64_t last = die("plain", "Alpha", "{}"), target = key_of(die("plain", "Beta", "{}"));
    const struct claim claim = {.count = 1, .bytes_max = SIZE_MAX};
    CHECK(engine_claim_letters(rig.engine, rig.now, s("plain"), &claim, &(uint64_t){0},
                               &(size_t){0}) == OK);
    const struct job_new redrive = {.kind = JOB_REDRIVE,
                                    .queue = s("plain"),
                                    .filter = s("error:Alpha"),
                                    .rate_milli = 1000,
                                    .stop_if_ppm = STOP_NEVER};
    uint32_t job;
    CHECK(engine_job_start(rig.engine, rig.now, &redrive, &job) == OK);
    tick();
    CHECK(merge(key_of(last), target) == OK);
    finish_pass();
    CHECK(key_of(leased) == target && key_of(last) == target);
    CHECK(letter_lease_of(&rig.engine->st, slot_of(leased)).token != 0);
    for (int second = 0; second < 3; second++, rig.now += 1000)
        tick();
    CHECK(slot_of(selected)->state == STATE_PENDING && slot_of(last)->state == STATE_PENDING);
    CHECK_EQ(cause(target).count, 2);
    rig_end(&rig);
}

static void causes_with_decisions_are_not_evicted(void) {
    begin();
    uint64_t keys[CLASSES], ids[CLASSES];
    for (int i = 0; i < CLASSES; i++, rig.now++) {
        ids[i] = die("plain", class_names[i], "{}");
        keys[i] = key_of(ids[i]);
    }
    const uint64_t undecided = die("plain", "Other", "{}"), evicted = key_of(undecided);
    CHECK(merge(keys[0], keys[1]) == OK && split(keys[2], "payload.country") == OK);
    CHECK(change(keys[3], (struct group_change){.has_muted = true, .is_muted = true}) == OK);
    const struct job_new purge = {.kind = JOB_PURGE, .queue = s("plain")};
    CHECK(engine_job_start(rig.engine, rig.now, &purge, &(uint32_t){0}) == OK);
    tick();
    const uint32_t filler = LIMIT_GROUPS - rig.engine->st.live_groups;
    rig.engine->st.live_groups += filler; /* as if the table were full */
    (void)die("plain", "New", "{}");
    (void)die("plain", "Newer", "{}");
    rig.engine->st.live_groups -= filler;
    CHECK(cause_primary(&rig.engine->st, evicted) == NULL);
    for (int i = 0; i < CLASSES; i++)
        CHECK(cause_primary(&rig.engine->st, keys[i]) != NULL);
    rig_end(&rig);
}

/* Stores one dead letter for each payload, in one batch. */
static void collect(struct source_batch *batch) {
    for (int i = 0; i < COUNTRIES; i++) {
        struct source_record r = {
            .value = s(payloads[i]), .origin = SOURCE_ORIGIN_UNKNOWN, .is_dead = true};
        r.origin.topic = s("orders");
        source_batch_add(batch, &r);
    }
    (void)source_batch_seal(batch);
    CHECK(engine_source_store(rig.engine, rig.now, s("orders"), &batch->intake) == OK);
    source_batch_clear(batch);
}

static void a_split_applies_to_each_letter_of_a_collected_batch(void) {
    begin();
    const struct source_put put = {.name = s("orders"), .definition = s("{}")};
    CHECK(engine_source_put(rig.engine, rig.now, &put, &ann) == OK);
    static const struct source_config config = {.url = "kafka://broker"};
    struct source_batch batch;
    source_batch_init(&batch, &config, engine_source_limits(rig.engine), 1000);
    collect(&batch);
    const uint64_t key = key_of(first_id(&rig, "orders", STATE_DEAD));
    CHECK(cause(key).count == COUNTRIES && split(key, "payload.country") == OK);
    finish_pass();
    collect(&batch);
    regroup("orders");
    const struct group_view g = cause(key);
    CHECK(g.count == 2 && g.rules->successor_count == 2);
    finish_pass();
    CHECK(cause(cause(key).rules->successors[0]).count == 2 && cause(key).count == 2);
    source_batch_release(&batch);
    rig_end(&rig);
}

int main(void) {
    RUN(rules_hold_through_restarts_and_compaction);
    RUN(each_check_has_a_negative_control);
    RUN(an_upgrade_is_bounded_resumes_and_happens_once);
    RUN(a_mute_does_not_spread_to_a_cause_that_gets_the_same_key);
    RUN(a_merge_of_fingerprints_needs_no_upgrade);
    RUN(a_pass_is_bounded_and_resumes_after_a_restart);
    RUN(a_moved_letter_keeps_its_lease_and_its_job);
    RUN(causes_with_decisions_are_not_evicted);
    RUN(a_split_applies_to_each_letter_of_a_collected_batch);
    return check_done();
}
