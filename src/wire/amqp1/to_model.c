#include "wire/amqp1/stored.h"

#include "base/limits.h"
#include "model/metadata/header_table.h"
#include "model/metadata/metadata.h"
#include "model/metadata/value.h"
#include "wire/amqp1/native.h"
#include "wire/amqp1/values.h"
#include "wire/amqp1/writer.h"

#include <inttypes.h>
#include <stdio.h>

enum { ID_TEXT_SIZE = AMQP1_UUID_TEXT_BYTES + 1, DELIVERY_MODE_PERSISTENT = 2 };

void amqp1_converter_init(struct amqp1_converter *c) {
    const struct buf empty = {.max = SIZE_MAX};
    *c = (struct amqp1_converter){empty, empty, empty, empty, empty, empty, empty, empty};
}

void amqp1_converter_release(struct amqp1_converter *c) {
    struct buf *const all[] = {&c->payload, &c->json,       &c->envelope, &c->list,
                               &c->exact,   &c->properties, &c->native,   &c->value};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        buf_release(all[i]);
}

void amqp1_uuid_format(const uint8_t *uuid, char ret[static AMQP1_UUID_TEXT_BYTES]) {
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < AMQP1_UUID_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *ret++ = '-';
        *ret++ = digits[uuid[i] >> 4];
        *ret++ = digits[uuid[i] & 15];
    }
}

/* Appends a map's entries to the header list `list`, and those that lose their type also to c->exact. */
static const char *add_headers(struct amqp1_converter *c, const struct amqp1_value *map,
                               bool (*is_skipped)(struct span name), struct buf *list) {
    if (map->count / 2 > LIMIT_HEADER_VALUES || map->bytes.n > LIMIT_HEADERS)
        return "A message may have at most 1,024 application properties of 64 KiB in total.";
    struct amqp1_items entries = amqp1_items_of(map);
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);) {
        if (!amqp1_is_text(&key))
            return "The name of an application property must be a string.";
        if (is_skipped != NULL && is_skipped(key.bytes))
            continue;
        table_add_name(key.bytes, list);
        if (!amqp1_value_to_model(&value, list)) {
            amqp1_put_string(&c->exact, key.bytes);
            buf_add_span(&c->exact, value.encoded);
        }
    }
    return NULL;
}

/* -- the envelope ---------------------------------------------------------------------------- */

static void add_section(struct buf *out, uint64_t descriptor, const struct amqp1_value *content) {
    if (content->count == 0)
        return;
    amqp1_put_descriptor(out, descriptor);
    buf_add_span(out, content->encoded);
}

static void write_native(struct amqp1_converter *c, const struct amqp1_message *m,
                         enum body_form form) {
    struct buf *out = &c->native;
    buf_add_byte(out, (uint8_t)form);
    add_section(out, AMQP1_HEADER, &m->header);
    add_section(out, AMQP1_DELIVERY_ANNOTATIONS, &m->delivery_annotations);
    add_section(out, AMQP1_MESSAGE_ANNOTATIONS, &m->annotations);
    add_section(out, AMQP1_PROPERTIES, &m->properties);
    add_section(out, AMQP1_FOOTER, &m->footer);
    if (c->exact.n > 0) {
        amqp1_put_descriptor(out, AMQP1_APPLICATION_PROPERTIES);
        size_t mark = amqp1_begin_map(out);
        buf_add_span(out, buf_span(&c->exact));
        amqp1_end(out, mark);
    }
}

static const char *pack(struct amqp1_converter *c, struct envelope *v, const struct properties *p) {
    buf_clear(&c->properties);
    buf_clear(&c->envelope);
    buf_clear(&c->json);
    properties_write(p, &c->properties);
    v->properties = buf_span(&c->properties);
    v->native = buf_span(&c->native);
    if (v->properties.n + v->native.n > LIMIT_PROPERTIES)
        return "The properties and annotations of a message may take at most 128 KiB when stored.";
    envelope_pack(&c->envelope, v);
    if (p->headers.n > 0)
        native_headers_to_json(p->headers, v->native, &c->json);
    return NULL;
}

/* -- new messages ---------------------------------------------------------------------------- */

static enum body_form body_form_of(const struct amqp1_message *m) {
    if (m->body_kind == 0)
        return BODY_NONE;
    if (m->body_kind == AMQP1_DATA)
        return m->body_sections == 1 ? BODY_DATA : BODY_PARTS;
    if (m->body.type == AMQP1_STRING && span_is_utf8(m->body.bytes))
        return BODY_STRING;
    return m->body.type == AMQP1_BINARY ? BODY_BINARY : BODY_ENCODED;
}

