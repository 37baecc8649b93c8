#include "sqs/attributes.h"

#include "base/mem.h"
#include "base/number.h"
#include "model/metadata/value.h"
#include "sqs/md5.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define TYPES "AWS.DataTypes"
#define TRACE "AWS.TraceHeader"
#define DEDUPLICATION "AWS.DeduplicationId"
#define BODY_ENCODING "Nixie.BodyEncoding"

enum { ATTRIBUTES_MAX = 10, NAME_MAX_BYTES = 256, DIGITS_MAX = 38 };

/* SQS has no fields for the standard properties, so they travel as String attributes. */
static const char *const property_names[STANDARD_PROPERTY_COUNT] = {
    [STANDARD_MESSAGE_ID] = "Nixie.MessageId",
    [STANDARD_CORRELATION_ID] = "Nixie.CorrelationId",
    [STANDARD_CONTENT_TYPE] = "Nixie.ContentType",
};

void attributes_release(struct attributes *a) {
    free(a->items);
    json_free(a->memory);
    buf_release(&a->bytes);
}

static int compare(const void *a, const void *b) {
    return span_compare(((const struct attribute *)a)->name, ((const struct attribute *)b)->name);
}

static void add(struct attributes *a, struct span name, struct span type, struct span value) {
    a->items[a->n++] = (struct attribute){name, type, value};
    a->size += name.n + type.n + value.n;
}

static bool begins_with(struct span s, const char *word) {
    size_t n = strlen(word);
    return s.n >= n && strncasecmp((const char *)s.p, word, n) == 0;
}

/* Decoded behind the others; there is room, so that they stay where they are. False: it is no base64. */
static bool decode(struct attributes *a, struct span text, struct span *ret) {
    size_t at = a->bytes.n;
    if (base64_decode(text, &a->bytes) != OK)
        return false;
    *ret = span_of(a->bytes.p + at, a->bytes.n - at);
    return true;
}

/* -- what is sent ------------------------------------------------------------------------------ */

static bool is_name_good(struct span name) {
    if (name.n == 0 || name.n > NAME_MAX_BYTES || name.p[0] == '.' || name.p[name.n - 1] == '.' ||
        begins_with(name, "AWS.") || begins_with(name, "Amazon."))
        return false;
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if ((!is_letter && c != '_' && c != '-' && c != '.') || (c == '.' && name.p[i + 1] == '.'))
            return false;
    }
    return true;
}

/* "Number" or "Number.int" */
static bool is_type(struct span type, const char *base) {
    size_t n = strlen(base);
    return type.n >= n && memcmp(type.p, base, n) == 0 && (type.n == n || type.p[n] == '.') &&
           type.n <= NAME_MAX_BYTES;
}

/* "-1.5e3": at most 38 digits, from 1e-128 to 1e126. */
static bool is_number(struct span s) {
    int digits = 0, whole = -1,
        first = -1; /* digits before the point, and before the first that is not 0 */
    size_t i = s.n > 0 && (s.p[0] == '-' || s.p[0] == '+');
    for (; i < s.n && digits <= DIGITS_MAX; i++) {
        if (s.p[i] == '.' && whole < 0) {
            whole = digits;
        } else if (s.p[i] >= '0' && s.p[i] <= '9') {
            first = first < 0 && s.p[i] != '0' ? digits : first;
            digits++;
        } else {
            break;
        }
    }
    uint64_t exponent = 0;
    bool is_small = false;
    if (i < s.n && (s.p[i] | 0x20) == 'e') {
        i++;
        is_small = i < s.n && s.p[i] == '-';
        i += i < s.n && (s.p[i] == '-' || s.p[i] == '+');
        if (!number_parse(span_of(s.p + i, s.n - i), 1000, &exponent))
            return false;
        i = s.n;
    }
    int magnitude = (whole < 0 ? digits : whole) - 1 - first + (is_small ? -1 : 1) * (int)exponent;
    return i == s.n && digits > 0 && digits <= DIGITS_MAX &&
           (first < 0 || (magnitude >= -128 && magnitude <= 126));
}

