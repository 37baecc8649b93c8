#include "protocols/pubsub/data.h"

#include "base/mem.h"
#include "protocols/pubsub/deliveries.h"
#include "service/consumers/long_poll.h"
#include "service/consumers/reply_limit.h"

#include <stdlib.h>
#include <sys/param.h>

#define WAIT_MS (LIMIT_WAIT_SECONDS * INT64_C(1000))
#define DEADLINE_MARGIN_MS 500 /* an empty response has to arrive before the client's deadline */

struct pull {
    struct long_poll poll; /* first */
    struct rpc *call;
    struct pubsub_subscription subscription;
};

static void reply(struct rpc *c, const struct pubsub_subscription *s, const uint64_t *ids,
                  size_t n) {
    struct deliveries d;
    deliveries_init(&d, c->service, s, ids, n);
    Ps__PullResponse response = PS__PULL_RESPONSE__INIT;
    response.n_received_messages = d.count;
    response.received_messages = d.messages;
    rpc_reply(c, &response);
    deliveries_release(&d);
}

static void pull_free(struct pull *p) {
    long_poll_stop(&p->poll);
    free(p);
}

static struct room on_room(struct consumer *c, bool is_urgent) {
    struct pull *p = (struct pull *)c;
    struct room room = long_poll_room(c, is_urgent);
    room.refusal = deliveries_prepare(p->call->service, c, &p->subscription);
    return room;
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    struct pull *p = (struct pull *)c;
    reply(p->call, &p->subscription, ids, n);
    pull_free(p);
}

static void on_ended(struct consumer *c, enum err why) {
    struct pull *p = (struct pull *)c;
    if (why == OK)
        reply(p->call, &p->subscription, NULL, 0);
    else
        deliveries_fail(p->call, c->queue, why);
    pull_free(p);
}

static void on_drain(struct rpc *c) {
    consumer_end(c->user, OK);
}

static void on_cancelled(struct rpc *c) {
    pull_free(c->user);
}

static void wait_for_messages(struct rpc *c, struct span queue, const struct claim *claim) {
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended};
    static const struct rpc_hooks call_hooks = {.cancelled = on_cancelled, .drain = on_drain};
    int64_t left_ms = MAX(rpc_remaining_ms(c), 0);
    int64_t wait_ms = MIN(WAIT_MS, left_ms - MIN(left_ms / 4, DEADLINE_MARGIN_MS));
    struct pull *p = mem_alloc(sizeof *p);
    p->call = c;
    p->poll.consumer.account = rpc_delivery_account(c);
    if (rpc_check(c, long_poll_start(&p->poll, c->service, &ops, queue, claim, wait_ms)))
        rpc_defer(c, &call_hooks, p);
    else
        free(p);
}

void pubsub_pull(struct rpc *c) {
    const Ps__PullRequest *r = c->request;
    struct service *service = c->service;
    struct pubsub_subscription s;
    if (!pubsub_subscription_resolve(c, r->subscription, ACTION_CONSUME, &s))
        return;
    if (r->max_messages <= 0) {
        rpc_fail(c, GRPC_INVALID_ARGUMENT, "max_messages must be positive.");
        return;
    }
    struct span queue = scoped_span(&s.name);
    consumers_serve_queue(service->consumers, queue);
    const struct worker_who who = {
        .protocol = "pubsub", .queue = queue, .address = span_str(c->peer)};
    const struct claim claim = {.count = MIN((size_t)r->max_messages, LIMIT_BATCH),
                                .bytes_max = SIZE_MAX,
                                .record_bytes_max = DELIVERIES_RECORD_BYTES_MAX,
                                .holder = workers_ask(&service->workers, c->now, &who),
                                .is_one_per_key = s.is_exactly_once};
    uint64_t ids[LIMIT_BATCH];
    size_t n = 0;
    enum err e = deliveries_refusal(&s);
    const bool may_wait = !r->return_immediately && !service->draining;
    if (e == OK)
        e = consumers_fetch_within(service->consumers, rpc_delivery_account(c), queue, &claim, NULL,
                                   ids, &n);
    if (e != OK && e != ERR_UNCACHED && e != ERR_MEMORY_FULL)
        deliveries_fail(c, queue, e);
    else if (n == 0 && may_wait)
        wait_for_messages(c, queue, &claim);
    else if (e == ERR_UNCACHED)
        (void)rpc_postpone(c);
    else
        reply(c, &s, ids, n);
}
