/* An endpoint outlives its policy until its last call has ended, so changing or removing `push` repeats no delivery. */
#include "push/push.h"

#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/lineage.h"
#include "engine/queues.h"
#include "net/conn.h"
#include "net/loop.h"
#include "outbound/answer.h"
#include "push/request.h"
#include "push/settings.h"
#include "service/dispatcher.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    CALLS_DEFAULT = 8,
    SERVER_CALLS_MAX = 4096,
    SERVER_BYTES_MIN = 16 * 1024 * 1024,
    SERVER_BYTES_MAX = 256 * 1024 * 1024,
    TESTS_MAX = 16,
    WAIT_LOGGED_MS = 60000,
    SWEEP_MS = 1000,
    SWEEP_RECORDS_MAX = 256,
};

struct endpoint {
    struct hash_link by_queue; /* first */
    LIST_ENTRY(endpoint) link;
    struct push *push;
    struct buf queue;
    struct dispatch_target *target;
    struct buf extensions;     /* as last seen */
    struct json *document;     /* parsed from them; NULL once the queue no longer pushes */
    struct push_policy policy; /* borrows from the document */
    struct push_template template;
    bool is_template_current, has_timed_out, is_denied_by_proxy, has_dead_letter_policy;
    uint32_t calls_max;
    int64_t timely_call_started_us; /* the start of the newest call that ended in time */
    struct push_stats stats;
    struct endpoint_history history;
};

struct delivery {
    struct push_request request; /* first */
    struct push *push;           /* NULL if the server stopped during the background task */
    struct endpoint *endpoint;
    struct dispatch *dispatch;
    int64_t started_us;
    bool is_damaged;
    struct loop_aside task;
    LIST_ENTRY(delivery) link; /* during the task */
    bool is_first;             /* of its message */
};

struct test_call {
    struct push_request request; /* first */
    struct push *push;
    push_test_done *done;
    void *ctx;
};

struct push {
    struct service *service;
    const struct push_settings *settings;
    struct address_rules rules;
    struct webhook_client *client;
    struct dispatch_pool pool;
    struct hash_table by_queue;
    LIST_HEAD(endpoint_list, endpoint) endpoints;
    LIST_HEAD(delivery_list, delivery) preparing;
    struct buf detail;
    unsigned tests;
    int64_t sweep_at;
    bool is_configured, is_stopping;
};

static const char *const refusals[] = {
    [ADDRESS_ALLOWED] = NULL,
    [ADDRESS_INTERNAL] =
        "the address is internal, and the server setting push-allow does not permit it",
    [ADDRESS_NEEDS_TLS] = "plain http is limited to the networks in the server setting push-allow",
    [ADDRESS_OWN_PORT] = "the port is one of this server's own, which push-allow cannot permit",
};

static_assert(SERVICE_LISTENERS <= ADDRESS_OWN_PORTS_MAX, "all ports fit");

/* Runs on first use, because the listeners open after the front ends start. */
static void configure(struct push *p) {
    if (p->is_configured)
        return;
    p->is_configured = true;
    p->rules = p->settings->rules;
    for (size_t i = 0; i < SERVICE_LISTENERS; i++)
        p->rules.own_ports[i] = p->service->listeners[i].port;
    webhook_client_configure(p->client, &p->rules, p->settings->ca_file);
}

static void update_window(struct endpoint *e) {
    bool is_on = e->document != NULL && e->push->settings->is_on;
    uint32_t calls = !is_on ? 0 : e->has_timed_out ? 1 : e->calls_max;
    dispatch_set_window(e->target, (struct dispatch_window){calls, SIZE_MAX});
}

/* -- responses -------------------------------------------------------------------------------- */

/* Pub/Sub accepts only some of the 2xx statuses. */
static void apply_pubsub_statuses(struct webhook_result *r) {
    if (r->status == 203 || (r->status > 204 && r->status < 300)) {
        snprintf(r->error_class, sizeof r->error_class, "Http%d", r->status);
        snprintf(r->error, sizeof r->error,
                 "the receiver answered %d; only 200, 201, 202 and 204 acknowledge", r->status);
    }
}

/* To a Pub/Sub receiver, 410 and 429 are ordinary nacks, and every nack slows the subscription. A proxy's denial says
 * nothing about the message, so it costs no attempt in any format. */
