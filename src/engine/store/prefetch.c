#include "engine/store/prefetch.h"

#include "engine/prefetch.h"
#include "engine/store/read.h"
#include "log/log_prefetch.h"

#define READ_AHEAD_ITEMS 128

bool prefetch_reaches(const struct engine *e, size_t distance) {
    return distance < READ_AHEAD_ITEMS && log_prefetch_has_room(e->log);
}

static bool prefetch_content(struct engine *e, const struct slot *s, bool with_payload) {
    const struct shared_payload *shared = slot_shared_payload(&e->st, s);
    const size_t skipped = with_payload || shared ? 0 : s->payload_bytes;
    const bool has_record = log_prefetch(e->log, slot_position(s), slot_record_bytes(s) - skipped);
    const bool has_payload =
        !shared || !with_payload || log_prefetch(e->log, shared->position, shared->record_bytes);
    return has_record && has_payload;
}

/* Each event has the position of the previous one, so a history may take several fetches in turn. */
static bool prefetch_history(struct engine *e, const struct slot *s) {
    if (slot_position(s) >= log_prefetch_horizon(e->log)) /* the events follow the record */
        return true;
    struct buf storage = {.max = SIZE_MAX};
    uint64_t position = slot_extra(&e->st, s)->history;
    while (position && log_prefetch_record(e->log, position)) {
        struct record_event event;
        size_t bytes;
        read_event(e, position, &storage, &event, &bytes);
        position = event.previous;
    }
    buf_release(&storage);
    return position == 0;
}

bool message_prefetch(struct engine *e, const struct slot *s, enum prefetch_parts parts) {
    const bool with_payload =
        parts & PREFETCH_LARGE_PAYLOAD || s->payload_bytes <= LIMIT_PAYLOAD_AT_ONCE;
    const bool has_content = !(parts & PREFETCH_RECORD) || prefetch_content(e, s, with_payload);
    const bool has_history = !(parts & PREFETCH_HISTORY) || prefetch_history(e, s);
    return has_content && has_history;
}

bool message_prefetch_in_order(struct engine *e, const struct slot *s, enum prefetch_parts parts) {
    if (message_prefetch(e, s, parts))
        return true;
    const struct queue *q = queue_at(&e->st, s->queue);
    for (size_t distance = 1; prefetch_reaches(e, distance); distance++) {
        const uint32_t i = set_after(&e->st, q, slot_set(s), slot_line(s), slot_arrival(&e->st, s));
        if (!i)
            break;
        s = slot_at(&e->st, i);
        (void)message_prefetch(e, s, parts);
    }
    return false;
}

uint64_t message_read_cost(const struct slot *s) {
    return COST_READ + s->payload_bytes / BYTES_PER_COST;
}

bool message_may_read(struct engine *e, const struct slot *s, enum prefetch_parts parts,
                      struct time_budget *budget) {
    return budget_take(budget, message_read_cost(s)) && message_prefetch_in_order(e, s, parts);
}

static bool prefetch_id(struct engine *e, uint64_t id, enum prefetch_parts parts) {
    const uint32_t i = id ? slot_find(&e->st, id) : 0;
    return !i || message_prefetch(e, slot_at(&e->st, i), parts);
}

bool engine_prefetch_next(struct engine *e, const uint64_t *ids, size_t count,
                          enum prefetch_parts parts) {
    if (prefetch_id(e, ids[0], parts))
        return true;
    for (size_t i = 1; i < count && prefetch_reaches(e, i); i++)
        (void)prefetch_id(e, ids[i], parts);
    return false;
}

bool engine_prefetch(struct engine *e, const uint64_t *ids, size_t count,
                     enum prefetch_parts parts) {
    for (size_t i = 0; i < count; i++)
        if (!engine_prefetch_next(e, ids + i, count - i, parts))
            return false;
    return true;
}

uint64_t engine_prefetch_misses(const struct engine *e) {
    return log_prefetch_misses(e->log);
}

struct time_budget engine_budget(const struct engine *e) {
    return (struct time_budget){.pool = log_budget_pool(e->log)};
}
