/* Members of the JSON requests and replies of SQS. */
#pragma once

#include "base/json_member.h"
#include "base/number.h"

/* SQS sends numbers as strings. Returns -1 if missing. */
static inline int64_t sqs_number(const struct json *object, const char *name) {
    uint64_t n;
    return number_parse(member_text(object, name), UINT64_C(1) << 48, &n) ? (int64_t)n : -1;
}

static inline void sqs_put_all(struct json_writer *w, const char *name) {
    json_name(w, name);
    json_put_raw(w, span_str("[\"All\"]"));
}

/* An element of `Successful` or `Failed` in the reply to a batch request, or NULL. */
static inline const struct json *sqs_find_entry(const struct json *reply, const char *list,
                                                size_t index) {
    const struct json *entries = member_array(reply, list);
    for (size_t i = 0; i < json_count(entries); i++)
        if (sqs_number(json_at(entries, i), "Id") == (int64_t)index)
            return json_at(entries, i);
    return NULL;
}

/* Opens entry 0 to 9 of a batch request. */
static inline void sqs_begin_entry(struct json_writer *w, size_t index) {
    const char id = (char)('0' + index);
    json_begin(w, '{');
    member_put_text(w, "Id", span_of(&id, 1));
}
