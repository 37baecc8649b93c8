#include "engine/delivery/health_notes.h"

#include "engine/delivery/attempt_time.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/reports/acked_failures.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/delivery/reports/retry_copies.h"
#include "engine/delivery/retrying.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/objective_facts.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/cause_status.h"
#include "engine/store/envelopes.h"
#include "engine/store/objective_notes.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"
#include "model/dialect/attempt.h"
#include "model/dialect/workflow.h"

#include <sys/param.h>

#define DRAMATIQ_DELAY_SUFFIX ".DQ"

static struct health_moment moment_of(const struct queue *q, int64_t now) {
    return (struct health_moment){now, q->retrying, q->suspended, &q->effective.objectives};
}

void health_note_claim(struct queue *q, int64_t now, const struct claim *claim, size_t count) {
    if (count > 0 || (q->guard != NULL && q->guard->health.has_unproven_suspect))
        evidence_note_deliveries(&q->guard->health, now, claim->host_id, claim->worker_version,
                                 (uint32_t)count);
}

static int64_t read_celery_eta(struct engine *e, const struct slot *s, bool may_be_wrapped) {
    enum { CELERY_HEAD_BYTES_MIN = 384 }; /* a smaller record is not read */
    const size_t other_bytes = may_be_wrapped ? 0 : (size_t)s->payload_bytes;
    if (slot_content_bytes(s) < other_bytes + CELERY_HEAD_BYTES_MIN)
        return 0;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    const int64_t eta = celery_eta(message_headers(e, &m));
    return eta == 0 && may_be_wrapped && m.payload.p != NULL ? celery_wrapped_eta(m.payload) : eta;
}

/* The backoff of a retry is no delay, because its task is already due. */
static int64_t read_dramatiq_eta(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    const struct dramatiq_options options = dramatiq_options_read(m.payload);
    return options.retries == 0 ? options.eta : 0;
}

int64_t read_task_eta(struct engine *e, const struct slot *s, bool may_be_wrapped) {
    const int64_t eta = read_celery_eta(e, s, may_be_wrapped);
    return eta == 0 && span_ends_with(queue_name(queue_at(&e->st, s->queue)), DRAMATIQ_DELAY_SUFFIX)
               ? read_dramatiq_eta(e, s)
               : eta;
}

void health_note_delivery(struct engine *e, const struct slot *s, bool may_be_wrapped) {
    if (queue_at(&e->st, s->queue)->effective.objectives.finish_ms == 0)
        return;
    const int64_t eta = read_task_eta(e, s, may_be_wrapped);
    if (eta > 0)
        slot_postpone_due_at(&e->st, s, eta);
}

/* For a queue that does not match retries with their originals (inspect/republish.h): a Celery task that arrives as a retry is a
 * failure, and the next acknowledgement is no success. */
static void note_celery_retry(struct queue *q, int64_t now, const struct record_message *m) {
    if (m->headers.n == 0 || q->count[STATE_PROCESSING] == 0 || q->effective.counts_requeues)
        return;
    const struct health_failure f = {.number = celery_retries(m->headers), .is_free = true};
    if (f.number == 0 || task_is_timer(m->headers, m->payload))
        return;
    struct guard *g = guard_of(q);
    g->unacked_retries = MIN(g->unacked_retries + 1, q->count[STATE_PROCESSING]);
    g->copy_failed_at = now;
    evidence_note_failure(&g->health, moment_of(q, now), &f);
}

void health_note_publish(struct engine *e, struct queue *q, int64_t now,
                         const struct publisher *publisher, const struct record_message *m) {
    note_celery_retry(q, now, m);
    if (e->reports.copies != NULL)
        retry_copies_note_publish(e, now, publisher, q, m);
}

/* The failures that a retry counts in its headers, or in a payload of at most `payload_max` bytes. */
static uint32_t failures_of_copy(struct engine *e, const struct slot *s, size_t payload_max) {
    struct record_message m;
    read_message_but(e, s, payload_max, &e->keys, &m);
    const uint32_t in_payload = dramatiq_options_read(m.payload).retries;
    if (in_payload > 0)
        return in_payload;
    const struct message_new copy = {.headers = m.headers, .payload = span_str("")};
    if (!attempt_may_be_retry(&copy))
        return 0;
    const struct attempt_marks marks = attempt_marks_read(&copy);
    return (uint32_t)MIN(MAX(marks.retries, marks.has_retry_stamp), UINT16_MAX);
}

/* Including the current delivery. A message does not count its free failures, so its deliveries stand in for them. */
static uint32_t failure_number(const struct engine *e, const struct slot *s) {
    return MAX(tries_of(&e->st, s), slot_extra(&e->st, s)->first_failed_at != 0 ? 2U : 1U);
}

