#include "engine/delivery/failure.h"

#include "engine/delivery/circuit.h"
#include "engine/delivery/claim.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/dead_letters/last_retries.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/outcome.h"
#include "engine/delivery/pushback.h"
#include "engine/delivery/recovery.h"
#include "engine/delivery/rejection.h"
#include "engine/delivery/repeated_returns.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/delivery/retrying.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/store/append.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"
#include "engine/store/transition.h"
#include "model/content/placeholder.h"
#include "model/dialect/workflow.h"
#include "model/stacktrace/trace.h"

#include <string.h>
#include <sys/param.h>

/* Replaces the texts of a generic failure with the known error, if there is one. */
static bool use_specific_error(struct engine *e, const struct slot *s, bool is_fatal,
                               struct record_event *ev) {
    struct record_event known;
    if (!error_find_specific(e, s, is_fatal, &known))
        return false;
    ev->error_class = known.error_class;
    ev->error = known.error;
    ev->detail = known.detail;
    ev->fingerprint = known.fingerprint;
    if (slot_extra(&e->st, s)->error == slot_extra(&e->st, s)->history) { /* of this delivery */
        ev->worker = known.worker;
        ev->worker_version = known.worker_version;
    }
    return true;
}

static void die_of_failure(struct engine *e, struct record_state *r, uint32_t slot, int64_t now,
                           enum reason reason, bool is_generic) {
    struct record_event claim =
        read_claim(e, slot_extra(&e->st, slot_at(&e->st, slot))->history, &e->cause);
    if (r->event.worker.n == 0)
        r->event.worker = claim.worker;
    if (r->event.worker_version.n == 0)
        r->event.worker_version = claim.worker_version;
    struct failure_facts facts = facts_of_failure(e, slot_at(&e->st, slot), &r->event, reason);
    facts = facts_without_placeholder(facts);
    emit_death(e, r, slot, now, &facts,
               is_generic && reason != REASON_PERMANENT && reason != REASON_REJECTED);
}

/* Decides, and puts the decision into the change `r`. For a dead letter, the caller does the rest. A retry has its final reason. */
static struct decision decide(struct engine *e, struct slot *s, struct attempt attempt,
                              struct record_state *r) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct extra *x = slot_extra(&e->st, s);
    attempt.breaker = q->breaker;
    attempt.retry_count = x->retry_count;
    attempt.max_retries = (uint8_t)s->max_retries;
    attempt.deliveries = tries_of(&e->st, s);
    attempt.is_batched |= x->in_company;
    attempt.is_isolated = x->is_alone;
    attempt.exempt_deliveries = s->untried;
    const unsigned holder = attempt.is_worker_lost ? holder_flags(&e->st, s) : 0;
    attempt.had_neighbors = holder & HOLDER_HAD_OTHERS;
    attempt.had_suspects = holder & HOLDER_HAD_SUSPECTS;
    if (attempt.is_worker_lost)
        tracking_note_lost_worker(e, s, r->event.at);
    attempt.follows_poison = queue_has_had_poison(q, r->event.at);
    struct decision d = outcome_decide(&q->effective, &attempt);
    if (!d.is_fatal) {
        d.reason = outcome_final_reason(&q->effective, &attempt);
        message_transition(e, r, ON_RETURN);
    }
    r->image.next_at = 0;
    r->image.in_company = false;
    r->image.retry_count = d.retry_count;
    r->image.is_alone = d.is_isolated;
    s->lost_worker = attempt.is_worker_lost || (x->is_alone && s->lost_worker);
    if (d.is_exempt && r->image.untried < UINT16_MAX)
        r->image.untried++;
    return d;
}

/* Records a retry, at `r->image.next_at` or later. One that the protection may suspend passes through its timer, which decides that. */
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

/* `rule` may be NULL. A free retry waits as after a first failure, and a probe does not wait. */
static int64_t retry_delay_ms(struct engine *e, const struct queue *q, const struct failure *f,
                              const struct rule *rule, const struct decision *d, bool is_probe) {
    const enum rule_action action = rule ? rule->action : RULE_RETRY;
    const bool is_free = !d->is_error;
    int64_t ms = action == RULE_RELEASE              ? rule->delay_ms
                 : action == RULE_PAUSE && !is_probe ? -1
                 : is_free                           ? 0
                                                     : f->delay_ms;
    if (ms < 0) {
        bool has_own = rule && action == RULE_RETRY && rule->has_backoff;
        ms =
            backoff_delay_ms(has_own ? &rule->backoff : &q->effective.base.backoff,
                             is_free || d->retry_count == 0 ? 1 : d->retry_count, rng_u64(&e->rng));
    }
    if (action == RULE_RELEASE && q->effective.protects)
        ms += (int64_t)(rng_u64(&e->rng) %
                        (uint64_t)(ms + 1)); /* so that they do not return together */
    return ms > f->delay_min_ms ? ms : f->delay_min_ms;
}

