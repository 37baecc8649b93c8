#include "api/management/properties.h"

#include "api/management/internal.h"
#include "base/be.h"
#include "base/encoding.h"
#include "base/json_merge.h"
#include "base/mem.h"
#include "base/number.h"
#include "model/metadata/header_table.h"
#include "model/metadata/properties.h"
#include "model/metadata/value.h"

#include <stdlib.h>

/* -- publishing ------------------------------------------------------------------------------- */

/* RabbitMQ and some clients write an empty object as []. */
static struct fields nested(const struct fields *f, const char *name, const char *prefix) {
    const struct json *v = field_get(f, name);
    if (v != NULL && !json_is(v, JSON_OBJECT) && !(json_is(v, JSON_ARRAY) && json_count(v) == 0))
        field_error_add(f->errors, f->prefix, name, "wrong_type", "must be an object");
    return (struct fields){.object = json_is(v, JSON_OBJECT) ? v : NULL,
                           .prefix = prefix,
                           .errors = f->errors,
                           .is_lenient = true};
}

/* Returns the number of routing keys that the header adds. */
static uint8_t add_routing_keys(struct envelope *v, const struct fields *headers,
                                const char *name) {
    const struct json *keys = field_get(headers, name);
    bool is_valid = keys == NULL ||
                    (json_is(keys, JSON_ARRAY) && v->key_count + json_count(keys) <= ENVELOPE_KEYS);
    for (size_t i = 0; is_valid && i < json_count(keys); i++) {
        const struct json *key = json_at(keys, i);
        is_valid = json_is(key, JSON_STRING) && json_string(key).n <= ENVELOPE_TEXT;
        if (is_valid)
            v->keys[v->key_count++] = json_string(key);
    }
    if (!is_valid)
        field_error_add(headers->errors, headers->prefix, name, "out_of_range",
                        "must be an array of fewer than %d routing keys", ENVELOPE_KEYS);
    return (uint8_t)json_count(keys);
}

static void add_headers(struct published_message *p, const struct fields *headers) {
    (void)add_routing_keys(&p->envelope, headers, "CC");
    p->envelope.bcc_count = add_routing_keys(&p->envelope, headers, "BCC");
    p->message.key = field_string(headers, "x-nixie-key", LIMIT_KEY);
    p->message.idempotency_key =
        field_string(headers, "x-nixie-idempotency-key", LIMIT_IDEMPOTENCY_KEY);
    p->message.delay_ms =
        field_int(headers, "x-nixie-delay", 0, LIMIT_DELAY_SECONDS * INT64_C(1000), -1);
    struct buf table, kept;
    buf_init(&table, SIZE_MAX);
    buf_init(&kept, SIZE_MAX);
    table_wire_from_json(headers->object, &table);
    struct span rest = span_of(table.p + 4, table.n - 4);
    for (struct table_item item; table_next(&rest, &item);) {
        if (!span_equal_str(item.key, "BCC"))
            buf_add_span(&kept, item.whole);
    }
    be_add32(&p->properties, (uint32_t)kept.n);
    buf_add_span(&p->properties, buf_span(&kept));
    if (kept.n > 0 && kept.n <= LIMIT_HEADERS)
        headers_to_json(buf_span(&kept), NULL, &p->headers);
    if (kept.n > LIMIT_HEADERS || p->headers.n > LIMIT_HEADERS)
        field_error_add(headers->errors, "properties.", "headers", "too_long",
                        "must be at most %d bytes", LIMIT_HEADERS);
    buf_release(&table);
    buf_release(&kept);
}

static void add_property(struct published_message *p, const struct fields *f, unsigned flag,
                         const char *name) {
    if (flag == PROPERTY_HEADERS) {
        const struct fields headers = nested(f, name, "properties.headers.");
        if (headers.object != NULL)
            add_headers(p, &headers);
        else
            be_add32(&p->properties, 0);
    } else if (flag == PROPERTY_DELIVERY_MODE || flag == PROPERTY_PRIORITY) {
        buf_add_byte(&p->properties, (uint8_t)field_int(f, name, 0, UINT8_MAX, 0));
    } else if (flag == PROPERTY_TIMESTAMP) {
        be_add64(&p->properties, (uint64_t)field_int(f, name, 0, INT64_MAX, 0));
    } else {
        struct span text = field_string(f, name, ENVELOPE_TEXT);
        buf_add_byte(&p->properties, (uint8_t)text.n);
        buf_add_span(&p->properties, text);
    }
}

static void read_properties(struct published_message *p, const struct fields *f) {
    /* In the order of their flags. */
    static const char *const names[] = {
        "content_type",   "content_encoding", "headers",    "delivery_mode", "priority",
        "correlation_id", "reply_to",         "expiration", "message_id",    "timestamp",
        "type",           "user_id",          "app_id",     "cluster_id"};
    be_add16(&p->properties, 0);
    for (unsigned i = 0; i < sizeof names / sizeof *names; i++) {
        unsigned flag = (unsigned)PROPERTY_CONTENT_TYPE >> i;
        if (flag == PROPERTY_EXPIRATION || field_get(f, names[i]) == NULL)
            continue;
        p->properties.p[i / 8] |= (uint8_t)(0x80 >> (i % 8));
        add_property(p, f, flag, names[i]);
    }
    p->message.priority = (uint8_t)field_int(f, "priority", 0, UINT8_MAX, 0);
    p->user_id = field_string(f, "user_id", ENVELOPE_TEXT);
    p->envelope.expiration = field_string(f, "expiration", ENVELOPE_TEXT);
    if (p->envelope.expiration.p == NULL)
        return;
    uint64_t ms = 0;
    if (!number_parse(p->envelope.expiration, QUEUE_TIME_MOST, &ms))
        field_error_add(f->errors, f->prefix, "expiration", "out_of_range",
                        "must be a number of milliseconds");
    p->message.ttl_max_ms = ms > 0 ? (int64_t)ms : 1;
}