static enum pushback pushback_of(const struct push_request *request) {
    const struct webhook_result *r = &request->call.result;
    if (r->is_denied_by_proxy)
        return PUSHBACK_THROTTLED;
    if (request->format != PUSH_RAW)
        return PUSHBACK_BACK_OFF;
    if (answer_is_throttling(r->status, r->retry_after_seconds > 0))
        return PUSHBACK_THROTTLED;
    if (r->status >= 502 && r->status <= 504)
        return PUSHBACK_UNAVAILABLE;
    return r->status == 410 ? PUSHBACK_GONE : PUSHBACK_NONE;
}

static struct dispatch_outcome outcome_of(struct push *p, struct push_request *request) {
    struct webhook_result *r = &request->call.result;
    if (request->format != PUSH_RAW)
        apply_pubsub_statuses(r);
    buf_clear(&p->detail);
    if (r->is_cancelled)
        return (struct dispatch_outcome){.result = DISPATCH_INTERRUPTED};
    if (r->error_class[0] == '\0')
        return (struct dispatch_outcome){.result = DISPATCH_SUCCEEDED};
    push_request_detail(request, &p->detail);
    const enum pushback pushback = pushback_of(request);
    return (struct dispatch_outcome){
        .result = DISPATCH_FAILED,
        .pushback = pushback,
        .delay_ms = pushback == PUSHBACK_THROTTLED ? 1000 * r->retry_after_seconds : 0,
        .error_class = span_str(r->error_class),
        .error = span_str(r->refusal != ADDRESS_ALLOWED ? refusals[r->refusal] : r->error),
        .detail = buf_span(&p->detail),
        .fingerprint =
            span_str(r->error_class), /* a stack trace in the response must not split the cause */
    };
}

static void count_call(struct endpoint *e, const struct delivery *d) {
    const struct webhook_result *r = &d->request.call.result;
    if (r->is_cancelled)
        return;
    e->stats.calls[r->status == 0 ? PUSH_NO_RESPONSE : PUSH_2XX + MIN(r->status / 100, 5) - 2]++;
    e->stats.duration_us += (uint64_t)(clock_monotonic_us() - d->started_us);
}

static void delivery_free(struct delivery *d) {
    push_request_release(&d->request);
    free(d);
}

static void on_response(struct webhook_call *call) {
    struct delivery *d = (struct delivery *)call;
    struct endpoint *e = d->endpoint;
    struct dispatch_outcome outcome = outcome_of(d->push, &d->request);
    char status[sizeof "HTTP 2147483647"];
    if (outcome.result == DISPATCH_SUCCEEDED) {
        snprintf(status, sizeof status, "HTTP %d", call->result.status);
        outcome.detail = span_str(status);
    }
    count_call(e, d);
    if (!d->push->is_stopping && span_equal_str(e->policy.url, call->url)) {
        if (!call->result.is_cancelled)
            endpoint_history_note_call(&e->history, outcome.error_class, d->is_first,
                                       service_now(d->push->service));
        if (outcome.delay_ms >= WAIT_LOGGED_MS)
            log_warn(
                "queue %.*s waits %d seconds for its endpoint's Retry-After; nixie resume ends the wait",
                (int)e->queue.n, (const char *)e->queue.p, (int)(outcome.delay_ms / 1000));
        if (call->result.is_denied_by_proxy && !e->is_denied_by_proxy)
            log_warn("queue %.*s cannot push: %s", (int)e->queue.n, (const char *)e->queue.p,
                     call->result.error);
        e->is_denied_by_proxy = call->result.is_denied_by_proxy;
        if (!span_equal_str(outcome.error_class, "Timeout"))
            e->timely_call_started_us = MAX(e->timely_call_started_us, d->started_us);
        /* If a later call ended in time, the message is slow and not the endpoint. */
        e->has_timed_out = d->started_us > e->timely_call_started_us;
        update_window(e);
    } else { /* the response of a former URL says nothing about the present one */
        if (outcome.pushback == PUSHBACK_GONE || outcome.pushback == PUSHBACK_THROTTLED)
            outcome = (struct dispatch_outcome){.result = DISPATCH_INTERRUPTED};
        outcome.pushback = PUSHBACK_NONE;
    }
    dispatch_complete(d->dispatch, &outcome);
    delivery_free(d);
}

/* -- requests --------------------------------------------------------------------------------- */

