#include "engine/store/read.h"

#include "engine/store/damage.h"
#include "engine/store/shared_payloads.h"
#include "log/log_damage.h"
#include "log/record_fields.h"

#include <assert.h>

/* Reads the message's own record. Unless `is_whole`, a payload at its end is left unread, and the data is not verified. */
static void read_own_record(struct engine *e, const struct slot *s, bool is_whole, struct buf *into,
                            struct record_message *ret) {
    struct span meta, data;
    uint64_t position = slot_position(s);
    size_t bytes = slot_record_bytes(s);
    bool is_sound = is_whole || !log_damage_overlaps(e->log, position, bytes) ||
                    log_record_verify(e->log, position, bytes);
    uint8_t type = is_whole ? log_record_read(e->log, position, bytes, into, &meta, &data)
                            : log_record_read_front(e->log, position, bytes - s->payload_bytes,
                                                    into, &meta, &data);
    if (is_sound && type == RECORD_MESSAGE && log_record_bytes(meta.n, data.n) == bytes &&
        record_message_get(meta, data, ret) == OK && ret->id == s->id)
        return;
    if (is_sound && type != 0) /* the checksums that were verified do not show this damage */
        log_damage_report(e->log, (struct log_damage){position, bytes, true},
                          "a record is not what was written");
    message_placeholder(e, s, meta, data, ret);
}

/* Both records must end up in `into`. With enough room, adding the second does not move the first. */
static void read_shared_message(struct engine *e, const struct slot *s, struct buf *into,
                                struct record_message *ret) {
    const struct shared_payload *p = slot_shared_payload(&e->st, s);
    buf_clear(into);
    (void)buf_reserve(into, p->record_bytes + slot_record_bytes(s));
    const struct stored_payload payload = read_payload(e, p, into);
    struct buf rest = {.p = into->p + into->n, .cap = slot_record_bytes(s), .max = SIZE_MAX};
    read_own_record(e, s, true, &rest, ret);
    into->n += rest.n;
    if (ret->damaged_at)
        return;
    assert(payload.damaged_at || ret->payload.n == payload.bytes.n);
    ret->payload = payload.bytes;
    ret->damaged_at = payload.damaged_at;
}

void read_message_but(struct engine *e, const struct slot *s, size_t payload_most, struct buf *into,
                      struct record_message *ret) {
    const struct shared_payload *p = slot_shared_payload(&e->st, s);
    bool is_whole = s->payload_bytes <= payload_most;
    if (p && (is_whole || payload_may_be_lost(p) ||
              log_damage_overlaps(e->log, p->position, p->record_bytes)))
        read_shared_message(e, s, into, ret);
    else
        read_own_record(e, s, is_whole || p, into, ret);
    if (!is_whole)
        ret->payload.p = NULL;
    if (ret->damaged_at)
        damage_suspect(e, s);
}

void read_message(struct engine *e, const struct slot *s, struct buf *into,
                  struct record_message *ret) {
    read_message_but(e, s, SIZE_MAX, into, ret);
}

void read_message_head(struct engine *e, const struct slot *s, struct buf *into,
                       struct record_message *ret) {
    read_message_but(e, s, LIMIT_PAYLOAD_AT_ONCE, into, ret);
}

int64_t due_at_to_store(const struct engine *e, const struct slot *s) {
    /* The field makes a rewritten record larger, so only a queue that needs it gets it. */
    const bool has_objective = queue_at(&e->st, s->queue)->effective.objectives.finish_ms != 0;
    return has_objective && s->deliveries != 0 ? slot_due_at(&e->st, s) : 0;
}

void read_message_to_rewrite(struct engine *e, const struct slot *s, struct buf *into,
                             struct record_message *ret) {
    read_own_record(e, s, true, into, ret);
    ret->due_at = due_at_to_store(e, s);
    if (ret->damaged_at)
        damage_suspect(e, s);
}

