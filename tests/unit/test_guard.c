/* The guard's trials against simulated consumers, and its journal. */
#include "base/rng.h"
#include "check.h"
#include "cli/guard/journal.h"

enum { RECORDS_MAX = 300, SEEDS = 200 };

struct consumer {
    struct rng rng;
    bool is_poison[RECORDS_MAX];
    bool commits_each_record;
    size_t batch_max;     /* it crashes on a larger batch; 0: any size */
    size_t commit_min;    /* it commits only this many records at once */
    unsigned outage;      /* the number of crashes until its dependency is back */
    unsigned crash_ratio; /* it crashes on one in this many records; 0: never */
    unsigned kill_ratio;  /* the guard is restarted after one in this many steps; 0: never */

    bool is_committed[RECORDS_MAX], is_stored[RECORDS_MAX];
    unsigned crashes, stored;
};

static struct trial trial;

static bool chance(struct consumer *c, unsigned ratio) {
    return ratio > 0 && rng_below(&c->rng, ratio) == 0;
}

static bool is_settled(const struct consumer *c, size_t i) {
    return c->is_committed[i] || c->is_stored[i];
}

static void commit(struct consumer *c, size_t index) {
    uint64_t key = trial.records[index].key_hash;
    for (size_t i = 0; i < index; i++)
        CHECK(key == 0 || trial.records[i].key_hash != key || is_settled(c, i));
    CHECK(!is_settled(c, index));
    c->is_committed[index] = true;
}

static void consume(struct consumer *c) {
    size_t count = trial.offer_count, done = 0;
    bool is_up = c->crashes >= c->outage && (c->batch_max == 0 || count <= c->batch_max);
    while (is_up && done < count && !c->is_poison[trial.offer[done]] && !chance(c, c->crash_ratio))
        done++;
    enum trial_outcome outcome = TRIAL_COMMITTED;
    if (done < count)
        outcome = TRIAL_CRASHED;
    else if (count < c->commit_min)
        outcome = TRIAL_TIMED_OUT;
    if (outcome != TRIAL_COMMITTED && !c->commits_each_record)
        done = 0;
    for (size_t i = 0; i < done; i++)
        commit(c, trial.offer[i]);
    c->crashes += outcome == TRIAL_CRASHED;
    trial_report(&trial, outcome, done);
}

/* Keeps only the state that the journal has. */
static void restart(void) {
    for (size_t i = 0; i < trial.count; i++)
        trial.records[i].failed_as_control = false;
    trial_start(&trial);
}

static enum trial_phase resume(struct consumer *c) {
    for (restart(); !trial_is_over(&trial);) {
        if (trial.phase == TRIAL_POISON) {
            c->is_stored[trial.head] = true;
            c->stored++;
            trial_report_stored(&trial);
        } else {
            consume(c);
        }
        for (size_t i = 0; i < trial.head; i++)
            CHECK(is_settled(c, i));
        if (chance(c, c->kill_ratio))
            restart();
    }
    CHECK((trial.phase == TRIAL_DONE) == (trial.head == trial.count));
    return trial.phase;
}

static enum trial_phase run(struct consumer *c, size_t count, uint64_t keys, uint64_t seed) {
    rng_seed(&c->rng, seed);
    trial = (struct trial){.count = count};
    for (size_t i = 0; i < count && keys > 0; i++)
        trial.records[i].key_hash = 1 + rng_below(&c->rng, keys);
    return resume(c);
}

static bool stored_exactly_the_poison(const struct consumer *c) {
    return memcmp(c->is_poison, c->is_stored, sizeof c->is_poison) == 0;
}

static void batch_writer_with_three_poison_records(void) {
    struct consumer c = {.is_poison = {[37] = true, [38] = true, [80] = true}};
    CHECK_EQ(run(&c, 100, 0, 1), TRIAL_DONE);
    CHECK(stored_exactly_the_poison(&c));
    CHECK(c.crashes <= 30);
}

static void run_of_poison_records_is_no_outage(void) {
    struct consumer c = {0};
    for (size_t i = 10; i < 20; i++)
        c.is_poison[i] = true;
    CHECK_EQ(run(&c, 100, 0, 1), TRIAL_DONE);
    CHECK(stored_exactly_the_poison(&c));
}

static void permanent_outage_moves_nothing(void) {
    struct consumer c = {.outage = 1000};
    CHECK_EQ(run(&c, 100, 10, 1), TRIAL_OUTAGE);
    CHECK_EQ(trial.head, 0);
    CHECK_EQ(c.crashes, 4);
}