/* Returns NULL if the template has an error. */
static const struct push_template *template_of(struct endpoint *e) {
    configure(e->push);
    if (!e->is_template_current) {
        push_template_release(&e->template);
        push_template_init(&e->template, &e->policy);
        e->is_template_current = true;
    }
    return e->template.error.text[0] == '\0' ? &e->template : NULL;
}

static struct delivery *delivery_of_task(struct loop_aside *task) {
    return (struct delivery *)(void *)((char *)task - offsetof(struct delivery, task));
}

static void prepare(struct loop_aside *task) {
    struct delivery *d = delivery_of_task(task);
    d->is_damaged = !push_request_finish(&d->request);
}

static void on_prepared(struct loop_aside *task) {
    struct delivery *d = delivery_of_task(task);
    if (d->push == NULL) {
        delivery_free(d);
        return;
    }
    LIST_REMOVE(d, link);
    if (d->is_damaged) { /* the next claim sets it aside */
        dispatch_complete(d->dispatch, &(struct dispatch_outcome){.result = DISPATCH_RELEASED});
        delivery_free(d);
        return;
    }
    webhook_client_add(d->push->client, &d->request.call);
    webhook_client_flush(d->push->client);
}

static void send_message(void *ctx, int64_t now, struct dispatch *dispatch,
                         const struct message_view *m) {
    struct endpoint *e = ctx;
    struct push *p = e->push;
    const struct push_template *template = template_of(e);
    if (template == NULL) {
        const struct dispatch_outcome outcome = {.result = DISPATCH_FAILED,
                                                 .error_class = span_str("Configuration"),
                                                 .error = span_str(e->template.error.text)};
        endpoint_history_note_call(&e->history, outcome.error_class, m->deliveries <= 1, now);
        dispatch_complete(dispatch, &outcome);
        return;
    }
    struct delivery *d = mem_alloc(sizeof *d);
    d->is_first = m->deliveries <= 1;
    d->push = p;
    d->endpoint = e;
    d->dispatch = dispatch;
    d->started_us = clock_monotonic_us();
    const struct push_context context = {.salt = engine_log_id(p->service->engine),
                                         .root_project = p->service->pubsub_project,
                                         .has_dead_letter_policy = e->has_dead_letter_policy};
    push_request_init(&d->request, template, m, &context);
    d->request.payload = dispatch_take_payload(dispatch);
    d->request.call.done = on_response;
    if (m->attempt_max_ms > 0)
        d->request.call.timeout_ms = MIN(d->request.call.timeout_ms, m->attempt_max_ms);
    if (m->payload.n < LIMIT_BODY_AT_ONCE) {
        push_request_finish(&d->request);
        webhook_client_add(p->client, &d->request.call);
        return;
    }
    d->task = (struct loop_aside){.work = prepare, .done = on_prepared};
    LIST_INSERT_HEAD(&p->preparing, d, link);
    loop_aside(p->service->loop, &d->task);
}

/* Named secrets are read again for each batch. */
static void flush_calls(void *ctx) {
    struct endpoint *e = ctx;
    if (push_policy_names_secrets(&e->policy))
        e->is_template_current = false;
    webhook_client_flush(e->push->client);
}

/* -- endpoints -------------------------------------------------------------------------------- */

static struct endpoint *find_endpoint(const struct push *p, struct span queue) {
    struct hash_link *l = hash_table_first(&p->by_queue, hash64(queue, 0));
    while (l != NULL && !span_equal(buf_span(&((struct endpoint *)l)->queue), queue))
        l = hash_table_next(l);
    return (struct endpoint *)l;
}

static struct endpoint *endpoint_new(struct push *p, struct span queue,
                                     struct endpoint_history history) {
    struct endpoint *e = mem_alloc(sizeof *e);
    const struct dispatch_config config = {.queue = queue,
                                           .protocol = "push",
                                           .pool = &p->pool,
                                           .streams_payloads = true,
                                           .is_serial_per_key = true,
                                           .is_push = true,
                                           .send = send_message,
                                           .flush = flush_calls,
                                           .ctx = e};
    e->push = p;
    e->history = history;
    e->target = dispatch_open(p->service->dispatcher, &config);
    buf_init(&e->queue, LIMIT_QUEUE_NAME);
    buf_add_span(&e->queue, queue);
    buf_init(&e->extensions, SIZE_MAX);
    hash_table_add(&p->by_queue, &e->by_queue, hash64(queue, 0));
    LIST_INSERT_HEAD(&p->endpoints, e, link);
    return e;
}

