#include "engine/admin/retention.h"

#include "base/clock.h"
#include "engine/delivery/dead_letters/policy_discard.h"
#include "engine/inspect/letter_expiry.h"
#include "engine/inspect/search/letter_search.h"
#include "engine/prefetch.h"
#include "engine/retention.h"
#include "engine/state/retention_hold.h"
#include "engine/state/retention_start.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"

#include <sys/param.h>

/* The interval at which letters that consumers have returned are noticed. */
#define RECHECK_MS 10000

#define BEFORE_ALL ((struct letter_place){INT64_MIN, 0})

/* -- expiry times ------------------------------------------------------------------------------ */

static bool is_before(struct letter_place a, struct letter_place b) {
    return a.died_at != b.died_at ? a.died_at < b.died_at : a.dead_seq < b.dead_seq;
}

static struct letter_place place_of(const struct letter *l) {
    return (struct letter_place){l->died_at, l->dead_seq};
}

/* The group's first pending letter that follows both `after` and the start of its queue's retention, or 0. */
static uint32_t next_pending(const struct engine_state *st, const struct group *g,
                             struct letter_place after) {
    struct letter_place start = queue_at(st, g->queue)->retention_start;
    if (start.dead_seq == 0)
        return 0;
    start.dead_seq--;
    return letters_above(st, &g->moved, is_before(after, start) ? start : after);
}

void retention_view(const struct engine_state *st, const struct queue *q, const struct group *g,
                    struct letter_summary *v) {
    const uint32_t candidates[] = {letters_first(st, &g->dead), letters_first(st, &g->moved),
                                   next_pending(st, g, BEFORE_ALL),
                                   moved_letters_first_to_expire(st, g)};
    for (size_t i = 0; i < sizeof candidates / sizeof *candidates; i++) {
        if (candidates[i] == 0 || (i > 0 && candidates[i] == candidates[i - 1]))
            continue;
        const struct letter *l = letter_at(st, candidates[i]);
        v->soonest_expiry = earlier_deadline(v->soonest_expiry, letter_expiry(st, l));
        if (retention_end(q, slot_at(st, l->slot), l) != 0)
            v->oldest_retained_at = earlier_deadline(v->oldest_retained_at, l->died_at);
    }
}

/* -- letters that the queue stores ------------------------------------------------------------- */

/* Skips the letters that a hold covers (engine/state/retention_hold.h). */
static struct letter_place skip_held(const struct engine_state *st, struct letter_place after) {
    return retention_is_held(st, after.died_at)
               ? (struct letter_place){retention_held_before(st) - 1, UINT64_MAX}
               : after;
}

static uint32_t next_stored(const struct engine_state *st, const struct group *g,
                            struct letter_place after) {
    const uint32_t dead = letters_above(st, &g->dead, after), pending = next_pending(st, g, after);
    if (dead == 0 || pending == 0)
        return dead != 0 ? dead : pending;
    return is_before(place_of(letter_at(st, dead)), place_of(letter_at(st, pending))) ? dead
                                                                                      : pending;
}

/* Of the group that the walk has reached, oldest death first; when it is through, the walk stands at
 * the next group. What is kept for its idempotency key waits for that, too. */
static uint32_t trim_group(struct engine *e, struct queue *q, int64_t now, uint32_t most) {
    struct engine_state *st = &e->st;
    const struct group *g = group_at(st, q->dead_trim_group);
    struct removal removal = {.trigger = ON_RETENTION};
    uint32_t looked = 0, i = next_stored(st, g, skip_held(st, q->dead_trim_after));
    while (i && looked < most) {
        const struct letter *l = letter_at(st, i);
        const struct slot *s = slot_at(st, l->slot);
        int64_t over_at = l->died_at + q->effective.base.keep_dead_ms;
        bool is_last = over_at > now; /* those behind it may be due as soon, whatever keeps it */
        if (!is_last && idempotency_until(slot_extra(st, s)) > over_at)
            over_at = idempotency_until(slot_extra(st, s));
        if (!is_last && !retention_covers(q->retention_start, s, l)) /* the clock has moved back */
            over_at = TIME_NEVER;
        looked++;
        q->dead_trim_after = place_of(l);
        if (over_at > now)
            q->dead_trim_next_at = MIN(q->dead_trim_next_at, over_at);
        else if (!policy_discard_expired(e, q, s, now))
            removal_add(e, &removal, s);
        i = is_last ? 0 : next_stored(st, g, q->dead_trim_after);
    }
    if (!i) {
        q->dead_trim_group = g->next_of_queue;
        q->dead_trim_after = BEFORE_ALL;
        q->dead_trim_groups++;
    }
    removal_finish(e, &removal);
    return looked;
}

