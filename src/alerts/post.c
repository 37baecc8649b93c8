#include "alerts/post.h"

#include "alerts/alerts.h"
#include "alerts/sign.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "outbound/webhook_client.h"
#include "service/dispatcher.h"
#include "service/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CALL_TIMEOUT_MS 10000
#define BACKOFF_BASE_MS 5000
#define BACKOFF_CAP_MS 900000
#define RETRIES 10 /* together some 80 minutes */
#define HEADERS_BYTES_MAX (16 * 1024)
#define WINDOW 4096
/* Further alerts for a slow receiver are deferred, so that they do not fill the window. */
#define RECEIVER_BACKLOG_MAX 128
#define DEFER_MS 30000

/* A URL with claimed alerts. The first is being sent. */
struct receiver {
    struct webhook_call call; /* first */
    LIST_ENTRY(receiver) link;
    struct alerts_post *post;
    char *url;
    struct dispatch *backlog[RECEIVER_BACKLOG_MAX];
    unsigned first, count;
};

struct alerts_post {
    struct service *service;
    struct webhook_client *client;
    struct dispatch_target *target;
    LIST_HEAD(receiver_list, receiver) receivers;
};

/* -- in -------------------------------------------------------------------------------------- */

static enum err need_queue(struct engine *e, int64_t now) {
    struct queue_view q;
    if (engine_queue_brief(e, span_str(ALERTS_QUEUE), &q) == OK)
        return OK;
    static const struct policy_texts none;
    struct policy policy = policy_default();
    policy.max_retries = RETRIES;
    policy.backoff.base_ms = BACKOFF_BASE_MS;
    policy.backoff.cap_ms = BACKOFF_CAP_MS;
    policy.backoff.jitter = JITTER_EQUAL;
    const struct act act = {.actor = span_str("nixie"), .reason = span_str("the first alert")};
    bool is_created;
    return engine_queue_put(e, now, span_str(ALERTS_QUEUE), &policy, &none, &act, &is_created);
}

enum err alerts_post_put(struct alerts_post *p, int64_t now, struct span queue,
                         const struct alert *alert, struct span body) {
    struct engine *e = p->service->engine;
    enum err err = need_queue(e, now);
    if (err != OK)
        return err;
    struct buf headers;
    struct json_writer w;
    buf_init(&headers, HEADERS_BYTES_MAX);
    json_writer_init(&w, &headers);
    json_begin(&w, '{');
    json_name(&w, "url");
    json_put_str(&w, alert->url);
    json_name(&w, "kind");
    json_put_str(&w, alert_kind_name(alert->kind));
    json_name(&w, "queue");
    json_put_string(&w, queue);
    json_end(&w, '}');
    const struct message_new item = {.payload = body,
                                     .headers = buf_span(&headers),
                                     .delay_ms = -1,
                                     .ttl_ms = -1,
                                     .ignores_memory_max = true};
    struct enqueued ignored;
    err = engine_enqueue(e, now, span_str(ALERTS_QUEUE), &item, 1, &ignored);
    buf_release(&headers);
    if (err == OK)
        dispatch_wake(p->target);
    return err;
}

/* -- out ------------------------------------------------------------------------------------- */

static void fail(struct dispatch *d, enum dispatch_result result, const char *error_class,
                 const char *error) {
    log_warn("alert %" PRIu64 " was not delivered: %s: %s", dispatch_message_id(d), error_class,
             error);
    const struct dispatch_outcome outcome = {
        .result = result, .error_class = span_str(error_class), .error = span_str(error)};
    dispatch_complete(d, &outcome);
}

/* The alert of a message, as the policy has it now, into *ret; false when there is none. */
static bool find_alert(struct engine *e, const struct json *headers, struct alert *ret) {
    struct queue_view q;
    struct span url = member_text(headers, "url");
    int kind = alert_kind_parse(member_text(headers, "kind"));
    if (engine_queue_brief(e, member_text(headers, "queue"), &q) != OK)
        return false;
    struct alert *alerts = mem_alloc(ALERTS_MAX * sizeof *alerts);
    size_t n = alerts_read(q.texts->alerts, alerts, ALERTS_MAX);
    size_t i = 0;
    while (i < n && !((int)alerts[i].kind == kind && span_equal_str(url, alerts[i].url)))
        i++;
    if (i < n)
        *ret = alerts[i];
    free(alerts);
    return i < n;
}

/* Reads a message and its alert. If the alert is withdrawn, rejects the message and returns false. */
static bool read_alert(struct engine *e, struct dispatch *d, struct alert *ret_alert,
                       struct span *ret_body) {
    struct message_view m;
    struct json_error ignored;
    bool is_valid = engine_message(e, span_str(ALERTS_QUEUE), dispatch_message_id(d), &m) == OK &&
                    m.payload.n <= ALERT_BODY_MAX;
    struct json *headers = is_valid ? json_parse(m.headers, &ignored) : NULL;
    is_valid = is_valid && find_alert(e, headers, ret_alert);
    json_free(headers);
    if (is_valid)
        *ret_body = m.payload;
    else
        fail(d, DISPATCH_REJECTED, "Withdrawn", "the queue's policy has no such alert any more");
    return is_valid;
}

static void on_call_done(struct webhook_call *call);

