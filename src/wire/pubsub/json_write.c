#include "wire/pubsub/json.h"

#include "base/encoding.h"
#include "wire/pubsub/fields.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { NAME_BYTES = 64, NUMBER_BYTES = 64 };

static void put_text(struct json_writer *w, struct span text) {
    if (span_is_utf8(text)) {
        json_put_string(w, text);
        return;
    }
    struct buf repaired;
    buf_init(&repaired, SIZE_MAX);
    encoding_repair(text, &repaired);
    json_put_string(w, buf_span(&repaired));
    buf_release(&repaired);
}

/* Writes at most snake.n bytes, and returns their number. */
static size_t to_camel_case(struct span snake, char *out) {
    size_t n = 0;
    for (size_t i = 0; i < snake.n; i++) {
        if (snake.p[i] != '_')
            out[n++] = (char)(i > 0 && snake.p[i - 1] == '_' ? toupper(snake.p[i]) : snake.p[i]);
    }
    return n;
}

/* Completes `text` with 0, 3, 6 or 9 fractional digits and the suffix, and writes it. */
static void put_with_fraction(struct json_writer *w, char text[static NUMBER_BYTES], int nanos,
                              char suffix) {
    size_t n = strlen(text);
    int digits = 9;
    for (; digits > 0 && nanos % 1000 == 0; digits -= 3)
        nanos /= 1000;
    if (digits > 0)
        n += (size_t)snprintf(text + n, NUMBER_BYTES - n, ".%0*d", digits, nanos);
    text[n++] = suffix;
    json_put_string(w, span_of(text, n));
}

static void put_duration(struct json_writer *w, const Ps__Duration *d) {
    char text[NUMBER_BYTES];
    snprintf(text, sizeof text, "%s%lld", d->seconds < 0 || d->nanos < 0 ? "-" : "",
             llabs(d->seconds));
    put_with_fraction(w, text, abs(d->nanos), 's');
}

static void put_timestamp(struct json_writer *w, const Ps__Timestamp *t) {
    char text[NUMBER_BYTES];
    const time_t seconds = t->seconds;
    struct tm tm = {0};
    gmtime_r(&seconds, &tm);
    size_t n = (size_t)snprintf(text, sizeof text, "%04d", tm.tm_year + 1900);
    strftime(text + n, sizeof text - n, "-%m-%dT%H:%M:%S", &tm);
    put_with_fraction(w, text, t->nanos, 'Z');
}

static void put_mask(struct json_writer *w, const Ps__FieldMask *mask) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    for (size_t i = 0; i < mask->n_paths; i++) {
        if (i > 0)
            buf_add_byte(&text, ',');
        char *at = (char *)buf_reserve(&text, mask->paths[i].len);
        text.n += to_camel_case(pb_span(mask->paths[i]), at);
    }
    put_text(w, buf_span(&text));
    buf_release(&text);
}

static void put_message(struct json_writer *w, const void *message, unsigned flags) {
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)message)->descriptor;
    if (type == &ps__duration__descriptor) {
        put_duration(w, message);
    } else if (type == &ps__timestamp__descriptor) {
        put_timestamp(w, message);
    } else if (type == &ps__field_mask__descriptor) {
        put_mask(w, message);
    } else {
        json_begin(w, '{');
        pb_put_members(w, message, flags);
        json_end(w, '}');
    }
}

static void put_int32(struct json_writer *w, const ProtobufCFieldDescriptor *f, int32_t value,
                      unsigned flags) {
    const ProtobufCEnumValue *named =
        f->type == PROTOBUF_C_TYPE_ENUM && (flags & PB_JSON_ENUM_NUMBERS) == 0
            ? protobuf_c_enum_descriptor_get_value(f->descriptor, value)
            : NULL;
    if (named != NULL)
        json_put_str(w, named->name);
    else if (f->type == PROTOBUF_C_TYPE_BOOL)
        json_put_bool(w, value != 0);
    else
        json_put_i64(w, value);
}

static void put_value(struct json_writer *w, const ProtobufCFieldDescriptor *f, const void *value,
                      unsigned flags) {
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        put_message(w, *(const void *const *)value, flags);
    } else if (f->type == PROTOBUF_C_TYPE_BYTES) {
        (field_is_binary(f) ? json_put_base64
                            : put_text)(w, pb_span(*(const ProtobufCBinaryData *)value));
    } else if (f->type == PROTOBUF_C_TYPE_INT64) {
        char text[NUMBER_BYTES];
        snprintf(text, sizeof text, "%" PRId64, *(const int64_t *)value);
        json_put_str(w, text);
    } else {
        put_int32(w, f, *(const int32_t *)value, flags);
    }
}

/* The keys need escaping, which json_name does not do. */
static void put_map(struct json_writer *w, const void *values, size_t count) {
    const Ps__Entry *const *entries = values;
    json_begin(w, '{');
    for (size_t i = 0; i < count; i++) {
        put_text(w, pb_span(entries[i]->key));
        buf_add_byte(w->out, ':');
        w->after_name = true;
        put_text(w, pb_span(entries[i]->value));
    }
    json_end(w, '}');
}

static bool is_default(const ProtobufCFieldDescriptor *f, const void *value) {
    static const uint8_t zeros[sizeof(int64_t)];
    if (f->type == PROTOBUF_C_TYPE_BYTES)
        return ((const ProtobufCBinaryData *)value)->len == 0;
    return memcmp(value, zeros, field_value_bytes(f)) == 0;
}

void pb_put_members(struct json_writer *w, const void *message, unsigned flags) {
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)message)->descriptor;
    for (unsigned k = 0; k < type->n_fields; k++) {
        const ProtobufCFieldDescriptor *f = &type->fields[k];
        size_t count;
        const uint8_t *values = field_values(message, f, &count);
        if (field_is_repeated(f) ? count == 0 : is_default(f, values))
            continue;
        char name[NAME_BYTES];
        name[to_camel_case(span_str(f->name), name)] = '\0';
        json_name(w, name);
        if (field_is_map(f)) {
            put_map(w, values, count);
        } else if (field_is_repeated(f)) {
            json_begin(w, '[');
            for (size_t i = 0; i < count; i++)
                put_value(w, f, values + i * field_value_bytes(f), flags);
            json_end(w, ']');
        } else {
            put_value(w, f, values, flags);
        }
    }
}

void pb_to_json(const void *message, unsigned flags, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    put_message(&w, message, flags);
}