struct span breaker_cause(struct engine *e, const struct slot *s, struct span error_class,
                          uint8_t storage[static LIMIT_ERROR_CLASS]) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (!queue_is_tracked(q) && q->rules == NULL)
        return (struct span){0};
    const struct failure_facts facts = {.error_class = error_class};
    const struct span cause = span_cut_utf8(mask_cause(e, s, facts).error_class, LIMIT_ERROR_CLASS);
    return cause.n > 0 ? span_of(memcpy(storage, cause.p, cause.n), cause.n) : cause;
}

static enum outcome outcome_of(const struct engine *e, const struct slot *s, int64_t now,
                               const struct failure *f) {
    if (f->permanent)
        return OUTCOME_PERMANENT;
    if (f->event == EVENT_LEASE_EXPIRED)
        return OUTCOME_LEASE_EXPIRED;
    return pushback_excuses(e, s, now, f->pushback) ? OUTCOME_PUSHED_BACK : OUTCOME_FAILED;
}

/* The rules, and the history of a retried attempt, have the usual text of an expired lease. */
static struct span error_for_cause(const struct failure *f) {
    if (!f->is_worker_lost || !span_equal_str(f->error_class, "lease_expired"))
        return f->error;
    return span_str(
        "the worker died or stopped responding, and the lease ran out before the message was settled");
}

static enum failure_kind failure_kind_of(const struct failure *f, const struct decision *d) {
    if (f->is_worker_lost)
        return FAILURE_CRASH;
    if (d->excuse != EXCUSE_NONE)
        return FAILURE_FREE;
    return f->is_rejection ? FAILURE_REJECTION : FAILURE_COUNTED;
}

/* A failure that a worker reports with its error concerns only that message. In an outage, the retries become single probes anyway, and
 * isolating them all would slow the recovery. */
static bool is_isolated_by_returns(struct engine *e, const struct slot *s, int64_t now,
                                   const struct failure *f, enum excuse excuse) {
    const bool is_expiry = f->event == EVENT_LEASE_EXPIRED;
    if (!is_expiry && !f->is_rejection)
        return false;
    const bool had_others = f->had_neighbors || slot_extra(&e->st, s)->in_company;
    const bool is_in_group = is_expiry && had_others && excuse != EXCUSE_OUTAGE;
    return returns_note(e, s, now, is_in_group ? RETURN_IN_GROUP : RETURN_FAILED).is_isolated;
}

