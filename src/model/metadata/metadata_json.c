#include "model/metadata/metadata_json.h"

#include "base/limits.h"
#include "model/metadata/metadata.h"
#include "model/metadata/properties.h"
#include "model/metadata/value.h"

#include <float.h>
#include <math.h>
#include <stdio.h>

enum { PREFIX_SIZE = 80, KEY_BASE64_MAX = 64 * 1024 };

/* Indexed by enum value_type. */
static const char *const type_names[] = {"null",   "boolean", "int32",     "int64",  "float",
                                         "double", "decimal", "timestamp", "string", "binary",
                                         "array",  "table",   NULL};

/* Includes nested values. */
static size_t count_values(struct span items, bool has_names) {
    struct typed_header h;
    size_t n = 0;
    for (; has_names ? typed_header_next(&items, &h) : value_next(&items, &h.value); n++)
        if (h.value.type == VALUE_ARRAY || h.value.type == VALUE_TABLE)
            n += count_values(h.value.bytes, h.value.type == VALUE_TABLE);
    return n;
}

/* -- reading a header list ------------------------------------------------------------------- */

static void reject(const struct fields *f, const char *name, const char *code, const char *text) {
    field_error_add(f->errors, f->prefix, name, code, "%s", text);
}

/* A string, or {"base64": "..."} decoded into the empty buffer `scratch`. */
static struct span read_bytes(const struct fields *f, const char *name, struct buf *scratch) {
    const struct json *v = json_get(f->object, name), *encoded = json_get(v, "base64");
    if (json_is(v, JSON_STRING))
        return json_string(v);
    if (json_count(v) != 1 || !json_is(encoded, JSON_STRING) ||
        base64_decode(json_string(encoded), scratch) != OK)
        reject(f, name, "wrong_type", "must be a string or {\"base64\": padded base64}");
    return buf_span(scratch);
}

static double read_real(const struct fields *f, double max) {
    static const char *const names[] = {"NaN", "Infinity", "-Infinity", NULL};
    static const double values[] = {NAN, INFINITY, -INFINITY};
    if (json_is(json_get(f->object, "value"), JSON_STRING))
        return values[field_choice(f, "value", names, 0)];
    return field_number(f, "value", -max, max, 0);
}

static void read_items(const struct fields *f, const char *name, bool has_names, unsigned depth,
                       struct buf *out);

static struct value read_value(const struct fields *f, unsigned depth, struct buf *scratch) {
    struct value v = {.type = (enum value_type)field_choice(f, "type", type_names, VALUE_STRING)};
    const struct json *json = json_get(f->object, "value");
    if (json == NULL && v.type != VALUE_NULL) {
        reject(f, "value", "required", "is required");
        return v;
    }
    switch (v.type) {
    case VALUE_NULL:
        if (json != NULL && !json_is(json, JSON_NULL))
            reject(f, "value", "wrong_type", "must be null");
        break;
    case VALUE_BOOLEAN:
        v.integer = field_bool(f, "value", false);
        break;
    case VALUE_INT32:
        v.integer = field_int(f, "value", INT32_MIN, INT32_MAX, 0);
        break;
    case VALUE_INT64:
    case VALUE_TIMESTAMP:
        v.integer = field_int(f, "value", INT64_MIN, INT64_MAX, 0);
        break;
    case VALUE_FLOAT:
    case VALUE_DOUBLE:
        v.real = read_real(f, v.type == VALUE_FLOAT ? (double)FLT_MAX : DBL_MAX);
        break;
    case VALUE_DECIMAL:
        if (!json_is(json, JSON_STRING) || !decimal_parse(json_string(json), &v))
            reject(f, "value", "wrong_type",
                   "must be a string such as \"1.50\" whose digits fit an int32");
        break;
    case VALUE_STRING:
    case VALUE_BINARY:
        v.bytes = read_bytes(f, "value", scratch);
        break;
    case VALUE_ARRAY:
    case VALUE_TABLE:
        read_items(f, "value", v.type == VALUE_TABLE, depth + 1, scratch);
        v.bytes = buf_span(scratch);
        break;
    }
    return v;
}

