#include "protocols/otlp/fields.h"

#include "base/le.h"
#include "base/number.h"
#include "base/protobuf_field.h"

static bool fail(struct otlp_message m, struct otlp_field field) {
    if (*m.invalid == NULL)
        *m.invalid = field.name;
    return false;
}

/* -- Protobuf -------------------------------------------------------------------------------- */

/* Consumes the message up to and including the next occurrence of the field. */
static bool take_field(struct otlp_message *m, struct otlp_field field, struct wire_field *ret) {
    while (m->bytes.n > 0) {
        struct wire_field v;
        if (!take_wire_field(&m->bytes, &v))
            return fail(*m, field);
        if (v.number == field.number) {
            *ret = v;
            return true;
        }
    }
    return false;
}

/* The last occurrence of a singular field is its value. */
static bool find_field(struct otlp_message m, struct otlp_field field, struct wire_field *ret) {
    bool is_found = false;
    while (take_field(&m, field, ret))
        is_found = true;
    return is_found;
}

static struct span find_bytes(struct otlp_message m, struct otlp_field field) {
    struct wire_field v;
    if (find_field(m, field, &v) && (v.type == WIRE_BYTES || fail(m, field)))
        return v.bytes;
    return span_of(NULL, 0);
}

/* -- JSON ------------------------------------------------------------------------------------ */

static const struct json *find_member(struct otlp_message m, struct otlp_field field,
                                      enum json_kind kind) {
    const struct json *v = json_get(m.json, field.name);
    if (v == NULL || json_is(v, JSON_NULL))
        return NULL;
    return json_is(v, kind) || fail(m, field) ? v : NULL;
}

/* 64-bit numbers are usually written as strings. */
static bool parse_integer(const struct json *v, int64_t *ret_value) {
    if (json_is(v, JSON_INTEGER)) {
        *ret_value = json_integer(v);
        return true;
    }
    if (!json_is(v, JSON_STRING) && !json_is(v, JSON_REAL))
        return false;
    struct span text = json_is(v, JSON_STRING) ? json_string(v) : json_real_text(v);
    const size_t sign = span_starts_with(text, "-");
    uint64_t value;
    if (!number_parse(span_of(text.p + sign, text.n - sign), UINT64_MAX, &value))
        return false;
    *ret_value = (int64_t)(sign > 0 ? -value : value);
    return true;
}

/* -- both encodings -------------------------------------------------------------------------- */

struct otlp_list otlp_list_of(struct otlp_message m, struct otlp_field field) {
    m.json = find_member(m, field, JSON_ARRAY);
    return (struct otlp_list){.rest = m, .field = field};
}

bool otlp_list_next(struct otlp_list *list, struct otlp_message *ret_item) {
    struct otlp_message *m = &list->rest, item = {.invalid = m->invalid};
    struct wire_field v;
    if (*m->invalid != NULL)
        return false;
    if (m->json != NULL && list->index < json_count(m->json)) {
        item.json = json_at(m->json, list->index++);
        if (!json_is(item.json, JSON_OBJECT))
            return fail(*m, list->field);
    } else if (take_field(m, list->field, &v)) {
        item.bytes = v.bytes;
        if (v.type != WIRE_BYTES)
            return fail(*m, list->field);
    } else {
        return false;
    }
    *ret_item = item;
    return true;
}

struct otlp_message otlp_get_message(struct otlp_message m, struct otlp_field field) {
    return (struct otlp_message){.json = find_member(m, field, JSON_OBJECT),
                                 .bytes = find_bytes(m, field),
                                 .invalid = m.invalid};
}

struct span otlp_get_string(struct otlp_message m, struct otlp_field field) {
    const struct json *v = find_member(m, field, JSON_STRING);
    return v != NULL ? json_string(v) : find_bytes(m, field);
}

bool otlp_get_integer(struct otlp_message m, struct otlp_field field, int64_t *ret_value) {
    const struct json *member = json_get(m.json, field.name);
    if (member != NULL && !json_is(member, JSON_NULL))
        return parse_integer(member, ret_value) || fail(m, field);
    struct wire_field v;
    if (!find_field(m, field, &v))
        return false;
    if (v.type != WIRE_VARINT && v.type != WIRE_FIXED64)
        return fail(m, field);
    *ret_value = (int64_t)(v.type == WIRE_VARINT ? v.varint : le_get64(v.bytes.p));
    return true;
}

void otlp_get_id(struct otlp_message m, struct otlp_field field, size_t bytes, uint8_t *ret_id) {
    const struct span id = otlp_get_string(m, field);
    memset(ret_id, 0, bytes);
    if (id.n == 0)
        return;
    if (id.n != (m.json != NULL ? 2 * bytes : bytes)) {
        fail(m, field);
        return;
    }
    for (size_t i = 0; i < bytes; i++) {
        const int64_t byte = m.json != NULL ? number_hex_at(id, 2 * i, 2) : id.p[i];
        if (byte < 0)
            fail(m, field);
        ret_id[i] = (uint8_t)byte;
    }
}
