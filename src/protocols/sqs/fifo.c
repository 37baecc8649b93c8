#include "protocols/sqs/fifo.h"

#include <stdio.h>
#include <string.h>

#define REMEMBERED_MS 300000 /* a deduplication id */

static const char suffix[] = ".fifo";

/* -- their names ------------------------------------------------------------------------------- */

bool fifo_check_name(struct call *c, struct span name, const struct json *attributes, bool *ret) {
    const struct json *v = member(attributes, "FifoQueue");
    size_t n = sizeof suffix - 1;
    bool has_suffix = name.n > n && memcmp(name.p + name.n - n, suffix, n) == 0;
    bool fits =
        name.n <= SQS_NAME_MAX && name_is_plain(has_suffix ? span_of(name.p, name.n - n) : name);
    *ret = json_is(v, JSON_STRING) && value_truth(json_string(v)) == 1;
    if (fits && *ret == has_suffix)
        return true;
    return call_fail(c, FAULT_INVALID_PARAMETER, "%s",
                     *ret ? "The name of a FIFO queue can only include alphanumeric characters, "
                            "hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in "
                            "length"
                     : name.n == 0 ? "Queue name cannot be empty"
                                   : "Can only include alphanumeric characters, hyphens, or "
                                     "underscores. 1 to 80 in length");
}

void fifo_begin(struct profile *p) {
    p->policy.order = ORDER_BATCH;
    p->policy.idempotency_window_ms = REMEMBERED_MS;
}

/* -- their attributes ---------------------------------------------------------------------------- */

enum { FIFO_QUEUE, CONTENT_BASED, SCOPE, THROUGHPUT, ATTRIBUTES };

/* Each has two values, the first by default. */
static const struct {
    const char *name, *values[2];
} attributes[ATTRIBUTES] = {
    [FIFO_QUEUE] = {"FifoQueue", {"false", "true"}},
    [CONTENT_BASED] = {"ContentBasedDeduplication", {"false", "true"}},
    [SCOPE] = {"DeduplicationScope", {"queue", "messageGroup"}},
    [THROUGHPUT] = {"FifoThroughputLimit", {"perQueue", "perMessageGroupId"}},
};

const char *fifo_attribute(size_t i) {
    return i < ATTRIBUTES ? attributes[i].name : NULL;
}

static int attribute_find(struct span name) {
    int i = 0;
    while (i < ATTRIBUTES && !span_equal_str(name, attributes[i].name))
        i++;
    return i;
}

bool fifo_has_attribute(struct span name) {
    return attribute_find(name) < ATTRIBUTES;
}

static bool refuse_on_standard(struct call *c, int a) {
    if (a == SCOPE || a == THROUGHPUT)
        return call_fail(c, FAULT_INVALID_ATTRIBUTE_NAME,
                         "You can specify the %s only when FifoQueue is set to true.",
                         attributes[a].name);
    return call_fail(c, FAULT_INVALID_ATTRIBUTE_NAME, "Unknown Attribute %s.", attributes[a].name);
}

bool fifo_set(struct call *c, struct profile *p, struct span name, const struct json *v) {
    int a = attribute_find(name);
    if (!profile_is_fifo(p))
        return refuse_on_standard(c, a);
    struct span value = json_is(v, JSON_STRING) ? json_string(v) : span_of(NULL, 0);
    int is_second = value.n == 0                                     ? (v == NULL ? 0 : -1)
                    : a == FIFO_QUEUE || a == CONTENT_BASED          ? value_truth(value)
                    : span_equal_str(value, attributes[a].values[0]) ? 0
                    : span_equal_str(value, attributes[a].values[1]) ? 1
                                                                     : -1;
    if (is_second < 0)
        return call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE, "Invalid value for the parameter %s.",
                         attributes[a].name);
    if (a == FIFO_QUEUE && !is_second)
        return call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE,
                         "Invalid value for the parameter FifoQueue. Reason: Modifying queue type "
                         "is not supported.");
    if (a == CONTENT_BASED)
        p->is_content_based = is_second;
    else if (a == SCOPE)
        p->is_known_by_group = is_second;
    else if (a == THROUGHPUT)
        p->is_limited_by_group = is_second;
    return true;
}

bool fifo_check(struct call *c, const struct profile *p) {
    return !p->is_limited_by_group || p->is_known_by_group ||
           call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE,
                     "The perMessageGroupId value is allowed only when the value for "
                     "DeduplicationScope is messageGroup");
}

bool fifo_get(const struct profile *p, struct span name, struct buf *out) {
    int a = attribute_find(name);
    const bool is_second[ATTRIBUTES] = {[FIFO_QUEUE] = true,
                                        [CONTENT_BASED] = p->is_content_based,
                                        [SCOPE] = p->is_known_by_group,
                                        [THROUGHPUT] = p->is_limited_by_group};
    if (a == ATTRIBUTES || !profile_is_fifo(p))
        return false;
    buf_add_str(out, attributes[a].values[is_second[a]]);
    return true;
}

/* -- their messages ------------------------------------------------------------------------------ */

bool fifo_check_message(struct call *c, const struct profile *p, const struct json *in) {
    if (member(in, "MessageGroupId") == NULL)
        return call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.",
                         "MessageGroupId");
    return p->is_content_based || member(in, "MessageDeduplicationId") != NULL ||
           call_fail(c, FAULT_INVALID_PARAMETER,
                     "The queue should either have ContentBasedDeduplication enabled or "
                     "MessageDeduplicationId provided explicitly");
}

void fifo_put_key(const struct profile *p, struct span group, struct span deduplication,
                  struct buf *out) {
    if (p->is_known_by_group) {
        buf_add_span(out, group);
        buf_add_str(out, " "); /* neither has one */
    }
    buf_add_span(out, deduplication);
}

void fifo_sequence(uint64_t id, char ret[static SEQUENCE_TEXT]) {
    snprintf(ret, SEQUENCE_TEXT, "1%019llu", (unsigned long long)id);
}