static void note_failure(struct engine *e, const struct slot *s, int64_t now,
                         enum failure_kind kind, size_t payload_max) {
    if (s->is_resent)
        return;
    struct queue *q = queue_at(&e->st, s->queue);
    struct guard *g = guard_of(q);
    struct health_failure f = {.id = s->id,
                               .number = failure_number(e, s),
                               .is_free = kind == FAILURE_FREE || kind == FAILURE_OF_WORKER,
                               .is_of_slowed_worker = kind == FAILURE_OF_WORKER,
                               .is_crash = kind == FAILURE_CRASH,
                               .has_backlog = q->ready > 0,
                               .is_ordered = slot_is_ordered(&e->st, s),
                               .worker = holder_identity(&e->st, s)};
    if (kind == FAILURE_COUNTED)
        f.excused = f.number - MIN(f.number, slot_extra(&e->st, s)->retry_count + 1U);
    const uint32_t earlier = kind == FAILURE_REJECTION ? failures_of_copy(e, s, payload_max) : 0;
    if (earlier >= f.number) {
        f.number = earlier + 1;
        g->copy_failed_at = now;
    }
    const bool is_new_second = now / 1000 != g->health.failed_at / 1000;
    evidence_note_failure(&g->health, moment_of(q, now), &f);
    if (is_new_second && queue_is_tracked(q)) {
        const struct slowdown slowdown = slowdown_of(q);
        evidence_note_slowdown(&g->health, now, &slowdown);
    }
}

/* Reading the payload would slow a storm of rejections. */
void health_note_failure(struct engine *e, const struct slot *s, int64_t now,
                         enum failure_kind kind) {
    note_failure(e, s, now, kind, 0);
}

void health_note_cause(struct engine *e, const struct slot *s, uint64_t cause) {
    struct guard *g = queue_at(&e->st, s->queue)->guard;
    if (g != NULL && cause != 0)
        evidence_note_cause(&g->health, s->id, cause);
}

void health_note_pushback(struct engine *e, const struct slot *s, int64_t now) {
    struct guard *g = guard_of(queue_at(&e->st, s->queue));
    const struct slowdown slowdown = {.kind = SLOWDOWN_THROTTLED,
                                      .since = throttle_since(&g->throttle, now)};
    if (s->is_resent || slowdown.since == 0 || now - slowdown.since < HEALTH_LINGER_MS)
        return;
    health_note_failure(e, s, now, FAILURE_FREE);
    schedule_note_failure(e, now, s->id, RUN_FAILING);
    evidence_note_slowdown(&g->health, now, &slowdown);
}

bool health_note_reported_cause(struct engine *e, const struct slot *s,
                                const struct record_event *error, struct error_id *ret_error) {
    struct rule rule;
    if (s->is_resent ||
        (rules_find(queue_at(&e->st, s->queue)->rules, error->error_class, error->error, &rule) &&
         rule.action == RULE_RELEASE))
        return false;
    const struct retry_cause *cause = retrying_note_handled(e, s, error);
    const bool is_needed =
        cause != NULL && objectives_limit_deaths(&queue_at(&e->st, s->queue)->effective.objectives);
    *ret_error = is_needed ? error_id_of(cause->image.key, cause->image.title) : ERROR_UNKNOWN;
    return true;
}

/* Decrements a counter, unless it is 0. */
static bool take_one(uint64_t *count) {
    if (*count == 0)
        return false;
    --*count;
    return true;
}

/* Returns false if the worker has reported no error for this delivery. */
static bool note_reported_error(struct engine *e, const struct slot *s, int64_t now) {
    struct record_event error;
    if (s->state != STATE_PROCESSING || !error_find_specific(e, s, false, &error))
        return false;
    struct error_id error_id;
    if (!health_note_reported_cause(e, s, &error, &error_id))
        return true;
    struct guard *g = guard_of(queue_at(&e->st, s->queue));
    if (take_one(&g->unacked_parked))
        return true;
    const uint32_t failures = MAX(failure_number(e, s), failures_of_copy(e, s, 0) + 1);
    /* Celery's retry has counted the failure, but without the worker, which matters for a first one. */
    if (!take_one(&g->unacked_retries) || failures == 1)
        health_note_failure(e, s, now, FAILURE_REJECTION);
    health_note_cause(e, s, error_id.cause);
    acked_failures_note_ack(e, s, now, failures, error_id);
    return true;
}