static bool read_value(struct call *c, const struct json *v, struct span name, struct span type,
                       struct attributes *a) {
    bool is_binary = is_type(type, "Binary");
    struct span text, value;
    if (!is_binary && !is_type(type, "String") && !is_type(type, "Number"))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "The type of message (user) attribute '%.*s' is invalid. You must use "
                         "only the following supported type prefixes: Binary, Number, String.",
                         SPAN_ARGS(name));
    if (!member_text(c, v, is_binary ? "BinaryValue" : "StringValue", &text))
        return false;
    if (text.n == 0)
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Message (user) attribute '%.*s' must contain a non-empty value of type "
                         "'%s'.",
                         SPAN_ARGS(name), is_binary ? "Binary" : "String");
    value = text;
    if (is_binary && !decode(a, text, &value))
        return call_fail(c, FAULT_SERIALIZATION, "%s", "A BinaryValue is not in base64.");
    if (!is_binary && !text_is_plain(text))
        return call_fail(c, FAULT_INVALID_MESSAGE_CONTENTS, NULL);
    if (is_type(type, "Number") && !is_number(text))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Can't cast the value of message (user) attribute '%.*s' to a number.",
                         SPAN_ARGS(name));
    add(a, name, type, value);
    return true;
}

static bool read_one(struct call *c, struct span name, const struct json *v, struct attributes *a) {
    struct span type;
    if (!is_name_good(name))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "The message attribute name '%.*s' is invalid. Attribute name can contain "
                         "A-Z, a-z, 0-9, underscore, hyphen, and period.",
                         SPAN_ARGS(name));
    if (!member_text(c, v, "DataType", &type))
        return false;
    return type.n > 0 ? read_value(c, v, name, type, a)
                      : call_fail(c, FAULT_INVALID_PARAMETER,
                                  "The message attribute '%.*s' must contain a non-empty message "
                                  "attribute type.",
                                  SPAN_ARGS(name));
}

static bool read_system(struct call *c, const struct json *entry, struct attributes *a) {
    const struct json *all;
    if (!member_map(c, entry, "MessageSystemAttributes", &all))
        return false;
    for (size_t i = 0; i < json_count(all); i++) {
        struct span name = json_name_at(all, i), type;
        if (!span_equal_str(name, "AWSTraceHeader"))
            return call_fail(c, FAULT_INVALID_PARAMETER,
                             "Message system attribute name '%.*s' is invalid.", SPAN_ARGS(name));
        if (!member_text(c, json_member_at(all, i), "DataType", &type) ||
            !member_text(c, json_member_at(all, i), "StringValue", &a->trace))
            return false;
        if (!span_equal_str(type, "String"))
            return call_fail(c, FAULT_INVALID_PARAMETER,
                             "The type of message (system) attribute '%.*s' is invalid. You must "
                             "use only the following supported type prefixes: String.",
                             SPAN_ARGS(name));
    }
    return true;
}

bool attributes_read(struct call *c, const struct json *entry, struct attributes *a) {
    *a = (struct attributes){0};
    buf_init(&a->bytes, SIZE_MAX);
    const struct json *all;
    if (!read_system(c, entry, a) || !member_map(c, entry, "MessageAttributes", &all))
        return false;
    size_t n = json_count(all), encoded = 0;
    if (n == 0)
        return true;
    if (n > ATTRIBUTES_MAX)
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Number of message attributes [%zu] exceeds the allowed maximum [%d].", n,
                         ATTRIBUTES_MAX);
    for (size_t i = 0; i < n; i++) {
        const struct json *v = member(json_member_at(all, i), "BinaryValue");
        encoded += json_is(v, JSON_STRING) ? json_string(v).n + 4 : 0;
    }
    (void)buf_reserve(&a->bytes, encoded + 64); /* stays put */
    a->items = mem_alloc(n * sizeof *a->items);
    for (size_t i = 0; i < n; i++) {
        if (!read_one(c, json_name_at(all, i), json_member_at(all, i), a))
            return false;
    }
    qsort(a->items, a->n, sizeof *a->items, compare);
    return true;
}

