#include "engine/delivery/reports/acked_failures.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/reports/match.h"
#include "engine/delivery/reports/retry_copies.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    RETRY_GRACE_MS = 15 * 1000,   /* a consumer may acknowledge first, and then publish its retry */
    ACK_AGE_MAX_MS = 3600 * 1000, /* or acknowledge a long task before it runs */
    ACKS_MAX = 32768,
    KEYS_PER_ACK = 10,
    FAILURES_MAX = 8192,
    REPORT_BYTES_MAX = 4 << 20,
};

/* The upper halves of a message's report keys. */
struct ack_keys {
    uint64_t id; /* from which they were read */
    uint32_t keys[KEYS_PER_ACK];
};

struct late_report {
    struct late_report *next;
    struct record_report image;
    char *texts;
    size_t bytes;
    uint64_t cursor; /* the acknowledgements before this one have yet to be searched */
    bool is_unmatched;
};

struct open_failure {
    struct acked_failure failure;
    uint64_t queue; /* its number */
    int64_t noted_at;
};

/* The arrays are rings, whose counters only grow. */
struct acked_failures {
    uint64_t ack_count, acks[ACKS_MAX]; /* ids; 0 once an error has been counted */
    struct ack_keys *keys;              /* of `acks`, from the first late report on */
    struct late_report *first_report, *last_report;
    size_t report_bytes;
    struct open_failure *failures; /* from the first one on */
    uint64_t failure_count, decided_count;
};

void acked_failures_init(struct engine *e) {
    e->reports.acked = mem_alloc(sizeof *e->reports.acked);
}

static void drop_first_report(struct acked_failures *all) {
    struct late_report *r = all->first_report;
    all->first_report = r->next;
    all->report_bytes -= r->bytes;
    free(r->texts);
    free(r);
}

void acked_failures_release(struct engine *e) {
    struct acked_failures *all = e->reports.acked;
    while (all->first_report != NULL)
        drop_first_report(all);
    free(all->keys);
    free(all->failures);
    free(all);
    retry_copies_close(e);
}

/* -- waiting for a retry ----------------------------------------------------------------------- */

static struct retry_identity identity_of(const struct acked_failure *f) {
    struct retry_identity identity;
    _Static_assert(sizeof identity.keys == sizeof f->identity, "it is stored whole");
    memcpy(identity.keys, f->identity, sizeof identity.keys);
    return identity;
}

/* A storm is reported by the failures that fit, but no scheduled run may be missing. */
static void store(struct engine *e, struct queue *q, const struct acked_failure *f) {
    struct objective_state *state = &q->objective_state;
    const bool is_counted = objectives_limit_deaths(&q->effective.objectives) &&
                            state->acked_count < STORED_ACKED_FAILURES_MAX;
    const struct retry_identity identity = identity_of(f);
    if ((!is_counted && !message_is_scheduled_run(e, f->id)) ||
        retry_copies_follow(e, &identity, f->id))
        return;
    state->acked = mem_grow(state->acked, (state->acked_count + 1) * sizeof *state->acked);
    state->acked[state->acked_count++] = *f;
    queue_note_health(&e->st, q);
}

/* Failures are decided in their order. */
static void remove_stored(struct engine *e, struct queue *q, uint64_t id) {
    struct objective_state *state = &q->objective_state;
    if (state->acked_count == 0 || state->acked[0].id != id)
        return;
    memmove(state->acked, state->acked + 1, --state->acked_count * sizeof *state->acked);
    queue_note_health(&e->st, q);
}

static void decide_oldest(struct engine *e, int64_t now) {
    struct acked_failures *all = e->reports.acked;
    const struct open_failure *oldest = &all->failures[all->decided_count++ % FAILURES_MAX];
    const struct acked_failure *f = &oldest->failure;
    const struct retry_identity identity = identity_of(f);
    struct queue *q = queue_by_number(&e->st, oldest->queue);
    if (q != NULL)
        remove_stored(e, q, f->id);
    if (retry_copies_take(e, &identity, f->id, f->failed_at) || q == NULL)
        return;
    health_note_loss(e, q, now, f);
    schedule_note_failure(e, now, f->id, RUN_DEAD);
}