void health_note_ack(struct engine *e, const struct slot *s, int64_t now, bool is_republished) {
    if (slot_extra(&e->st, s)->error != 0 && note_reported_error(e, s, now))
        return;
    struct queue *q = queue_at(&e->st, s->queue);
    struct guard *g = q->guard;
    if (take_one(&g->unacked_parked))
        return;
    if (s->deliveries == 1)
        acked_failures_note_success(e, s->id);
    if (is_republished) {
        struct record_message m;
        read_message_head(e, s, &e->message, &m);
        if (!task_is_timer(message_headers(e, &m), m.payload))
            note_failure(e, s, now, FAILURE_REJECTION, LIMIT_PAYLOAD_AT_ONCE);
        return;
    }
    if (take_one(&g->unacked_retries))
        return;
    uint32_t failures = s->deliveries > 1 && !s->is_resent ? failure_number(e, s) - 1 : 0;
    /* The message is read only while republished retries are failing. */
    if (g->copy_failed_at != 0 && now - g->copy_failed_at < HEALTH_WINDOW_MS)
        failures += failures_of_copy(e, s, LIMIT_PAYLOAD_AT_ONCE);
    objectives_note_success(e, q, now, s->is_resent);
    if (g->health.has_unproven_suspect) {
        const struct worker_identity worker = holder_identity(&e->st, s);
        evidence_note_worker_success(&g->health, &worker);
    }
    evidence_note_success(&g->health, moment_of(q, now),
                          g->health.streak.since != 0 ? now - attempt_elapsed_ms(e, s, now) : now,
                          failures);
}

/* The messages that have recovered are unknown, so only repeated failures are evidence, and they count from now. */
void health_note_stored(struct engine *e, const struct slot *s, int64_t now) {
    const struct extra *x = slot_extra(&e->st, s);
    if (x->retry_count < 2)
        return;
    struct queue *q = queue_at(&e->st, s->queue);
    struct health_evidence *ev = &guard_of(q)->health;
    if (ev->is_restored)
        return;
    /* Bad messages with long backoffs may have accumulated over days. */
    if (!s->is_resent && x->next_at < now + HEALTH_WINDOW_MS)
        evidence_note_stored_harm(ev, moment_of(q, MAX(now, ev->bucket_at)));
    if (x->retry_count >= HEALTH_SEVERAL)
        evidence_note_stored(ev, now, s->id);
}

/* A worker that has only found the queue empty has left no record, and so counts until the server restarts. */
static bool has_had_workers(const struct engine *e, const struct queue *q) {
    const struct role_verdict v = queue_role_of(&e->st, q);
    return v.role == QUEUE_ROLE_WORK && (v.has_workers || q->claimed_at != 0);
}

/* True if no worker has asked for work while the message was due. Requests from before a restart are unknown. */
static bool was_unattended(const struct engine *e, const struct queue *q, const struct slot *s) {
    const int64_t due_at = slot_due_at(&e->st, s);
    return q->watchers == 0 && q->count[STATE_PROCESSING] == 0 && q->claimed_at < due_at &&
           e->first_tick_at <= due_at;
}

void health_note_drop(struct engine *e, struct queue *q, const struct slot *s, int64_t now) {
    struct drop_streak *drops = &q->objective_state.drops;
    if (q->effective.objectives.finish_ms == 0 || slot_phase(&e->st, s) != PHASE_LIVE ||
        (drops->since == 0 && !has_had_workers(e, q)))
        return;
    drop_streak_add(drops, now, queue_drop_counts(q));
    if (was_unattended(e, q, s))
        drops->unattended_at = now;
}

/* -- final failures ---------------------------------------------------------------------------- */

struct final_failure {
    uint32_t failures;
    bool is_elsewhere;    /* it has failed in another queue or broker */
    bool lacks_successes; /* which are unknown too */
    struct death_note death;
};

static void note_final(struct engine *e, struct queue *q, int64_t now, struct final_failure f) {
    guard_of(q)->health.lacks_successes = f.is_elsewhere;
    evidence_note_death(&q->guard->health, moment_of(q, now), f.failures);
    objectives_note_death(e, q, now, f.lacks_successes, &f.death);
}

static struct death_note death_in(const struct engine *e, const struct queue *q,
                                  const struct group *cause, int64_t died_at) {
    if (!objectives_are_set(&q->effective.objectives))
        return (struct death_note){0};
    struct death_note death = death_note_of(e, cause, died_at);
    death.awaits_error = cause != NULL && group_awaits_errors(e, cause);
    return death;
}

static void note_late_death(struct queue *q, int64_t due_at, int64_t first_failed_at, int64_t now) {
    struct objective_state *state = &q->objective_state;
    const int64_t finish_ms = q->effective.objectives.finish_ms;
    if (finish_ms != 0 && due_at != 0 && due_at <= now - finish_ms &&
        first_failed_at > state->incidents.succeeded_at)
        state->late_deaths++;
}

