#include "engine/delivery/rejection.h"

#include "engine/delivery/circuit.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/failure.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "model/dialect/workflow.h"
#include "model/policy/policy_extensions.h"

static bool is_framework_timer(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return task_is_timer(message_headers(e, &m), m.payload);
}

bool note_handled_failure(struct engine *e, const struct slot *s, int64_t now) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct record_event error;
    if (s->state != STATE_PROCESSING)
        return false;
    bool may_count = true;
    const bool has_error = error_find_specific(e, s, false, &error);
    if (!has_error) {
        if (!s->has_successor)
            return false;
        error = (struct record_event){.error_class = span_str("republished")};
        may_count = !is_framework_timer(e, s);
    }
    struct rule rule;
    if (!may_count || !rules_find(q->rules, error.error_class, error.error, &rule))
        rule.action = RULE_RETRY;
    may_count &= rule.action == RULE_RETRY;
    uint8_t storage[LIMIT_ERROR_CLASS];
    struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_FAILED);
    end.cause = breaker_cause(e, s, error.error_class, storage);
    end.is_for_breaker = may_count && circuit_sees(q, error.error_class);
    end.is_for_protection = may_count;
    end.may_be_poll = !has_error;
    (void)controller_judge(e, s, &end);
    if (rule.action == RULE_PAUSE)
        circuit_open_by_rule(e, s, &end);
    controller_note_end(e, q, &end);
    return true;
}

/* False if only `protect` implies the member. */
static bool sets_retry_rejected(const struct queue *q) {
    return policy_extension(q->extensions, "retry_rejected") != NULL;
}

/* `protect` alone does not overrule a dead-letter call, take a requeued message out of a promised order, or act on a DLQ's letters. */
static bool retries_rejected(const struct engine *e, const struct slot *s,
                             const struct settle *item) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (!q->effective.retries_rejected)
        return false;
    return sets_retry_rejected(q) || !(item->is_final || tracking_keeps_order(e, s) ||
                                       slot_is_letter_copy(s, slot_letter(&e->st, s)));
}

bool is_reported_as_final(struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    struct record_event error;
    return q->effective.protects && !(sets_retry_rejected(q) && q->effective.retries_rejected) &&
           error_find_specific(e, s, false, &error) && trace_is_marked_final(error.detail);
}

/* A worker that does not know the task calls none of its callbacks. */
static bool is_reported_as_unregistered(struct engine *e, const struct slot *s) {
    struct record_event error;
    return error_find_specific(e, s, false, &error) && error.detail.n == 0 &&
           span_equal_str(error.error_class, "NotRegistered");
}

/* Celery fails a chord and calls error callbacks before it rejects a task. A retry would repeat that, or succeed after an error callback
 * has undone the order, so `protect` makes none. */
static bool is_final_for_framework(struct engine *e, const struct slot *s,
                                   const struct settle *item) {
    if (item->action != SETTLE_REJECT || sets_retry_rejected(queue_at(&e->st, s->queue)))
        return false;
    if (is_reported_as_final(e, s))
        return true;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return celery_failure_is_final(message_headers(e, &m), m.payload) &&
           !is_reported_as_unregistered(e, s);
}

/* True if `protect` leaves the retries to a dead-letter route that returns, as through a delay queue. */
static bool has_retry_route(struct engine *e, const struct slot *s, int64_t now) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (sets_retry_rejected(q))
        return false;
    const struct failure_facts facts = {.reason = REASON_REJECTED};
    struct target t;
    target_begin(&t);
    target_find(e, q, s, now, &facts, &t);
    const bool returns = !target_keeps_letter(e, q, now, &t);
    target_release(&t);
    return returns;
}

/* The application has given up, perhaps after its own retries and compensations. A hook says which failures are final, and Celery rejects
 * a task that has run only if it has the hook. */
static bool is_final_without_hook(struct engine *e, const struct slot *s, int64_t now,
                                  const struct settle *item) {
    const struct queue *q = queue_at(&e->st, s->queue);
    struct record_event error;
    if (!q->effective.has_final_rejections || item->action != SETTLE_REJECT ||
        sets_retry_rejected(q) || error_find_specific(e, s, false, &error) ||
        has_retry_route(e, s, now))
        return false;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return !celery_is_task(message_headers(e, &m), m.payload);
}

/* A worker holds a scheduled task through every acknowledgement timeout, which would use up its attempts before it is due. */
static bool is_lost_before_due(struct engine *e, const struct slot *s, int64_t now,
                               const struct settle *item) {
    return item->action == SETTLE_RETURN && item->requeue == REQUEUE_LOST &&
           (item->tried == WAS_TRIED || item->tried == MAY_BE_POISON) &&
           retries_rejected(e, s, item) && task_is_scheduled(e, s, now);
}

void settle_rejection(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    if (is_lost_before_due(e, s, now, item)) {
        struct settle unstarted = *item;
        unstarted.tried = WAS_BUFFERED;
        return_message(e, s, now, &unstarted);
        return;
    }
    const bool is_failure =
        retries_rejected(e, s, item) && item->tried == WAS_TRIED &&
        !(item->action == SETTLE_RETURN && holder_flags(&e->st, s) & HOLDER_IS_LOST);
    /* Symfony rejects a message after republishing it, so a retry would duplicate it. */
    if (is_failure && !s->has_successor && !is_final_for_framework(e, s, item) &&
        !is_final_without_hook(e, s, now, item)) {
        fail_rejected(e, s, now, item, item->action == SETTLE_REJECT && has_retry_route(e, s, now));
    } else if (item->action == SETTLE_RETURN) {
        return_message(e, s, now, item);
    } else {
        if (is_failure || is_reported_as_final(e, s))
            (void)note_handled_failure(e, s, now);
        reject_message(e, s, now, item);
    }
}
