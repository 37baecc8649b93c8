#include "engine/admin/unseen_failures.h"

#include "engine/inspect/routing/role.h"
#include "engine/store/append.h"
#include "engine/store/queue_records.h"
#include "engine/unseen_failures.h"

enum {
    FETCHES_MIN = 3,                /* an operator who takes out a message is not a consumer */
    RECONNECT_MS = 30 * 1000,       /* for which a consumer that has left may return */
    RARE_JOB_MS = 24 * 3600 * 1000, /* the same for a kind of job that Laravel may give up */
    ANNOUNCEMENT_KEPT_MS = 7 * 24 * 3600 * 1000,
};

/* Replies, events and broadcasts go to temporary queues, where no-ack is the usual mode. */
static bool is_temporary_for(const struct queue *q, enum feedback reason) {
    const struct effective_policy *p = &q->effective;
    return p->is_temporary || p->idle_expiry_ms >= 0 ||
           (reason == FEEDBACK_NO_ACK && p->is_transient);
}

struct unseen_failures engine_unseen_failures(const struct engine *e, struct span queue) {
    const struct queue *q = queue_in_use(&e->st, queue);
    struct unseen_failures u = q != NULL ? q->unseen_failures : (struct unseen_failures){0};
    if (feedback_hides_failures(u.reason) &&
        (is_temporary_for(q, u.reason) || queue_role_of(&e->st, q).role != QUEUE_ROLE_WORK))
        u.reason = FEEDBACK_SETTLEMENTS;
    return u;
}

/* -- observations ---------------------------------------------------------------------------- */

static void note_hidden(struct queue *q, int64_t now) {
    q->feedback.hidden_at = now;
    q->feedback.deliveries = q->deliveries;
}

static void request_notice(struct engine *e, struct queue *q, enum feedback reason) {
    if (feedback_hides_failures(q->unseen_failures.reason) || is_temporary_for(q, reason))
        return;
    q->feedback.reason = reason;
    queue_note_health(&e->st, q);
}

void engine_count_feedback(struct engine *e, int64_t now, struct queue *q, enum feedback feedback,
                           int change) {
    q->feedback.consumers[feedback] += (uint32_t)change;
    if (!feedback_hides_failures(feedback))
        return;
    note_hidden(q, now);
    if (change > 0)
        request_notice(e, q, feedback);
}

void engine_note_unseen_fetch(struct engine *e, int64_t now, struct span queue,
                              enum feedback feedback) {
    struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return;
    note_hidden(q, now);
    /* A job of Laravel shows its limit itself, whoever has fetched it. */
    if (++q->feedback.fetches >= FETCHES_MIN || feedback == FEEDBACK_LARAVEL)
        request_notice(e, q, feedback);
}

/* -- the notice ------------------------------------------------------------------------------ */

/* With `act`, the change is audited. */
static enum err store(struct engine *e, int64_t now, const struct queue *q,
                      struct unseen_failures u, const struct act *act) {
    struct record_queue r = queue_image(q);
    struct buf storage = {.max = SIZE_MAX};
    unseen_state_write(u, &r, &storage);
    enum err err = check_alert_state(e, &r);
    if (err == OK && act != NULL)
        err = emit_queue_audited(e, &r, now, AUDIT_QUEUE_CHANGED, act,
                                 u.is_dismissed ? "notice of unseen failures dismissed"
                                                : "notice of unseen failures restored");
    else if (err == OK)
        emit_queue(e, &r);
    buf_release(&storage);
    return err;
}

/* An idle worker of Celery or Taskiq without the hook looks like any other consumer, so it shows nothing. */
static bool has_successor(const struct queue *q, int64_t now) {
    const struct feedback_tally *t = &q->feedback;
    const enum feedback reason = q->unseen_failures.reason;
    const uint32_t proven = reason == FEEDBACK_NO_ACK || !feedback_hides_failures(reason)
                                ? q->watchers
                                : t->consumers[FEEDBACK_HOOK];
    return now - t->hidden_at >= (reason == FEEDBACK_LARAVEL ? RARE_JOB_MS : RECONNECT_MS) &&
           (q->deliveries > t->deliveries || (proven > 0 && proven == q->watchers));
}

static enum feedback current_reason(struct queue *q, int64_t now) {
    struct feedback_tally *t = &q->feedback;
    const enum feedback stored = q->unseen_failures.reason;
    if (t->hidden_at == 0 || t->hidden_at > now) /* after a start, or a reset of the clock */
        note_hidden(q, now);
    if (feedback_hides_failures(stored) && t->consumers[stored] > 0)
        return stored;
    for (enum feedback f = 0; f < FEEDBACK_COUNT; f++) {
        if (feedback_hides_failures(f) && t->consumers[f] > 0)
            return f;
    }
    if (!has_successor(q, now))
        return feedback_hides_failures(stored) ? stored : t->reason;
    t->fetches = 0;
    return t->reason = FEEDBACK_SETTLEMENTS;
}

void review_unseen_failures(struct engine *e, struct queue *q, int64_t now,
                            struct time_budget *budget) {
    struct unseen_failures u = q->unseen_failures;
    if (q->feedback.hidden_at == 0 && !feedback_hides_failures(u.reason))
        return;
    const enum feedback reason = current_reason(q, now);
    if (reason == u.reason || (feedback_hides_failures(reason) && is_temporary_for(q, reason)))
        return;
    if (!feedback_hides_failures(u.reason) && now - u.changed_at >= ANNOUNCEMENT_KEPT_MS)
        u.is_announced = false;
    u.reason = reason;
    u.changed_at = now;
    (void)store(e, now, q, u, NULL);
    budget_charge(budget, COST_READ);
}

enum err engine_set_unseen_announced(struct engine *e, struct span queue, bool is_announced) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    struct unseen_failures u = q->unseen_failures;
    u.is_announced = is_announced;
    return store(e, 0, q, u, NULL);
}

enum err engine_set_unseen_dismissed(struct engine *e, int64_t now, struct span queue,
                                     bool is_dismissed, const struct act *act) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    struct unseen_failures u = q->unseen_failures;
    if (u.is_dismissed == is_dismissed)
        return OK;
    u.is_dismissed = is_dismissed;
    return store(e, now, q, u, act);
}
