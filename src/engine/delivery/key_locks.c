#include "engine/delivery/key_locks.h"

#include "base/mem.h"
#include "engine/key_locks.h"
#include "engine/memory.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/record_types.h"
#include "log/log_prefetch.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* -- locks ----------------------------------------------------------------------------------- */

static enum err find_ordered(const struct engine *e, struct span queue, struct queue **ret) {
    *ret = queue_in_use(&e->st, queue);
    return !*ret                                         ? ERR_NO_QUEUE
           : (*ret)->effective.base.order == ORDER_BATCH ? OK
                                                         : ERR_WRONG_STATE;
}

static void take_lock(struct engine *e, int64_t now, struct queue *q, uint64_t hash,
                      struct key_lock *lock) {
    lock->queue = q->number;
    lock->hash = hash;
    lock->until = now + q->effective.base.lease_ms;
    key_set_lock(&e->st, q, hash, lock);
}

enum err engine_key_lock(struct engine *e, int64_t now, struct span queue, struct span key,
                         struct key_lock *lock) {
    struct queue *q;
    enum err err = find_ordered(e, queue, &q);
    if (err != OK)
        return err;
    uint64_t hash = hash64(key, q->number);
    const struct line *l = line_of_key(&e->st, q, hash);
    if (key_is_locked(q, hash) || (l && l->processing > 0))
        return ERR_IN_USE;
    take_lock(e, now, q, hash, lock);
    return OK;
}

/* False while the key is being prefetched. */
static bool read_key(struct engine *e, const struct line *l, struct span *ret) {
    const struct slot *s = slot_at(&e->st, line_place_at(&e->st, l->first)->slot);
    if (!message_prefetch(e, s, PREFETCH_RECORD))
        return false;
    struct record_message m;
    read_message_but(e, s, 0, &e->message, &m);
    *ret = m.key;
    return true;
}

enum err engine_key_lock_next(struct engine *e, int64_t now, struct span queue,
                              struct key_lock *lock, struct span *ret_key) {
    struct queue *q;
    enum err err = find_ordered(e, queue, &q);
    if (err != OK)
        return err;
    uint32_t i = q->paused_at ? 0 : q->first_turn;
    while (i && e->st.lines[i].processing > 0)
        i = e->st.lines[i].turn_behind;
    if (!i)
        return ERR_NO_MESSAGE;
    if (!read_key(e, &e->st.lines[i], ret_key))
        return ERR_UNCACHED;
    take_lock(e, now, q, e->st.lines[i].key, lock);
    return OK;
}

/* NULL if the lock is not registered any more. */
static struct queue *queue_of_lock(const struct engine *e, const struct key_lock *lock) {
    struct queue *q = queue_by_number(&e->st, lock->queue);
    const struct key_entry *k = q ? key_entry_find(q, lock->hash) : NULL;
    return k && k->lock == lock ? q : NULL;
}

bool engine_key_is_held(const struct engine *e, int64_t now, const struct key_lock *lock) {
    return now < lock->until && queue_of_lock(e, lock);
}

size_t engine_key_deliveries(const struct engine *e, const struct key_lock *lock,
                             uint64_t *ret_ids) {
    const struct queue *q = queue_of_lock(e, lock);
    const struct line *l = q ? line_of_key(&e->st, q, lock->hash) : NULL;
    size_t n = 0;
    for (uint32_t i = l ? l->first : 0; i && n < l->processing && n < LIMIT_BATCH;) {
        const struct line_place *p = line_place_at(&e->st, i);
        if (p->counted_as == STATE_PROCESSING)
            ret_ids[n++] = slot_at(&e->st, p->slot)->id;
        i = p->behind;
    }
    return n;
}

static enum err settle_all(struct engine *e, int64_t now, const struct queue *q,
                           const struct key_lock *lock, const struct settle *outcome) {
    uint64_t ids[LIMIT_BATCH];
    const size_t n = engine_key_deliveries(e, lock, ids);
    if (n == 0)
        return OK;
    struct settle *items = mem_alloc(n * sizeof *items);
    for (size_t i = 0; i < n; i++) {
        items[i] = *outcome;
        items[i].id = ids[i];
    }
    enum err results[LIMIT_BATCH];
    enum err err = engine_settle(e, now, span_of(q->name, q->name_bytes), items, n, results);
    free(items);
    return err;
}