static void outage_that_ends_keeps_key_order(void) {
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct consumer c = {.outage = 1 + seed % 3};
        CHECK_EQ(run(&c, 100, 4, seed), TRIAL_DONE);
        CHECK_EQ(c.stored, 0);
    }
}

static void large_batches_are_not_poison(void) {
    struct consumer c = {.batch_max = 20};
    CHECK_EQ(run(&c, 100, 10, 1), TRIAL_DONE);
    CHECK(c.crashes > 0 && c.stored == 0);
}

static void rare_commits_give_no_verdict(void) {
    struct consumer c = {.commit_min = 100, .is_poison = {[37] = true}};
    CHECK_EQ(run(&c, 100, 10, 1), TRIAL_NO_VERDICT);
    CHECK_EQ(trial.head, 0);
}

/* A false verdict takes four crashes in a row, which has a probability of 1 in 625. */
static void random_crashes_rarely_give_a_verdict(void) {
    unsigned stored = 0;
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct consumer c = {.crash_ratio = 5};
        for (run(&c, RECORDS_MAX, 0, seed); trial.phase != TRIAL_DONE; resume(&c))
            trial.rounds = 0;
        stored += c.stored;
    }
    CHECK(stored < SEEDS * RECORDS_MAX / 1000);
}

static void suspect_without_a_control_stays(void) {
    struct consumer last = {.is_poison = {[9] = true}}, one_key = last;
    CHECK_EQ(run(&last, 10, 0, 1), TRIAL_NO_CONTROL);
    CHECK_EQ(trial.head, 9);
    CHECK_EQ(run(&one_key, 100, 1, 1), TRIAL_NO_CONTROL);
    CHECK_EQ(trial.head, 9);
}

static void commit_during_a_crash_clears_nothing(void) {
    trial = (struct trial){.count = 10};
    trial_start(&trial);
    trial_report(&trial, TRIAL_CRASHED, 1);
    CHECK(trial.head == 0 && trial.phase == TRIAL_CONTROL);
}

static void resumed_verdict_is_checked_again(void) {
    struct consumer fixed = {0};
    trial = (struct trial){.count = 10, .rounds = TRIAL_ROUNDS};
    CHECK_EQ(resume(&fixed), TRIAL_DONE);
    CHECK_EQ(fixed.stored, 0);
}

static void random_poison_is_found_across_restarts(void) {
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct consumer c = {.commits_each_record = seed % 2, .kill_ratio = 8};
        rng_seed(&c.rng, ~seed);
        for (int i = 0; i < 3; i++)
            c.is_poison[rng_below(&c.rng, 200)] = true;
        CHECK_EQ(run(&c, RECORDS_MAX, 20, seed), TRIAL_DONE);
        CHECK(stored_exactly_the_poison(&c));
    }
}

static void journal_round_trips_and_rejects_truncation(void) {
    static const struct journal_state state = {.trial = INT64_MAX,
                                               .partition = 2,
                                               .suspect = 3,
                                               .rounds = 1,
                                               .cleared = {4, 5},
                                               .cleared_count = 2,
                                               .verdicts_ms = {1000, 2000},
                                               .verdict_count = 2};
    static struct journal_state copy;
    struct buf text;
    buf_init(&text, 1024);
    journal_encode(&state, &text);
    for (size_t n = 0; n < text.n; n++)
        CHECK(!journal_decode(span_of(text.p, n), &copy));
    CHECK(journal_decode(buf_span(&text), &copy) && memcmp(&state, &copy, sizeof copy) == 0);
    CHECK_EQ(journal_recent_verdicts(&copy, 3600999), 2);
    CHECK_EQ(journal_recent_verdicts(&copy, 3601000), 1);
    buf_release(&text);
}

int main(void) {
    RUN(batch_writer_with_three_poison_records);
    RUN(run_of_poison_records_is_no_outage);
    RUN(permanent_outage_moves_nothing);
    RUN(outage_that_ends_keeps_key_order);
    RUN(large_batches_are_not_poison);
    RUN(rare_commits_give_no_verdict);
    RUN(random_crashes_rarely_give_a_verdict);
    RUN(suspect_without_a_control_stays);
    RUN(commit_during_a_crash_clears_nothing);
    RUN(resumed_verdict_is_checked_again);
    RUN(random_poison_is_found_across_restarts);
    RUN(journal_round_trips_and_rejects_truncation);
    return check_done();
}