static void read_item(const struct fields *f, bool has_name, unsigned depth, struct buf *out) {
    static const char *const names[] = {"name", "type", "value", NULL};
    struct buf name, value;
    buf_init(&name, SIZE_MAX);
    buf_init(&value, SIZE_MAX);
    struct typed_header h = {.value = read_value(f, depth, &value)};
    if (has_name)
        h.name = read_bytes(f, "name", &name);
    if (depth > 0 && h.name.n > NESTED_NAME_MAX)
        field_error_add(f->errors, f->prefix, "name", "too_long", "must be at most %d bytes",
                        NESTED_NAME_MAX);
    else if (has_name)
        typed_header_encode(&h, out);
    else
        value_encode(&h.value, out);
    fields_known(f, has_name ? names : names + 1);
    buf_release(&value);
    buf_release(&name);
}

/* Stops at the first invalid item, or when `out` exceeds LIMIT_HEADERS. */
static void read_items(const struct fields *f, const char *name, bool has_names, unsigned depth,
                       struct buf *out) {
    const struct json *items = json_get(f->object, name);
    if (!json_is(items, JSON_ARRAY)) {
        reject(f, name, "wrong_type", "must be an array of objects");
        return;
    }
    if (depth >= PROPERTIES_DEPTH_MAX) {
        reject(f, name, "out_of_range", "is nested too deeply");
        return;
    }
    size_t earlier_errors = f->errors->count;
    for (size_t i = 0;
         i < json_count(items) && f->errors->count == earlier_errors && out->n <= LIMIT_HEADERS;
         i++) {
        char prefix[PREFIX_SIZE];
        snprintf(prefix, sizeof prefix, "%.44s%.11s[%zu].", f->prefix, name, i);
        const struct fields item = {
            .object = json_at(items, i), .prefix = prefix, .errors = f->errors};
        if (json_is(item.object, JSON_OBJECT))
            read_item(&item, has_names, depth, out);
        else
            reject(f, name, "wrong_type", "must be an array of objects");
    }
}

/* Encodes the list into `list`, and makes its JSON view the content's headers. */
static void read_header_list(struct content *c, const struct fields *f, struct buf *list,
                             struct buf *bytes) {
    if (field_get(f, "headers") != NULL)
        reject(f, "header_list", "conflict", "must not be given together with headers");
    read_items(f, "header_list", true, 0, list);
    if (f->errors->count > 0 || list->n == 0)
        return;
    size_t at = bytes->n;
    if (list->n <= LIMIT_HEADERS)
        headers_to_json(buf_span(list), NULL, bytes);
    c->headers_at = at + 1;
    c->headers.n = bytes->n - at;
    if (list->n > LIMIT_HEADERS || c->headers.n > LIMIT_HEADERS ||
        count_values(buf_span(list), true) > LIMIT_HEADER_VALUES)
        field_error_add(f->errors, f->prefix, "header_list", "too_long",
                        "must have at most %d values and %d bytes", LIMIT_HEADER_VALUES,
                        LIMIT_HEADERS);
}

/* -- reading a message ----------------------------------------------------------------------- */

static void read_properties(const struct fields *f, struct metadata *m) {
    static const char *const names[] = {[STANDARD_MESSAGE_ID] = "message_id",
                                        [STANDARD_CORRELATION_ID] = "correlation_id",
                                        [STANDARD_CONTENT_TYPE] = "content_type",
                                        NULL};
    const struct json *object = field_get(f, "properties");
    if (object == NULL)
        return;
    if (!json_is(object, JSON_OBJECT)) {
        reject(f, "properties", "wrong_type", "must be an object");
        return;
    }
    char prefix[PREFIX_SIZE];
    snprintf(prefix, sizeof prefix, "%.44sproperties.", f->prefix);
    const struct fields inner = {
        .object = object, .prefix = prefix, .errors = f->errors, .is_lenient = true};
    for (size_t i = 0; i < STANDARD_PROPERTY_COUNT; i++)
        m->properties[i] = field_string(&inner, names[i], STANDARD_PROPERTY_BYTES_MAX);
    fields_known(&inner, names);
}

