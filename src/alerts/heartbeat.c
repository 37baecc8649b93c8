#include "alerts/heartbeat.h"

#include "alerts/post.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/clock_guard.h"
#include "outbound/webhook_client.h"
#include "service/service.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { INTERVAL_MS = 60 * 1000 };

struct heartbeat {
    struct service *service;
    struct alerts_post *post;
    const char *host;
    struct alert target; /* its URL is empty without the setting */
    uint64_t pager;
    int64_t due_at;         /* 0 before the first turn */
    uint64_t mark_position; /* the next call waits until this is durable; 0 if none waits */
    char error_class[16];   /* of the latest call; empty if that was recorded */
    bool is_withheld;       /* as last logged */
};

struct heartbeat_call {
    struct webhook_call call; /* first */
    struct heartbeat *heartbeat;
    alerts_tested *done;
    void *ctx;
};

struct heartbeat *heartbeat_new(struct service *service, struct alerts_post *post,
                                const char *host) {
    struct heartbeat *h = mem_alloc(sizeof *h);
    h->service = service;
    h->post = post;
    h->host = host;
    return h;
}

void heartbeat_configure(struct heartbeat *h, struct span url, uint64_t pager) {
    if (!span_equal_str(url, h->target.url))
        h->error_class[0] = '\0';
    snprintf(h->target.url, sizeof h->target.url, "%.*s", (int)url.n,
             url.n > 0 ? (const char *)url.p : "");
    h->pager = pager;
}

void heartbeat_free(struct heartbeat *h) {
    free(h);
}

const char *heartbeat_error_class(const struct heartbeat *h) {
    return h->error_class;
}

static void on_result(void *ctx, int status, const char *error_class, const char *error) {
    const struct heartbeat_call *c = ctx;
    struct heartbeat *h = c->heartbeat;
    if (!c->call.result.is_cancelled && strcmp(c->call.url, h->target.url) == 0 &&
        strcmp(error_class, h->error_class) != 0) {
        if (error_class[0] != '\0')
            log_warn("the heartbeat was not delivered: %s: %s", error_class, error);
        else
            log_info("the heartbeat is delivered again");
        snprintf(h->error_class, sizeof h->error_class, "%s", error_class);
    }
    if (c->done != NULL)
        c->done(c->ctx, status, error_class, error);
}

static void on_response(struct webhook_call *call) {
    /* Healthchecks ignores a call with the status 200 and "OK (not found)" or "OK (rate limited)". */
    if (call->result.status == 200 && span_starts_with(buf_span(&call->result.body), "OK ("))
        webhook_call_fail(call, "NotRecorded", "the service ignored the call");
    alert_call_finish(call, on_result, call);
    free(call);
}

bool heartbeat_call(struct heartbeat *h, alerts_tested *done, void *ctx) {
    if (h->target.url[0] == '\0')
        return false;
    struct heartbeat_call *c = mem_alloc(sizeof *c);
    *c = (struct heartbeat_call){.heartbeat = h, .done = done, .ctx = ctx};
    const bool is_valid = alert_call_init(&c->call, &h->target, on_response);
    assert(is_valid); /* the setting was checked */
    c->call.is_trusted = true;
    struct json_writer w;
    json_writer_init(&w, &c->call.body);
    json_begin(&w, '{');
    member_put_text(&w, "kind", span_str("heartbeat"));
    member_put_text(&w, "server", span_str(h->host));
    json_end(&w, '}');
    alert_call_add_headers(h->service, &c->call, &h->target, 0);
    webhook_client_add(alerts_post_client(h->post), &c->call);
    webhook_client_flush(alerts_post_client(h->post));
    return true;
}

static void call_unless_pager_fails(struct heartbeat *h) {
    const bool is_withheld = reachability_is_failing(alerts_post_reachability(h->post), h->pager);
    if (is_withheld && !h->is_withheld)
        log_warn("the heartbeat stops until the pager accepts an alert");
    if (!is_withheld && h->is_withheld)
        log_info("the heartbeat resumes");
    h->is_withheld = is_withheld;
    if (!is_withheld)
        (void)heartbeat_call(h, NULL, NULL);
}

void heartbeat_turn(struct heartbeat *h, int64_t now) {
    struct service *s = h->service;
    if (h->target.url[0] == '\0' || s->is_outbound_off || s->draining || now == 0 ||
        engine_holds_outbound(s->engine)) /* a rehearsal must not hide that the original is down */
        return;
    /* The first call waits for a whole interval, so that a server that keeps crashing makes none. */
    if (h->due_at == 0 || h->due_at - now > INTERVAL_MS)
        h->due_at = now + INTERVAL_MS;
    if (h->mark_position == 0 && now >= h->due_at) {
        h->due_at = now + INTERVAL_MS - (now - h->due_at) % INTERVAL_MS;
        h->mark_position = service_write_mark(s);
    }
    if (h->mark_position != 0 && service_is_committed(s, h->mark_position)) {
        h->mark_position = 0;
        call_unless_pager_fails(h);
    }
}
