#include "engine/store/shared_payloads.h"

#include "engine/store/append.h"
#include "engine/store/record_types.h"

#include <assert.h>

bool payload_should_share(const struct engine *e, size_t payload_bytes, size_t copies) {
    return copies > 1 && payload_bytes >= e->shared_payload_bytes_min;
}

size_t payload_record_bytes(size_t payload_bytes) {
    return log_record_bytes(sizeof(uint64_t), payload_bytes);
}

void append_payload(struct engine *e, uint64_t number, struct span payload) {
    append_record(e, &(struct any_record){RECORD_PAYLOAD, .data = payload, .number = number});
}

struct stored_payload read_payload(struct engine *e, const struct shared_payload *p,
                                   struct buf *into) {
    struct span meta, data;
    struct any_record r;
    assert(p->position != 0);
    if (log_record_read(e->log, p->position, p->record_bytes, into, &meta, &data) !=
            RECORD_PAYLOAD ||
        record_decode(payload_fields, meta, data, &r) != OK || r.number != p->number)
        return (struct stored_payload){.damaged_at = p->position};
    return (struct stored_payload){data, r.damaged_at};
}

bool payload_may_be_lost(const struct shared_payload *p) {
    return p->record_bytes == log_record_bytes(2 * sizeof(uint64_t), 0);
}

uint64_t payload_position(const struct engine *e, const struct slot *s) {
    return s->is_shared ? slot_shared_payload(&e->st, s)->position : slot_position(s);
}

struct span read_payload_prefix(struct engine *e, const struct slot *s, size_t bytes,
                                struct buf *into) {
    assert(bytes <= s->payload_bytes);
    const size_t record_bytes =
        s->is_shared ? slot_shared_payload(&e->st, s)->record_bytes : slot_record_bytes(s);
    struct span meta, data;
    if (record_bytes <= s->payload_bytes || /* a lost payload */
        log_record_read_front(e->log, payload_position(e, s),
                              record_bytes - s->payload_bytes + bytes, into, &meta, &data) == 0 ||
        log_record_bytes(meta.n, data.n) != record_bytes || data.n < s->payload_bytes)
        return (struct span){0};
    return span_of(data.p + (data.n - s->payload_bytes), bytes);
}
