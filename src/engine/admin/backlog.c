#include "engine/admin/backlog.h"

#include "engine/backlog.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/dead_letters/last_retries.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"

#define RESUME_DELAY_MS 1000 /* after the last step of a request, or a refused write */

/* When a message expires under a queue's time to live; 0 = never. As in message_for, a delay that outlasts the time to
 * live postpones it. */
static int64_t expiry_under(const struct queue *q, const struct message_image *m, int64_t since,
                            int64_t ttl_ms) {
    struct record_message r;
    set_ttl(&r, q, since, ttl_ms > 0 ? ttl_ms : -1);
    bool is_postponed = r.ttl_ms > 0 && m->deliveries == 0 && r.image.expires_at <= m->next_at;
    return is_postponed ? m->next_at + r.ttl_ms : r.image.expires_at;
}

static int64_t updated_expiry(struct engine *e, const struct slot *s, const struct message_image *m,
                              int64_t old_ttl_ms, int64_t ttl_ms) {
    const struct queue *q = queue_at(&e->st, s->queue);
    bool is_redriven = s->is_resent;
    /* Dead letters that moved here have no retention, nor have redriven messages before their first delivery. */
    if (ttl_ms == old_ttl_ms || m->reason != REASON_NONE || (is_redriven && !m->expires_at))
        return m->expires_at;
    struct record_message stored;
    read_message_but(e, s, 0, &e->message, &stored);
    /* A redrive restarts the time to live, at the last change or before. */
    int64_t since = is_redriven ? m->updated_at : stored.created_at;
    bool follows_queue = m->expires_at == expiry_under(q, m, since, old_ttl_ms) ||
                         (is_redriven && stored.ttl_ms == old_ttl_ms);
    return follows_queue ? expiry_under(q, m, since, ttl_ms) : m->expires_at;
}

static enum err update_message(struct engine *e, const struct slot *s,
                               const struct policy *policy) {
    if (s->state != STATE_PENDING && s->state != STATE_PROCESSING)
        return OK;
    const struct extra *x = slot_extra(&e->st, s);
    struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
    r.image.is_excused = x->is_excused;
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct backlog_change *c = &q->backlog_change;
    bool is_superseded = c->is_pending && c->is_superseded;
    if (is_superseded)
        r.image.expires_at = updated_expiry(e, s, &r.image, c->old_ttl_ms, policy->ttl_ms);
    r.image.expires_at = updated_expiry(
        e, s, &r.image, is_superseded ? c->ttl_ms : q->effective.base.ttl_ms, policy->ttl_ms);
    const bool has_queue_limit =
        is_superseded ? s->max_retries == c->max_retries || s->max_retries == c->old_max_retries
                      : s->max_retries == q->effective.base.max_retries;
    if (has_queue_limit && !s->has_own_max_retries)
        r.image.max_retries = policy->max_retries;
    if (r.image.expires_at == x->expires_at && r.image.max_retries == s->max_retries)
        return OK;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    emit_state(e, &r);
    return OK;
}

static enum err update_some(struct engine *e, const struct queue *q, const struct policy *policy,
                            struct backlog_update *u, struct time_budget *budget) {
    /* Start over if another update finished meanwhile, or the queue was replaced. */
    if (u->passed == 0 || u->ttl_ms != q->effective.base.ttl_ms || u->accepted > q->ledger.accepted)
        *u = (struct backlog_update){.ttl_ms = q->effective.base.ttl_ms,
                                     .accepted = q->ledger.accepted};
    /* Outpace the producers, or the update would never reach the end of the queue. */
    uint64_t arrivals = q->ledger.accepted - u->accepted;
    u->accepted = q->ledger.accepted;
    for (u->is_done = false; !u->is_done && (arrivals > 0 || budget_take(budget, COST_READ));
         arrivals -= arrivals > 0) {
        uint64_t id;
        size_t n = 0;
        struct list list = {.state = -1, .limit = 1, .passed = u->passed};
        u->is_done = engine_list_some(e, span_of(q->name, q->name_bytes), &list, &id, &n) && n == 0;
        const struct slot *s = n > 0 ? slot_at(&e->st, slot_find(&e->st, id)) : NULL;
        if (s && (s->state == STATE_PENDING || s->state == STATE_PROCESSING) &&
            policy->ttl_ms != u->ttl_ms && !message_prefetch_in_order(e, s, PREFETCH_RECORD))
            break;
        enum err err = s ? update_message(e, s, policy) : OK;
        if (err != OK)
            return err;
        u->passed = list.passed;
    }
    return OK;
}

/* Unlike engine_queue_put, this cannot be refused because of the policy's other members. */
static enum err store_policy(struct engine *e, const struct queue *q, int64_t now,
                             const struct policy *policy) {
    struct record_queue r = queue_image(q);
    r.policy = *policy;
    r.backlog_change.is_pending = false;
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_QUEUE_CHANGED,
                                      .queue = r.name,
                                      .actor = span_str("system"),
                                      .result =
                                          span_str("policy, completing an interrupted change")};
    size_t bytes = queue_bytes(&r) + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry);
    append_queue(e, &r);
    log_frame_end(e->log);
    return OK;
}

static void schedule_resume(struct engine *e, struct queue *q, int64_t at) {
    q->backlog_resume_at = at;
    queue_plan_upkeep(&e->st, q);
}