static void endpoint_free(struct endpoint *e) {
    hash_table_remove(&e->push->by_queue, &e->by_queue);
    LIST_REMOVE(e, link);
    dispatch_close(e->target);
    push_template_release(&e->template);
    json_free(e->document);
    buf_release(&e->extensions);
    buf_release(&e->queue);
    free(e);
}

static void load_policy(struct endpoint *e, struct span extensions) {
    struct json *document = push_policy_parse(extensions);
    const struct push_policy policy =
        push_policy_read(json_get(document, "push"), &(struct field_errors){0});
    if (!span_equal(policy.url, e->policy.url)) {
        engine_queue_unthrottle(e->push->service->engine, service_now(e->push->service),
                                buf_span(&e->queue));
        e->has_timed_out = false;
    }
    json_free(e->document);
    e->document = document;
    e->policy = policy;
    e->is_template_current = false;
    buf_clear(&e->extensions);
    buf_add_span(&e->extensions, extensions);
}

void push_refresh(struct push *p, struct span queue) {
    struct queue_view q;
    bool is_push = engine_queue_brief(p->service->engine, queue, &q) == OK && q.effective->is_push;
    struct endpoint *e = find_endpoint(p, queue);
    if (e == NULL && !is_push)
        return;
    e = e != NULL ? e : endpoint_new(p, queue, endpoint_history_read(&q));
    struct span extensions = is_push ? q.texts->extensions : span_str("");
    if (!span_equal(extensions, buf_span(&e->extensions)))
        load_policy(e, extensions);
    e->has_dead_letter_policy =
        is_push && (q.effective->dead_topic.is_set || q.texts->target.n > 0);
    if (is_push)
        e->calls_max = q.policy->processing_max > 0
                           ? (uint32_t)MIN(q.policy->processing_max, SERVER_CALLS_MAX)
                           : CALLS_DEFAULT;
    if (is_push || dispatch_in_flight(e->target) > 0)
        update_window(e);
    else
        endpoint_free(e);
}

/* -- for the API ------------------------------------------------------------------------------ */

struct push_stats push_stats(const struct push *p, struct span queue) {
    const struct endpoint *e = find_endpoint(p, queue);
    return e != NULL ? e->stats : (struct push_stats){0};
}

void push_visit_external(const struct push *p,
                         void (*visit)(void *ctx, struct span queue,
                                       const struct endpoint_history *h),
                         void *ctx) {
    if (p == NULL)
        return;
    for (const struct endpoint *e = LIST_FIRST(&p->endpoints); e != NULL; e = LIST_NEXT(e, link))
        if (e->policy.is_external)
            visit(ctx, buf_span(&e->queue), &e->history);
}

const char *push_check_url(struct push *p, struct span url) {
    char text[PUSH_URL_MAX + 1];
    struct url_origin origin;
    snprintf(text, sizeof text, "%.*s", (int)url.n, (const char *)url.p);
    if (!url_origin_parse(text, &origin))
        return "the host or port is invalid";
    configure(p);
    return origin.is_literal ? refusals[address_check(&p->rules, &origin.address, origin.is_tls)]
                             : NULL;
}

static void on_test_response(struct webhook_call *call) {
    struct test_call *t = (struct test_call *)call;
    const struct dispatch_outcome outcome = outcome_of(t->push, &t->request);
    struct push_test_result result = {call->result.status, outcome.error_class, outcome.error,
                                      outcome.detail};
    if (call->result.is_cancelled) {
        result.error_class = span_str("Transfer");
        result.error = span_str("the server's push settings changed during the call");
    }
    t->done(t->ctx, &result);
    t->push->tests--;
    push_request_release(&t->request);
    free(t);
}

const char *push_test(struct push *p, struct span queue, push_test_done *done, void *ctx) {
    push_refresh(p, queue);
    struct endpoint *e = find_endpoint(p, queue);
    if (e == NULL || e->document == NULL)
        return "the queue has no push endpoint";
    if (!p->settings->is_on || p->service->is_outbound_off)
        return "the server setting push or outbound is off";
    if (p->tests == TESTS_MAX)
        return "too many test calls are in progress";
    const struct push_template *template = template_of(e);
    if (template != NULL) {
        const struct message_view m = {.queue = queue,
                                       .created_at = clock_now_ms(),
                                       .payload = span_str("{\"type\":\"nixie.test\"}")};
        struct test_call *t = mem_alloc(sizeof *t);
        *t = (struct test_call){.push = p, .done = done, .ctx = ctx};
        const struct push_context context = {.salt = (uint64_t)clock_monotonic_us(),
                                             .root_project = p->service->pubsub_project};
        push_request_init(&t->request, template, &m, &context);
        push_request_finish(&t->request);
        t->request.call.done = on_test_response;
        webhook_client_add(p->client, &t->request.call);
        p->tests++;
    }
    flush_calls(e);
    return template != NULL ? NULL : e->template.error.text;
}

