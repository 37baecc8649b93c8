#include "api/topology/definitions_narrow.h"

#include "base/json_member.h"

#include <string.h>

static void add_string(struct span text, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, text);
}

/* Bytes come as {"base64": "..."}. */
static bool is_bytes(const struct json *v, struct buf *bytes) {
    const struct json *base64 = json_count(v) == 1 ? json_get(v, "base64") : NULL;
    return json_is(base64, JSON_STRING) && base64_decode(json_string(base64), bytes) == OK;
}

static bool add_value(const struct json *v, struct buf *out);

static bool add_object(const struct json *v, struct buf *out) {
    struct buf bytes;
    buf_init(&bytes, SIZE_MAX);
    bool is_text = is_bytes(v, &bytes), good = !is_text || span_is_utf8(buf_span(&bytes));
    if (is_text && good)
        add_string(buf_span(&bytes), out);
    buf_release(&bytes);
    if (is_text)
        return good;
    buf_add_byte(out, '{');
    for (size_t i = 0; good && i < json_count(v); i++) {
        if (i > 0)
            buf_add_byte(out, ',');
        add_string(json_name_at(v, i), out);
        buf_add_byte(out, ':');
        good = add_value(json_member_at(v, i), out);
    }
    buf_add_byte(out, '}');
    return good;
}

/* False when it cannot be said; then something of it may have been appended. */
static bool add_value(const struct json *v, struct buf *out) {
    if (json_is(v, JSON_OBJECT))
        return add_object(v, out);
    if (!json_is(v, JSON_ARRAY)) {
        json_dump(v, out);
        return !json_is(v, JSON_NULL);
    }
    bool good = true;
    buf_add_byte(out, '[');
    for (size_t i = 0; good && i < json_count(v); i++) {
        if (i > 0)
            buf_add_byte(out, ',');
        good = add_value(json_at(v, i), out);
    }
    buf_add_byte(out, ']');
    return good;
}

static bool is_among(struct span name, const char *const names[]) {
    for (size_t i = 0; names[i] != NULL; i++) {
        if (span_equal_str(name, names[i]))
            return true;
    }
    return false;
}

/* Arguments of a queue that mean nothing to its type are refused, others that are not known are kept. */
static bool is_taken(struct span name, const struct json *value, enum narrow_to to) {
    static const char *const locators[] = {"client-local",  "balanced",    "random",
                                           "least-leaders", "min-masters", NULL};
    static const char *const others[] = {"x-max-age", "x-stream-max-segment-size-bytes",
                                         "x-stream-filter-size-bytes", "x-initial-cluster-size",
                                         NULL};
    static const char *const settings[] = {"alternate-exchange",
                                           "consumer-timeout",
                                           "dead-letter-exchange",
                                           "dead-letter-routing-key",
                                           "dead-letter-strategy",
                                           "delivery-limit",
                                           "expires",
                                           "max-length",
                                           "max-length-bytes",
                                           "message-ttl",
                                           "overflow",
                                           "queue-leader-locator",
                                           "queue-mode",
                                           "queue-version",
                                           "max-in-memory-length",
                                           "max-in-memory-bytes",
                                           NULL};
    if (to == NARROW_VALUES)
        return true;
    if (to == NARROW_POLICY)
        return is_among(name, settings);
    if (span_equal_str(name, "x-queue-leader-locator"))
        return json_is(value, JSON_STRING) && is_among(json_string(value), locators);
    return !is_among(name, others) &&
           queue_argument_fits(name, to == NARROW_QUORUM ? QUEUE_QUORUM : QUEUE_CLASSIC);
}

bool narrow(struct span text, enum narrow_to to, struct buf *out) {
    struct json *object = json_parse_stored(text);
    bool is_whole = text.n == 0 || object != NULL;
    size_t begin = out->n;
    buf_add_byte(out, '{');
    for (size_t i = 0; i < json_count(object); i++) {
        size_t before = out->n;
        struct span name = json_name_at(object, i);
        if (before > begin + 1)
            buf_add_byte(out, ',');
        add_string(name, out);
        buf_add_byte(out, ':');
        const struct json *value = json_member_at(object, i);
        if (!is_taken(name, value, to) || !add_value(value, out)) {
            out->n = before;
            is_whole = false;
        }
    }
    buf_add_byte(out, '}');
    json_free(object);
    return is_whole;
}
