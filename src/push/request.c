#include "push/request.h"

#include "base/clock.h"
#include "base/encoding.h"
#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/percent.h"
#include "log/log_part.h"
#include "model/metadata/metadata.h"
#include "model/schedule/definition.h"
#include "model/webhook_id.h"
#include "push/signature.h"
#include "wire/pubsub/message.h"
#include "wire/pubsub/resource.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

enum {
    JSON_PARSE_BYTES_MAX = 16 * 1024 * 1024, /* a parsed tree takes ten times as much */
    MESSAGE_HEADERS_MAX = 128,
    HEADER_BYTES_MAX = 320 * 1024, /* the largest policy and the largest Pub/Sub message fit */
    PUBLISH_TIME_SIZE = 32,
};

/* -- the template ----------------------------------------------------------------------------- */

/* The caller passes *ret_secret to secret_free. On failure, p is NULL and the error is set. */
static struct span read_value(struct push_template *t, const struct json *v, char **ret_secret) {
    *ret_secret = NULL;
    if (json_is(v, JSON_STRING))
        return json_string(v);
    *ret_secret = secret_read(json_string(json_get(v, "name")), &t->error);
    return span_str(*ret_secret);
}

/* Only a named secret can be invalid here: inline values were validated with the policy. */
static void reject_value(struct push_template *t, const struct json *v, const char *reason) {
    struct span name = json_is(v, JSON_OBJECT) ? json_string(json_get(v, "name")) : span_str("");
    snprintf(t->error.text, sizeof t->error.text, "secret %.*s: %s", (int)name.n,
             (const char *)name.p, reason);
}

void push_template_init(struct push_template *t, const struct push_policy *policy) {
    char url[PUSH_URL_MAX + 1], *secret;
    struct url_origin origin = {0};
    *t = (struct push_template){.format = policy->format,
                                .key_count = json_count(policy->secrets),
                                .forward_headers = policy->forward_headers};
    snprintf(url, sizeof url, "%.*s", (int)policy->url.n, (const char *)policy->url.p);
    if (!url_origin_parse(url, &origin))
        snprintf(t->error.text, sizeof t->error.text, "the URL is invalid");
    webhook_call_init(&t->call, url, &origin);
    t->call.timeout_ms = policy->timeout_ms;
    for (size_t i = 0; i < t->key_count; i++) {
        struct span value = read_value(t, json_at(policy->secrets, i), &secret);
        if (value.p != NULL && !push_key_parse(encoding_trim(value), &t->keys[i]))
            reject_value(t, json_at(policy->secrets, i),
                         "must be whsec_ followed by 24 to 64 bytes in base64");
        secret_free(secret);
    }
    for (size_t i = 0; i < json_count(policy->headers); i++) {
        struct span value = read_value(t, json_member_at(policy->headers, i), &secret);
        if (push_header_value_is_valid(value))
            webhook_call_add_header(&t->call, json_name_at(policy->headers, i), value);
        else
            reject_value(t, json_member_at(policy->headers, i),
                         "must be one line of at most 8 KiB");
        secret_free(secret);
    }
}

void push_template_release(struct push_template *t) {
    webhook_call_release(&t->call);
}

/* -- headers ---------------------------------------------------------------------------------- */

static void add_header(struct push_request *r, const char *name, struct span value) {
    webhook_call_add_header(&r->call, span_str(name), value);
}

static void add_number(struct push_request *r, const char *name, uint64_t value) {
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, value);
    add_header(r, name, span_str(text));
}

/* For values that come from the message, which never replace a header. */
static void add_optional(struct push_request *r, const char *name, struct span value) {
    if (value.n == 0 && strcasecmp(name, "Content-Type") == 0)
        return; /* push_request_finish chooses one */
    if (push_header_value_is_valid(value) && r->call.headers.n < HEADER_BYTES_MAX &&
        !webhook_call_has_header(&r->call, name))
        add_header(r, name, value);
}

/* Sends the message's header of that name, in any case, if it is a string, number or boolean. */
static void forward_header(struct push_request *r, const struct json *headers, const char *name) {
    for (size_t i = 0; i < json_count(headers); i++) {
        const struct json *v = json_member_at(headers, i);
        if (strcasecmp((const char *)json_name_at(headers, i).p, name) != 0 ||
            json_is(v, JSON_OBJECT) || json_is(v, JSON_ARRAY) || json_is(v, JSON_NULL))
            continue;
        struct buf text = {.max = SIZE_MAX};
        if (!json_is(v, JSON_STRING))
            json_dump_exact(v, &text);
        add_optional(r, name, json_is(v, JSON_STRING) ? json_string(v) : buf_span(&text));
        buf_release(&text);
    }
}

