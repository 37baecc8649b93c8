/* Members of a broker's JSON requests and replies. A member of the wrong type reads as missing. */
#pragma once

#include "base/json.h"

static inline struct span member_text(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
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

static inline void member_put_number(struct json_writer *w, const char *name, uint64_t value) {
    json_name(w, name);
    json_put_u64(w, value);
}
