#include "engine/delivery/failure_record.h"

#include "engine/delivery/claim.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/dead_letters/last_retries.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/repeated_returns.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/delivery/retrying.h"
#include "engine/inspect/letter_facts.h"
#include "engine/store/append.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"
#include "engine/store/transition.h"
#include "model/content/placeholder.h"

#include <sys/param.h>

/* -- the event --------------------------------------------------------------------------------- */

static void set_texts(struct record_event *ev, const struct record_event *error) {
    ev->error_class = error->error_class;
    ev->error = error->error;
    ev->detail = error->detail;
    ev->fingerprint = error->fingerprint;
}

static void set_event(struct record_state *r, enum event event, const struct record_event *error) {
    r->event.event = event;
    set_texts(&r->event, error);
    r->event.worker = error->worker;
    r->event.worker_version = error->worker_version;
    if (!r->image.first_failed_at)
        r->image.first_failed_at = r->event.at;
}

static struct record_state change_for(struct engine *e, const struct slot *s, int64_t now,
                                      const struct attempt_facts *f, const struct decision *d) {
    struct record_state r = change_of(e, s, now, EVENT_RELEASED);
    const bool is_silent_return = outcome_is_return(f->outcome) && !f->has_error;
    if (!is_silent_return && f->outcome != OUTCOME_UNTOUCHED)
        set_event(&r,
                  f->told->outcome == OUTCOME_LEASE_EXPIRED ? EVENT_LEASE_EXPIRED : EVENT_FAILED,
                  &f->error);
    if (!d->is_fatal)
        message_transition(e, &r, ON_RETURN);
    r.image.next_at = 0;
    r.image.in_company = false;
    r.image.retry_count = d->retry_count;
    r.image.is_alone = d->is_isolated;
    if (d->is_exempt && r.image.untried < UINT16_MAX)
        r.image.untried++;
    return r;
}

/* The rules, and the history of a retried attempt, have the usual text of an expired lease. */
static void name_lost_worker(const struct attempt_facts *f, struct record_event *ev) {
    if (f->attempt.is_worker_lost && span_equal_str(ev->error_class, "lease_expired"))
        ev->error = span_str(
            "the worker died or stopped responding, and the lease ran out before the message was settled");
}

/* Makes the lost connection the failure of a return, unless a worker has reported an error. */
static bool blame_connection(struct engine *e, const struct slot *s, struct record_state *r) {
    const struct record_event known = read_last_failure(e, s);
    if (slot_is_letter_copy(s, slot_letter(&e->st, s)) ||
        !error_is_placeholder(known.error_class, known.error, known.detail))
        return false;
    set_event(r, EVENT_FAILED,
              &(struct record_event){.error_class = span_str("connection_lost"),
                                     .error = span_str(ERROR_CONNECTION_LOST)});
    return true;
}

/* -- a death ----------------------------------------------------------------------------------- */

static void name_worker(struct engine *e, const struct slot *s, struct record_event *ev) {
    const struct record_event claim = read_claim(e, slot_extra(&e->st, s)->history, &e->cause);
    if (ev->worker.n == 0)
        ev->worker = claim.worker;
    if (ev->worker_version.n == 0)
        ev->worker_version = claim.worker_version;
}

/* A rejection or a return that names no error dies of the message's last failure. */
static void record_death(struct engine *e, const struct slot *s, const struct attempt_facts *f,
                         enum reason reason, struct record_state *r) {
    const bool is_return = outcome_is_return(f->outcome);
    const bool is_failure = !is_return && f->outcome != OUTCOME_REJECTED;
    bool has_error = is_failure || f->has_error;
    name_lost_worker(f, &r->event);
    struct record_event of_letter;
    if (is_return && !has_error) {
        has_error = f->attempt.is_worker_lost && blame_connection(e, s, r);
    } else if (f->is_generic && error_find_specific(e, s, true, &of_letter)) {
        set_texts(&r->event, &of_letter);
        has_error = true;
    }
    if (is_failure)
        name_worker(e, s, &r->event);
    const struct record_event cause = has_error ? r->event : read_last_failure(e, s);
    if (!has_error && is_return) {
        r->event.event = EVENT_EXPIRED;
    } else if (!has_error) {
        r->event.error_class = cause.error_class;
        r->event.error = cause.error.n > 0 ? cause.error : span_str("rejected");
    }
    const struct failure_facts facts =
        facts_without_placeholder(facts_of_failure(e, s, &cause, reason));
    const bool is_at_limit =
        is_return || (f->is_generic && reason != REASON_PERMANENT && reason != REASON_REJECTED);
    emit_death(e, r, slot_find(&e->st, s->id), r->event.at, &facts, is_at_limit);
}