/* -- Pub/Sub's formats ------------------------------------------------------------------------- */

struct pubsub_push {
    struct pubsub_message message; /* without its data */
    struct buf subscription;
    char publish_time[PUBLISH_TIME_SIZE];
};

static void add_unwrapped(struct push_request *r, const struct pubsub_push *p) {
    const Ps__PubsubMessage *m = &p->message.wire;
    add_header(r, "x-goog-pubsub-message-id", pb_span(m->message_id));
    add_header(r, "x-goog-pubsub-publish-time", span_str(p->publish_time));
    add_optional(r, "x-goog-pubsub-subscription-name", buf_span(&p->subscription));
    if (m->ordering_key.len > 0)
        add_optional(r, "x-goog-pubsub-ordering-key", pb_span(m->ordering_key));
    for (size_t i = 0; i < m->n_attributes && i < MESSAGE_HEADERS_MAX; i++) {
        struct span key = pb_span(m->attributes[i]->key);
        char name[PUBSUB_ATTRIBUTE_KEY_MAX + 1];
        snprintf(name, sizeof name, "%.*s", (int)key.n, (const char *)key.p);
        if (key.n < sizeof name && push_header_name_is_allowed(key) &&
            strcasecmp(name, "authorization") != 0)
            add_optional(r, name, pb_span(m->attributes[i]->value));
    }
}

static void begin_wrapper(struct buf *out, const struct pubsub_push *p, bool has_attempt) {
    const Ps__PubsubMessage *m = &p->message.wire;
    buf_add_byte(out, '{');
    if (has_attempt)
        buf_printf(out, "\"deliveryAttempt\":%" PRId32, p->message.delivery_attempt);
    json_add_string(span_str("subscription"), buf_span(&p->subscription), out);
    buf_add_str(out, ",\"message\":{\"attributes\":{");
    for (size_t i = 0; i < m->n_attributes; i++)
        json_add_string(pb_span(m->attributes[i]->key), pb_span(m->attributes[i]->value), out);
    buf_add_byte(out, '}');
    json_add_string(span_str("messageId"), pb_span(m->message_id), out);
    json_add_string(span_str("message_id"), pb_span(m->message_id), out);
    json_add_string(span_str("publishTime"), span_str(p->publish_time), out);
    json_add_string(span_str("publish_time"), span_str(p->publish_time), out);
    if (m->ordering_key.len > 0)
        json_add_string(span_str("orderingKey"), pb_span(m->ordering_key), out);
    buf_add_str(out, ",\"data\":\"");
}

static void add_pubsub(struct push_request *r, struct message_view m,
                       const struct push_context *context) {
    struct pubsub_push p;
    char seconds[TIME_TEXT_SIZE];
    m.payload = span_of(NULL, 0);
    pubsub_message_init(&p.message, &m, context->root_project);
    buf_init(&p.subscription, SIZE_MAX);
    resource_format(m.queue, RESOURCE_SUBSCRIPTION, context->root_project, &p.subscription);
    int64_t ms = pb_timestamp_ms(p.message.wire.publish_time);
    time_format(ms, seconds);
    snprintf(p.publish_time, sizeof p.publish_time, "%.10sT%.8s.%03dZ", seconds, seconds + 11,
             (int)(ms % 1000));
    if (r->format == PUSH_PUBSUB)
        begin_wrapper(&r->wrapper, &p, context->has_dead_letter_policy);
    else
        add_unwrapped(r, &p);
    buf_release(&p.subscription);
    pubsub_message_release(&p.message);
}

static void wrap_body(struct push_request *r) {
    base64_encode(buf_span(&r->call.body), &r->wrapper);
    buf_add_str(&r->wrapper, "\"}}");
    buf_release(&r->call.body);
    r->call.body = r->wrapper;
    buf_init(&r->wrapper, SIZE_MAX);
}

/* -- the request ------------------------------------------------------------------------------ */