static struct span join_parts(struct amqp1_converter *c, struct span sections) {
    buf_clear(&c->payload);
    amqp1_put_descriptor(&c->native, AMQP1_SEQUENCE);
    size_t mark = amqp1_begin_list(&c->native);
    for (struct amqp1_value part; amqp1_body_next(&sections, &part);) {
        buf_add_span(&c->payload, part.bytes);
        amqp1_put_uint(&c->native, (uint32_t)part.bytes.n);
    }
    amqp1_end(&c->native, mark);
    return buf_span(&c->payload);
}

/* The model's properties are short texts. One that has no such form stays only in the native part. */
static struct span text_of(const struct amqp1_value *v, char text[static ID_TEXT_SIZE]) {
    if (v->type == AMQP1_ULONG)
        return span_of(text, (size_t)snprintf(text, ID_TEXT_SIZE, "%" PRIu64, v->number));
    if (v->type == AMQP1_UUID) {
        amqp1_uuid_format(v->bytes.p, text);
        return span_of(text, AMQP1_UUID_TEXT_BYTES);
    }
    bool fits = (amqp1_is_text(v) || v->type == AMQP1_BINARY) &&
                v->bytes.n <= STANDARD_PROPERTY_BYTES_MAX && span_is_utf8(v->bytes);
    return fits ? v->bytes : span_of(NULL, 0);
}

static void set_standard_properties(const struct amqp1_value *fields, char (*texts)[ID_TEXT_SIZE],
                                    struct properties *p) {
    const struct {
        enum amqp1_property from;
        enum property flag;
        struct span *to;
    } rows[] = {
        {AMQP1_MESSAGE_ID, PROPERTY_MESSAGE_ID, &p->message_id},
        {AMQP1_CORRELATION_ID, PROPERTY_CORRELATION_ID, &p->correlation_id},
        {AMQP1_CONTENT_TYPE, PROPERTY_CONTENT_TYPE, &p->content_type},
        {AMQP1_CONTENT_ENCODING, PROPERTY_CONTENT_ENCODING, &p->content_encoding},
        {AMQP1_REPLY_TO, PROPERTY_REPLY_TO, &p->reply_to},
        {AMQP1_SUBJECT, PROPERTY_TYPE, &p->type},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        *rows[i].to = text_of(&fields[rows[i].from], texts[rows[i].from]);
        p->has |= rows[i].to->p != NULL ? rows[i].flag : 0;
    }
    const struct amqp1_value *created = &fields[AMQP1_CREATION_TIME];
    if (created->type == AMQP1_TIMESTAMP && created->number <= LIMIT_TIME_MS) {
        p->has |= PROPERTY_TIMESTAMP;
        p->timestamp = created->number / 1000;
    }
}

/* A TTL over 49 days does not fit the header. Clients then send its maximum and two timestamps. */
static int64_t ttl_of(const struct amqp1_value *ttl, const struct amqp1_value *fields) {
    const struct amqp1_value *from = &fields[AMQP1_CREATION_TIME],
                             *to = &fields[AMQP1_ABSOLUTE_EXPIRY_TIME];
    uint64_t ms = ttl->number;
    if (ms == UINT32_MAX && from->type == AMQP1_TIMESTAMP && to->type == AMQP1_TIMESTAMP)
        ms = to->number - from->number;
    if (ttl->type != AMQP1_UINT || ms > (uint64_t)LIMIT_DELAY_SECONDS * 1000)
        return -1;
    return ms > 0 ? (int64_t)ms : 1;
}

/* This is the default header of a message without a native part. */
static bool is_merely_durable(const struct amqp1_value *header) {
    return header[AMQP1_DURABLE].type == AMQP1_BOOLEAN && header[AMQP1_DURABLE].number == 1 &&
           header[AMQP1_PRIORITY].type == AMQP1_NULL && header[AMQP1_TTL].type == AMQP1_NULL;
}