/* -- a retry ----------------------------------------------------------------------------------- */

/* A free retry waits as after a first failure, and a probe does not wait. */
static int64_t retry_delay_ms(struct engine *e, const struct queue *q,
                              const struct attempt_facts *f, const struct decision *d) {
    const struct rule *rule = f->attempt.rule;
    const enum rule_action action = rule ? rule->action : RULE_RETRY;
    const bool is_free = !d->is_error;
    int64_t ms = action == RULE_RELEASE                 ? rule->delay_ms
                 : action == RULE_PAUSE && !f->is_probe ? -1
                 : is_free                              ? 0
                                                        : f->told->delay_ms;
    if (ms < 0) {
        bool has_own = rule && action == RULE_RETRY && rule->has_backoff;
        ms =
            backoff_delay_ms(has_own ? &rule->backoff : &q->effective.base.backoff,
                             is_free || d->retry_count == 0 ? 1 : d->retry_count, rng_u64(&e->rng));
    }
    if (action == RULE_RELEASE && q->effective.protects)
        ms += (int64_t)(rng_u64(&e->rng) %
                        (uint64_t)(ms + 1)); /* so that they do not return together */
    return MAX(ms, f->told->delay_min_ms);
}

/* A failure that a worker reports with its error concerns only that message. In an outage, the retries become single probes anyway, and
 * isolating them all would slow the recovery. */
static void schedule_failure(struct engine *e, const struct slot *s, const struct attempt_facts *f,
                             const struct decision *d, struct record_state *r) {
    const int64_t now = r->event.at;
    r->image.next_at = f->resumes_at != 0 && d->excuse == EXCUSE_OUTAGE
                           ? MAX(f->resumes_at, now + f->told->delay_min_ms)
                           : now + retry_delay_ms(e, queue_at(&e->st, s->queue), f, d);
    r->image.is_retry = true;
    const bool is_expiry = f->told->outcome == OUTCOME_LEASE_EXPIRED;
    const bool is_in_group = is_expiry && f->attempt.is_batched && d->excuse != EXCUSE_OUTAGE;
    if (is_expiry || d->reason == REASON_REJECTED)
        r->image.is_alone |=
            returns_note(e, s, now, is_in_group ? RETURN_IN_GROUP : RETURN_FAILED).is_isolated;
}

/* Applies repeated_returns.h. A task that is not due yet has not run, and so cannot be the reason for its return. */
static void count_return(struct engine *e, const struct slot *s, const struct attempt_facts *f,
                         struct record_state *r) {
    const struct attempt *a = &f->attempt;
    const int64_t now = r->event.at;
    const bool is_alone = f->told->outcome == OUTCOME_RETURNED;
    const bool is_plain_requeue =
        is_alone && !a->is_isolated && !(holder_flags(&e->st, s) & HOLDER_IS_LOST);
    const bool is_in_outage =
        f->outcome == OUTCOME_UNTOUCHED && queue_at(&e->st, s->queue)->suspended > 0;
    if (f->told->tried == WAS_BUFFERED || is_plain_requeue || is_in_outage || a->is_scheduled ||
        !returns_are_counted(e, s))
        return;
    const struct return_verdict v =
        returns_note(e, s, now, is_alone ? RETURN_ALONE : RETURN_IN_GROUP);
    r->image.is_alone |= v.is_isolated;
    delivery_find(&e->st, s)->was_requeued_in_group =
        !is_alone && f->outcome != OUTCOME_UNTOUCHED && f->told->requeue != REQUEUE_LOST;
    if (v.wait_ms > 0 && deliveries_left(&e->st, s, true) > 0)
        r->image.next_at = MAX(r->image.next_at, now + v.wait_ms);
}

/* A scheduled task has not caused a crash, and would keep the next worker from becoming idle for an isolated message. So it waits in the
 * queue, unless it would expire there. */
static void schedule_return(struct engine *e, const struct slot *s, const struct attempt_facts *f,
                            const struct decision *d, struct record_state *r) {
    const struct attempt *a = &f->attempt;
    const int64_t now = r->event.at, due_at = f->message.task.due_at;
    if (a->is_crash && a->is_scheduled &&
        (r->image.expires_at == 0 || r->image.expires_at > due_at))
        r->image.next_at = MIN(due_at, now + INT64_C(1000) * LIMIT_DELAY_SECONDS);
    if (f->told->delay_min_ms > 0 && (d->is_exempt || deliveries_left(&e->st, s, false) > 0))
        r->image.next_at = MAX(r->image.next_at, now + f->told->delay_min_ms);
    if (a->is_worker_lost && a->is_isolated)
        (void)blame_connection(e, s, r);
    count_return(e, s, f, r);
}