void push_request_init(struct push_request *r, const struct push_template *t,
                       const struct message_view *m, const struct push_context *context) {
    webhook_call_init(&r->call, t->call.url, &t->call.origin);
    r->call.timeout_ms = t->call.timeout_ms;
    /* A repeated call would exceed a delivery limit, and a stale connection must not use up the last delivery. */
    r->call.is_sent_once = m->delivery_limit > 0;
    r->call.needs_new_connection = m->delivery_limit > 0 && m->tries >= m->delivery_limit;
    memcpy(r->keys, t->keys, sizeof r->keys);
    r->key_count = t->key_count;
    r->format = t->format;
    r->call.secret_header_bytes = t->call.headers.n;
    r->payload = NULL;
    buf_init(&r->wrapper, SIZE_MAX);
    buf_add_span(&r->call.headers, buf_span(&t->call.headers));
    if (m->payload.p != NULL)
        buf_add_span(&r->call.body, m->payload);
    /* The creation time distinguishes an imported message from a local one with the same first id. */
    snprintf(r->id, sizeof r->id, "msg_%016" PRIx64 "_%" PRIu64,
             webhook_id_tag(context->salt, m->created_at),
             m->failed_id != 0 ? m->failed_id : message_first_id(m));

    struct buf scratch;
    buf_init(&scratch, SIZE_MAX);
    percent_encode(m->queue, &scratch);
    add_header(r, "Nixie-Queue", buf_span(&scratch));
    add_number(r, "Nixie-Message", m->id);
    add_number(r, "Nixie-Attempt", m->deliveries);
    add_optional(r, "Content-Type",
                 t->format == PUSH_PUBSUB
                     ? span_str("application/json")
                     : metadata_unpack(m->envelope).properties[STANDARD_CONTENT_TYPE]);
    struct json *headers = json_parse_stored(m->headers);
    forward_header(r, headers, "traceparent");
    forward_header(r, headers, SCHEDULE_HEADER);
    forward_header(r, headers, SCHEDULE_DUE_HEADER);
    for (size_t i = 0; i < json_count(t->forward_headers); i++)
        forward_header(r, headers, (const char *)json_string(json_at(t->forward_headers, i)).p);
    if (t->format == PUSH_PUBSUB || t->format == PUSH_PUBSUB_UNWRAPPED)
        add_pubsub(r, *m, context);
    json_free(headers);
    buf_release(&scratch);
}

static bool is_json(struct span body) {
    if (body.n > JSON_PARSE_BYTES_MAX) {
        body = encoding_trim(body);
        return body.n > 0 && (body.p[0] == '{' || body.p[0] == '[') && span_is_utf8(body);
    }
    struct json *v = body.n > 0 ? json_parse_foreign(body, &(struct json_error){0}) : NULL;
    bool is_valid = v != NULL;
    json_free(v);
    return is_valid;
}

bool push_request_finish(struct push_request *r) {
    struct buf *body = &r->call.body;
    if (r->payload != NULL) {
        size_t n = log_part_left(r->payload);
        if (!log_part_read(r->payload, buf_reserve(body, n), n))
            return false;
        body->n = n;
        log_part_free(r->payload);
        r->payload = NULL;
    }
    if (r->wrapper.n > 0)
        wrap_body(r);
    if (!webhook_call_has_header(&r->call, "Content-Type"))
        add_header(
            r, "Content-Type",
            span_str(is_json(buf_span(body)) ? "application/json" : "application/octet-stream"));
    char timestamp[24];
    snprintf(timestamp, sizeof timestamp, "%" PRId64, clock_now_ms() / 1000);
    add_header(r, "webhook-id", span_str(r->id));
    add_header(r, "webhook-timestamp", span_str(timestamp));
    uint8_t text[PUSH_SECRETS_MAX * 64];
    struct buf signatures = {.p = text, .cap = sizeof text, .max = sizeof text};
    for (size_t i = 0; i < r->key_count; i++) {
        buf_add_str(&signatures, i > 0 ? " " : "");
        push_sign(&r->keys[i], r->id, timestamp, buf_span(body), &signatures);
    }
    if (r->key_count > 0)
        add_header(r, "webhook-signature", buf_span(&signatures));
    return true;
}

void push_request_release(struct push_request *r) {
    webhook_call_release(&r->call);
    log_part_free(r->payload);
    buf_release(&r->wrapper);
}

/* -- the response ----------------------------------------------------------------------------- */

void push_request_detail(const struct push_request *r, struct buf *out) {
    encoding_repair(buf_span(&r->call.result.body), out);
    out->n = span_cut_utf8(buf_span(out), WEBHOOK_RESPONSE_KEPT).n;
}