/* -- the front end ---------------------------------------------------------------------------- */

static bool add_if_push(void *ctx, const struct queue_view *q) {
    if (q->effective->is_push)
        push_refresh(ctx, q->name);
    return true;
}

/* Follows memory-max, but is not charged to the reply budget: hanging endpoints must not slow down consumers. */
static struct dispatch_window pool_max(const struct service *s) {
    size_t bytes = conn_reply_budgets(s->loop)[REPLY_DELIVERY].bytes_max / 2;
    return (struct dispatch_window){SERVER_CALLS_MAX,
                                    MAX(MIN(bytes, SERVER_BYTES_MAX), SERVER_BYTES_MIN)};
}

static void *start(struct service *s, const void *settings) {
    struct push *p = mem_alloc(sizeof *p);
    p->service = s;
    p->settings = settings;
    p->client = webhook_client_new(s->loop);
    p->pool.max = pool_max(s);
    buf_init(&p->detail, SIZE_MAX);
    engine_queues_in(s->engine, &(struct queue_range){0}, add_if_push, p);
    s->push = p;
    return p;
}

/* Any protocol can delete a queue, so the endpoints are compared with their queues periodically. */
static void sweep(struct push *p) {
    for (struct endpoint *e = LIST_FIRST(&p->endpoints), *next; e != NULL; e = next) {
        next = LIST_NEXT(e, link);
        push_refresh(p, buf_span(&e->queue));
    }
}

/* A full disk keeps its reserve for alerts. */
static void store_histories(struct push *p, int64_t now) {
    unsigned records_left = service_has_room(p->service) ? SWEEP_RECORDS_MAX : 0;
    for (struct endpoint *e = LIST_FIRST(&p->endpoints); e != NULL; e = LIST_NEXT(e, link)) {
        endpoint_history_limit(&e->history, now);
        if (e->policy.is_external && records_left > 0 &&
            endpoint_history_store(&e->history, p->service->engine, buf_span(&e->queue), now))
            records_left--;
    }
}

static void reload(void *self, const void *settings) {
    struct push *p = self;
    p->settings = settings;
    p->is_configured = false;
    configure(p);
    /* The reload may have corrected the proxy's address or credentials. */
    for (struct endpoint *e = LIST_FIRST(&p->endpoints); e != NULL; e = LIST_NEXT(e, link))
        if (e->is_denied_by_proxy)
            engine_queue_unthrottle(p->service->engine, service_now(p->service),
                                    buf_span(&e->queue));
    sweep(p);
}

static int64_t turn(void *self, int64_t now) {
    struct push *p = self;
    webhook_client_poll(p->client);
    if (now >= p->sweep_at || p->service->is_time_reset) {
        p->sweep_at = now + SWEEP_MS;
        p->pool.max = pool_max(p->service);
        sweep(p);
        if (now > 0) /* a test clock starts at 0 */
            store_histories(p, now);
    }
    return TIME_NEVER;
}

static void release(void *self) {
    struct push *p = self;
    p->is_stopping = true;
    webhook_client_free(p->client);
    for (struct delivery *d = LIST_FIRST(&p->preparing); d != NULL; d = LIST_NEXT(d, link))
        d->push = NULL;
    for (struct endpoint *e = LIST_FIRST(&p->endpoints), *next; e != NULL; e = next) {
        next = LIST_NEXT(e, link);
        endpoint_free(e);
    }
    hash_table_release(&p->by_queue);
    buf_release(&p->detail);
    p->service->push = NULL;
    free(p);
}

const struct front push_front = {
    .name = "push",
    .rows = push_rows,
    .settings_new = push_settings_new,
    .set = push_settings_set,
    .settings_free = free,
    .start = start,
    .reload = reload,
    .turn = turn,
    .free = release,
};