/* -- to headers -------------------------------------------------------------------------------- */

static void put_name(struct json_writer *w, struct span name) {
    json_put_string(w, name);
    buf_add_byte(w->out, ':');
    w->after_name = true;
}

/* A whole number as it is written in JSON, and read back the same. */
static bool is_whole(struct span s) {
    uint64_t n;
    bool is_negative = s.n > 1 && s.p[0] == '-' && s.p[1] != '0';
    return number_parse(is_negative ? span_of(s.p + 1, s.n - 1) : s, INT64_MAX, &n);
}

/* The header's own form tells the type. */
static bool is_told(const struct attribute *a) {
    return span_equal_str(a->type, "String") || span_equal_str(a->type, "Binary") ||
           (span_equal_str(a->type, "Number") && is_whole(a->value));
}

static void put_value(struct json_writer *w, const struct attribute *a) {
    if (is_type(a->type, "Binary")) {
        json_begin(w, '{');
        json_name(w, "base64");
        json_put_base64(w, a->value);
        json_end(w, '}');
    } else if (is_type(a->type, "Number") && is_whole(a->value)) {
        json_put_raw(w, a->value);
    } else {
        json_put_string(w, a->value);
    }
}

/* The standard property that an attribute sets, or -1. */
static int property_of(const struct attribute *a) {
    for (int i = 0; i < STANDARD_PROPERTY_COUNT; i++)
        if (span_equal_str(a->name, property_names[i]) && span_equal_str(a->type, "String") &&
            a->value.n <= STANDARD_PROPERTY_BYTES_MAX)
            return i;
    return -1;
}

void attributes_put_envelope(const struct attributes *a, struct buf *out) {
    struct metadata m = {0};
    for (size_t i = 0; i < a->n; i++) {
        int which = property_of(&a->items[i]);
        if (which >= 0)
            m.properties[which] = a->items[i].value;
    }
    metadata_pack(&m, 0, out);
}

void attributes_put_headers(const struct attributes *a, struct buf *out) {
    bool has_headers = a->trace.n > 0 || a->deduplication.n > 0;
    for (size_t i = 0; i < a->n && !has_headers; i++)
        has_headers = property_of(&a->items[i]) < 0;
    if (!has_headers)
        return;
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    bool is_all_told = true;
    for (size_t i = 0; i < a->n; i++) {
        if (property_of(&a->items[i]) >= 0)
            continue;
        put_name(&w, a->items[i].name);
        put_value(&w, &a->items[i]);
        is_all_told &= is_told(&a->items[i]);
    }
    if (!is_all_told) {
        json_name(&w, TYPES);
        json_begin(&w, '{');
        for (size_t i = 0; i < a->n; i++) {
            if (is_told(&a->items[i]))
                continue;
            put_name(&w, a->items[i].name);
            json_put_string(&w, a->items[i].type);
        }
        json_end(&w, '}');
    }
    if (a->trace.n > 0) {
        json_name(&w, TRACE);
        json_put_string(&w, a->trace);
    }
    if (a->deduplication.n > 0) {
        json_name(&w, DEDUPLICATION);
        json_put_string(&w, a->deduplication);
    }
    json_end(&w, '}');
}

/* -- from headers ------------------------------------------------------------------------------ */