/* A retry that the protection may suspend passes through its timer, which decides that. */
static void emit_retry(struct engine *e, struct record_state *r, struct judgement v,
                       enum excuse excuse) {
    const int64_t expires_at = r->image.expires_at;
    /* An expiry may leave no dead letter, so a retry that the protection adds comes before it. */
    if (excuse_is_by_protection(excuse) && expires_at != 0 && r->image.next_at >= expires_at)
        r->image.next_at = r->event.at + (expires_at - r->event.at) / 2;
    const bool may_wait = v.may_wait && excuse != EXCUSE_BREAKER;
    if (may_wait) {
        r->image.next_at = MAX(r->image.next_at, r->event.at + 1);
        r->image.is_retry = true;
    }
    if (!r->image.first_failed_at && (may_wait || excuse_is_by_protection(excuse)))
        r->image.first_failed_at = r->event.at;
    emit_excused_state(e, r, excuse);
}

/* A return without an error is listed under a cause if it is a repeated crash, or a requeue into a delayed retry. One lost connection is
 * routine, for example in a deployment. */
static bool was_attempted(const struct attempt_facts *f) {
    return f->outcome != OUTCOME_NEVER_ATTEMPTED && f->outcome != OUTCOME_UNTOUCHED;
}

static void record_retry(struct engine *e, struct slot *s, const struct attempt_facts *f,
                         const struct decision *d, struct record_state *r) {
    const bool has_crashed_again = was_attempted(f) && f->attempt.deliveries >= 2 &&
                                   holder_flags(&e->st, s) & HOLDER_IS_DISCONNECTED;
    if (outcome_is_return(f->outcome))
        schedule_return(e, s, f, d, r);
    else
        schedule_failure(e, s, f, d, r);
    emit_retry(e, r, f->attempt.judgement, d->excuse);
    if (r->event.event != EVENT_RELEASED) {
        name_lost_worker(f, &r->event);
        retrying_note_failure(e, s, &r->event, d->reason);
    } else if (has_crashed_again && blame_connection(e, s, r)) {
        retrying_note_release(e, s, &r->event, d->reason);
    } else if (f->told->delay_min_ms > 0 && f->outcome == OUTCOME_RETURNED &&
               !f->attempt.is_worker_lost) {
        r->event.error = span_str("requeued");
        retrying_note_release(e, s, &r->event, d->reason);
    }
}

/* -- the queue's health ------------------------------------------------------------------------ */

static enum failure_kind failure_kind_of(const struct attempt_facts *f, const struct decision *d) {
    if (f->attempt.is_worker_lost)
        return FAILURE_CRASH;
    if (outcome_is_return(f->outcome))
        return FAILURE_RETURN;
    if (d->excuse != EXCUSE_NONE)
        return d->excuse == EXCUSE_WORKER ? FAILURE_OF_WORKER : FAILURE_FREE;
    return d->reason == REASON_REJECTED ? FAILURE_REJECTION : FAILURE_COUNTED;
}

static void note_health(struct engine *e, const struct slot *s, int64_t now,
                        const struct attempt_facts *f, const struct decision *d) {
    struct queue *q = queue_at(&e->st, s->queue);
    const bool is_return = outcome_is_return(f->outcome);
    if (!was_attempted(f))
        return;
    if (is_return || d->is_fatal || d->is_error || d->is_outage_sign)
        health_note_failure(e, s, now, failure_kind_of(f, d));
    else if (f->outcome == OUTCOME_PUSHED_BACK)
        health_note_pushback(e, s, now);
    if (is_return)
        schedule_note_failure(e, now, s->id, RUN_FAILING);
    else
        duration_note(q, now - (int64_t)s->updated_at);
    if (f->outcome == OUTCOME_FAILED && d->reason == REASON_REJECTED)
        last_retries_note_failure(e, s, f->attempt.is_requeue);
    if (f->told->outcome == OUTCOME_REJECTED && f->message.task.is_dramatiq && f->has_error)
        guard_of(q)->has_old_dramatiq_hook = !f->told->asks_retry && !f->message.task.is_final;
}

void failure_record(struct engine *e, struct slot *s, int64_t now, const struct attempt_facts *f,
                    const struct decision *d) {
    struct queue *q = queue_at(&e->st, s->queue);
    const uint64_t id = s->id;
    note_health(e, s, now, f, d);
    struct record_state r = change_for(e, s, now, f, d);
    s->lost_worker = f->attempt.is_worker_lost || (f->attempt.is_isolated && s->lost_worker);
    if (d->is_fatal)
        record_death(e, s, f, d->reason, &r);
    else
        record_retry(e, s, f, d, &r);
    if (d->is_error && !outcome_is_return(f->outcome))
        failing_note(&e->st, q, id, r.image.first_failed_at);
}
