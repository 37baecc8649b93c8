#include "engine/memory.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"

#include <assert.h>
#include <sys/param.h>

enum {
    /* A message is charged for all that it can grow to, so that failing the whole backlog cannot exceed
     * the limit. */
    MESSAGE_BYTES = 256,
    KEY_BYTES = 64,
    TOPIC_KEY_BYTES = 96,
    SHARED_PAYLOAD_BYTES = 64,
    KEY_HOLD_BYTES = sizeof(struct key_hold) + sizeof(struct line_place),
    CAUSE_BYTES = 1792, /* a group or a retry cause, with usual texts */
    EVIDENCE_CAP_MIN = 512 * 1024,
    ROUTE_BYTES = 256, /* an exchange or a binding */

    /* Eviction thresholds. A discard can still be undone, and a kept copy may be the only one. */
    SUCCEEDED_PERCENT = 70,
    DISCARDED_PERCENT = 90,
    KEPT_COPY_PERCENT = 95,
};

static_assert(sizeof(struct slot) + sizeof(struct extra) + sizeof(struct letter) +
                      sizeof(struct line_place) + sizeof(struct timer_entry) <=
                  MESSAGE_BYTES,
              "the charge covers a message in any state");

/* Evidence outlives the messages, so it must not be able to fill the memory of an empty server. */
static uint64_t evidence_bytes(const struct engine *e) {
    const uint64_t causes = (uint64_t)e->st.live_groups + e->st.retries.by_key.count;
    const uint64_t bytes = causes * CAUSE_BYTES + e->st.queue_memory.evidence_bytes;
    const uint64_t capacity = e->memory.capacity_bytes;
    return capacity > 0 ? MIN(bytes, MAX(capacity / 4, EVIDENCE_CAP_MIN)) : bytes;
}

static uint64_t overhead_bytes(const struct engine *e) {
    const struct engine_state *st = &e->st;
    const uint64_t routes = (uint64_t)st->topology.live_exchanges + st->topology.live_bindings;
    return routes * ROUTE_BYTES + st->schedule_count * sizeof(struct schedule) +
           st->topology.index.bytes + st->queue_memory.bytes + e->memory.alert_bytes +
           evidence_bytes(e);
}

static uint64_t used_bytes(const struct engine *e) {
    const struct engine_state *st = &e->st;
    uint64_t keys = (uint64_t)st->by_key.count + st->lines_by_key.count + st->crowds_by_key.count;
    return st->messages * MESSAGE_BYTES +
           (keys + st->key_states + st->uids.by_id.count) * KEY_BYTES +
           (uint64_t)st->payloads.referenced * SHARED_PAYLOAD_BYTES +
           (uint64_t)st->key_holds.count * KEY_HOLD_BYTES +
           (uint64_t)st->topology.keys.by_hash.count * TOPIC_KEY_BYTES + overhead_bytes(e);
}

struct engine_memory engine_memory(const struct engine *e) {
    const uint64_t used = used_bytes(e);
    return (struct engine_memory){.used_bytes = used,
                                  .retained_bytes =
                                      used - e->st.footprint.evictable_messages * MESSAGE_BYTES,
                                  .overhead_bytes = overhead_bytes(e),
                                  .capacity_bytes = e->memory.capacity_bytes,
                                  .evicted = e->memory.evicted};
}

uint64_t engine_memory_key_bytes(const struct engine *e) {
    const struct engine_state *st = &e->st;
    uint64_t keys = st->by_key.count, succeeded = 0;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        succeeded += queue_at(st, i)->count[STATE_SUCCEEDED] - queue_at(st, i)->not_returned;
    return (succeeded < keys ? succeeded : keys) * MESSAGE_BYTES + keys * KEY_BYTES +
           (uint64_t)st->topology.keys.by_hash.count * TOPIC_KEY_BYTES;
}

bool engine_memory_is_full(const struct engine *e) {
    return e->memory.capacity_bytes > 0 && used_bytes(e) >= e->memory.capacity_bytes;
}

void engine_limit_memory(struct engine *e, uint64_t capacity_bytes) {
    e->memory.capacity_bytes = capacity_bytes;
}

void engine_memory_set_alert_bytes(struct engine *e, uint64_t bytes) {
    e->memory.alert_bytes = bytes;
}

static bool is_above(const struct engine *e, unsigned percent) {
    return e->memory.capacity_bytes > 0 && used_bytes(e) > e->memory.capacity_bytes / 100 * percent;
}

/* Compares the messages with the room that the overhead leaves. Without any room, no eviction could admit a new message. */
static bool are_messages_above(const struct engine *e, unsigned percent) {
    const uint64_t capacity = e->memory.capacity_bytes, overhead = overhead_bytes(e);
    return capacity > overhead && used_bytes(e) - overhead > (capacity - overhead) / 100 * percent;
}

/* Successes follow the total usage, so that they leave room for a burst. */
static bool is_due(const struct engine *e, enum evictable kind) {
    if (kind == EVICTABLE_SUCCEEDED)
        return is_above(e, SUCCEEDED_PERCENT);
    return are_messages_above(e,
                              kind == EVICTABLE_DISCARDED ? DISCARDED_PERCENT : KEPT_COPY_PERCENT);
}

/* Removes one batch of the set's oldest messages, and returns their number. */
static uint32_t evict_batch(struct engine *e, const struct queue *q, enum set set) {
    const struct engine_state *st = &e->st;
    struct removal removal = {.trigger = ON_RECLAIM};
    uint32_t n = 0;
    for (uint32_t i = set_first(st, q, set); i && n < RECORD_GONE_IDS; n++) {
        const struct slot *s = slot_at(st, i);
        removal_add(e, &removal, s);
        i = set_after(st, q, set, slot_line(s), slot_arrival(st, s));
    }
    removal_finish(e, &removal);
    e->memory.evicted += n;
    return n;
}

/* Removes one batch of the first kind that is due, from the next queue in turn. Returns the number of messages. */
static uint32_t evict_next(struct engine *e) {
    for (enum evictable kind = 0; kind < EVICTABLE_KINDS && is_due(e, kind); kind++) {
        const struct queue *q = evictable_next(&e->st, kind);
        if (q == NULL)
            continue;
        const uint32_t count = evict_batch(e, q, evictable_set(kind));
        if (kind == EVICTABLE_KEPT_COPY)
            e->space_losses.kept_copies_evicted += count;
        return count;
    }
    return 0;
}

bool engine_evict(struct engine *e) {
    if (!is_above(e, SUCCEEDED_PERCENT))
        return false;
    struct time_budget budget = engine_budget(e);
    budget.guaranteed = 4 * COST_STEP; /* to keep up with the consumers */
    while (budget_take(&budget, COST_CHANGE)) {
        if (is_disk_behind(e) ||
            !log_has_room(e->log, LOG_USE_SETTLE, RECORD_GONE_META_MAX + LOG_STATE_ROOM))
            return false;
        const uint32_t count = evict_next(e);
        if (count == 0)
            return false;
        budget_charge(&budget, count * COST_CHANGE);
    }
    return true;
}
