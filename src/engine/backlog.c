#include "engine/backlog.h"

#include "engine/engine_int.h"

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
                              int64_t ttl_ms) {
    const struct queue *q = queue_at(&e->st, s->queue);
    bool is_redriven = m->letter.redrive_count > 0;
    /* Dead letters that moved here have no retention, nor have redriven messages before their first delivery. */
    if (ttl_ms == q->policy.ttl_ms || m->reason != REASON_NONE || (is_redriven && !m->expires_at))
        return m->expires_at;
    struct record_message stored;
    read_message_but(e, s, 0, &e->message, &stored);
    /* A redrive restarts the time to live, at the last change or before. */
    int64_t since = is_redriven ? m->updated_at : stored.created_at;
    bool follows_queue = m->expires_at == expiry_under(q, m, since, q->policy.ttl_ms) ||
                         (is_redriven && stored.ttl_ms == q->policy.ttl_ms);
    return follows_queue ? expiry_under(q, m, since, ttl_ms) : m->expires_at;
}

static enum err update_message(struct engine *e, const struct slot *s,
                               const struct policy *policy) {
    if (s->state != STATE_PENDING && s->state != STATE_PROCESSING)
        return OK;
    const struct extra *x = slot_extra(&e->st, s);
    struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
    r.image.is_excused = x->is_excused;
    r.image.expires_at = updated_expiry(e, s, &r.image, policy->ttl_ms);
    if (s->max_retries == queue_at(&e->st, s->queue)->policy.max_retries)
        r.image.max_retries = policy->max_retries;
    if (r.image.expires_at == x->expires_at && r.image.max_retries == s->max_retries)
        return OK;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    emit_state(e, &r);
    return OK;
}

enum err engine_backlog_update(struct engine *e, struct span queue, const struct policy *policy,
                               struct backlog_update *u) {
    const struct queue *q = queue_in_use(&e->st, queue);
    u->is_done =
        !q || (policy->ttl_ms == q->policy.ttl_ms && policy->max_retries == q->policy.max_retries);
    if (u->is_done)
        return OK;
    /* Start over if another update finished meanwhile, or the queue was replaced. */
    if (u->cursor.passed == 0 || u->ttl_ms != q->policy.ttl_ms || u->accepted > q->ledger.accepted)
        *u = (struct backlog_update){
            .cursor.state = -1, .ttl_ms = q->policy.ttl_ms, .accepted = q->ledger.accepted};
    /* Outpace the producers, or the update would never reach the end of the queue. */
    uint64_t budget = LIMIT_JOB_READS + q->ledger.accepted - u->accepted;
    u->accepted = q->ledger.accepted;
    enum err err = OK;
    for (; budget > 0 && err == OK && !u->is_done; budget--) {
        uint64_t id;
        size_t n = 0;
        u->cursor.limit = 1;
        u->is_done = engine_list_some(e, queue, &u->cursor, &id, &n) && n == 0;
        if (n > 0)
            err = update_message(e, slot_at(&e->st, slot_find(&e->st, id)), policy);
    }
    return err;
}