static void await_retry(struct engine *e, const struct queue *q, int64_t now,
                        struct acked_failure f) {
    struct acked_failures *all = e->reports.acked;
    if (all->failures == NULL)
        all->failures = mem_alloc(FAILURES_MAX * sizeof *all->failures);
    if (all->failure_count - all->decided_count == FAILURES_MAX)
        decide_oldest(e, now);
    all->failures[all->failure_count++ % FAILURES_MAX] = (struct open_failure){f, q->number, now};
}

void acked_failures_resume(struct engine *e, struct queue *q, int64_t now) {
    struct objective_state *state = &q->objective_state;
    state->must_resume_acked = false;
    retry_copies_open(e, now);
    for (uint32_t i = 0; i < state->acked_count; i++)
        await_retry(e, q, now, state->acked[i]);
}

/* `f` lacks the members that follow from the message. */
static void add_failure(struct engine *e, const struct slot *s, int64_t now,
                        const struct retry_identity *identity, struct acked_failure f) {
    struct queue *q = queue_at(&e->st, s->queue);
    if (q->objective_state.must_resume_acked)
        acked_failures_resume(e, q, now);
    f.id = s->id;
    memcpy(f.identity, identity->keys, sizeof f.identity);
    await_retry(e, q, now, f);
    store(e, q, &f);
}

void acked_failures_note_ack(struct engine *e, const struct slot *s, int64_t now, uint32_t failures,
                             struct error_id error) {
    retry_copies_open(e, now);
    const struct retry_identity identity = retry_identity_of(e, s);
    const struct acked_failure f = {
        .error = error, .failed_at = retry_copies_failed_at(e, &identity), .failures = failures};
    add_failure(e, s, now, &identity, f);
}

static int64_t decide_due(struct engine *e, int64_t now, struct time_budget *budget) {
    const struct acked_failures *all = e->reports.acked;
    while (all->decided_count < all->failure_count) {
        const int64_t noted_at = all->failures[all->decided_count % FAILURES_MAX].noted_at;
        if (noted_at <= now && now < noted_at + RETRY_GRACE_MS)
            return noted_at + RETRY_GRACE_MS;
        if (!budget_take(budget, COST_CHANGE))
            return now;
        decide_oldest(e, now);
    }
    return TIME_NEVER;
}

/* -- reports after the acknowledgement --------------------------------------------------------- */

void acked_failures_note_success(struct engine *e, uint64_t id) {
    struct acked_failures *all = e->reports.acked;
    all->acks[all->ack_count++ % ACKS_MAX] = id;
}

void acked_failures_note_report(struct engine *e, const struct record_report *r) {
    struct acked_failures *all = e->reports.acked;
    if (r->is_external || all->ack_count == 0 || all->report_bytes >= REPORT_BYTES_MAX)
        return;
    retry_copies_open(e, r->received_at);
    if (all->keys == NULL)
        all->keys = mem_alloc(ACKS_MAX * sizeof *all->keys);
    struct late_report *late = mem_alloc(sizeof *late);
    *late = (struct late_report){.image = *r, .bytes = sizeof *late};
    struct record_event *f = &late->image.failure;
    struct span *texts[] = {
        &late->image.queue, &late->image.permitted, &f->error_class, &f->error,
        &f->detail,         &f->fingerprint,        &f->worker,      &f->worker_version};
    enum { TEXTS = sizeof texts / sizeof *texts };
    struct span copies[TEXTS];
    for (size_t i = 0; i < TEXTS; i++)
        copies[i] = *texts[i];
    late->texts = spans_keep(copies, TEXTS);
    for (size_t i = 0; i < TEXTS; i++) {
        *texts[i] = copies[i];
        late->bytes += copies[i].n;
    }
    *(all->first_report != NULL ? &all->last_report->next : &all->first_report) = late;
    all->last_report = late;
    all->report_bytes += late->bytes;
}

static bool may_have_key(const struct ack_keys *known, uint64_t key) {
    bool is_found = false;
    for (size_t i = 0; i < KEYS_PER_ACK; i++)
        is_found |= known->keys[i] == key >> 32;
    return is_found;
}