void health_note_death(struct engine *e, struct queue *q, const struct slot *s,
                       const struct group *cause, int64_t now) {
    if (s != NULL && s->is_resent) {
        objectives_note_repeat(e, s, cause, now, now);
        return;
    }
    const uint32_t failures = s == NULL                      ? 0
                              : s->state == STATE_PROCESSING ? failure_number(e, s)
                                                             : tries_of(&e->st, s);
    if (failures == 0 && queue_role_of(&e->st, q).role != QUEUE_ROLE_WORK)
        return;
    struct final_failure f = {.failures = failures, .death = death_in(e, q, cause, now)};
    if (s != NULL) {
        if (cause != NULL && !cause_lacks_error(&cause->image))
            evidence_note_cause(&guard_of(q)->health, s->id, cause->image.key);
        f.death.first_failed_at = slot_extra(&e->st, s)->first_failed_at;
        note_late_death(q, slot_due_at(&e->st, s), f.death.first_failed_at, now);
    }
    note_final(e, q, now, f);
}

void health_note_undeliverable(struct engine *e, struct queue *q, const struct slot *s,
                               const struct group *cause, int64_t now) {
    if (s->is_resent)
        objectives_note_repeat(e, s, cause, now, now);
    else
        note_final(e, q, now,
                   (struct final_failure){.lacks_successes = queue_only_collects(e, q),
                                          .death = death_in(e, q, cause, now)});
}

void health_note_parked(struct engine *e, struct queue *origin, const struct slot *original,
                        int64_t now) {
    if (original != NULL && original->is_resent)
        return;
    if (original != NULL && original->queue == origin->place) {
        struct guard *g = guard_of(origin);
        g->unacked_parked = MIN(g->unacked_parked + 1, origin->count[STATE_PROCESSING]);
        health_note_failure(e, original, now, FAILURE_REJECTION);
    } else if (e->reports.copies != NULL) {
        retry_copies_note_parked(e, now, origin);
    }
}

void health_note_parked_letter(struct engine *e, struct queue *origin, const struct slot *original,
                               const struct group *cause, int64_t now) {
    if (original != NULL && original->is_resent)
        objectives_note_repeat(e, original, cause, now, now);
    else
        note_final(e, origin, now,
                   (struct final_failure){.failures = 1, .death = death_in(e, origin, cause, now)});
}

/* The consumer's queue is too uncertain to be blamed, but its successes show whether parking is rare. */
static void lend_successes(struct engine *e, struct guard *from, struct queue *to, int64_t now) {
    const uint64_t total = from->health.successes, count = total - MIN(from->lent_successes, total);
    from->lent_successes = total + 1; /* the acknowledgement of the parked message */
    evidence_note_other_successes(&to->guard->health, moment_of(to, now), count,
                                  evidence_counts(&from->health, now).succeeded);
    objectives_note_other_successes(e, to, now, count);
}

void health_note_adopted(struct engine *e, struct queue *q, const struct publisher *publisher,
                         const struct group *cause, int64_t now) {
    guard_of(q)->adopted_letters += cause != NULL;
    q->muted_deaths += cause != NULL && cause->image.rules.is_muted;
    const struct queue *consumed =
        publisher->consumed_queue.n > 0 ? queue_by_name(&e->st, publisher->consumed_queue) : NULL;
    const bool knows_successes = consumed != NULL && consumed != q && consumed->guard != NULL;
    if (knows_successes)
        lend_successes(e, consumed->guard, q, now);
    note_final(e, q, now,
               (struct final_failure){.failures = 1,
                                      .is_elsewhere = true,
                                      .lacks_successes = !knows_successes,
                                      .death = death_in(e, q, cause, now)});
}

void health_note_collected(struct engine *e, struct queue *q, const struct group *cause,
                           int64_t died_at, int64_t now) {
    note_final(e, q, now,
               (struct final_failure){.failures = 1,
                                      .is_elsewhere = true,
                                      .lacks_successes = queue_only_collects(e, q),
                                      .death = death_in(e, q, cause, died_at)});
}

void health_note_loss(struct engine *e, struct queue *q, int64_t now,
                      const struct acked_failure *failure) {
    guard_of(q)->lost_at = now;
    const struct death_note death = {failure->error, .died_at = now, .leaves_no_letter = true,
                                     .is_acknowledged = group_is_acknowledged(
                                         &e->st, cause_primary(&e->st, failure->error.cause), now)};
    note_final(e, q, now, (struct final_failure){.failures = failure->failures, .death = death});
}
