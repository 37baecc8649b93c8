/* EasyNetQ's error message holds the original's body and properties as JSON. A header has one of three forms:
 *
 *   {"Type": 6, "Value": 2}                      the default serializer of version 8
 *   {"$type": "System.Byte[], ...", "$value": }  Json.NET, for a value that JSON has no type for
 *   "north", 2, true                             any other serializer; before version 8, bytes are decoded as UTF-8 first
 */
#include "base/ascii.h"
#include "base/be.h"
#include "base/json_member.h"
#include "base/limits.h"
#include "base/number.h"
#include "model/dialect/frameworks.h"
#include "model/dialect/text.h"
#include "model/metadata/header_table.h"
#include "model/metadata/properties.h"

#include <math.h>

#define REPLACEMENT_CHARACTER "\xef\xbf\xbd" /* .NET's substitute for invalid UTF-8 */
#define BROKER_HEADERS "x-death|x-first-death-*|x-last-death-*|x-delivery-count|CC|BCC"

/* -- headers --------------------------------------------------------------------------------- */

/* Numbered as in EasyNetQ. */
enum header_type {
    TYPE_UNKNOWN,
    TYPE_NULL,
    TYPE_BOOL,
    TYPE_UINT8,
    TYPE_INT8,
    TYPE_INT16,
    TYPE_INT32,
    TYPE_UINT32,
    TYPE_INT64,
    TYPE_FLOAT,
    TYPE_DOUBLE,
    TYPE_DECIMAL,
    TYPE_TIMESTAMP,
    TYPE_STRING,
    TYPE_BYTES, /* the .NET client receives every AMQP string as bytes */
    TYPE_LIST,
    TYPE_TABLE,
    TYPE_BINARY,
};

struct field {
    int64_t type; /* enum header_type, or any other number */
    const struct json *value;
};

static struct field json_net_field(const struct json *v) {
    const struct span class = member_text(v, "$type");
    if (text_starts_with(class, span_str("System.Byte[],")))
        return (struct field){TYPE_BYTES, json_get(v, "$value")};
    if (text_starts_with(class, span_str("RabbitMQ.Client.AmqpTimestamp,")))
        return (struct field){TYPE_TIMESTAMP, json_get(v, "UnixTime")};
    if (text_starts_with(class, span_str("RabbitMQ.Client.BinaryTableValue,")))
        return (struct field){TYPE_BINARY, json_get(v, "Bytes")};
    if (text_starts_with(class, span_str("System.Collections.Generic.Dictionary`")))
        return (struct field){TYPE_TABLE, v};
    return (struct field){TYPE_LIST, json_get(v, "$values")};
}

/* A plain array or object is unknown: it may be a timestamp, and its strings may be bytes in base64. */
static struct field field_of(const struct json *v) {
    static const enum header_type plain[] = {
        [JSON_NULL] = TYPE_NULL,   [JSON_BOOL] = TYPE_BOOL,     [JSON_INTEGER] = TYPE_INT64,
        [JSON_REAL] = TYPE_DOUBLE, [JSON_STRING] = TYPE_STRING, [JSON_ARRAY] = TYPE_UNKNOWN};
    if (!json_is(v, JSON_OBJECT))
        return (struct field){plain[json_kind_of(v)], v};
    if (json_get(v, "$type") != NULL)
        return json_net_field(v);
    return (struct field){member_integer(v, "Type", TYPE_UNKNOWN), json_get(v, "Value")};
}

/* Each of these appends a value of a field table. After false, the output is unusable. */

static bool add_integer(const struct json *v, uint8_t letter, int64_t min, int64_t max,
                        struct buf *out) {
    if (!json_is(v, JSON_INTEGER) || json_integer(v) < min || json_integer(v) > max)
        return false;
    buf_add_byte(out, letter);
    for (int i = field_value_bytes(letter); i-- > 0;)
        buf_add_byte(out, (uint8_t)((uint64_t)json_integer(v) >> 8 * i));
    return true;
}

static bool add_real(const struct json *v, enum value_type type, struct buf *out) {
    if (!json_is(v, JSON_REAL) && !json_is(v, JSON_INTEGER))
        return false;
    const double real = json_number(v);
    value_encode(&(struct value){.type = type, .real = real}, out);
    return type == VALUE_FLOAT ? isfinite((float)real) : isfinite(real);
}

static bool add_decimal(const struct json *v, struct buf *out) {
    struct buf text = {.max = SIZE_MAX};
    struct value decimal;
    json_dump_exact(v, &text);
    const bool ok = decimal_parse(buf_span(&text), &decimal);
    if (ok)
        value_encode(&decimal, out);
    buf_release(&text);
    return ok;
}

static bool add_field(const struct json *header, unsigned depth, struct buf *out);