/* Fills `known`, and returns true if the report can be about this message. */
static bool is_named_by(struct engine *e, const struct slot *s, const struct record_report *r,
                        struct ack_keys *known) {
    struct report_keys keys;
    const int64_t created_at = index_read_keys(e, s, &keys);
    *known = (struct ack_keys){.id = keys.count <= KEYS_PER_ACK ? s->id : 0};
    bool has_key = false;
    for (size_t i = 0; i < keys.count; i++) {
        known->keys[i % KEYS_PER_ACK] = (uint32_t)(keys.items[i] >> 32);
        has_key |= keys.items[i] == r->keys[0];
    }
    return has_key && created_at <= r->failure.at + REPORT_CLOCK_SKEW_MS;
}

static void count_late_report(struct engine *e, const struct slot *s, int64_t now,
                              const struct record_report *r) {
    const struct retry_identity identity = retry_identity_of(e, s);
    struct acked_failure f = {.failed_at = r->failure.at, .failures = 1};
    /* A hook and a tracer may both report one failure of a task, whose retry has the same id. */
    const bool is_duplicate =
        llabs(retry_copies_failed_at(e, &identity) - f.failed_at) <= REPORT_CLOCK_SKEW_MS;
    if (!is_duplicate && retry_copies_cover(e, s) &&
        health_note_reported_cause(e, s, &r->failure, &f.error))
        add_failure(e, s, now, &identity, f);
}

/* Searches the acknowledgements, newest first. False if it has to continue in a later step. */
static bool search_acks(struct engine *e, int64_t now, struct late_report *late,
                        struct time_budget *budget) {
    struct acked_failures *all = e->reports.acked;
    const struct record_report *r = &late->image;
    for (; late->cursor > 0 && all->ack_count - late->cursor < ACKS_MAX; late->cursor--) {
        const size_t at = (late->cursor - 1) % ACKS_MAX;
        const uint64_t id = all->acks[at];
        if (at % 16 == 0 && !budget_take(budget, COST_VISIT))
            return false;
        if (id == 0 || (all->keys[at].id == id && !may_have_key(&all->keys[at], r->keys[0])))
            continue;
        const uint32_t i = slot_find(&e->st, id);
        const struct slot *s = i != 0 ? slot_at(&e->st, i) : NULL;
        if (s == NULL || s->state != STATE_SUCCEEDED || queue_at(&e->st, s->queue)->dropping ||
            now - (int64_t)s->updated_at > ACK_AGE_MAX_MS) {
            all->acks[at] = 0;
            continue;
        }
        const struct queue *q = queue_at(&e->st, s->queue);
        if (!report_names_queue(e, r, span_of(q->name, q->name_bytes)))
            continue;
        if (!message_prefetch(e, s, PREFETCH_VIEW))
            return false;
        budget_charge(budget, message_read_cost(s));
        if (is_named_by(e, s, r, &all->keys[at])) {
            all->acks[at] = 0;
            count_late_report(e, s, now, r);
            break;
        }
    }
    return true;
}

/* The same result. An unfinished or dead message has the first claim to a report. */
static bool match_report(struct engine *e, int64_t now, struct late_report *late,
                         struct time_budget *budget) {
    if (!late->is_unmatched) {
        index_open(e);
        if (!index_update(e, now, true, budget) || !report_prefetch(e, &late->image))
            return false;
        if (report_match(e, &late->image).count > 0)
            return true;
        late->is_unmatched = true;
        late->cursor = e->reports.acked->ack_count;
    }
    return search_acks(e, now, late, budget);
}

int64_t acked_failures_step(struct engine *e, int64_t now) {
    struct acked_failures *all = e->reports.acked;
    if (all->first_report == NULL && all->decided_count == all->failure_count) {
        retry_copies_expire(e, now);
        return TIME_NEVER;
    }
    struct time_budget matching = engine_budget(e);
    while (all->first_report != NULL && match_report(e, now, all->first_report, &matching))
        drop_first_report(all);
    struct time_budget deciding = engine_budget(e);
    const int64_t due_at = decide_due(e, now, &deciding);
    if (all->first_report == NULL)
        return due_at;
    return matching.is_spent ? now : MIN(due_at, now + PREFETCH_RETRY_MS);
}
