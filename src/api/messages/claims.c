#include "api/messages/claims.h"

#include "api/messages/presence.h"
#include "api/parts.h"
#include "api/view.h"
#include "engine/reclaim.h"
#include "net/refusals.h"
#include "service/consumers/presence.h"
#include "service/consumers/reply_limit.h"

#include <assert.h>
#include <sys/param.h>

/* Returns their number, without those that have become unreadable. */
static size_t put_messages(struct api *api, const struct principal *worker, struct reply *r,
                           struct span queue, const uint64_t *ids, size_t n, int64_t now) {
    struct json_writer w;
    size_t count = 0;
    for (size_t i = 0; i < n; i++) {
        struct message_view m;
        enum err e = parts_message(api, worker, queue, ids[i], VIEW_CLAIM, &m);
        assert(e == OK); /* it was claimed a moment ago */
        if (m.is_damaged) {
            consumers_withdraw(api->service->consumers, queue, ids[i]);
            continue;
        }
        if (count++ > 0)
            buf_add_byte(r->body, ',');
        json_writer_init(&w, r->body);
        view_message(&m, VIEW_CLAIM, now, &w);
    }
    return count;
}

/* Where there was nothing to claim, whether that is because the queue is paused or its breaker not
 * closed. */
static void put_brakes(struct api *api, struct reply *r, struct span queue) {
    struct queue_view q;
    if (engine_queue_brief(api->service->engine, queue, &q) != OK)
        return;
    struct json_writer w;
    json_writer_init(&w, r->body);
    if (q.paused_at != 0) {
        buf_add_str(r->body, ",\"paused\":");
        view_paused(&q, &w);
    }
    json_writer_init(&w, r->body);
    if (q.breaker != BREAKER_CLOSED) {
        buf_add_str(r->body, ",\"breaker\":");
        view_breaker(&q, &w);
    }
}

static void begin_messages(struct reply *r, enum claim_shape shape, bool is_claimed) {
    const char *flag = is_claimed ? "true" : "false";
    if (shape == CLAIM_ONE)
        buf_printf(r->body, "{\"claimed\":%s,\"message\":%s", flag, is_claimed ? "" : "null");
    else if (shape == CLAIM_MANY)
        buf_printf(r->body, "{\"claimed\":%s,\"messages\":[", flag);
    else
        buf_add_str(r->body, ",\"messages\":[");
}

/* Leaves the reply's object open. */
static void put_claimed(struct api *api, const struct principal *worker, struct reply *r,
                        struct span queue, enum claim_shape shape, const uint64_t *ids, size_t n,
                        int64_t now) {
    const size_t begin = r->body->n;
    begin_messages(r, shape, n > 0);
    if (n > 0 && put_messages(api, worker, r, queue, ids, n, now) == 0) {
        r->body->n = begin;
        begin_messages(r, shape, false);
    }
    if (shape != CLAIM_ONE)
        buf_add_byte(r->body, ']');
    if (n == 0)
        put_brakes(api, r, queue);
}

void claim_reply(struct api *api, const struct principal *worker, struct reply *r,
                 struct span queue, enum claim_shape shape, const uint64_t *ids, size_t n,
                 int64_t now) {
    put_claimed(api, worker, r, queue, shape, ids, n, now);
    buf_add_byte(r->body, '}');
}

void claim_reply_error(struct reply *r, enum claim_shape shape, enum err e) {
    if (shape != CLAIM_AFTER_SETTLE) {
        reply_error(r, e);
        return;
    }
    /* The items are settled, and their results must be told. */
    buf_add_str(r->body, ",\"messages\":[],\"claim_error\":");
    struct json_writer w;
    json_writer_init(&w, r->body);
    problem_write(problem_of(e), &w);
    buf_add_byte(r->body, '}');
}

struct span call_reclaim_id(const struct call *c) {
    return request_header(c->request, "Nixie-Reclaim");
}

