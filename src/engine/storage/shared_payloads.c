#include "engine/storage/shared_payloads.h"

#include <assert.h>

bool payload_should_share(const struct engine *e, size_t payload_bytes, size_t copies) {
    return copies > 1 && payload_bytes >= e->shared_payload_bytes_min &&
           log_allows_format(e->log, 3);
}

size_t payload_record_bytes(size_t payload_bytes) {
    return log_record_bytes(sizeof(uint64_t), payload_bytes);
}

static void append(struct engine *e, enum record_type type, uint64_t number, struct span payload) {
    uint8_t meta[RECORD_META_MAX];
    struct log_record r = {.type = (uint8_t)type,
                           .meta = span_of(meta, record_number_put(meta, number)),
                           .bytes = payload_record_bytes(payload.n)};
    r.position = log_record_append(e->log, r.type, r.meta, &payload, 1);
    enum err err = apply_payload_record(&e->st, &r);
    assert(err == OK);
}

void append_payload(struct engine *e, uint64_t number, struct span payload) {
    append(e, RECORD_PAYLOAD, number, payload);
}

static struct span read_payload(struct engine *e, const struct shared_payload *p,
                                struct buf *into) {
    struct span meta, data;
    uint64_t number = 0;
    assert(p->position != 0);
    uint8_t type = log_record_read(e->log, p->position, p->record_bytes, into, &meta, &data);
    enum err err = record_number_get(meta, &number);
    assert(type == RECORD_PAYLOAD && err == OK && number == p->number);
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

enum err payload_relocate(struct engine *e, const struct log_record *r) {
    uint64_t number;
    enum err err = record_number_get(r->meta, &number);
    const struct shared_payload *p = err == OK ? payload_by_number(&e->st.payloads, number) : NULL;
    if (!p || p->position != r->position)
        return err;
    bool is_live = p->references > 0;
    size_t bytes = is_live ? p->record_bytes : payload_record_bytes(0);
    if (!log_has_room(e->log, LOG_USE_CLEAN, bytes))
        return ERR_DISK_FULL;
    struct span payload = is_live ? read_payload(e, p, &e->message) : (struct span){0};
    log_frame_begin(e->log, bytes);
    append(e, is_live ? RECORD_PAYLOAD : RECORD_PAYLOAD_GONE, number, payload);
    log_frame_end(e->log);
    e->cleaned_bytes += is_live ? bytes : 0;
    return OK;
}