const char *amqp1_to_model(struct amqp1_converter *c, const struct amqp1_message *m,
                           struct message_new *ret, struct span *ret_id) {
    struct amqp1_value header[AMQP1_TTL + 1], fields[AMQP1_GROUP_ID + 1];
    amqp1_list_fields(&m->header, header, AMQP1_TTL + 1);
    amqp1_list_fields(&m->properties, fields, AMQP1_GROUP_ID + 1);
    struct span key = amqp1_text(&fields[AMQP1_GROUP_ID]);
    if (key.n > LIMIT_KEY)
        return "A group id or session id may have at most 255 bytes.";
    buf_clear(&c->list);
    buf_clear(&c->exact);
    const char *error = add_headers(c, &m->application_properties, NULL, &c->list);
    if (error != NULL)
        return error;

    char texts[AMQP1_CONTENT_ENCODING + 1][ID_TEXT_SIZE];
    struct properties p = {.has = PROPERTY_DELIVERY_MODE | (c->list.n > 0 ? PROPERTY_HEADERS : 0),
                           .delivery_mode = DELIVERY_MODE_PERSISTENT,
                           .headers = buf_span(&c->list)};
    set_standard_properties(fields, texts, &p);
    if (header[AMQP1_PRIORITY].type == AMQP1_UBYTE) {
        p.has |= PROPERTY_PRIORITY;
        p.priority = (uint8_t)header[AMQP1_PRIORITY].number;
    }
    enum body_form form = body_form_of(m);
    buf_clear(&c->native);
    size_t native_items = c->exact.n + m->delivery_annotations.count + m->annotations.count +
                          m->properties.count + m->footer.count;
    if (form != BODY_DATA || native_items > 0 || !is_merely_durable(header))
        write_native(c, m, form);
    struct span payload = form == BODY_PARTS     ? join_parts(c, m->encoded_body)
                          : form == BODY_ENCODED ? m->encoded_body
                                                 : m->body.bytes;
    struct envelope v;
    envelope_init(&v);
    error = pack(c, &v, &p);
    if (error != NULL)
        return error;
    *ret = (struct message_new){.payload = payload,
                                .headers = buf_span(&c->json),
                                .key = key,
                                .envelope = buf_span(&c->envelope),
                                .routing_key =
                                    amqp1_is_text(&fields[AMQP1_SUBJECT]) ? p.type : span_str(""),
                                .priority = p.priority,
                                .priority_is_hint = true,
                                .delay_ms = -1,
                                .ttl_ms = ttl_of(&header[AMQP1_TTL], fields)};
    buf_clear(&c->value);
    buf_add_span(&c->value, p.message_id);
    *ret_id = buf_span(&c->value);
    return NULL;
}

/* -- changed properties ---------------------------------------------------------------------- */

static bool is_changed(const struct amqp1_value *changes, bool (*is_skipped)(struct span name),
                       struct span name) {
    struct amqp1_value ignored;
    return amqp1_map_find(changes, name, &ignored) && (is_skipped == NULL || !is_skipped(name));
}

const char *amqp1_change_properties(struct amqp1_converter *c, const struct message_view *m,
                                    const struct amqp1_value *changes,
                                    bool (*is_skipped)(struct span name), struct span *ret_headers,
                                    struct span *ret_envelope) {
    struct envelope v;
    struct amqp1_stored s;
    amqp1_stored_read(c, m, &v, &s);
    if (changes->count / 2 > LIMIT_HEADER_VALUES ||
        headers_count(s.properties.headers) > 2 * LIMIT_HEADER_VALUES)
        return "The message has too many application properties.";
    struct buf *list = &c->value;
    buf_clear(list);
    buf_clear(&c->exact);
    struct table_item item;
    for (struct span rest = s.properties.headers; table_next(&rest, &item);)
        if (!is_changed(changes, is_skipped, item.key))
            buf_add_span(list, item.whole);
    struct amqp1_items exact = amqp1_items_of(&s.sections.application_properties);
    for (struct amqp1_value key, value; amqp1_next_entry(&exact, &key, &value);)
        if (!is_changed(changes, is_skipped, key.bytes))
            buf_add(&c->exact, key.encoded.p, key.encoded.n + value.encoded.n);
    const char *error = add_headers(c, changes, is_skipped, list);
    if (error != NULL)
        return error;
    buf_clear(&c->native);
    if (s.is_native || c->exact.n > 0)
        write_native(c, &s.sections, s.form);
    buf_add_span(&c->native, s.sections.encoded_body);
    s.properties.has |= PROPERTY_HEADERS;
    s.properties.headers = buf_span(list);
    error = pack(c, &v, &s.properties);
    *ret_headers = buf_span(&c->json);
    *ret_envelope = buf_span(&c->envelope);
    return error;
}