static bool add_members(const struct json *object, unsigned depth, struct buf *out) {
    for (size_t i = 0; i < json_count(object); i++) {
        const struct span name = json_name_at(object, i);
        const struct json *member = json_member_at(object, i);
        if ((span_equal_str(name, "$type") && json_is(member, JSON_STRING)) ||
            (depth == 1 && dialect_names_match(BROKER_HEADERS, name)))
            continue;
        table_add_name(name, out);
        if (name.n > NESTED_NAME_MAX || !add_field(member, depth, out))
            return false;
    }
    return true;
}

/* The bytes that follow the length. */
static bool add_content(struct field f, unsigned depth, struct buf *out) {
    if (f.type == TYPE_TABLE)
        return json_is(f.value, JSON_OBJECT) && add_members(f.value, depth + 1, out);
    if (f.type == TYPE_LIST) {
        bool ok = json_is(f.value, JSON_ARRAY);
        for (size_t i = 0; ok && i < json_count(f.value); i++)
            ok = add_field(json_at(f.value, i), depth + 1, out);
        return ok;
    }
    if (!json_is(f.value, JSON_STRING))
        return false;
    if (f.type != TYPE_STRING)
        return base64_decode(json_string(f.value), out) == OK;
    buf_add_span(out, json_string(f.value));
    return !text_contains(json_string(f.value), REPLACEMENT_CHARACTER);
}

static bool add_sized(struct field f, uint8_t letter, unsigned depth, struct buf *out) {
    buf_add_byte(out, letter);
    be_add32(out, 0);
    const size_t start = out->n;
    const bool ok = add_content(f, depth, out);
    be_put32(out->p + start - 4, (uint32_t)(out->n - start));
    return ok;
}

static bool add_field(const struct json *header, unsigned depth, struct buf *out) {
    const struct field f = field_of(header);
    if (f.value == NULL || depth >= PROPERTIES_DEPTH_MAX)
        return false;
    switch (f.type) {
    case TYPE_NULL:
        buf_add_byte(out, 'V');
        return json_is(f.value, JSON_NULL);
    case TYPE_BOOL:
        if (!json_is(f.value, JSON_BOOL))
            return false;
        value_encode(&(struct value){.type = VALUE_BOOLEAN, .integer = json_bool(f.value)}, out);
        return true;
    case TYPE_UINT8:
        return add_integer(f.value, 'B', 0, UINT8_MAX, out);
    case TYPE_INT8:
        return add_integer(f.value, 'b', INT8_MIN, INT8_MAX, out);
    case TYPE_INT16:
        return add_integer(f.value, 's', INT16_MIN, INT16_MAX, out);
    case TYPE_INT32:
        return add_integer(f.value, 'I', INT32_MIN, INT32_MAX, out);
    case TYPE_UINT32:
        return add_integer(f.value, 'i', 0, UINT32_MAX, out);
    case TYPE_INT64:
        return add_integer(f.value, 'l', INT64_MIN, INT64_MAX, out);
    case TYPE_TIMESTAMP:
        return add_integer(f.value, 'T', INT64_MIN, INT64_MAX, out);
    case TYPE_FLOAT:
        return add_real(f.value, VALUE_FLOAT, out);
    case TYPE_DOUBLE:
        return add_real(f.value, VALUE_DOUBLE, out);
    case TYPE_DECIMAL:
        return add_decimal(f.value, out);
    case TYPE_STRING:
    case TYPE_BYTES:
        return add_sized(f, 'S', depth, out);
    case TYPE_BINARY:
        return add_sized(f, 'x', depth, out);
    case TYPE_LIST:
        return add_sized(f, 'A', depth, out);
    case TYPE_TABLE:
        return add_sized(f, 'F', depth, out);
    default:
        return false;
    }
}

/* NULL if the original did not have it. */
static const struct json *property(struct dialect_view *view, const char *name) {
    const struct json *v = json_get(json_get(dialect_own_body(view), "BasicProperties"), name);
    return json_is(v, JSON_NULL) ? NULL : v;
}

struct span easynetq_headers(struct dialect_view *view) {
    const struct json *headers = property(view, "Headers");
    struct buf list = {.max = SIZE_MAX};
    if (headers == NULL || (json_is(headers, JSON_OBJECT) && add_members(headers, 1, &list) &&
                            list.n <= LIMIT_HEADERS_OF_AMQP))
        return dialect_take(view, &list);
    buf_release(&list);
    return (struct span){0};
}

/* -- properties ------------------------------------------------------------------------------ */

/* Adds `digits` units to *ms. */
static bool add_time_part(struct span digits, uint64_t unit_ms, uint64_t *ms) {
    uint64_t count = 0;
    for (size_t i = 0; i < digits.n; i++) {
        if (!is_digit(digits.p[i]) || i == 4)
            return false;
        count = count * 10 + (uint64_t)(digits.p[i] - '0');
    }
    *ms += count * unit_ms;
    return digits.n > 0;
}