void metadata_read_key(struct content *c, const struct fields *f, bool is_unlimited,
                       struct buf *bytes) {
    c->key = field_string(f, "key", is_unlimited ? SIZE_MAX : LIMIT_KEY);
    struct span encoded = field_string(f, "key_base64", is_unlimited ? SIZE_MAX : KEY_BASE64_MAX);
    if (encoded.p == NULL)
        return;
    size_t at = bytes->n;
    if (c->key.p != NULL)
        reject(f, "key_base64", "conflict", "must not be given together with key");
    else if (base64_decode(encoded, bytes) != OK)
        reject(f, "key_base64", "bad_encoding", "must be base64 (RFC 4648) with padding");
    c->key_at = at + 1;
    c->key.n = bytes->n - at;
}

void metadata_read(struct content *c, const struct fields *f, uint8_t priority, struct buf *bytes) {
    struct metadata m = {0};
    struct buf list;
    buf_init(&list, SIZE_MAX);
    read_properties(f, &m);
    metadata_read_key(c, f, false, bytes);
    if (c->key_at != 0 && c->key.n == 0)
        m.flags |= ENVELOPE_EMPTY_KEY;
    if (c->is_payload_null)
        m.flags |= ENVELOPE_NULL_PAYLOAD;
    if (field_get(f, "header_list") != NULL)
        read_header_list(c, f, &list, bytes);
    if (list.n > 0) {
        m.headers = buf_span(&list);
        m.flags |= ENVELOPE_HEADER_LIST;
    }
    size_t at = bytes->n;
    if (f->errors->count == 0)
        metadata_pack(&m, priority, bytes);
    c->envelope_at = at + 1;
    c->envelope.n = bytes->n - at;
    buf_release(&list);
}

/* -- writing --------------------------------------------------------------------------------- */

static void write_items(struct span items, bool has_names, struct buf *out);

static void write_value(const struct value *v, struct buf *out) {
    if (v->type == VALUE_ARRAY || v->type == VALUE_TABLE) {
        write_items(v->bytes, v->type == VALUE_TABLE, out);
    } else if (v->type == VALUE_DECIMAL) {
        buf_add_byte(out, '"');
        decimal_format(v, out);
        buf_add_byte(out, '"');
    } else if (isnan(v->real)) {
        buf_add_str(out, "\"NaN\"");
    } else if (isinf(v->real)) {
        buf_add_str(out, v->real > 0 ? "\"Infinity\"" : "\"-Infinity\"");
    } else {
        value_to_json(v, out);
    }
}

/* Written by hand because lists can nest deeper than a json_writer. */
static void write_items(struct span items, bool has_names, struct buf *out) {
    struct typed_header h;
    buf_add_byte(out, '[');
    while (has_names ? typed_header_next(&items, &h) : value_next(&items, &h.value)) {
        buf_add_byte(out, '{');
        if (has_names) {
            buf_add_str(out, "\"name\":");
            value_to_json(&(struct value){.type = VALUE_STRING, .bytes = h.name}, out);
            buf_add_byte(out, ',');
        }
        buf_printf(out, "\"type\":\"%s\",\"value\":", type_names[h.value.type]);
        write_value(&h.value, out);
        buf_add_str(out, items.n > 0 ? "}," : "}");
    }
    buf_add_byte(out, ']');
}

void metadata_view(const struct message_view *m, bool with_headers, struct json_writer *w) {
    const struct metadata meta = metadata_unpack(m->envelope);
    if (with_headers && meta.headers.n > 0 &&
        count_values(meta.headers, true) <= LIMIT_HEADER_VALUES &&
        (meta.flags & ENVELOPE_HEADER_LIST || headers_json_is_lossy(meta.headers))) {
        json_name(w, "header_list");
        json_put_raw(w, (struct span){0});
        write_items(meta.headers, true, w->out);
    }
    if (m->key.n > 0 && span_is_utf8(m->key)) {
        json_name(w, "key");
        json_put_string(w, m->key);
    } else if (m->key.n > 0 || meta.flags & ENVELOPE_EMPTY_KEY) {
        json_name(w, "key_base64");
        json_put_base64(w, m->key);
    }
    if (meta.flags & ENVELOPE_NULL_PAYLOAD) {
        json_name(w, "payload_null");
        json_put_bool(w, true);
    }
}