static void count_failure(struct engine *e, struct slot *s, int64_t now, const struct failure *f) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct rule found;
    const struct rule *rule =
        !f->permanent && rules_find(q->rules, f->error_class, f->error, &found) ? &found : NULL;
    uint8_t storage[LIMIT_ERROR_CLASS];
    struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_FAILED);
    end.cause = breaker_cause(e, s, f->error_class, storage);
    bool is_probe = q->breaker == BREAKER_HALF_OPEN;
    if (rule && rule->action == RULE_PAUSE)
        circuit_open_by_rule(e, s, &end);
    duration_note(q, now - (int64_t)s->updated_at);

    struct record_state r = change_of(e, s, now, f->event);
    r.event.error_class = f->error_class;
    r.event.error = f->error;
    r.event.detail = f->detail;
    r.event.fingerprint = f->fingerprint;
    r.event.worker = f->worker;
    r.event.worker_version = f->worker_version;
    if (!r.image.first_failed_at)
        r.image.first_failed_at = now;
    pushback_note_failure(e, s, now);
    struct attempt attempt = {.outcome = outcome_of(e, s, now, f),
                              .rule = rule,
                              .is_requeue = f->is_requeue,
                              .has_retry_route = f->has_retry_route,
                              .is_batched = f->had_neighbors,
                              .is_worker_lost = f->is_worker_lost,
                              .is_timeout = span_equal_str(f->error_class, "attempt_timeout"),
                              .matches_breaker = circuit_sees(q, f->error_class)};
    end.is_for_breaker = attempt.matches_breaker;
    end.is_for_protection = outcome_needs_judgement(&attempt);
    end.is_lost = f->is_worker_lost;
    end.had_neighbors = f->had_neighbors;
    end.has_retry_route = f->has_retry_route && rule == NULL;
    end.has_rule = rule != NULL;
    end.pushback = f->pushback;
    end.wait_ms = f->delay_min_ms;
    attempt.judgement = controller_judge(e, s, &end);
    const int64_t attempt_at = recovery_end_probe(q, s, now);
    if (attempt_at != 0)
        attempt.judgement.excuse = EXCUSE_OUTAGE;
    const struct decision d = decide(e, s, attempt, &r);
    const enum reason reason = f->is_rejection ? REASON_REJECTED : d.reason;
    if (d.is_fatal || d.is_error || d.is_outage_sign)
        health_note_failure(e, s, now, failure_kind_of(f, &d));
    else if (attempt.outcome == OUTCOME_PUSHED_BACK)
        health_note_pushback(e, s, now);
    if (d.is_fatal) {
        r.event.error = error_for_cause(f);
        if (f->is_generic)
            (void)use_specific_error(e, s, true, &r.event);
        die_of_failure(e, &r, slot_find(&e->st, s->id), now, reason, f->is_generic);
    } else {
        r.image.next_at = attempt_at != 0 && d.excuse == EXCUSE_OUTAGE
                              ? MAX(attempt_at, now + f->delay_min_ms)
                              : now + retry_delay_ms(e, q, f, rule, &d, is_probe);
        r.image.is_retry = true;
        r.image.is_alone |= is_isolated_by_returns(e, s, now, f, d.excuse);
        emit_retry(e, &r, attempt.judgement, d.excuse);
        r.event.error = error_for_cause(f);
        retrying_note_failure(e, s, &r.event, reason);
    }
    if (d.is_error)
        failing_note(&e->st, q, s->id, r.image.first_failed_at);
    end.is_for_breaker = d.is_outage_sign && attempt_at == 0; /* or one bad message would open it */
    end.excuse = d.excuse;
    controller_note_end(e, q, &end);
}

void fail_message(struct engine *e, struct slot *s, int64_t now, const struct failure *reported) {
    struct failure f = *reported;
    struct record_event attached;
    f.is_generic |= f.event == EVENT_LEASE_EXPIRED;
    f.permanent |= f.is_generic && is_reported_as_final(e, s);
    if (f.is_generic && error_find_specific(e, s, false, &attached)) {
        f.error_class = attached.error_class;
        f.error = attached.error;
        f.detail = attached.detail;
        f.fingerprint = attached.fingerprint;
        f.worker = attached.worker;
        f.worker_version = attached.worker_version;
        f.is_generic = f.is_worker_lost = f.had_neighbors = false;
    }
    count_failure(e, s, now, &f);
}

/* -- rejected and returned messages ------------------------------------------------------------ */

static bool tells_error(const struct settle *item) {
    return item->error.n > 0 || item->error_class.n > 0 || item->detail.n > 0 ||
           item->fingerprint.n > 0;
}

/* A change of a message in processing; with the error when there is one to tell. */
static struct record_state change_by_receiver(struct engine *e, const struct slot *s, int64_t now,
                                              enum event event, const struct settle *item) {
    struct record_state r = change_of(e, s, now, event);
    r.event.error_class = span_cut_utf8(item->error_class, LIMIT_ERROR_CLASS);
    r.event.error = span_cut_utf8(item->error, LIMIT_ERROR);
    bool keeps_whole_class = item->detail.n == 0 && item->error_class.n > LIMIT_ERROR_CLASS;
    r.event.detail =
        trace_fit(keeps_whole_class ? item->error_class : item->detail, LIMIT_DETAIL, &e->detail);
    r.event.fingerprint = span_cut_utf8(item->fingerprint, LIMIT_FINGERPRINT);
    if (event == EVENT_FAILED && !r.image.first_failed_at)
        r.image.first_failed_at = now;
    return r;
}

/* The wait that the consumer or the queue has declared for a requeued message. */
static int64_t requeue_wait_ms(const struct engine *e, const struct slot *s,
                               const struct settle *item) {
    if (item->requeue != REQUEUE_NONE && item->delay_ms >= 0)
        return item->delay_ms;
    return requeue_delay_ms(&queue_at(&e->st, s->queue)->effective.requeue_delay, item->requeue,
                            tries_of(&e->st, s));
}