/* A .NET TimeSpan: [d.]hh:mm:ss[.fffffff] */
static bool add_time_span(struct span text, uint64_t *ms) {
    struct span hours = text_before(text, ":");
    const struct span rest = text_after(text, ":"), seconds = text_after(rest, ":"),
                      fraction = text_after(seconds, ".");
    if (text_contains(hours, ".")) {
        if (!add_time_part(text_before(hours, "."), 86400000, ms))
            return false;
        hours = text_after(hours, ".");
    }
    return add_time_part(hours, 3600000, ms) && add_time_part(text_before(rest, ":"), 60000, ms) &&
           add_time_part(text_before(seconds, "."), 1000, ms) &&
           (fraction.p == NULL ||
            (fraction.n == 7 && add_time_part(span_of(fraction.p, 3), 1, ms)));
}

/* Milliseconds until version 6, and a TimeSpan since version 7. */
static bool convert_expiration(struct dialect_view *view, struct span *expiration) {
    uint64_t ms = 0;
    if (!number_parse(*expiration, INT64_MAX, &ms) && !add_time_span(*expiration, &ms))
        return false;
    struct buf text = {.max = SIZE_MAX};
    buf_add_u64(&text, ms);
    *expiration = dialect_take(view, &text);
    return true;
}

/* 0 stands for a missing property; negative if it is invalid. */
static int64_t number_property(struct dialect_view *view, const char *name) {
    const struct json *v = property(view, name);
    return v == NULL ? 0 : json_is(v, JSON_INTEGER) ? json_integer(v) : -1;
}

/* UserId is left out: consumers rely on the broker to have verified it, and any publisher can write an error message. */
static bool read_properties(struct dialect_view *view, struct properties *p) {
    const struct {
        const char *name;
        enum property flag;
        struct span *text;
    } texts[] = {{"ContentType", PROPERTY_CONTENT_TYPE, &p->content_type},
                 {"ContentEncoding", PROPERTY_CONTENT_ENCODING, &p->content_encoding},
                 {"CorrelationId", PROPERTY_CORRELATION_ID, &p->correlation_id},
                 {"ReplyTo", PROPERTY_REPLY_TO, &p->reply_to},
                 {"Expiration", PROPERTY_EXPIRATION, &p->expiration},
                 {"MessageId", PROPERTY_MESSAGE_ID, &p->message_id},
                 {"Type", PROPERTY_TYPE, &p->type},
                 {"AppId", PROPERTY_APP_ID, &p->app_id},
                 {"ClusterId", PROPERTY_CLUSTER_ID, &p->cluster_id}};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const struct json *v = property(view, texts[i].name);
        if (v == NULL)
            continue;
        if (!json_is(v, JSON_STRING) || json_string(v).n > UINT8_MAX)
            return false;
        p->has |= texts[i].flag;
        *texts[i].text = json_string(v);
    }
    const int64_t priority = number_property(view, "Priority"),
                  timestamp = number_property(view, "Timestamp");
    if (priority < 0 || priority > UINT8_MAX || timestamp < 0)
        return false;
    p->has |= (priority > 0 ? PROPERTY_PRIORITY : 0U) | (timestamp > 0 ? PROPERTY_TIMESTAMP : 0U);
    p->priority = (uint8_t)priority;
    p->timestamp = (uint64_t)timestamp;
    return !(p->has & PROPERTY_EXPIRATION) || convert_expiration(view, &p->expiration);
}

/* -- the message ----------------------------------------------------------------------------- */

static const char *body_refusal(struct dialect_view *view) {
    const struct span body = member_text(dialect_own_body(view), "Message");
    if (body.p == NULL)
        return "EasyNetQ's error message does not contain the original body";
    if (text_contains(body, REPLACEMENT_CHARACTER))
        return "EasyNetQ stored the body as text, and replaced bytes that are not UTF-8";
    if (!view->letter.mapping->is_base64 && property(view, "Type") != NULL &&
        dialect_decode_json(view, body).p != body.p)
        return "EasyNetQ seems to have stored the body in base64, which needs a source with "
               "unwrap-encoding=base64";
    return NULL;
}

void easynetq_prepare(struct dialect_view *view, struct dialect_message *m) {
    struct properties p = {.has = PROPERTY_HEADERS, .headers = easynetq_headers(view)};
    if (p.headers.p == NULL)
        m->refusal = "EasyNetQ's error message does not preserve the type or value of a header";
    else if (!read_properties(view, &p))
        m->refusal = "EasyNetQ's error message has an invalid property";
    else
        m->refusal = body_refusal(view);
    if (m->refusal != NULL)
        return;
    struct buf list = {.max = SIZE_MAX};
    properties_write(&p, &list);
    m->properties = dialect_take(view, &list);
    m->headers = p.headers;
}
