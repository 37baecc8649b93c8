/* Members of the JSON requests and replies of SQS. A member of the wrong type reads as missing. */
#pragma once

#include "base/json.h"
#include "base/number.h"

static inline struct span sqs_text(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
}

/* SQS sends numbers as strings. Returns -1 if missing. */
static inline int64_t sqs_number(const struct json *object, const char *name) {
    uint64_t n;
    return number_parse(sqs_text(object, name), UINT64_C(1) << 48, &n) ? (int64_t)n : -1;
}

static inline const struct json *sqs_array(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_ARRAY) ? v : NULL;
}

static inline void sqs_put_text(struct json_writer *w, const char *name, struct span text) {
    json_name(w, name);
    json_put_string(w, text);
}

static inline void sqs_put_number(struct json_writer *w, const char *name, uint64_t value) {
    json_name(w, name);
    json_put_u64(w, value);
}

static inline void sqs_put_all(struct json_writer *w, const char *name) {
    json_name(w, name);
    json_put_raw(w, span_str("[\"All\"]"));
}

/* Opens entry 0 to 9 of a batch request. */
static inline void sqs_begin_entry(struct json_writer *w, size_t index) {
    const char id = (char)('0' + index);
    json_begin(w, '{');
    sqs_put_text(w, "Id", span_of(&id, 1));
}
