/* Keys that a person parks: nobody gets their messages until somebody unparks them. The state holds the line of an ordered
 * queue as a whole, whatever its length. In a queue without order a message's key is known only where it is read. So
 * what is pending there is looked at in order of arrival, a bounded amount at a time; a claim that comes first looks at
 * what it would give. What is unparked is let go in the same order, a bounded amount at a time. */
#include "engine/delivery/park.h"

#include "engine/inspect/message_views.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/key_parking.h"
#include "engine/store/prefetch.h"
#include "engine/store/transition.h"
#include "log/log_prefetch.h"

#include <assert.h>

/* The reply counts the held messages, so this amount does not depend on a clock. The rest follows in engine_tick. */
#define AT_ONCE ((struct time_budget){.guaranteed = LIMIT_WALK_READS * COST_READ})
#define SOME_IDS 100

/* -- holding and letting go ------------------------------------------------------------------- */

bool is_looked_at(const struct queue *q, uint64_t arrival) {
    return !q->hand || arrival <= q->hand->reached;
}

static void hold_some(struct engine *e, struct queue *q, struct time_budget *budget) {
    uint64_t ids[SOME_IDS];
    size_t n = SOME_IDS;
    if (queue_keys_parked(q) == 0 || q->effective.base.order != ORDER_NONE)
        q->hand->reached = UINT64_MAX;
    while (q->hand->reached < UINT64_MAX) {
        n = list_waiting(e, q, q->hand->reached, ids, SOME_IDS);
        for (size_t k = 0; k < n; k++) {
            uint32_t i = slot_find(&e->st, ids[k]);
            const struct slot *s = slot_at(&e->st, i);
            if ((!s->by_hand && !message_prefetch_in_order(e, s, PREFETCH_RECORD)) ||
                !budget_take(budget, s->by_hand ? COST_VISIT : COST_READ))
                return;
            q->hand->reached = slot_arrival(&e->st, s);
            (void)park_if_parked(e, i);
        }
        if (n == 0)
            q->hand->reached = UINT64_MAX;
    }
}

/* Where the length is limited, what goes back must not be taken for new: it has waited (noted.c), and its image says so.
 * `now` 0: the time is not known yet. */
static bool let_go(struct engine *e, const struct queue *q, uint32_t i, int64_t now) {
    const struct slot *s = slot_at(&e->st, i);
    bool is_limited =
        q->effective.ready.messages != UNLIMITED || q->effective.ready.bytes != UNLIMITED;
    if (!is_limited || s->aside) {
        slot_set_parked(e, i, 0);
        return true;
    }
    if (!now || !log_has_room(e->log, LOG_USE_SETTLE, LOG_STATE_ROOM))
        return false;
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    r.image.next_at = now;
    emit_state(e, &r);
    return true;
}

static void let_go_some(struct engine *e, struct queue *q, int64_t now,
                        struct time_budget *budget) {
    bool goes_on = true;
    for (uint32_t k = 0; k < q->hand->count; k++) {
        const struct parked_key *key = &q->hand->keys[k];
        uint32_t i;
        while (goes_on && !key->texts && (i = line_taken_in(&e->st, q, key->key)) &&
               budget_take(budget, COST_VISIT))
            goes_on = let_go(e, q, i, now);
    }
}

void follow_parked_keys(struct engine *e, struct queue *q, int64_t now,
                        struct time_budget *budget) {
    if (!queue_has_keys_to_follow(q))
        return;
    hold_some(e, q, budget);
    let_go_some(e, q, now, budget);
    parked_keys_forget(&e->st, q);
    if (q->ready > 0)
        queue_wake(&e->st, q); /* a claim may have had enough of looking */
    queue_plan_upkeep(&e->st, q);
}

void begin_parked_keys(struct engine *e) {
    struct time_budget budget = AT_ONCE;
    for (uint32_t i = e->st.parked_keys ? e->st.oldest_queue : 0; i; i = queue_at(&e->st, i)->newer)
        follow_parked_keys(e, queue_at(&e->st, i), 0, &budget);
}

/* -- the verbs ---------------------------------------------------------------------------------- */

enum err engine_key_park(struct engine *e, int64_t now, struct span queue, struct span key,
                         bool parked, const struct act *act) {
    assert(key.n > 0 && key.n <= LIMIT_KEY);
    struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    const struct parked_key *known = parked_key_find(q, hash64(key, q->number));
    if (!parked && !known)
        return OK;
    if (!known && queue_keys_parked(q) >= LIMIT_PARKED_KEYS)
        return ERR_TOO_MANY_KEYS;
    struct act who = act_cut(act);
    struct record_parked_key r = {.queue = q->number, .key = key};
    if (parked) {
        r.parked_at = known ? known->image.parked_at : now;
        r.by = who.actor;
        r.reason = span_cut_utf8(who.reason, LIMIT_PAUSE_REASON);
    }
    const struct audit_entry entry = {.at = now,
                                      .action = parked ? AUDIT_KEY_PARKED : AUDIT_KEY_UNPARKED,
                                      .queue = span_of(q->name, q->name_bytes),
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = key};
    struct any_record record = {RECORD_PARKED_KEY, .parked_key = r};
    size_t bytes = record_bytes(&record) + audit_bytes(&entry);
    if (!log_has_room(e->log, parked ? LOG_USE_OPTIONAL : LOG_USE_SETTLE, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry);
    append_record(e, &record);
    log_frame_end(e->log);
    struct time_budget budget = AT_ONCE;
    follow_parked_keys(e, q, now, &budget);
    return OK;
}

bool engine_prefetch_parked(struct engine *e, int64_t now, struct span queue,
                            struct time_budget *budget) {
    struct queue *q = queue_in_use(&e->st, queue);
    const uint64_t misses = log_prefetch_misses(e->log);
    budget->guaranteed = AT_ONCE.guaranteed;
    if (q)
        follow_parked_keys(e, q, now, budget);
    return log_prefetch_misses(e->log) == misses;
}

enum err engine_parked_keys(const struct engine *e, struct span queue,
                            void (*f)(void *ctx, const struct parked_key_view *key), void *ctx) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    for (uint32_t i = 0; q->hand && i < q->hand->count; i++) {
        const struct parked_key *k = &q->hand->keys[i];
        if (!k->texts)
            continue;
        const struct parked_key_view v = {.key = k->image.key,
                                          .parked_at = k->image.parked_at,
                                          .by = k->image.by,
                                          .reason = k->image.reason,
                                          .messages = line_pending(&e->st, q, k->key)};
        f(ctx, &v);
    }
    return OK;
}