static bool is_asked(const struct json *names, struct span name) {
    for (size_t i = 0; i < json_count(names); i++) {
        if (!json_is(json_at(names, i), JSON_STRING))
            continue;
        struct span s = json_string(json_at(names, i));
        bool is_prefix = s.n >= 2 && memcmp(s.p + s.n - 2, ".*", 2) == 0;
        if (span_equal_str(s, "All") || span_equal_str(s, "*") || span_equal(s, name) ||
            (is_prefix && name.n >= s.n - 2 && memcmp(name.p, s.p, s.n - 2) == 0))
            return true;
    }
    return false;
}

/* The text of a value that is none, behind the others. */
static struct span dump(struct attributes *a, const struct json *v) {
    size_t at = a->bytes.n;
    json_dump_exact(v, &a->bytes);
    return span_of(a->bytes.p + at, a->bytes.n - at);
}

/* Skips a header that SQS cannot represent. AWS.DataTypes overrides the default type. */
static void add_header(struct attributes *a, struct span name, const char *default_type,
                       const struct json *label, struct span value) {
    struct span type = json_is(label, JSON_STRING) && json_string(label).n > 0
                           ? json_string(label)
                           : span_str(default_type);
    if (name.n > 0 && value.n > 0 && text_is_plain(name) &&
        (is_type(type, "Binary") || text_is_plain(value)))
        add(a, name, type, value);
}

static void add_json_header(struct attributes *a, struct span name, const struct json *v,
                            const struct json *label) {
    const struct json *bytes = json_count(v) == 1 ? json_get(v, "base64") : NULL;
    struct span value;
    const char *otherwise = "String";
    if (json_is(v, JSON_STRING)) {
        value = json_string(v);
    } else if (json_is(bytes, JSON_STRING) && decode(a, json_string(bytes), &value)) {
        otherwise = "Binary";
    } else {
        value = dump(a, v);
        otherwise = json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL) ? "Number" : otherwise;
    }
    add_header(a, name, otherwise, label, value);
}

static void add_typed_header(struct attributes *a, const struct typed_header *h,
                             const struct json *types) {
    const struct value *v = &h->value;
    char name[HEADER_NAME_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)h->name.n, (const char *)h->name.p);
    const struct json *label = json_get(types, name);
    if (v->type == VALUE_NULL || !isfinite(v->real))
        return;
    if (v->type == VALUE_STRING || v->type == VALUE_BINARY) {
        bool is_text = v->type == VALUE_STRING && span_is_utf8(v->bytes);
        add_header(a, h->name, is_text ? "String" : "Binary", label, v->bytes);
        return;
    }
    size_t at = a->bytes.n;
    if (v->type == VALUE_DECIMAL)
        decimal_format(v, &a->bytes);
    else
        value_to_json(v, &a->bytes);
    bool is_json = v->type == VALUE_BOOLEAN || v->type == VALUE_ARRAY || v->type == VALUE_TABLE;
    add_header(a, h->name, is_json ? "String" : "Number", label,
               span_of(a->bytes.p + at, a->bytes.n - at));
}

static struct span system_text(const struct json *headers, const char *name) {
    const struct json *v = json_get(headers, name);
    return json_is(v, JSON_STRING) && text_is_plain(json_string(v)) ? json_string(v)
                                                                    : span_of(NULL, 0);
}

static void add_json_headers(struct attributes *a, size_t text_bytes, const struct json *names) {
    const struct json *types = json_get(a->memory, TYPES);
    (void)buf_reserve(&a->bytes, 2 * text_bytes + 64); /* so that values do not move */
    for (size_t i = 0; i < json_count(a->memory); i++) {
        struct span name = json_name_at(a->memory, i);
        const struct json *v = json_member_at(a->memory, i);
        if (!begins_with(name, "AWS.") && !json_is(v, JSON_NULL) && is_asked(names, name))
            add_json_header(a, name, v, json_get(types, (const char *)name.p));
    }
}

