#include "engine/storage/shared_payloads.h"
#include "engine/records/types.h"

#include <assert.h>

bool payload_should_share(const struct engine *e, size_t payload_bytes, size_t copies) {
    return copies > 1 && payload_bytes >= e->shared_payload_bytes_min &&
           record_type_is_allowed(e, RECORD_PAYLOAD);
}

size_t payload_record_bytes(size_t payload_bytes) {
    return log_record_bytes(sizeof(uint64_t), payload_bytes);
}

void append_payload(struct engine *e, uint64_t number, struct span payload) {
    append_record(e, &(struct any_record){RECORD_PAYLOAD, .data = payload, .number = number});
}

struct span read_payload(struct engine *e, const struct shared_payload *p, struct buf *into) {
    struct span meta, data;
    struct any_record r;
    assert(p->position != 0);
    uint8_t type = log_record_read(e->log, p->position, p->record_bytes, into, &meta, &data);
    enum err err = record_decode(payload_fields, meta, data, &r);
    assert(type == RECORD_PAYLOAD && err == OK && r.number == p->number);
    return data;
}

void read_shared_message(struct engine *e, const struct slot *s, struct buf *into,
                         struct record_message *ret) {
    const struct shared_payload *p = slot_shared_payload(&e->st, s);
    struct span meta, data;
    (void)log_record_read(e->log, slot_position(s), slot_record_bytes(s), &e->shared_head, &meta,
                          &data);
    /* Both records must end up in `into`. With this room, adding the second does not move the first. */
    buf_clear(into);
    (void)buf_reserve(into, p->record_bytes + meta.n + data.n);
    struct span payload = read_payload(e, p, into);
    const uint8_t *head = into->p + into->n;
    buf_add_span(into, meta);
    buf_add_span(into, data);
    enum err err = record_message_get(span_of(head, meta.n), span_of(head + meta.n, data.n), ret);
    assert(err == OK && ret->id == s->id && ret->shared_payload == p->number &&
           ret->payload.n == payload.n);
    ret->payload = payload;
}

uint64_t payload_position(const struct engine *e, const struct slot *s) {
    return s->is_shared ? slot_shared_payload(&e->st, s)->position : slot_position(s);
}
