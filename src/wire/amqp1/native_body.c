#include "wire/amqp1/native.h"

#include "base/encoding.h"
#include "model/metadata/envelope.h"
#include "wire/amqp1/stored.h"
#include "wire/amqp1/values.h"

#include <stdlib.h>

struct writer {
    struct buf *out;
    struct buf name, repaired;
    bool is_full;
};

/* Once false, it stays false. */
static bool has_room(struct writer *w, size_t bytes) {
    w->is_full |= w->out->n + bytes > NATIVE_BODY_JSON_BYTES_MAX;
    return !w->is_full;
}

static void put_scalar(struct writer *w, const struct amqp1_scalar *s) {
    if (!has_room(w, s->value.bytes.n))
        return;
    if (s->value.type == VALUE_TIMESTAMP && s->time_ms % 1000 != 0) {
        buf_printf(w->out, "%s%lld.%03lld", s->time_ms < 0 ? "-" : "", llabs(s->time_ms / 1000),
                   llabs(s->time_ms % 1000));
    } else {
        amqp1_scalar_to_json(s, w->out);
    }
}

/* A name must be UTF-8 without NUL. */
static void put_name(struct writer *w, const struct amqp1_value *key) {
    if (!has_room(w, key->encoded.n))
        return;
    struct span name = amqp1_key_name(key, &w->name);
    for (size_t i = 0; i < name.n; i++)
        if (name.p[i] == 0)
            w->name.p[i] = 0xff;
    buf_clear(&w->repaired);
    encoding_repair(name, &w->repaired);
    value_to_json(&(struct value){.type = VALUE_STRING, .bytes = buf_span(&w->repaired)}, w->out);
    buf_add_byte(w->out, ':');
}

static void put_value(struct writer *w, const struct amqp1_value *v);

/* Continues an open array or object, whose first item starts at `start`. */
static void put_items(struct writer *w, const struct amqp1_value *container, size_t start) {
    bool is_map = container->type == AMQP1_MAP;
    struct amqp1_items items = amqp1_items_of(container);
    struct amqp1_value key, item;
    while (has_room(w, 0) &&
           (is_map ? amqp1_next_entry(&items, &key, &item) : amqp1_next(&items, &item))) {
        if (w->out->n > start)
            buf_add_byte(w->out, ',');
        if (is_map)
            put_name(w, &key);
        put_value(w, &item);
    }
}

static void put_value(struct writer *w, const struct amqp1_value *v) {
    struct amqp1_scalar s;
    if (amqp1_scalar_read(v, &s)) {
        put_scalar(w, &s);
        return;
    }
    const struct amqp1_value container = amqp1_innermost(v);
    buf_add_byte(w->out, container.type == AMQP1_MAP ? '{' : '[');
    put_items(w, &container, w->out->n);
    buf_add_byte(w->out, container.type == AMQP1_MAP ? '}' : ']');
}

static void put_sequences(struct writer *w, struct span sections) {
    buf_add_byte(w->out, '[');
    size_t start = w->out->n;
    for (struct amqp1_value list; amqp1_body_next(&sections, &list);)
        put_items(w, &list, start);
    buf_add_byte(w->out, ']');
}

bool native_body_is_encoded(struct span envelope) {
    struct envelope v;
    return envelope_unpack(envelope, &v) == OK && v.native.n > 0 && v.native.p[0] == BODY_ENCODED;
}

bool native_body_to_json(struct span envelope, struct span payload, struct buf *out) {
    struct amqp1_message m;
    if (!native_body_is_encoded(envelope) || !amqp1_message_read(payload, &m) ||
        m.encoded_body.n != payload.n || m.body_kind == 0 || m.body_kind == AMQP1_DATA)
        return false;
    struct buf json = {.max = SIZE_MAX};
    struct writer w = {.out = &json, .name.max = SIZE_MAX, .repaired.max = SIZE_MAX};
    if (m.body_kind == AMQP1_SEQUENCE)
        put_sequences(&w, payload);
    else
        put_value(&w, &m.body);
    bool fits = has_room(&w, 0);
    if (fits)
        buf_add_span(out, buf_span(&json));
    buf_release(&json);
    buf_release(&w.name);
    buf_release(&w.repaired);
    return fits;
}
