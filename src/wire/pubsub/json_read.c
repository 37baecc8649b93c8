#include "wire/pubsub/json.h"

#include "base/encoding.h"
#include "base/json_count.h"
#include "base/time_zone.h"
#include "wire/pubsub/fields.h"

#include <ctype.h>
#include <math.h>

enum { NAME_BYTES = 64 };

struct reader {
    struct arena *arena;
    unsigned flags;
    struct pb_error *error;
};

static void *new_message(struct reader *r, const ProtobufCMessageDescriptor *type) {
    void *message = arena_alloc(r->arena, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

static ProtobufCBinaryData copy_text(struct reader *r, struct span text) {
    return (ProtobufCBinaryData){.len = text.n, .data = arena_copy(r->arena, text.p, text.n)};
}

static bool fail_value(struct reader *r, const ProtobufCFieldDescriptor *f, const char *expected) {
    return pb_fail(r->error, "invalid value for %s: expected %s", f->name, expected);
}

/* Writes at most twice name.n bytes, and returns their number. */
static size_t to_snake_case(struct span name, uint8_t *out) {
    size_t n = 0;
    for (size_t i = 0; i < name.n; i++) {
        bool is_upper = name.p[i] >= 'A' && name.p[i] <= 'Z';
        if (is_upper)
            out[n++] = '_';
        out[n++] = is_upper ? (uint8_t)(name.p[i] | 0x20) : name.p[i];
    }
    return n;
}

static const ProtobufCFieldDescriptor *find_field(const ProtobufCMessage *m, struct span name) {
    uint8_t snake[2 * NAME_BYTES + 1];
    if (name.n == 0 || name.n > NAME_BYTES || memchr(name.p, '\0', name.n) != NULL)
        return NULL;
    snake[to_snake_case(name, snake)] = '\0';
    return protobuf_c_message_descriptor_get_field_by_name(m->descriptor, (const char *)snake);
}

static bool fail_unknown(struct reader *r, const ProtobufCMessage *m, struct span name) {
    name = span_cut_utf8(name, NAME_BYTES);
    return pb_fail(r->error, "unknown field \"%.*s\" in %s", (int)name.n, (const char *)name.p,
                   m->descriptor->short_name);
}

/* -- values that are written as strings ------------------------------------------------------ */

static bool skip(struct span *s, uint8_t c) {
    if (s->n == 0 || s->p[0] != c)
        return false;
    *s = span_of(s->p + 1, s->n - 1);
    return true;
}

/* `max` is at most 19 digits, so the value cannot overflow. */
static bool take_digits(struct span *s, size_t min, size_t max, uint64_t *ret_value) {
    size_t n = 0;
    *ret_value = 0;
    for (; n < s->n && n < max && isdigit(s->p[n]); n++)
        *ret_value = *ret_value * 10 + (uint64_t)(s->p[n] - '0');
    if (n > 0)
        *s = span_of(s->p + n, s->n - n);
    return n >= min;
}

static bool take_fraction(struct span *s, int32_t *ret_nanos) {
    uint64_t value = 0;
    size_t before = s->n - 1;
    if (!skip(s, '.'))
        return true;
    if (!take_digits(s, 1, 9, &value))
        return false;
    for (size_t digits = before - s->n; digits < 9; digits++)
        value *= 10;
    *ret_nanos = (int32_t)value;
    return true;
}

static bool parse_integer(struct span s, int64_t *ret_value) {
    bool is_negative = skip(&s, '-');
    uint64_t value;
    if (!take_digits(&s, 1, 19, &value) || s.n > 0 || value > (uint64_t)INT64_MAX + is_negative)
        return false;
    *ret_value = (int64_t)(is_negative ? -value : value);
    return true;
}

static bool parse_duration(struct span s, Ps__Duration *d) {
    int sign = skip(&s, '-') ? -1 : 1;
    uint64_t seconds;
    if (!take_digits(&s, 1, 12, &seconds) || !take_fraction(&s, &d->nanos) ||
        !span_equal_str(s, "s") || seconds > PB_SECONDS_MAX)
        return false;
    d->seconds = sign * (int64_t)seconds;
    d->nanos *= sign;
    return true;
}

bool pb_parse_timestamp(struct span s, Ps__Timestamp *t) {
    struct rfc3339_time time;
    if (!time_parse_rfc3339((const char *)s.p, s.n, &time) || !time.has_zone ||
        time.fraction_digits > 9)
        return false;
    t->seconds = time.instant;
    t->nanos = time.nanos;
    return t->seconds >= PB_TIMESTAMP_MIN && t->seconds <= PB_SECONDS_MAX;
}

static bool parse_mask(struct reader *r, struct span s, Ps__FieldMask *mask) {
    size_t count = s.n > 0;
    for (size_t i = 0; i < s.n; i++)
        count += s.p[i] == ',';
    if (count > PB_JSON_VALUES_MAX)
        return false;
    mask->paths = arena_alloc(r->arena, count * sizeof *mask->paths);
    for (; mask->n_paths < count; mask->n_paths++) {
        const uint8_t *comma = memchr(s.p, ',', s.n);
        struct span path = span_of(s.p, comma != NULL ? (size_t)(comma - s.p) : s.n);
        ProtobufCBinaryData *snake = &mask->paths[mask->n_paths];
        snake->data = arena_alloc(r->arena, 2 * path.n);
        snake->len = to_snake_case(encoding_trim(path), snake->data);
        if (comma != NULL)
            s = span_of(comma + 1, s.n - path.n - 1);
    }
    return true;
}

/* Accepts the standard and the URL-safe alphabet, with or without padding. */
static bool parse_base64(struct reader *r, struct span s, ProtobufCBinaryData *ret_bytes) {
    size_t capacity = s.n / 4 * 3 + 3;
    struct buf bytes = {.p = arena_alloc(r->arena, capacity), .cap = capacity, .max = capacity};
    bool ok = base64_decode(s, &bytes) == OK;
    if (!ok) {
        struct buf standard;
        buf_init(&standard, SIZE_MAX);
        for (size_t i = 0; i < s.n; i++)
            buf_add_byte(&standard, s.p[i] == '-' ? '+' : s.p[i] == '_' ? '/' : s.p[i]);
        while (standard.n % 4 != 0)
            buf_add_byte(&standard, '=');
        ok = base64_decode(buf_span(&standard), &bytes) == OK;
        buf_release(&standard);
    }
    *ret_bytes = (ProtobufCBinaryData){.len = bytes.n, .data = bytes.p};
    return ok;
}

static bool set_integer(struct reader *r, const ProtobufCFieldDescriptor *f, int64_t number,
                        void *value) {
    if (f->type == PROTOBUF_C_TYPE_INT64)
        *(int64_t *)value = number;
    else if (number >= INT32_MIN && number <= INT32_MAX)
        *(int32_t *)value = (int32_t)number;
    else
        return fail_value(r, f, "a 32-bit integer");
    return true;
}

static bool parse_enum(struct reader *r, const ProtobufCFieldDescriptor *f, struct span s,
                       int32_t *value) {
    const ProtobufCEnumDescriptor *type = f->descriptor;
    *value = 0;
    for (unsigned i = 0; i < type->n_values; i++) {
        if (span_equal_str(s, type->values[i].name)) {
            *value = type->values[i].value;
            return true;
        }
    }
    return (r->flags & PB_JSON_IGNORE_UNKNOWN) != 0 || fail_value(r, f, "a name of its enum");
}

static bool parse_message(struct reader *r, const ProtobufCFieldDescriptor *f, struct span s,
                          void **value) {
    *value = new_message(r, f->descriptor);
    if (f->descriptor == &ps__duration__descriptor)
        return parse_duration(s, *value) || fail_value(r, f, "a duration such as \"1.5s\"");
    if (f->descriptor == &ps__timestamp__descriptor)
        return pb_parse_timestamp(s, *value) || fail_value(r, f, "a time in RFC 3339 format");
    if (f->descriptor == &ps__field_mask__descriptor)
        return parse_mask(r, s, *value) || fail_value(r, f, "fewer paths");
    return fail_value(r, f, "an object");
}

static bool parse_value(struct reader *r, const ProtobufCFieldDescriptor *f, struct span s,
                        void *value) {
    if (f->type == PROTOBUF_C_TYPE_MESSAGE)
        return parse_message(r, f, s, value);
    if (field_is_binary(f))
        return parse_base64(r, s, value) || fail_value(r, f, "base64");
    if (f->type == PROTOBUF_C_TYPE_BYTES) {
        *(ProtobufCBinaryData *)value = copy_text(r, s);
        return true;
    }
    if (f->type == PROTOBUF_C_TYPE_BOOL) {
        *(protobuf_c_boolean *)value = span_equal_str(s, "true");
        return span_equal_str(s, "true") || span_equal_str(s, "false") ||
               fail_value(r, f, "true or false");
    }
    int64_t number;
    if (parse_integer(s, &number))
        return set_integer(r, f, number, value);
    return f->type == PROTOBUF_C_TYPE_ENUM ? parse_enum(r, f, s, value)
                                           : fail_value(r, f, "an integer");
}

/* -- JSON values ----------------------------------------------------------------------------- */

static bool read_object(struct reader *r, const struct json *v, ProtobufCMessage *m);

static bool is_written_as_string(const ProtobufCFieldDescriptor *f) {
    return f->type == PROTOBUF_C_TYPE_BYTES || f->descriptor == &ps__duration__descriptor ||
           f->descriptor == &ps__timestamp__descriptor;
}

static bool read_value(struct reader *r, const ProtobufCFieldDescriptor *f, const struct json *v,
                       void *value) {
    if (json_is(v, JSON_STRING))
        return parse_value(r, f, json_string(v), value);
    if (is_written_as_string(f))
        return fail_value(r, f, "a string");
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        if (!json_is(v, JSON_OBJECT))
            return fail_value(r, f, "an object");
        ProtobufCMessage *child = *(void **)value = new_message(r, f->descriptor);
        return f->descriptor == &ps__opaque__descriptor || read_object(r, v, child);
    }
    if (f->type == PROTOBUF_C_TYPE_BOOL) {
        *(protobuf_c_boolean *)value = json_is(v, JSON_BOOL) && json_bool(v);
        return json_is(v, JSON_BOOL) || fail_value(r, f, "true or false");
    }
    if (json_is(v, JSON_INTEGER))
        return set_integer(r, f, json_integer(v), value);
    double real = json_is(v, JSON_REAL) ? json_number(v) : 0.5;
    if (fabs(real) < 1e15 && real == (double)(int64_t)real)
        return set_integer(r, f, (int64_t)real, value);
    return fail_value(r, f, "an integer");
}

static bool read_entry(struct reader *r, const ProtobufCFieldDescriptor *f, const struct json *map,
                       size_t i, void *value) {
    const struct json *text = json_member_at(map, i);
    if (!json_is(text, JSON_STRING))
        return fail_value(r, f, "an object whose values are strings");
    Ps__Entry *entry = *(void **)value = new_message(r, &ps__entry__descriptor);
    entry->key = copy_text(r, json_name_at(map, i));
    entry->value = copy_text(r, json_string(text));
    return true;
}

static bool read_repeated(struct reader *r, const ProtobufCFieldDescriptor *f, const struct json *v,
                          ProtobufCMessage *m) {
    if (!json_is(v, field_is_map(f) ? JSON_OBJECT : JSON_ARRAY))
        return fail_value(r, f, field_is_map(f) ? "an object" : "an array");
    size_t count = json_count(v), size = field_value_bytes(f);
    uint8_t *values = arena_alloc(r->arena, count * size);
    for (size_t i = 0; i < count; i++) {
        if (field_is_map(f) ? !read_entry(r, f, v, i, values + i * size)
                            : !read_value(r, f, json_at(v, i), values + i * size))
            return false;
    }
    memcpy((uint8_t *)m + f->offset, &values, sizeof values);
    memcpy((uint8_t *)m + f->quantifier_offset, &count, sizeof count);
    return true;
}

static bool read_object(struct reader *r, const struct json *v, ProtobufCMessage *m) {
    for (size_t i = 0; i < json_count(v); i++) {
        const ProtobufCFieldDescriptor *f = find_field(m, json_name_at(v, i));
        const struct json *member = json_member_at(v, i);
        if (f == NULL && (r->flags & PB_JSON_IGNORE_UNKNOWN) == 0)
            return fail_unknown(r, m, json_name_at(v, i));
        if (f == NULL || json_is(member, JSON_NULL))
            continue;
        if (field_is_repeated(f) ? !read_repeated(r, f, member, m)
                                 : !read_value(r, f, member, (uint8_t *)m + f->offset))
            return false;
    }
    return true;
}

void *pb_from_json(const ProtobufCMessageDescriptor *type, struct span text, unsigned flags,
                   struct arena *arena, struct pb_error *ret_error) {
    struct reader r = {.arena = arena, .flags = flags, .error = ret_error};
    void *message = new_message(&r, type);
    text = encoding_skip_mark(text);
    if (encoding_trim(text).n == 0)
        return message;
    if (text.n > PB_JSON_VALUES_MAX && json_count_values(text) > PB_JSON_VALUES_MAX) {
        pb_fail(ret_error, "the JSON has more than %d values", PB_JSON_VALUES_MAX);
        return NULL;
    }
    struct json_error error;
    struct json *root = json_parse(text, &error);
    bool ok = json_is(root, JSON_OBJECT) && read_object(&r, root, message);
    if (root == NULL)
        pb_fail(ret_error, "invalid JSON at line %d, column %d: %s", error.line, error.column,
                error.text);
    else if (!json_is(root, JSON_OBJECT))
        pb_fail(ret_error, "the JSON is not an object");
    json_free(root);
    return ok ? message : NULL;
}

bool pb_set_field(void *message, struct span path, struct span value, struct arena *arena,
                  struct pb_error *ret_error) {
    struct reader r = {.arena = arena, .error = ret_error};
    if (!span_is_utf8(path) || !span_is_utf8(value))
        return pb_fail(ret_error, "the URL is not valid UTF-8");
    for (;;) {
        const uint8_t *dot = path.n > 0 ? memchr(path.p, '.', path.n) : NULL;
        struct span name = span_of(path.p, dot != NULL ? (size_t)(dot - path.p) : path.n);
        const ProtobufCFieldDescriptor *f = find_field(message, name);
        if (f == NULL || field_is_repeated(f) ||
            (dot != NULL && (f->type != PROTOBUF_C_TYPE_MESSAGE || is_written_as_string(f))))
            return fail_unknown(&r, message, path);
        void *field = (uint8_t *)message + f->offset;
        if (dot == NULL)
            return parse_value(&r, f, value, field);
        void **child = field;
        if (*child == NULL)
            *child = new_message(&r, f->descriptor);
        message = *child;
        path = span_of(dot + 1, path.n - name.n - 1);
    }
}