enum err backlog_resume(struct engine *e, struct queue *q, int64_t now,
                        struct time_budget *budget) {
    struct policy policy = q->effective.base;
    if (!q->backlog_change.is_superseded) {
        policy.ttl_ms = q->backlog_change.ttl_ms;
        policy.max_retries = q->backlog_change.max_retries;
    }
    if (policy.max_retries != q->effective.base.max_retries)
        policy_declare(&policy, MEMBER_MAX_RETRIES);
    enum err err = update_some(e, q, &policy, &q->backlog_update, budget);
    if (err == OK && q->backlog_update.is_done)
        err = store_policy(e, q, now, &policy);
    schedule_resume(e, q, err == OK ? now : now + RESUME_DELAY_MS);
    return err;
}

enum err engine_backlog_update(struct engine *e, int64_t now, struct span queue,
                               const struct policy *policy, struct backlog_update *u) {
    struct queue *q = queue_in_use(&e->st, queue);
    struct time_budget budget = engine_budget(e);
    u->is_done = !q;
    if (!q)
        return OK;
    const struct backlog_change *c = &q->backlog_change;
    if (c->is_pending &&
        (c->is_superseded || c->ttl_ms != policy->ttl_ms || c->max_retries != policy->max_retries))
        return backlog_resume(e, q, now, &budget); /* the earlier change finishes first */
    u->is_done = policy->ttl_ms == q->effective.base.ttl_ms &&
                 policy->max_retries == q->effective.base.max_retries;
    if (u->is_done)
        return OK;
    if (!c->is_pending && queue_undead(q) > 0) {
        struct record_queue r = queue_image(q);
        r.backlog_change = (struct backlog_change){
            .is_pending = true, .max_retries = policy->max_retries, .ttl_ms = policy->ttl_ms};
        if (!log_has_room(e->log, LOG_USE_OPTIONAL, queue_bytes(&r)))
            return ERR_DISK_FULL;
        emit_queue(e, &r);
        q->backlog_update = (struct backlog_update){0};
        schedule_resume(e, q, now + RESUME_DELAY_MS);
        return OK; /* not done: the record has replaced the texts that the caller borrowed */
    }
    schedule_resume(e, q, now + RESUME_DELAY_MS);
    enum err err = update_some(e, q, policy, u, &budget);
    q->backlog_update.is_done = err == OK && u->is_done;
    return err;
}

struct backlog_change backlog_follow_policy(struct queue *q, const struct policy *policy) {
    const struct policy *old = &q->effective.base;
    struct backlog_change c = q->backlog_change;
    if (!c.is_pending || (policy->ttl_ms == old->ttl_ms && policy->max_retries == old->max_retries))
        return c;
    if (q->backlog_update.is_done && !c.is_superseded && policy->ttl_ms == c.ttl_ms &&
        policy->max_retries == c.max_retries)
        return (struct backlog_change){0};
    if (!c.is_superseded) {
        c.is_superseded = true;
        c.old_max_retries = old->max_retries;
        c.old_ttl_ms = old->ttl_ms;
    }
    q->backlog_update = (struct backlog_update){0};
    q->backlog_resume_at = 0;
    return c;
}

/* -- forwarded dead letters ------------------------------------------------------------------ */

static enum err keep_letter(struct engine *e, const struct slot *s, int64_t now) {
    if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_STATE_ROOM) ||
        copies_release(e, s, now, LOG_USE_SETTLE, LOG_STATE_ROOM) != OK)
        return ERR_DISK_FULL;
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    message_transition(e, &r, ON_WITHDRAW);
    r.image.is_retry = true; /* for letter_is_moved */
    r.image.is_alone = r.image.in_company = r.image.is_deferred = false;
    r.image.next_at = 0;
    emit_state(e, &r);
    return OK;
}

/* Letters that consumers hold are in no set of their group. The cursor wraps, because claims continue between steps. */
static enum err keep_claimed_letters(struct engine *e, const struct queue *q, int64_t now,
                                     uint64_t *cursor, struct time_budget *budget) {
    const struct engine_state *st = &e->st;
    enum err err = OK;
    while (err == OK && budget_take(budget, COST_CHANGE)) {
        uint32_t i = set_after(st, q, SET_PROCESSING, 0, *cursor);
        *cursor = i ? slot_arrival(st, slot_at(st, i)) : 0;
        if (!i)
            break;
        const struct letter *l = slot_letter(st, slot_at(st, i));
        if (slot_is_letter_copy(slot_at(st, i), l) && !l->is_spare)
            err = keep_letter(e, slot_at(st, i), now);
    }
    return err;
}

enum err engine_backlog_keep_letters(struct engine *e, int64_t now, struct span queue,
                                     uint64_t *cursor, bool *ret_is_done) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_in_use(st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    struct time_budget budget = engine_budget(e);
    budget.guaranteed = COST_STEP; /* an auto-delete takes a fixed number of steps */
    bool has_no_retries;
    enum err err = last_retries_end(e, q, now, &budget, &has_no_retries);
    if (err != OK)
        return err;
    uint64_t claimed = 0;
    for (uint32_t place = q->first_group; place; place = group_at(st, place)->next_of_queue) {
        const struct group *g = group_at(st, place);
        claimed += g->in_flight;
        for (uint32_t i; (i = letters_first(st, &g->moved)) && budget_take(&budget, COST_CHANGE);) {
            err = keep_letter(e, slot_at(st, letter_at(st, i)->slot), now);
            if (err != OK)
                return err;
        }
    }
    err = claimed > 0 ? keep_claimed_letters(e, q, now, cursor, &budget) : OK;
    if (err == OK)
        *ret_is_done = has_no_retries && claimed == 0 && q->moved_letters == 0;
    return err;
}