void fail_rejected(struct engine *e, struct slot *s, int64_t now, const struct settle *item,
                   bool has_retry_route) {
    struct record_event error = change_by_receiver(e, s, now, EVENT_FAILED, item).event;
    if (item->error_class.n == 0 && !use_specific_error(e, s, false, &error) && !tells_error(item))
        read_header_failure(e, s, &error);
    const struct failure f = {.event = EVENT_FAILED,
                              .is_generic = error.error_class.n + error.error.n == 0,
                              .is_rejection = true,
                              .is_requeue = item->action == SETTLE_RETURN,
                              .has_retry_route = has_retry_route,
                              .delay_ms = -1,
                              .delay_min_ms = requeue_wait_ms(e, s, item),
                              .error_class = error.error_class,
                              .error = error.error.n > 0 ? error.error : span_str("rejected"),
                              .detail = error.detail,
                              .fingerprint = error.fingerprint,
                              .worker = error.worker,
                              .worker_version = error.worker_version};
    last_retries_note_failure(e, s, f.is_requeue);
    count_failure(e, s, now, &f);
}

void reject_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    uint32_t i = slot_find(&e->st, s->id);
    struct queue *q = queue_at(&e->st, s->queue);
    duration_note(q, now - (int64_t)s->updated_at);
    health_note_failure(e, s, now, FAILURE_REJECTION);
    struct record_state r = change_by_receiver(e, s, now, EVENT_FAILED, item);
    const struct decision d = decide(e, s, (struct attempt){.outcome = OUTCOME_REJECTED}, &r);
    bool has_error = item->error_class.n > 0 ||
                     use_specific_error(e, s, !tells_error(item), &r.event) || tells_error(item);
    struct record_event failure = has_error ? r.event : read_last_failure(e, s);
    struct failure_facts facts = facts_of_failure(e, s, &failure, d.reason);
    if (!has_error) {
        facts = facts_without_placeholder(facts);
        r.event.error_class = failure.error_class;
        r.event.error = failure.error.n ? failure.error : span_str("rejected");
    }
    const struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_RETURNED);
    emit_death(e, &r, i, now, &facts, false);
    controller_note_end(e, q, &end);
}

/* Records the lost connection as the failure of a last attempt, unless a worker has reported an error. */
static bool blame_lost_worker(struct engine *e, const struct slot *s, struct record_state *r) {
    const struct record_event known = read_last_failure(e, s);
    if (slot_is_letter_copy(s, slot_letter(&e->st, s)) ||
        !error_is_placeholder(known.error_class, known.error, known.detail))
        return false;
    r->event.event = EVENT_FAILED;
    r->event.error_class = span_str("connection_lost");
    r->event.error = span_str(ERROR_CONNECTION_LOST);
    if (!r->image.first_failed_at)
        r->image.first_failed_at = r->event.at;
    return true;
}

/* When a task of Celery or Dramatiq is due, or 0. */
static int64_t read_eta(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    const int64_t eta = celery_eta(message_headers(e, &m));
    return eta != 0 ? eta : dramatiq_options_read(m.payload).eta;
}

bool task_is_scheduled(struct engine *e, const struct slot *s, int64_t now) {
    return read_eta(e, s) > now;
}

/* Celery holds a scheduled task until it is due. Such a task has not caused a crash, and would keep the next worker from becoming idle
 * for an isolated message, so it waits in the queue unless it would expire there. False if it is due. */
static bool postpone_if_scheduled(struct engine *e, const struct slot *s, int64_t now,
                                  int64_t *ret_due_at) {
    const int64_t eta = read_eta(e, s);
    const int64_t expires_at = slot_extra(&e->st, s)->expires_at;
    if (eta > now && (expires_at == 0 || expires_at > eta))
        *ret_due_at = MIN(eta, now + INT64_C(1000) * LIMIT_DELAY_SECONDS);
    return eta > now;
}

static struct attempt returned_attempt(struct engine *e, const struct slot *s, int64_t now,
                                       enum tried tried, int64_t *ret_due_at) {
    const bool is_crash = tried == CRASHED_ALONE || tried == CRASHED_WITH_OTHERS;
    if (tried == WAS_BUFFERED || tried == OLDEST_AT_CLOSE ||
        (is_crash && postpone_if_scheduled(e, s, now, ret_due_at)))
        return (struct attempt){.outcome = OUTCOME_NEVER_ATTEMPTED};
    const bool had_others = tried == MAY_BE_POISON || tried == CRASHED_WITH_OTHERS;
    return (struct attempt){.outcome = had_others ? OUTCOME_CONSUMER_LOST : OUTCOME_RETURNED,
                            .is_worker_lost = holder_flags(&e->st, s) & HOLDER_IS_LOST,
                            .is_crash = is_crash};
}

