#include "api/reading.h"

#include "api/route.h"
#include "api/topology/topics.h"

#include "base/mem.h"
#include "engine/prefetch.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/* Behind the string that begins at `at`. */
static size_t skip_string(struct span text, size_t at) {
    for (at++; at < text.n; at++) {
        const uint8_t *quote = memchr(text.p + at, '"', text.n - at);
        if (quote == NULL)
            return text.n;
        const uint8_t *before = quote;
        while (before > text.p + at && before[-1] == '\\')
            before--;
        at = (size_t)(quote - text.p);
        if ((quote - before) % 2 == 0)
            return at + 1;
    }
    return at;
}

/* A tree takes 16 bytes a value, and as much again while it grows: a body of almost nothing but
 * commas would take twenty times its size. */
static bool is_too_much(struct span text) {
    size_t most = text.n / LIMIT_BODY_BYTES_A_VALUE, n = 0;
    if (most < LIMIT_BODY_VALUES)
        most = LIMIT_BODY_VALUES;
    for (size_t i = 0; i < text.n && n <= most;) {
        uint8_t c = text.p[i];
        if (c == '"') {
            i = skip_string(text, i);
            continue;
        }
        n += c == ',' || c == ':';
        i++;
    }
    return n > most;
}

struct json *reading_parse(const struct request *request, struct json_error *ret_error) {
    struct json *json = json_parse(request->body, ret_error);
    return json == NULL && route_reports_failures(request)
               ? json_parse_lossy(request->body, ret_error)
               : json;
}

static void read_body(struct loop_aside *a) {
    struct reading *r = (struct reading *)a;
    r->is_too_much = is_too_much(r->kept.request.body);
    if (r->is_too_much)
        return;
    r->json = reading_parse(&r->kept.request, &r->error);
    if (r->is_enqueue && r->json != NULL)
        r->verdict = enqueue_body_read(&r->enqueue, r->json, &r->limits, &r->errors);
}

static struct reading *reading_of(struct later *l) {
    return (struct reading *)(void *)((char *)l - offsetof(struct reading, later));
}

static void on_closed(struct later *l) {
    reading_of(l)->connection = NULL;
}

static struct time_share *share_of(const struct reading *r) {
    return loop_time_share(r->api->service->loop);
}

static void run(struct reading *r) {
    time_share_begin(share_of(r), &r->time);
    r->done(r);
}

static void on_retry(struct loop_timer *t) {
    run((struct reading *)(void *)((char *)t - offsetof(struct reading, retry)));
}

static void on_slice(struct time_account *a) {
    run((struct reading *)(void *)((char *)a - offsetof(struct reading, time)));
}

static void on_read(struct loop_aside *a) {
    run((struct reading *)a);
}

bool reading_begin(struct api *api, struct connection *k, const struct request *request,
                   void (*done)(struct reading *r)) {
    struct kept_request kept;
    if (!connection_keep(k, request, &kept))
        return false;
    struct reading *r = mem_alloc(sizeof *r);
    const struct service_limits *limits = &api->service->limits;
    r->aside = (struct loop_aside){.work = read_body, .done = on_read};
    r->later = (struct later){.closed = on_closed};
    r->api = api;
    r->connection = k;
    r->kept = kept;
    r->done = done;
    r->time.resume = on_slice;
    loop_timer_init(api->service->loop, &r->retry, on_retry);

    struct match m = route_find(request->method, request->path);
    r->is_enqueue =
        m.route != NULL && (m.route->handle == handle_enqueue || m.route->handle == handle_publish);
    r->limits = (struct enqueue_limits){.payload_bytes_max = limits->payload_bytes_max,
                                        .is_for_topic = m.key.n > 0,
                                        .header_key = request->headers[HEADER_IDEMPOTENCY_KEY]};
    enqueue_body_init(&r->enqueue, limits->body_bytes_max);
    connection_set_later(k, &r->later);
    loop_aside(api->service->loop, &r->aside);
    return true;
}

static void on_closed_before_retry(struct later *l) {
    struct reading *r = reading_of(l);
    if (r->settle != NULL)
        settle_batch_abandon(r->api, r->settle);
    reading_free(r);
}

void reading_come_again(struct reading *r) {
    r->later.closed = on_closed_before_retry;
    connection_set_later(r->connection, &r->later);
    if (!r->time.is_waiting)
        loop_timer_start(&r->retry, PREFETCH_RETRY_MS);
}

bool reading_yield(struct reading *r) {
    if (time_share_is_spent(share_of(r), &r->time))
        time_share_wait(share_of(r), &r->time);
    return r->time.is_waiting;
}

void reading_free(struct reading *r) {
    loop_timer_close(&r->retry);
    time_share_cancel(share_of(r), &r->time);
    free(r->settle);
    json_free(r->json);
    enqueue_body_release(&r->enqueue);
    kept_request_release(&r->kept);
    free(r);
}
