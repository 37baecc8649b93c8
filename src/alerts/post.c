#include "alerts/post.h"

#include "alerts/alerts.h"
#include "alerts/sender.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "net/loop.h"
#include "service/courier.h"
#include "service/service.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define LEASE_MS 60000 /* longer than any call */
#define BACKOFF_BASE_MS 5000
#define BACKOFF_CAP_MS 900000
#define RETRIES 10 /* together some 80 minutes */
#define HEADERS_BYTES_MAX (16 * 1024)

struct alerts_post {
    struct service *service;
    struct alert_sender *sender;
    struct courier courier;
};

static void wake_loop(void *ctx) {
    struct alerts_post *p = ctx;
    loop_wake(p->service->loop);
}

static void carry(void *ctx, int64_t now, const struct message_view *m);

struct alerts_post *alerts_post_new(struct service *service, bool private_is_fine) {
    struct alerts_post *p = mem_alloc(sizeof *p);
    const struct errand errand = {.queue = span_str(ALERTS_QUEUE),
                                  .worker = span_str("nixie"),
                                  .lease_ms = LEASE_MS,
                                  .bytes_max = ALERT_BODY_MAX + HEADERS_BYTES_MAX,
                                  .carry = carry,
                                  .ctx = p};
    p->service = service;
    p->sender = alert_sender_new(private_is_fine, wake_loop, p);
    courier_init(&p->courier, service, &errand);
    return p;
}

void alerts_post_allow_private(struct alerts_post *p, bool is_fine) {
    alert_sender_allow_private(p->sender, is_fine);
}

void alerts_post_free(struct alerts_post *p) {
    if (p == NULL)
        return;
    alert_sender_free(p->sender);
    free(p);
}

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
        courier_look(&p->courier);
    return err;
}

/* -- out ------------------------------------------------------------------------------------- */

static void fail(struct alerts_post *p, int64_t now, const char *class, const char *text,
                 bool permanent) {
    log_warn("alert %" PRIu64 " was not delivered: %s: %s", p->courier.id, class, text);
    courier_settle(&p->courier, now, permanent ? CARRY_REFUSED : CARRY_FAILED, class, text);
}

static struct span text_member(const struct json *v, const char *name) {
    const struct json *member = json_get(v, name);
    return json_is(member, JSON_STRING) ? json_string(member) : span_of(NULL, 0);
}

/* The alert of a message, as the policy has it now, into *ret; false when there is none. */
static bool find_alert(struct engine *e, const struct json *headers, struct alert *ret) {
    struct queue_view q;
    struct span url = text_member(headers, "url");
    int kind = alert_kind_parse(text_member(headers, "kind"));
    if (engine_queue_brief(e, text_member(headers, "queue"), &q) != OK)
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

static void carry(void *ctx, int64_t now, const struct message_view *m) {
    struct alerts_post *p = ctx;
    struct engine *e = p->service->engine;
    struct json_error ignored;
    struct json *headers = json_parse(m->headers, &ignored);
    struct alert *alert = mem_alloc(sizeof *alert);
    if (m->payload.n > ALERT_BODY_MAX || !find_alert(e, headers, alert)) {
        fail(p, now, "Withdrawn", "the queue's policy has no such alert any more", true);
    } else {
        /* Asked again: finding the alert ended what the first answer was valid for. */
        struct message_view again;
        enum err err = engine_message(e, span_str(ALERTS_QUEUE), p->courier.id, &again);
        assert(err == OK);
        const struct alert_call call = {.url = alert->url,
                                        .body = again.payload,
                                        .secret = span_of(alert->secret, alert->secret_bytes),
                                        /* by the clock that its receiver has, too */
                                        .seconds = (now - p->service->clock.ahead_ms) / 1000,
                                        .message = p->courier.id};
        alert_sender_push(p->sender, &call);
    }
    free(alert);
    json_free(headers);
}

static void collect(struct alerts_post *p, int64_t now) {
    struct alert_outcome o;
    if (!alert_sender_collect(p->sender, &o))
        return;
    if (o.is_good || o.is_broken_off)
        courier_settle(&p->courier, now, o.is_good ? CARRIED : CARRY_BROKEN_OFF, NULL, NULL);
    else
        fail(p, now, o.error_class, o.error, o.is_refused);
}

void alerts_post_look(struct alerts_post *p) {
    courier_look(&p->courier);
}

void alerts_post_turn(struct alerts_post *p, int64_t now) {
    if (p->courier.stage == COURIER_OUT)
        collect(p, now);
    courier_turn(&p->courier, now);
}

bool alerts_post_is_busy(const struct alerts_post *p) {
    return p->courier.stage != COURIER_IDLE;
}

void alerts_post_break(struct alerts_post *p) {
    if (p->courier.stage == COURIER_OUT)
        alert_sender_break(p->sender);
}