/* Applies repeated_returns.h to the retry `r`. A task that is not due yet has not run, and so cannot be the reason for its return. */
static void note_return(struct engine *e, const struct slot *s, const struct settle *item,
                        struct record_state *r) {
    const enum tried tried = item->tried;
    const int64_t now = r->event.at;
    const bool is_alone = tried == WAS_TRIED || tried == CRASHED_ALONE;
    const bool is_plain_requeue =
        is_alone && !slot_extra(&e->st, s)->is_alone && !(holder_flags(&e->st, s) & HOLDER_IS_LOST);
    if (tried == WAS_BUFFERED || is_plain_requeue || !returns_are_counted(e, s) ||
        task_is_scheduled(e, s, now))
        return;
    const struct return_verdict v =
        returns_note(e, s, now, is_alone ? RETURN_ALONE : RETURN_IN_GROUP);
    r->image.is_alone |= v.is_isolated;
    delivery_find(&e->st, s)->was_requeued_in_group = !is_alone && item->requeue != REQUEUE_LOST;
    if (v.wait_ms > 0 && deliveries_left(&e->st, s, true) > 0)
        r->image.next_at = MAX(r->image.next_at, now + v.wait_ms);
}

/* One lost connection is routine, for example in a deployment. */
static bool is_repeated_crash(const struct engine *e, const struct slot *s,
                              struct attempt attempt) {
    return attempt.outcome != OUTCOME_NEVER_ATTEMPTED && tries_of(&e->st, s) >= 2 &&
           holder_flags(&e->st, s) & HOLDER_IS_DISCONNECTED;
}

/* A consumer that requeues into a delayed retry has failed, although it names no error. */
static bool blame_requeue(const struct attempt *attempt, struct record_event *event) {
    if (attempt->outcome != OUTCOME_RETURNED || attempt->is_worker_lost)
        return false;
    event->error = span_str("requeued");
    return true;
}

void return_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    uint32_t i = slot_find(&e->st, s->id);
    struct queue *q = queue_at(&e->st, s->queue);
    uint8_t storage[LIMIT_ERROR_CLASS];
    const struct span cause = breaker_cause(e, s, item->error_class, storage);
    struct record_event attached;
    bool is_failure = tells_error(item) || error_find_specific(e, s, false, &attached);
    struct record_state r =
        change_by_receiver(e, s, now, is_failure ? EVENT_FAILED : EVENT_RELEASED, item);
    int64_t due_at = 0;
    struct attempt attempt = returned_attempt(e, s, now, item->tried, &due_at);
    attempt.is_worker_lost &= !is_failure;
    struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_FAILED);
    end.cause = cause.n ? cause : span_str("requeued");
    end.is_for_protection = outcome_needs_judgement(&attempt);
    end.is_lost = true;
    attempt.judgement = controller_judge(e, s, &end);
    const struct decision d = decide(e, s, attempt, &r);
    const bool has_crashed_again = is_repeated_crash(e, s, attempt);
    if (attempt.outcome != OUTCOME_NEVER_ATTEMPTED) {
        health_note_failure(e, s, now, attempt.is_worker_lost ? FAILURE_CRASH : FAILURE_COUNTED);
        schedule_note_failure(e, now, s->id, RUN_FAILING);
    }
    bool is_fatal = d.is_fatal;
    if (is_failure)
        (void)use_specific_error(e, s, is_fatal, &r.event);
    else if (attempt.is_worker_lost && (is_fatal || slot_extra(&e->st, s)->is_alone))
        is_failure = blame_lost_worker(e, s, &r);
    if (is_fatal) {
        struct record_event failure = is_failure ? r.event : read_last_failure(e, s);
        struct failure_facts facts = facts_of_failure(e, s, &failure, d.reason);
        if (!is_failure)
            r.event.event = EVENT_EXPIRED;
        emit_death(e, &r, i, now, &facts, true);
    } else {
        r.image.next_at = due_at;
        const int64_t wait_ms = requeue_wait_ms(e, s, item);
        if (wait_ms > 0 && (d.is_exempt || deliveries_left(&e->st, s, false) > 0))
            r.image.next_at = MAX(r.image.next_at, now + wait_ms);
        note_return(e, s, item, &r);
        emit_retry(e, &r, attempt.judgement, d.excuse);
        if (is_failure)
            retrying_note_failure(e, s, &r.event, d.reason);
        else if ((has_crashed_again && blame_lost_worker(e, s, &r)) ||
                 (wait_ms > 0 && blame_requeue(&attempt, &r.event)))
            retrying_note_release(e, s, &r.event, d.reason);
    }
    end.is_for_breaker = q->breaker == BREAKER_HALF_OPEN && d.is_outage_sign;
    end.excuse = d.excuse;
    controller_note_end(e, q, &end);
}
