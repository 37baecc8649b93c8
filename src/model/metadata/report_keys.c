#include "model/metadata/report_keys.h"

#include "base/hash.h"
#include "base/hmac.h"
#include "base/json_member.h"
#include "base/number.h"
#include "model/content/content.h"
#include "model/dialect/text.h"
#include "model/metadata/metadata.h"
#include "model/source_record.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum { SEED_ID = 1, SEED_TRACE, SEED_FALLBACK };
/* Far from SEED_ID: with similar seeds, similar short ids would have the same hash. */
#define SEED_SENDER UINT64_C(0x9e3779b97f4a7c15)
#define DIGEST_PREFIX "sha256:"
enum { HEX_ID_DIGITS = 32, UUID_BYTES = 36, TRACE_HEADERS_MAX = 4 };

/* -- trace headers ----------------------------------------------------------------------------- */

static bool take_prefix(struct span *text, const char *prefix) {
    const size_t n = strlen(prefix);
    if (text->n < n || memcmp(text->p, prefix, n) != 0)
        return false;
    *text = span_of(text->p + n, text->n - n);
    return true;
}

static bool take_hex(struct span *text, size_t bytes, uint8_t *out) {
    if (text->n < 2 * bytes)
        return false;
    for (size_t i = 0; i < bytes; i++) {
        const int high = number_hex_digit(text->p[2 * i]),
                  low = number_hex_digit(text->p[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        out[i] = (uint8_t)(high << 4 | low);
    }
    *text = span_of(text->p + 2 * bytes, text->n - 2 * bytes);
    return true;
}

/* VERSION-TRACE-PARENT-FLAGS */
static bool parse_w3c(struct span text, struct trace_context *c) {
    uint8_t ignored;
    return take_hex(&text, 1, &ignored) && take_prefix(&text, "-") &&
           take_hex(&text, TRACE_ID_BYTES, c->trace_id) && take_prefix(&text, "-") &&
           take_hex(&text, SPAN_ID_BYTES, c->parent_id) && take_prefix(&text, "-");
}

/* Root=1-TIME-RANDOM;Parent=PARENT, among other fields and in any order. */
static bool parse_xray(struct span text, struct trace_context *c) {
    bool has_root = false, has_parent = false;
    while (text.n > 0) {
        if (take_prefix(&text, "Root=1-"))
            has_root = take_hex(&text, 4, c->trace_id) && take_prefix(&text, "-") &&
                       take_hex(&text, TRACE_ID_BYTES - 4, c->trace_id + 4);
        else if (take_prefix(&text, "Parent="))
            has_parent = take_hex(&text, SPAN_ID_BYTES, c->parent_id);
        const uint8_t *end = memchr(text.p, ';', text.n);
        if (end == NULL)
            break;
        text = span_of(end + 1, text.n - (size_t)(end + 1 - text.p));
        (void)take_prefix(&text, " ");
    }
    return has_root && has_parent;
}

bool trace_context_parse(struct span text, struct trace_context *ret) {
    static const uint8_t zeros[TRACE_ID_BYTES];
    struct trace_context c;
    if ((!parse_w3c(text, &c) && !parse_xray(text, &c)) ||
        memcmp(c.trace_id, zeros, TRACE_ID_BYTES) == 0 ||
        memcmp(c.parent_id, zeros, SPAN_ID_BYTES) == 0)
        return false;
    *ret = c;
    return true;
}

/* -- keys -------------------------------------------------------------------------------------- */

static uint64_t key_of(struct span bytes, uint64_t seed) {
    return hash64(bytes, seed) | 1;
}

/* The id that Service Bus shows for a message without one of its own. */
static uint64_t key_of_assigned_id(uint64_t created_at, uint64_t id) {
    char text[HEX_ID_DIGITS];
    number_put_hex(created_at, 16, text);
    number_put_hex(id, 16, text + 16);
    return key_of(span_of(text, sizeof text), SEED_ID);
}

static uint64_t big_endian(const uint8_t *p, size_t n) {
    uint64_t value = 0;
    for (size_t i = 0; i < n; i++)
        value = value << 8 | p[i];
    return value;
}

/* Nixie's SQS MessageId, TIME-TIME-7000-8ID-ID, holds the same two numbers as that id, so one key serves both. */
uint64_t report_key_of_id(struct span id) {
    uint8_t time[6], number[8];
    struct span rest = id;
    if (id.n == UUID_BYTES && take_hex(&rest, 4, time) && take_prefix(&rest, "-") &&
        take_hex(&rest, 2, time + 4) && take_prefix(&rest, "-7000-") &&
        take_hex(&rest, 2, number) && take_prefix(&rest, "-") && take_hex(&rest, 6, number + 2) &&
        number[0] == 0x80)
        return key_of_assigned_id(big_endian(time, sizeof time), big_endian(number + 1, 7));
    return key_of(id, SEED_ID);
}

uint64_t report_key_of_sender_id(struct span id) {
    uint64_t number;
    return number_parse(id, UINT64_MAX, &number) ? key_of(id, SEED_SENDER) : report_key_of_id(id);
}

uint64_t report_key_of_number(uint64_t id) {
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, id);
    return key_of(span_str(text), SEED_ID);
}

uint64_t report_key_of_trace(const struct trace_context *context, bool is_fallback) {
    return key_of(span_of(context, sizeof *context), is_fallback ? SEED_FALLBACK : SEED_TRACE);
}

/* -- the keys of a message --------------------------------------------------------------------- */

static void add_key(struct report_keys *keys, uint64_t key) {
    for (size_t i = 0; i < keys->count; i++)
        if (keys->items[i] == key)
            return;
    assert(keys->count < REPORT_KEYS_PER_MESSAGE);
    keys->items[keys->count++] = key;
}

static void add_id(struct report_keys *keys, struct span id) {
    if (id.n > 0)
        add_key(keys, report_key_of_id(id));
}

static bool is_trace_header(struct span name) {
    const char *text = (const char *)name.p;
    return strcasecmp(text, "traceparent") == 0 || strcmp(text, "googclient_traceparent") == 0 ||
           strcmp(text, "AWS.TraceHeader") == 0 || strcmp(text, "AWSTraceHeader") == 0 ||
           strcmp(text, "Diagnostic-Id") == 0;
}

static void add_headers(struct report_keys *keys, const struct json *headers, bool has_lost_id) {
    if (!json_is(headers, JSON_OBJECT))
        return;
    const bool is_celery = member_text(headers, "task").n > 0;
    const bool is_taskiq = member_text(headers, "task_name").n > 0;
    const struct span task = member_text(headers, is_celery ? "id" : "task_id");
    if (task.n > 0 && (is_celery || is_taskiq)) {
        keys->task = report_key_of_id(task);
        add_key(keys, keys->task);
    }
    for (size_t i = 0, found = 0; i < json_count(headers) && found < TRACE_HEADERS_MAX; i++) {
        const struct json *value = json_member_at(headers, i);
        struct trace_context context;
        if (!is_trace_header(json_name_at(headers, i)) || !json_is(value, JSON_STRING) ||
            !trace_context_parse(json_string(value), &context))
            continue;
        found++;
        add_key(keys, report_key_of_trace(&context, false));
        if (has_lost_id)
            add_key(keys, report_key_of_trace(&context, true));
    }
}

/* On brokers without headers, Celery keeps them in a wrapper around the payload. */
static void add_wrapped_headers(struct report_keys *keys, struct span payload) {
    if (payload.p == NULL || !content_may_be_wrapped(payload))
        return;
    struct layers content;
    content_open(&content, payload);
    for (size_t i = 0; i < content.count; i++) {
        if (content.layers[i].wrapper == WRAPPER_CELERY) {
            add_headers(keys, json_get(content.layers[i].root, "headers"), false);
            break;
        }
    }
    content_release(&content);
}

static void add_dramatiq_id(struct report_keys *keys, struct span payload) {
    if (!text_contains(payload, "\"actor_name\""))
        return;
    struct json *body = json_parse_container(payload);
    const struct span id = member_text(body, "message_id");
    if (id.n > 0 && member_text(body, "actor_name").n > 0) {
        keys->task = report_key_of_id(id);
        add_key(keys, keys->task);
    }
    json_free(body);
}

static void add_payload_digest(struct report_keys *keys, struct span payload) {
    uint8_t digest[SHA256_BYTES];
    char id[sizeof DIGEST_PREFIX + 2 * sizeof digest] = DIGEST_PREFIX;
    sha256_digest(payload, digest);
    for (size_t i = 0; i < sizeof digest; i++)
        number_put_hex(digest[i], 2, id + strlen(DIGEST_PREFIX) + 2 * i);
    keys->payload = report_key_of_id(span_str(id));
    add_key(keys, keys->payload);
}

/* Returns true if the broker replaced the id that the worker saw. A numeric id is not the worker's: Pub/Sub assigns it in the
 * dead-letter topic, and for Service Bus it is the sequence number. */
static bool add_origin(struct report_keys *keys, const struct source_origin *o) {
    uint64_t number;
    const bool is_numeric = number_parse(o->message_id, UINT64_MAX, &number);
    if (!is_numeric)
        add_id(keys, o->message_id);
    if (o->message_id.n == 0 && o->partition >= 0 && o->offset >= 0) {
        char text[SOURCE_ORIGIN_TEXT_MAX + 48];
        snprintf(text, sizeof text, "%.*s:%" PRId64 ":%" PRId64, (int)o->topic.n,
                 o->topic.n > 0 ? (const char *)o->topic.p : "", o->partition, o->offset);
        add_id(keys, span_str(text));
    }
    return is_numeric;
}

void report_keys_read(const struct message_view *m, struct report_keys *ret) {
    *ret = (struct report_keys){0};
    const struct span sender_id = metadata_unpack(m->envelope).properties[STANDARD_MESSAGE_ID];
    add_id(ret, sender_id);
    if (sender_id.n > 0)
        add_key(ret, report_key_of_sender_id(sender_id));
    struct source_origin origin;
    const bool is_collected = source_origin_unpack(m->provenance, &origin) && !origin.is_live;
    const bool has_lost_id = is_collected && add_origin(ret, &origin) && sender_id.n == 0;
    /* A collected letter has had a worker of this server only if it was sent to a queue here. */
    if (!is_collected || m->origin.n > 0) {
        const size_t first = ret->count;
        add_key(ret, report_key_of_number(m->id));
        add_key(ret,
                report_key_of_number(m->publish_id != 0 ? m->publish_id : message_first_id(m)));
        add_key(ret, key_of_assigned_id((uint64_t)m->created_at, message_first_id(m)));
        uint64_t number;
        if (number_parse(sender_id, UINT64_MAX, &number))
            ret->shadowed = (1U << ret->count) - (1U << first);
    }
    struct json *headers = json_parse_container(m->headers);
    add_headers(ret, headers, has_lost_id);
    json_free(headers);
    add_wrapped_headers(ret, m->payload);
    if (m->payload.p == NULL)
        return;
    if (ret->task == 0)
        add_dramatiq_id(ret, m->payload);
    if (sender_id.n == 0)
        add_payload_digest(ret, m->payload);
}