/* Walks over the groups of the queue; with many groups not more often than is worth its time. */
static uint32_t trim_dead(struct engine *e, struct queue *q, int64_t now, uint32_t most) {
    if (!q->effective.base.keep_dead_ms || q->dead_trim_at > now ||
        q->count[STATE_DEAD] + q->moved_letters == 0)
        return 0;
    if (!q->dead_trim_group) {
        q->dead_trim_group = q->first_group;
        q->dead_trim_after = BEFORE_ALL;
        q->dead_trim_groups = 0;
        q->dead_trim_next_at = TIME_NEVER;
    }
    uint32_t looked = 0;
    while (q->dead_trim_group && looked < most)
        looked += trim_group(e, q, now, most - looked);
    if (q->dead_trim_group)
        return looked;                                   /* it goes on in the next turn */
    int64_t not_before = now + q->dead_trim_groups / 10; /* ten thousand groups: a second */
    q->dead_trim_at = q->dead_trim_next_at;
    if (q->dead_trim_at > now && q->dead_trim_at < not_before)
        q->dead_trim_at = not_before;
    return looked;
}

/* -- letters in other queues ------------------------------------------------------------------- */

/* Removes the oldest letter if it has expired and `may_remove`; otherwise schedules the next step for it. */
static bool expire_oldest(struct engine *e, struct queue *owner, const struct letter_set *set,
                          int64_t now, bool may_remove) {
    uint32_t i = letters_above(&e->st, set, skip_held(&e->st, BEFORE_ALL));
    if (!i)
        return false;
    const struct letter *l = letter_at(&e->st, i);
    const struct slot *s = slot_at(&e->st, l->slot);
    int64_t due_at = l->died_at + owner->effective.base.keep_dead_ms;
    if (due_at < idempotency_until(slot_extra(&e->st, s)))
        due_at = idempotency_until(slot_extra(&e->st, s));
    if (due_at > now || !may_remove || !log_has_room(e->log, LOG_USE_REMOVE, LOG_STATE_ROOM) ||
        copies_release(e, s, now, LOG_USE_REMOVE, LOG_STATE_ROOM) != OK) {
        if (due_at < owner->moved_trim_at)
            owner->moved_trim_at = due_at;
        return false;
    }
    if (!policy_discard_expired(e, owner, s, now))
        message_remove(e, s, ON_RETENTION);
    return true;
}

static uint32_t expire_moved_letters(struct engine *e, struct queue *q, int64_t now, uint32_t max) {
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

uint32_t retention_step(struct engine *e, struct queue *q, int64_t now, uint32_t max) {
    const uint32_t n = trim_dead(e, q, now, max);
    return n < max ? n + expire_moved_letters(e, q, now, max - n) : n;
}

/* -- upgrades ---------------------------------------------------------------------------------- */

void retention_record_starts(struct engine *e, int64_t now) {
    if (e->has_retention_starts)
        return;
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        if (!q->effective.base.keep_dead_ms || q->retention_start.dead_seq != 0 || q->dropping)
            continue;
        struct record_queue r = queue_image(q);
        struct buf storage = {.max = SIZE_MAX};
        retention_start_set(&r, (struct letter_place){now, e->st.next_dead_seq}, &storage);
        const bool fits =
            !is_disk_behind(e) && log_has_room(e->log, LOG_USE_OPTIONAL, queue_bytes(&r));
        if (fits)
            emit_queue(e, &r);
        buf_release(&storage);
        if (!fits)
            return;
    }
    e->has_retention_starts = true;
}

/* -- dry runs ---------------------------------------------------------------------------------- */

struct counting {
    struct retention_count *progress;
    const struct queue *queue;
};

static bool count_letter(void *ctx, const struct slot *s, const struct letter *l) {
    const struct counting *c = ctx;
    if (l->died_at > c->progress->died_until)
        return false;
    c->progress->count += s->queue != c->queue->place || retention_covers(c->progress->start, s, l);
    return true;
}

bool engine_retention_count(struct engine *e, struct span queue, struct retention_count *c) {
    struct time_budget budget = engine_budget(e);
    struct walk w = {
        .query = {.oldest_first = true, .has_after = c->looked_at > 0, .after = c->after},
        .only = queue_by_name(&e->st, queue),
        .is_stored_only = !c->with_moved,
        .budget = &budget};
    bool is_last =
        !w.only || letters_walk(e, &w, count_letter, &(struct counting){c, w.only}, &c->after);
    c->looked_at += w.looked_at;
    return is_last || c->after.died_at > c->died_until;
}