/* Returns false if it completed the dispatch instead. */
static bool start_call(struct receiver *r, struct dispatch *d) {
    struct service *s = r->post->service;
    struct alert alert;
    struct span body;
    struct url_origin origin;
    if (s->draining || s->is_outbound_off) {
        dispatch_complete(d, &(struct dispatch_outcome){.result = DISPATCH_RELEASED});
        return false;
    }
    if (!read_alert(s->engine, d, &alert, &body))
        return false;
    if (!url_origin_parse(alert.url, &origin)) {
        fail(d, DISPATCH_REJECTED, "Transfer", "the URL is invalid");
        return false;
    }
    struct webhook_call *call = &r->call;
    webhook_call_init(call, alert.url, &origin);
    call->timeout_ms = CALL_TIMEOUT_MS;
    call->done = on_call_done;
    buf_add_span(&call->body, body);
    char text[ALERT_SIGNATURE_SIZE];
    snprintf(text, sizeof text, "%" PRIu64, dispatch_message_id(d));
    webhook_call_add_header(call, span_str("Content-Type"), span_str("application/json"));
    webhook_call_add_header(call, span_str("Nixie-Message"), span_str(text));
    struct buf authorization;
    buf_init(&authorization, SIZE_MAX);
    url_add_authorization(alert.url, &authorization);
    if (authorization.n > 0)
        webhook_call_add_header(call, span_str("Authorization"), buf_span(&authorization));
    buf_release(&authorization);
    if (alert.secret_bytes > 0) {
        int64_t wall_seconds = service_system_time(s) / 1000;
        alert_sign(span_of(alert.secret, alert.secret_bytes), wall_seconds, body, text);
        webhook_call_add_header(call, span_str("Nixie-Signature"), span_str(text));
    }
    webhook_client_add(r->post->client, call);
    return true;
}

static void remove_first(struct receiver *r) {
    r->first = (r->first + 1) % RECEIVER_BACKLOG_MAX;
    r->count--;
}

/* Starts the receiver's next call, or frees the receiver. */
static void advance(struct receiver *r) {
    for (; r->count > 0; remove_first(r)) {
        if (start_call(r, r->backlog[r->first]))
            return;
    }
    LIST_REMOVE(r, link);
    free(r->url);
    free(r);
}

static void on_call_done(struct webhook_call *call) {
    struct receiver *r = (struct receiver *)call;
    const struct webhook_result *result = &call->result;
    struct dispatch *d = r->backlog[r->first];
    if (result->is_cancelled)
        dispatch_complete(d, &(struct dispatch_outcome){.result = DISPATCH_RELEASED});
    else if (result->refusal != ADDRESS_ALLOWED)
        fail(d, DISPATCH_REJECTED, result->error_class,
             "the address is private: only a server with --alerts-private calls it");
    else if (result->error_class[0] != '\0')
        fail(d, DISPATCH_FAILED, result->error_class, result->error);
    else
        dispatch_complete(d, &(struct dispatch_outcome){.result = DISPATCH_SUCCEEDED});
    webhook_call_release(call);
    remove_first(r);
    advance(r);
}

static struct receiver *need_receiver(struct alerts_post *p, struct span url) {
    for (struct receiver *r = LIST_FIRST(&p->receivers); r != NULL; r = LIST_NEXT(r, link)) {
        if (span_equal_str(url, r->url))
            return r;
    }
    struct receiver *r = mem_alloc(sizeof *r);
    r->post = p;
    r->url = mem_alloc(url.n + 1);
    if (url.n > 0)
        memcpy(r->url, url.p, url.n);
    LIST_INSERT_HEAD(&p->receivers, r, link);
    return r;
}

static void send_alert(void *ctx, int64_t now, struct dispatch *d, const struct message_view *m) {
    (void)now;
    struct json_error ignored;
    struct json *headers = json_parse(m->headers, &ignored);
    struct receiver *r = need_receiver(ctx, member_text(headers, "url"));
    json_free(headers);
    if (r->count == RECEIVER_BACKLOG_MAX) {
        dispatch_complete(
            d, &(struct dispatch_outcome){.result = DISPATCH_RELEASED, .delay_ms = DEFER_MS});
        return;
    }
    r->backlog[(r->first + r->count++) % RECEIVER_BACKLOG_MAX] = d;
    if (r->count == 1)
        advance(r);
}

static void flush_alerts(void *ctx) {
    webhook_client_flush(((struct alerts_post *)ctx)->client);
}

struct alerts_post *alerts_post_new(struct service *service, const struct address_rules *rules) {
    struct alerts_post *p = mem_alloc(sizeof *p);
    const struct dispatch_config config = {.queue = span_str(ALERTS_QUEUE),
                                           .protocol = "push",
                                           .window = {WINDOW, SIZE_MAX},
                                           .send = send_alert,
                                           .flush = flush_alerts,
                                           .ctx = p};
    p->service = service;
    p->client = webhook_client_new(service->loop);
    p->target = dispatch_open(service->dispatcher, &config);
    alerts_post_set_rules(p, rules);
    return p;
}

void alerts_post_set_rules(struct alerts_post *p, const struct address_rules *rules) {
    webhook_client_configure(p->client, rules, NULL);
}

void alerts_post_free(struct alerts_post *p) {
    webhook_client_free(p->client);
    dispatch_close(p->target);
    free(p);
}

void alerts_post_turn(struct alerts_post *p) {
    webhook_client_poll(p->client);
}

void alerts_post_cancel(struct alerts_post *p) {
    webhook_client_stop(p->client);
}