typedef enum err run_decoder(struct span meta, struct span data, struct record_run *ret);

static enum err decode_event(const struct log_record *r, run_decoder *decode_run,
                             struct record_event *ret, size_t *ret_bytes) {
    struct record_state state;
    struct record_history line;
    struct record_run run;
    enum err e = r->type == RECORD_STATE ? record_state_get(r->meta, r->data, &state)
                 : r->type == RECORD_RUN ? decode_run(r->meta, r->data, &run)
                                         : record_history_get(r->meta, r->data, &line);
    if (e != OK)
        return e;
    *ret_bytes = r->type == RECORD_RUN ? run_event_bytes(&run) : r->bytes;
    *ret = r->type == RECORD_STATE ? state.event
           : r->type == RECORD_RUN ? run_event(&run)
                                   : line.event;
    return OK;
}

enum err event_of_record(const struct log_record *r, struct record_event *ret, size_t *ret_bytes) {
    return decode_event(r, record_run_get, ret, ret_bytes);
}

bool read_event(struct engine *e, uint64_t position, struct buf *into, struct record_event *ret,
                size_t *ret_bytes) {
    struct log_record r = {.bytes = log_record_size(e->log, position)};
    r.type = log_record_read(e->log, position, r.bytes, into, &r.meta, &r.data);
    if (r.type != 0 && decode_event(&r, record_run_get_event, ret, ret_bytes) == OK)
        return true;
    r.type = r.meta.p ? log_damaged_type(into) : 0;
    event_placeholder(&r, ret, ret_bytes);
    return false;
}

struct record_event read_claim(struct engine *e, uint64_t position, struct buf *into) {
    struct record_event line = {0};
    uint32_t attempt = 0;
    size_t bytes;
    /* A lease may run out, and be extended after that: then the claim is further back. */
    for (uint64_t at = position; at; at = line.previous) {
        read_event(e, at, into, &line, &bytes);
        if (at == position)
            attempt = line.attempt;
        if (line.event == EVENT_CLAIMED || line.attempt != attempt)
            break;
    }
    return line.event == EVENT_CLAIMED && line.attempt == attempt ? line : (struct record_event){0};
}

bool read_key_state(struct engine *e, const struct key_entry *k, struct record_key_state *ret) {
    struct span meta, data;
    struct any_record r;
    uint8_t type = log_record_read(e->log, k->position, k->record_bytes, &e->message, &meta, &data);
    bool has_key = meta.p != NULL && record_decode(key_state_fields, meta, data, &r) == OK;
    *ret = has_key ? r.key_state : (struct record_key_state){0};
    if (type != RECORD_KEY_STATE)
        ret->state = (struct span){0};
    return has_key && type == RECORD_KEY_STATE;
}

void view_set_error(struct message_view *v, const struct record_event *ev) {
    v->has_error = true;
    v->failed_at = ev->at;
    v->error_class = ev->error_class;
    v->error = ev->error;
    v->detail = ev->detail;
    v->fingerprint = ev->fingerprint;
    v->worker = ev->worker;
    v->worker_version = ev->worker_version;
}

void view_set_record(struct message_view *v, const struct record_message *m) {
    v->id = m->id;
    v->created_at = m->created_at;
    v->ttl_ms = m->ttl_ms;
    v->payload = m->payload;
    v->is_damaged = m->damaged_at != 0;
    v->is_emptied = m->is_emptied || v->is_damaged;
    v->headers = m->headers;
    v->key = m->key;
    v->parent_id = m->parent_id;
    v->origin_id = m->origin_id;
    v->failed_id = m->source.queue == 0 ? m->failed_id : 0; /* a redrive clears the source */
    v->publish_id = m->publish_id;
    v->origin = m->origin;
    v->first_origin = m->first_origin;
    v->trail = m->trail;
    v->failed_in = m->source.queue;
    v->envelope = m->envelope;
    v->provenance = m->provenance;
}