struct published_message *published_message_read(const struct fields *body, struct span exchange) {
    static const char *const encodings[] = {"string", "base64", NULL};
    struct published_message *p = mem_alloc(sizeof *p);
    buf_init(&p->payload, SIZE_MAX);
    buf_init(&p->properties, SIZE_MAX);
    buf_init(&p->headers, SIZE_MAX);
    buf_init(&p->packed, SIZE_MAX);
    p->message = (struct message_new){.payload = field_string(body, "payload", SIZE_MAX),
                                      .priority_is_hint = true,
                                      .delay_ms = -1,
                                      .ttl_ms = -1};
    if (field_get(body, "payload") == NULL)
        field_error_add(body->errors, "", "payload", "required", "is required");
    if (field_choice(body, "payload_encoding", encodings, 0) == 1) {
        if (base64_decode(p->message.payload, &p->payload) != OK)
            field_error_add(body->errors, "", "payload", "bad_encoding", "must be base64");
        p->message.payload = buf_span(&p->payload);
    }
    p->envelope.exchange = exchange;
    p->envelope.keys[p->envelope.key_count++] = field_string(body, "routing_key", ENVELOPE_TEXT);
    const struct fields properties = nested(body, "properties", "properties.");
    read_properties(p, &properties);
    p->envelope.properties = buf_span(&p->properties);
    if (body->errors->count == 0)
        envelope_pack(&p->packed, &p->envelope);
    p->message.envelope = buf_span(&p->packed);
    p->message.headers = buf_span(&p->headers);
    return p;
}

void published_message_free(struct published_message *p) {
    buf_release(&p->payload);
    buf_release(&p->properties);
    buf_release(&p->headers);
    buf_release(&p->packed);
    free(p);
}

/* -- getting ---------------------------------------------------------------------------------- */

static void write_deaths(struct json_writer *w, const struct envelope *v) {
    static const char *const summaries[] = {"x-first-death-reason",   "x-first-death-queue",
                                            "x-first-death-exchange", "x-last-death-reason",
                                            "x-last-death-queue",     "x-last-death-exchange"};
    for (size_t i = 0; i < sizeof summaries / sizeof *summaries; i++) {
        struct span value;
        if (envelope_death_header(v, span_str(summaries[i]), &value))
            view_text(w, summaries[i], value);
    }
    json_name(w, "x-death");
    json_begin(w, '[');
    for (const struct death *d = v->deaths; d < v->deaths + v->death_count; d++) {
        json_begin(w, '{');
        view_number(w, "count", d->count);
        view_text(w, "reason", span_str(envelope_death_word(d->reason)));
        view_text(w, "queue", d->queue);
        view_number(w, "time", (uint64_t)d->at / 1000);
        view_text(w, "exchange", d->exchange);
        view_text_if_any(w, "original-expiration", d->expiration);
        json_name(w, "routing-keys");
        json_begin(w, '[');
        for (unsigned i = 0; i < d->key_count; i++)
            json_put_string(w, d->keys[i]);
        json_end(w, ']');
        json_end(w, '}');
    }
    json_end(w, ']');
}

static void write_headers(struct json_writer *w, struct span headers, const struct envelope *v) {
    struct buf text;
    struct json_writer patch_writer;
    struct json_error ignored;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&patch_writer, &text);
    json_begin(&patch_writer, '{');
    if (v->death_count > 0)
        write_deaths(&patch_writer, v);
    json_end(&patch_writer, '}');
    struct json *patch = json_parse_lossy(buf_span(&text), &ignored);
    struct json *own = headers.n > 0 ? json_parse(headers, &ignored) : NULL;
    buf_clear(&text);
    json_merge(own, patch, &text);
    json_name(w, "headers");
    json_put_raw(w, buf_span(&text));
    json_free(own);
    json_free(patch);
    buf_release(&text);
}

static void write_repaired(struct json_writer *w, const char *name, struct span text) {
    struct buf repaired;
    buf_init(&repaired, SIZE_MAX);
    encoding_repair(text, &repaired);
    view_text(w, name, buf_span(&repaired));
    buf_release(&repaired);
}

void write_message_properties(struct json_writer *w, const struct message_view *m) {
    struct envelope v;
    if (envelope_unpack(m->envelope, &v) != OK)
        return;
    write_repaired(w, "exchange", v.exchange);
    write_repaired(w, "routing_key", v.key_count > 0 ? v.keys[0] : local_name(m->queue));
    json_name(w, "properties");
    json_begin(w, '{');
    view_properties(w, v.properties);
    view_text_if_any(w, "expiration", v.expiration);
    if (m->headers.n > 0 || v.death_count > 0)
        write_headers(w, m->headers, &v);
    json_end(w, '}');
}
