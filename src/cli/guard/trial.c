#include "cli/guard/trial.h"

#include <assert.h>

static void advance_head(struct trial *t) {
    while (t->head < t->count && t->records[t->head].is_cleared)
        t->head++;
}

static void offer_batch(struct trial *t, size_t size) {
    t->rounds = t->control_failures = 0;
    t->offer_count = 0;
    for (size_t i = t->head; i < t->count && t->offer_count < size; i++) {
        if (!t->records[i].is_cleared)
            t->offer[t->offer_count++] = i;
    }
    t->phase = t->offer_count > 0 ? TRIAL_SEARCH : TRIAL_DONE;
}

static void offer_one(struct trial *t, enum trial_phase phase, size_t index) {
    t->phase = phase;
    t->offer[0] = index;
    t->offer_count = 1;
}

static bool can_be_control(const struct trial *t, size_t index) {
    const struct trial_record *r = &t->records[index];
    if (r->is_cleared || r->failed_as_control)
        return false;
    for (size_t i = t->head; i < index && r->key_hash != 0; i++) {
        if (!t->records[i].is_cleared && t->records[i].key_hash == r->key_hash)
            return false;
    }
    return true;
}

/* Poison records often come in a run, so the search starts further away after each failure. */
static void offer_control(struct trial *t) {
    size_t later = t->count - t->head - 1;
    size_t start = later * t->control_failures / TRIAL_CONTROL_FAILURES_MAX;
    for (size_t i = 0; i < later; i++) {
        size_t index = t->head + 1 + (start + i) % later;
        if (can_be_control(t, index)) {
            offer_one(t, TRIAL_CONTROL, index);
            return;
        }
    }
    t->phase = TRIAL_NO_CONTROL;
}

void trial_start(struct trial *t) {
    assert(t->count <= TRIAL_RECORDS_MAX);
    t->head = t->control_failures = 0;
    advance_head(t);
    if (t->rounds > 0 && t->head < t->count)
        offer_control(t); /* even after the last round: the consumer may have been fixed since */
    else
        offer_batch(t, 1);
}

static void on_crash(struct trial *t, size_t uncommitted) {
    if (t->phase == TRIAL_CONTROL) {
        t->records[t->offer[0]].failed_as_control = true;
        t->control_failures++;
    } else if (t->phase == TRIAL_RETEST) {
        t->rounds++;
    }
    if (t->offer_count > 1)
        offer_batch(t, (uncommitted + 1) / 2);
    else if (t->control_failures == TRIAL_CONTROL_FAILURES_MAX)
        t->phase = TRIAL_OUTAGE;
    else if (t->phase == TRIAL_RETEST && t->rounds >= TRIAL_ROUNDS)
        t->phase = TRIAL_POISON;
    else
        offer_control(t);
}

void trial_report(struct trial *t, enum trial_outcome outcome, size_t committed) {
    assert(t->phase < TRIAL_POISON && committed <= t->offer_count);
    /* A consumer that commits everything while it crashes has not shown that it processed anything. */
    if (outcome == TRIAL_CRASHED && committed == t->offer_count)
        committed = 0;
    for (size_t i = 0; i < committed; i++)
        t->records[t->offer[i]].is_cleared = true;
    advance_head(t);

    if (outcome == TRIAL_TIMED_OUT) {
        t->phase = TRIAL_NO_VERDICT;
    } else if (outcome == TRIAL_CRASHED) {
        on_crash(t, t->offer_count - committed);
    } else if (t->phase == TRIAL_CONTROL) {
        t->control_failures = 0;
        offer_one(t, TRIAL_RETEST, t->head);
    } else {
        offer_batch(t, 2 * t->offer_count);
    }
}

void trial_report_stored(struct trial *t) {
    assert(t->phase == TRIAL_POISON);
    t->records[t->head].is_cleared = true;
    advance_head(t);
    offer_batch(t, 1);
}
