#include "engine/store/envelopes.h"

#include "base/json_edit.h"
#include "engine/store/letter_source.h"
#include "engine/store/shared_payloads.h"
#include "model/dialect/task_limit.h"
#include "model/dialect/text.h"
#include "model/metadata/properties.h"
#include "model/metadata/value.h"
#include "wire/amqp1/native.h"

#include <assert.h>
#include <string.h>

void change_envelope(struct engine *e, struct record_message *m, const struct envelope *v) {
    /* One may have been packed there before, and v point into it. */
    struct buf packed;
    buf_init(&packed, SIZE_MAX);
    envelope_pack(&packed, v);
    buf_clear(&e->onward);
    buf_add_span(&e->onward, buf_span(&packed));
    buf_release(&packed);
    m->envelope = buf_span(&e->onward);
}

struct span view_headers(const struct message_view *m, struct buf *storage) {
    if (m->headers.n > 0 || m->provenance.n == 0)
        return m->headers;
    struct envelope v;
    struct properties p;
    buf_clear(storage);
    if (envelope_unpack(m->envelope, &v) == OK && properties_read(v.properties, &p) &&
        p.headers.n > 0 && p.headers.n <= LIMIT_HEADERS_OF_AMQP)
        native_headers_to_json(p.headers, v.native, storage);
    return storage->n > 0 && storage->n <= LIMIT_HEADERS_OF_AMQP ? buf_span(storage) : m->headers;
}

struct span message_headers(struct engine *e, const struct record_message *m) {
    const struct message_view v = {
        .headers = m->headers, .envelope = m->envelope, .provenance = m->provenance};
    return view_headers(&v, &e->headers);
}

/* Packs the envelope with the changed property list, after its native part has followed the change. */
static void pack_changed(struct engine *e, struct envelope *v, struct span changed,
                         struct span headers, struct record_message *m) {
    struct properties before, after;
    bool is_valid = properties_read(v->properties, &before) && properties_read(changed, &after);
    assert(is_valid);
    struct json_error error;
    struct json *view = v->native.n > 0 ? json_parse(headers, &error) : NULL;
    struct buf list = {.max = SIZE_MAX}, native = list, properties = list;
    native_change_headers(v->native,
                          &(struct native_header_change){before.headers, after.headers, view},
                          &list, &native);
    after.headers = buf_span(&list);
    properties_write(&after, &properties);
    v->properties = buf_span(&properties);
    v->native = buf_span(&native);
    change_envelope(e, m, v);
    buf_release(&properties);
    buf_release(&native);
    buf_release(&list);
    json_free(view);
}

void change_headers(struct engine *e, struct record_message *m, struct span headers) {
    struct envelope v;
    enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK);
    if (v.properties.n > 0 && !span_equal(m->headers, headers)) {
        struct buf properties;
        buf_init(&properties, SIZE_MAX);
        properties_change_headers(v.properties, m->headers, headers, &properties);
        pack_changed(e, &v, buf_span(&properties), headers, m);
        buf_release(&properties);
    }
    m->headers = headers;
}

void change_properties(struct engine *e, struct record_message *m, struct span list) {
    struct envelope v;
    struct properties stored, p;
    const bool is_valid = envelope_unpack(m->envelope, &v) == OK &&
                          properties_read(v.properties, &stored) && properties_read(list, &p);
    assert(is_valid);
    p.has = (p.has & ~(unsigned)PROPERTY_EXPIRATION) | (stored.has & PROPERTY_DELIVERY_MODE);
    p.delivery_mode = stored.delivery_mode;
    struct buf properties = {.max = SIZE_MAX};
    properties_write(&p, &properties);
    v.properties = buf_span(&properties);
    v.expiration = p.expiration;
    v.native = (struct span){0};
    change_envelope(e, m, &v);
    buf_release(&properties);
    buf_clear(&e->headers);
    headers_to_json(p.headers, NULL, &e->headers);
    m->headers = buf_span(&e->headers);
}

