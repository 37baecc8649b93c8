#include "pubsub/data.h"

#include "base/mem.h"
#include "pubsub/deliveries.h"
#include "service/long_poll.h"

#include <stdlib.h>
#include <sys/param.h>

#define WAIT_MS (LIMIT_WAIT_SECONDS * INT64_C(1000))
#define DEADLINE_MARGIN_MS 500 /* an empty response has to arrive before the client's deadline */

struct pull {
    struct long_poll poll; /* first */
    struct rpc *call;
};

static void reply(struct rpc *c, const struct deliveries *d) {
    Ps__PullResponse response = PS__PULL_RESPONSE__INIT;
    response.n_received_messages = d->count;
    response.received_messages = d->messages;
    rpc_reply(c, &response);
}

/* Returns false if there are no messages, and the call continues. */
static bool try_reply(struct rpc *c, const struct pubsub_subscription *s, uint32_t worker) {
    const Ps__PullRequest *r = c->request;
    const struct claim claim = {.count = MIN((size_t)r->max_messages, LIMIT_BATCH),
                                .bytes_max = SIZE_MAX,
                                .holder = worker};
    struct deliveries d;
    if (!deliveries_are_allowed(s)) {
        deliveries_refuse(c, s);
        return true;
    }
    if (!rpc_check(c, deliveries_claim(c->service, s, claim, &d)))
        return true;
    if (d.count > 0)
        reply(c, &d);
    deliveries_release(&d);
    return d.count > 0;
}

static void pull_free(struct pull *p) {
    long_poll_stop(&p->poll);
    free(p);
}

static bool resume(struct pull *p, bool is_expired) {
    struct rpc *c = p->call;
    struct pubsub_subscription s;
    if (!deliveries_reload(c->service, p->poll.queue, &p->poll.subscriber, &s))
        pubsub_fail_not_found(c, p->poll.queue);
    else if (is_expired)
        reply(c, &(struct deliveries){0});
    else if (!try_reply(c, &s, p->poll.worker))
        return false;
    pull_free(p);
    return true;
}

static bool on_ready(struct long_poll *p) {
    return resume((struct pull *)p, false);
}

static void on_expired(struct long_poll *p) {
    (void)resume((struct pull *)p, true);
}

static void on_drain(struct rpc *c) {
    (void)resume(c->user, true);
}

static void on_cancelled(struct rpc *c) {
    pull_free(c->user);
}

static void wait_for_messages(struct rpc *c, struct span queue, uint32_t worker) {
    static const struct long_poll_hooks poll_hooks = {.claim = on_ready, .expire = on_expired};
    static const struct rpc_hooks call_hooks = {.cancelled = on_cancelled, .drain = on_drain};
    int64_t left_ms = MAX(rpc_remaining_ms(c), 0);
    int64_t wait_ms = MIN(WAIT_MS, left_ms - MIN(left_ms / 4, DEADLINE_MARGIN_MS));
    struct pull *p = mem_alloc(sizeof *p);
    p->call = c;
    if (rpc_check(c, long_poll_start(&p->poll, c->service, &poll_hooks, queue, worker, wait_ms)))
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
    const struct queue *watched = engine_watched(service->engine, queue);
    if (watched != NULL) /* consumers that already wait go first */
        subscribers_serve(&service->subscribers, watched);
    const struct worker_who who = {
        .protocol = "pubsub", .queue = queue, .address = span_str(c->peer)};
    uint32_t worker = workers_ask(&service->workers, c->now, &who);
    if (try_reply(c, &s, worker))
        return;
    if (r->return_immediately || service->draining)
        reply(c, &(struct deliveries){0});
    else
        wait_for_messages(c, queue, worker);
}