enum err engine_key_renew(struct engine *e, int64_t now, struct key_lock *lock) {
    if (!engine_key_is_held(e, now, lock))
        return ERR_STALE_LEASE;
    const struct queue *q = queue_of_lock(e, lock);
    enum err err = settle_all(e, now, q, lock, &(struct settle){.action = SETTLE_EXTEND});
    if (err == OK)
        lock->until = now + q->effective.base.lease_ms;
    return err;
}

void engine_key_unlock(struct engine *e, int64_t now, struct key_lock *lock,
                       const struct settle *outcome) {
    struct queue *q = queue_of_lock(e, lock);
    if (!q)
        return;
    if (outcome) {
        enum err err = settle_all(e, now, q, lock, outcome);
        assert(err == OK || err == ERR_DISK_FULL);
    }
    key_set_lock(&e->st, q, lock->hash, NULL);
}

/* -- states ---------------------------------------------------------------------------------- */

static const struct key_entry *find_state(const struct queue *q, struct span key) {
    const struct key_entry *k = q ? key_entry_find(q, hash64(key, q->number)) : NULL;
    return k && k->position ? k : NULL;
}

enum err key_state_check(const struct engine *e, struct span queue, struct span key,
                         const struct span *state) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    if (!state)
        return OK;
    if (key.n > LIMIT_KEY || state->n > KEY_STATE_BYTES_MAX ||
        LOG_STATE_ROOM + state->n > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    return !find_state(q, key) && !e->is_committing && engine_memory_is_full(e) ? ERR_MEMORY_FULL
                                                                                : OK;
}

enum err engine_key_state_put(struct engine *e, int64_t now, struct span queue, struct span key,
                              const struct span *state) {
    enum err err = key_state_check(e, queue, key, state);
    const struct queue *q = queue_in_use(&e->st, queue);
    if (err != OK || (!state && !find_state(q, key)))
        return err;
    struct record_key_state r = {.queue = q->number, .key = key};
    if (state) {
        r.state = *state;
        r.updated_at = now;
    }
    if (!log_has_room(e->log, state ? LOG_USE_OPTIONAL : LOG_USE_REMOVE,
                      LOG_STATE_ROOM + r.state.n))
        return ERR_DISK_FULL;
    emit_record(e, &(struct any_record){RECORD_KEY_STATE, .key_state = r});
    return OK;
}

bool engine_prefetch_key_state(struct engine *e, struct span queue, struct span key) {
    const struct key_entry *k = find_state(queue_in_use(&e->st, queue), key);
    return !k || log_prefetch(e->log, k->position, k->record_bytes);
}

bool engine_key_state(struct engine *e, struct span queue, struct span key, struct span *ret) {
    const struct key_entry *k = find_state(queue_in_use(&e->st, queue), key);
    struct record_key_state stored;
    if (!k || !read_key_state(e, k, &stored))
        return false;
    *ret = stored.state;
    return true;
}

/* -- listing --------------------------------------------------------------------------------- */

/* False while the key is being prefetched. */
static bool read_state_key(struct engine *e, const struct key_entry *k, struct span *ret) {
    size_t head_bytes = log_record_bytes(RECORD_KEY_STATE_META_MAX, 0);
    if (!log_prefetch(e->log, k->position, MIN(k->record_bytes, head_bytes)))
        return false;
    struct span meta, data;
    struct any_record r;
    if (k->record_bytes <= head_bytes ||
        !log_record_read_front(e->log, k->position, head_bytes, &e->message, &meta, &data) ||
        record_decode(key_state_fields, meta, data, &r) != OK)
        (void)read_key_state(e, k, &r.key_state);
    *ret = r.key_state.key;
    return true;
}

bool engine_keys(struct engine *e, struct span queue, const struct key_list *list,
                 void (*f)(void *ctx, struct span key), void *ctx) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return true;
    const uint64_t misses = log_prefetch_misses(e->log);
    struct span key;
    uint64_t seen = 0, end = list->skip + list->count;
    for (const struct key_entry *k = NULL; seen < end && (k = key_entry_next(q, k));)
        if (k->position && k->updated_at > list->since && seen++ >= list->skip &&
            read_state_key(e, k, &key))
            f(ctx, key);
    for (uint32_t i = 1; list->since == 0 && seen < end && i <= e->st.line_count; i++) {
        const struct line *l = &e->st.lines[i];
        const struct key_entry *k = l->queue == q->place ? key_entry_find(q, l->key) : NULL;
        if (l->queue == q->place && !(k && k->position) && seen++ >= list->skip &&
            read_key(e, l, &key))
            f(ctx, key);
    }
    return log_prefetch_misses(e->log) == misses;
}