void change_payload(struct engine *e, struct record_message *m, struct span payload) {
    struct envelope v;
    enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK);
    if (v.flags & ENVELOPE_NULL_PAYLOAD) {
        v.flags ^= ENVELOPE_NULL_PAYLOAD;
        change_envelope(e, m, &v);
    }
    m->payload = payload;
    m->shared_payload = 0;
}

/* A client that republishes a message sends its x-death as an ordinary header. A source needs that of a collected letter. */
static bool remove_death_header(struct engine *e, struct record_message *m) {
    const struct span headers = message_headers(e, m);
    struct buf rest = {.max = SIZE_MAX};
    const bool is_removed = m->provenance.n == 0 && text_contains(headers, "\"x-death\"") &&
                            json_edit_remove(headers, span_str("x-death"), &rest) == OK;
    if (is_removed) {
        m->headers = headers;
        change_headers(e, m, buf_span(&rest));
        buf_clear(&e->headers);
        buf_add_span(&e->headers, buf_span(&rest));
        m->headers = buf_span(&e->headers);
    }
    buf_release(&rest);
    return is_removed;
}

bool forget_deaths(struct engine *e, struct record_message *m) {
    const bool had_header = remove_death_header(e, m);
    struct envelope v;
    enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK);
    if (v.death_count == 0)
        return had_header;
    v.death_count = 0;
    change_envelope(e, m, &v);
    return true;
}

void restore_publishing(struct engine *e, struct record_message *m, struct span queue) {
    struct envelope v;
    enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK);
    const struct death *first = NULL;
    for (const struct death *d = v.deaths; d < v.deaths + v.death_count; d++) /* newest first */
        if ((d->is_first && !first) || (queue.n > 0 && span_equal(d->queue, queue)))
            first = d;
    if (!first)
        return;
    v.exchange = first->exchange;
    v.key_count = first->key_count;
    v.bcc_count = 0;
    v.expiration = first->expiration;
    memcpy(v.keys, first->keys, sizeof v.keys);
    change_envelope(e, m, &v);
}

static struct span payload_if_read(const struct record_message *m) {
    return m->payload.p != NULL ? m->payload : (struct span){0};
}

bool message_has_deadline(struct engine *e, const struct record_message *m) {
    return task_limit_is_set(TASK_DEADLINE, message_headers(e, m), payload_if_read(m));
}

/* A source resets the framework's state itself, and `nixie source return` needs the letter unchanged. */
static bool may_remove_task_limit(const struct engine *e, const struct slot *s,
                                  const struct queue *to) {
    const bool was_collected = slot_extra(&e->st, s)->destination != 0;
    return to != NULL || !was_collected;
}

bool letter_may_have_task_limit(struct engine *e, const struct slot *s, const struct queue *to,
                                const struct record_message *head) {
    return may_remove_task_limit(e, s, to) && !head->damaged_at &&
           (message_has_deadline(e, head) ||
            task_limit_may_follow(read_payload_prefix(e, s, TASK_PREFIX_BYTES, &e->message)));
}

bool remove_task_limit(struct engine *e, const struct slot *s, const struct queue *to,
                       bool keeps_retry_count, struct record_message *m) {
    if (!may_remove_task_limit(e, s, to) || m->damaged_at != 0)
        return false;
    const struct span headers = message_headers(e, m);
    struct buf changed = {.max = SIZE_MAX};
    const enum task_part part = task_limit_remove(
        keeps_retry_count ? TASK_DEADLINE : TASK_ANY_LIMIT, headers, payload_if_read(m), &changed);
    if (part != TASK_PART_NONE) {
        buf_clear(&e->restored);
        buf_add_span(&e->restored, buf_span(&changed));
    }
    buf_release(&changed);
    if (part == TASK_PART_HEADERS) {
        m->headers = headers;
        change_headers(e, m, buf_span(&e->restored));
    } else if (part == TASK_PART_PAYLOAD) {
        change_payload(e, m, buf_span(&e->restored));
    }
    return part != TASK_PART_NONE;
}