bool claim_prepare(struct call *c, struct claim *claim) {
    consumers_serve_queue(c->service->consumers, c->queue);
    const struct span lost_id = call_reclaim_id(c);
    const struct span id = lost_id.n > 0 ? lost_id : request_header(c->request, "Nixie-Claim");
    if (id.n == 0)
        return true;
    claim->id = claim_id_hash(c->queue, id);
    /* It is unknown which of two requests with one id the worker still reads, so neither may claim. */
    if (waiter_end_by_claim_id(c->api, claim->id) || lost_id.n > 0)
        engine_close_claim(c->service->engine, claim->id);
    connection_begin_delivery(c->connection);
    struct reply_account *account = connection_account(c->connection);
    const enum err e =
        engine_prepare_claim_id(c->service->engine, c->queue, claim->id, reply_bytes_max(account));
    c->comes_again = e == ERR_UNCACHED;
    if (e == ERR_MEMORY_FULL) {
        reply_wait(account, NULL);
        refusal_note(c->service->loop, SERVER_LIMIT_REPLY_MEMORY, connection_peer(c->connection));
        reply_problem(&c->reply, 503, "overloaded", "too many replies are waiting to be sent");
    }
    return e == OK;
}

static void reclaim(struct call *c, uint64_t claim_id, enum claim_shape shape) {
    uint64_t *ids = c->api->ids;
    const size_t n = engine_reclaim(call_engine(c), c->now, c->queue, claim_id, ids);
    put_claimed(c->api, &c->principal, &c->reply, c->queue, shape, ids,
                shape == CLAIM_ONE ? MIN(n, 1) : n, c->now);
    buf_add_str(c->reply.body, ",\"reclaimed\":true}");
}

static uint32_t worker_of(struct call *c, const struct claim *claim) {
    const struct span process = call_process_id(c);
    const struct worker_who who = {.protocol = "http",
                                   .queue = c->queue,
                                   .name = claim->worker,
                                   .process = process,
                                   .is_named = claim->worker.n > 0 || process.n > 0,
                                   .version = claim->worker_version,
                                   .address = span_str(connection_peer(c->connection))};
    return workers_ask(&c->service->workers, c->now, &who);
}

void claim_or_wait(struct call *c, struct claim_body *body, enum claim_shape shape) {
    struct api *api = c->api;
    size_t n = 0;
    c->is_stateful = true; /* the claim must be on disk before the reply leaves */
    if (body->claim.id != 0 && engine_is_repeated_claim(call_engine(c), body->claim.id)) {
        reclaim(c, body->claim.id, shape);
        return;
    }
    body->claim.knows_time_limit = true;
    body->claim.holder = worker_of(c, &body->claim);
    connection_begin_delivery(c->connection);
    enum err e = consumers_fetch_within(c->service->consumers, connection_account(c->connection),
                                        c->queue, &body->claim, NULL, api->ids, &n);
    if (e == ERR_MEMORY_FULL) {
        e = OK;
        if (body->wait_ms == 0 && shape != CLAIM_AFTER_SETTLE) /* its results must not wait */
            body->wait_ms = REPLY_DELAY_MS;
    }
    if (e == ERR_UNCACHED || (e == OK && n == 0 && body->wait_ms > 0)) {
        body->wait_ms =
            presences_align_wait_ms(c->service->presences, call_process_id(c), body->wait_ms);
        e = waiter_add(c, body, shape, buf_span(c->reply.body));
        if (e == OK)
            return;
    }
    if (e != OK)
        claim_reply_error(&c->reply, shape, e);
    else
        claim_reply(api, &c->principal, &c->reply, c->queue, shape, api->ids, n, c->now);
}

void handle_claim(struct call *c) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct claim_body body;
    claim_body_read(&body, json, "", &c->api->errors);
    if (call_is_valid(c) && claim_prepare(c, &body.claim))
        claim_or_wait(c, &body, body.has_count ? CLAIM_MANY : CLAIM_ONE);
}
