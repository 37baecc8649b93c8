#include "engine/store/verbatim.h"

#include "engine/store/damage.h"
#include "engine/store/read.h"
#include "engine/store/space.h"
#include "engine/upkeep.h"

static struct span skip(struct span bytes, size_t n) {
    return span_of(bytes.p + n, bytes.n - n);
}

size_t verbatim_bytes(const struct engine *e, const struct any_record *r) {
    const uint32_t i = r->type == RECORD_MESSAGE ? slot_find(&e->st, r->message.id) : 0;
    if (i == 0)
        return 0;
    const struct slot *s = slot_at(&e->st, i);
    /* The placeholder of a damaged message has no payload, and needs attention at each copy. */
    if (slot_position(s) != r->position || s->payload_bytes == 0 || !slot_letter(&e->st, s) ||
        !slot_is_letter(s, slot_letter(&e->st, s)) || slot_is_scattered(&e->st, s))
        return 0;
    const size_t bytes = slot_record_bytes(s) + slot_extra(&e->st, s)->history_bytes;
    return bytes <= VERBATIM_BYTES_MAX ? bytes : 0;
}

/* True if `stored`, at `position`, is exactly the chain of history records that ends at `newest`. */
static bool is_whole_history(struct span stored, uint64_t position, uint64_t newest) {
    uint64_t previous = 0;
    while (log_block_is_intact(stored)) {
        const struct log_record line = log_block_record(stored);
        if (line.type != RECORD_HISTORY || line.meta.n > RECORD_META_MAX ||
            record_history_previous(line.meta) != previous)
            return false;
        previous = position;
        position += line.bytes;
        stored = skip(stored, line.bytes);
    }
    return stored.n == 0 && previous == newest;
}

static bool is_unchanged(const struct engine *e, const struct slot *s, struct span stored) {
    const struct engine_state *st = &e->st;
    if (!log_block_is_intact(stored))
        return false;
    const struct log_record record = log_block_record(stored);
    const struct message_image image = slot_image(st, s);
    const struct extra *x = slot_extra(st, s);
    return record.type == RECORD_MESSAGE && record.bytes == slot_record_bytes(s) &&
           record_message_is_current(record.meta, s->id, queue_at(st, s->queue)->number,
                                     due_at_to_store(e, s), &image, idempotency_until(x)) &&
           is_whole_history(skip(stored, record.bytes), slot_position(s) + record.bytes,
                            x->history);
}

bool verbatim_copy(struct engine *e, const struct any_record *r, struct span stored) {
    struct slot *s = slot_at(&e->st, slot_find(&e->st, r->message.id));
    if (!is_unchanged(e, s, stored) || space_drops_history(e, s) || damage_awaits_repair(e) ||
        !log_has_room(e->log, LOG_USE_CLEAN, stored.n))
        return false;
    e->cleaned_bytes += stored.n;
    log_frame_begin(e->log, stored.n);
    struct log_record record = log_block_record(stored);
    const uint64_t position =
        log_record_append(e->log, RECORD_MESSAGE, record.meta, &record.data, 1);
    for (uint64_t previous = 0; (stored = skip(stored, record.bytes)).n > 0;) {
        uint8_t meta[RECORD_META_MAX];
        record = log_block_record(stored);
        previous =
            log_record_append(e->log, RECORD_HISTORY,
                              record_history_relink(meta, record.meta, previous), &record.data, 1);
    }
    log_frame_end(e->log);
    apply_verbatim_copy(&e->st, s, position);
    engine_report_demand(e, e->log);
    return true;
}
