/* Typed members of JSON objects. The object may be NULL, and a member of the wrong type reads as missing. Any
 * thread. */
#pragma once

#include "base/json.h"

/* Parses text that is known to be valid. NULL if it is empty. */
static inline struct json *json_parse_stored(struct span text) {
    struct json_error error;
    return text.n > 0 ? json_parse(text, &error) : NULL;
}

/* {NULL, 0} if it is missing. */
static inline struct span member_text(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) ? json_string(v) : span_of(NULL, 0);
}

static inline int64_t member_integer(const struct json *object, const char *name,
                                     int64_t fallback) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_INTEGER) ? json_integer(v) : fallback;
}

static inline bool member_is_true(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_BOOL) && json_bool(v);
}

static inline const struct json *member_array(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_ARRAY) ? v : NULL;
}

/* For a name that needs escaping. */
static inline void member_put_name(struct json_writer *w, struct span name) {
    json_put_string(w, name);
    buf_add_byte(w->out, ':');
    w->after_name = true;
}

static inline void member_put_text(struct json_writer *w, const char *name, struct span text) {
    json_name(w, name);
    json_put_string(w, text);
}

static inline void member_put_flag(struct json_writer *w, const char *name, bool value) {
    json_name(w, name);
    json_put_bool(w, value);
}

static inline void member_put_number(struct json_writer *w, const char *name, uint64_t value) {
    json_name(w, name);
    json_put_u64(w, value);
}