static void add_typed_headers(struct attributes *a, struct span list, const struct json *names) {
    const struct json *types = json_get(a->memory, TYPES);
    bool *omitted = headers_find_omitted(list);
    struct typed_header h;
    /* So that values do not move: an encoded byte becomes at most six bytes of text. */
    (void)buf_reserve(&a->bytes, 8 * list.n + 64);
    for (size_t i = 0; typed_header_next(&list, &h); i++)
        if (!omitted[i] && !begins_with(h.name, "AWS.") && is_asked(names, h.name))
            add_typed_header(a, &h, types);
    free(omitted);
}

void attributes_of_message(const struct message_view *m, const struct json *names,
                           struct attributes *a) {
    struct json_error error;
    *a = (struct attributes){0};
    buf_init(&a->bytes, SIZE_MAX);
    a->memory = m->headers.n > 0 ? json_parse(m->headers, &error) : NULL;
    a->trace = system_text(a->memory, TRACE);
    a->deduplication = system_text(a->memory, DEDUPLICATION);
    if (json_count(names) == 0 || m->headers.n + m->envelope.n == 0)
        return;
    const struct metadata meta = metadata_unpack(m->envelope);
    size_t n = meta.headers.p != NULL ? headers_count(meta.headers) : json_count(a->memory);
    a->items = mem_alloc((n + STANDARD_PROPERTY_COUNT) * sizeof *a->items);
    if (meta.headers.p != NULL)
        add_typed_headers(a, meta.headers, names);
    else if (json_is(a->memory, JSON_OBJECT))
        add_json_headers(a, m->headers.n, names);
    for (size_t i = 0; i < STANDARD_PROPERTY_COUNT; i++) {
        struct span name = span_str(property_names[i]);
        if (is_asked(names, name) && member(a->memory, property_names[i]) == NULL)
            add_header(a, name, "String", NULL, meta.properties[i]);
    }
    qsort(a->items, a->n, sizeof *a->items, compare);
}

void attributes_mark_base64(const struct json *names, struct attributes *a) {
    if (!is_asked(names, span_str(BODY_ENCODING)) || member(a->memory, BODY_ENCODING) != NULL)
        return;
    a->items = mem_grow(a->items, (a->n + 1) * sizeof *a->items);
    add(a, span_str(BODY_ENCODING), span_str("String"), span_str("base64"));
    qsort(a->items, a->n, sizeof *a->items, compare);
}

/* -- what clients are told --------------------------------------------------------------------- */

static void add_md5(struct md5 *m, const struct attribute *a) {
    const uint8_t transport = is_type(a->type, "Binary") ? 2 : 1;
    md5_add_sized(m, a->name);
    md5_add_sized(m, a->type);
    md5_add(m, span_of(&transport, 1));
    md5_add_sized(m, a->value);
}

void attributes_md5(const struct attributes *a, char ret[static MD5_TEXT]) {
    struct md5 *m = md5_new();
    for (size_t i = 0; i < a->n; i++)
        add_md5(m, &a->items[i]);
    md5_end(m, ret);
}

void attributes_trace_md5(const struct attributes *a, char ret[static MD5_TEXT]) {
    struct md5 *m = md5_new();
    const struct attribute trace = {span_str("AWSTraceHeader"), span_str("String"), a->trace};
    add_md5(m, &trace);
    md5_end(m, ret);
}

void attributes_answer(const struct attributes *a, struct answer *out) {
    if (a->n == 0)
        return;
    char md5[MD5_TEXT];
    attributes_md5(a, md5);
    answer_str(out, "MD5OfMessageAttributes", md5);
    answer_map(out, "MessageAttributes", "MessageAttribute");
    for (size_t i = 0; i < a->n; i++) {
        const struct attribute *one = &a->items[i];
        answer_entry(out, one->name);
        if (is_type(one->type, "Binary"))
            answer_base64(out, "BinaryValue", one->value);
        else
            answer_text(out, "StringValue", one->value);
        answer_text(out, "DataType", one->type);
        answer_entry_close(out);
    }
    answer_close(out);
}
