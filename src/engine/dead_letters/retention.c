#include "engine/dead_letters/retention.h"

#include "engine/dead_letters/copies.h"
#include "engine/state/retention_hold.h"

/* The interval at which letters that consumers have returned are noticed. */
#define RECHECK_MS 10000

/* A pending letter ends with the time to live of its dead-letter queue, unless that queue keeps expired messages. */
static int64_t pending_lifetime_ms(const struct effective_policy *p) {
    return p->discards_evicted && p->ttl_max_ms > 0 ? p->ttl_max_ms : 0;
}

int64_t letter_expiry(const struct engine_state *st, const struct group *g, bool is_dead,
                      int64_t died_at) {
    const struct effective_policy *policy = &queue_at(st, g->queue)->effective;
    int64_t keep_ms = is_dead ? policy->base.keep_dead_ms : pending_lifetime_ms(policy);
    const struct queue *owner = g->image.source.n > 0 ? queue_by_name(st, g->image.source) : NULL;
    if (owner && owner->moved_trim_at && (!keep_ms || owner->effective.base.keep_dead_ms < keep_ms))
        keep_ms = owner->effective.base.keep_dead_ms;
    return keep_ms && died_at ? died_at + keep_ms : 0;
}

uint32_t first_unheld_letter(const struct engine_state *st, const struct letter_set *set,
                             struct letter_place after) {
    if (retention_is_held(st, after.died_at))
        after = (struct letter_place){retention_held_before(st) - 1, UINT64_MAX};
    return letters_above(st, set, after);
}

/* Removes the oldest letter if it has expired and `may_remove`; otherwise schedules the next step for it. */
static bool expire_oldest(struct engine *e, struct queue *owner, const struct letter_set *set,
                          int64_t now, bool may_remove) {
    uint32_t i = first_unheld_letter(&e->st, set, (struct letter_place){INT64_MIN, 0});
    if (!i)
        return false;
    const struct letter *l = letter_at(&e->st, i);
    const struct slot *s = slot_at(&e->st, l->slot);
    int64_t due_at = l->died_at + owner->effective.base.keep_dead_ms;
    if (due_at < slot_extra(&e->st, s)->idempotency_until)
        due_at = slot_extra(&e->st, s)->idempotency_until;
    if (due_at > now || !may_remove || !log_has_room(e->log, LOG_USE_REMOVE, LOG_STATE_ROOM) ||
        copies_release(e, s, now, LOG_USE_REMOVE, LOG_STATE_ROOM) != OK) {
        if (due_at < owner->moved_trim_at)
            owner->moved_trim_at = due_at;
        return false;
    }
    message_remove(e, s, ON_RETENTION);
    return true;
}

uint32_t expire_moved_letters(struct engine *e, struct queue *q, int64_t now, uint32_t max) {
    if (!q->moved_trim_at || q->moved_trim_at > now)
        return 0;
    int64_t keep_ms = q->effective.base.keep_dead_ms;
    q->moved_trim_at = now + (keep_ms < RECHECK_MS ? keep_ms : RECHECK_MS);
    uint32_t n = 0;
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));)
        while (g->queue != q->place && (expire_oldest(e, q, &g->moved, now, n < max) ||
                                        expire_oldest(e, q, &g->dead, now, n < max)))
            n++;
    return n;
}

struct counting {
    struct retention_count *progress;
    const struct queue *queue;
};

static bool count_letter(void *ctx, const struct slot *s, const struct letter *l) {
    const struct counting *c = ctx;
    if (l->died_at > c->progress->died_until)
        return false;
    c->progress->count += s->queue != c->queue->place || s->state == STATE_DEAD;
    return true;
}

bool engine_retention_count(struct engine *e, struct span queue, struct retention_count *c) {
    struct walk w = {
        .query = {.oldest_first = true, .has_after = c->looked_at > 0, .after = c->after},
        .only = queue_by_name(&e->st, queue),
        .is_stored_only = !c->with_moved,
        .looked_most = LIMIT_WALK_LETTERS,
        .reads_most = 1};
    bool is_last =
        !w.only || letters_walk(e, &w, count_letter, &(struct counting){c, w.only}, &c->after);
    c->looked_at += w.looked_at;
    return is_last || c->after.died_at > c->died_until;
}
