#include "protocols/pubsub/seek.h"

#include "engine/seek.h"
#include "protocols/pubsub/subscription.h"

bool pubsub_seek_check(struct rpc *c, enum err e) {
    if (e == ERR_IN_USE)
        return rpc_fail(c, GRPC_ABORTED,
                        "Another Seek or CreateSnapshot is in progress on the subscription.");
    return rpc_check(c, e);
}

static void seek_cancelled(struct rpc *c) {
    engine_seek_free(c->user);
}

static void seek_step(struct rpc *c) {
    struct seek_progress progress;
    enum err e = engine_seek_step(c->user, c->now, &progress);
    if (e == OK && !progress.is_done) {
        rpc_continue(c);
        return;
    }
    engine_seek_free(c->user);
    if (rpc_check(c, e))
        rpc_reply(c, NULL);
}

void pubsub_seek(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = seek_cancelled, .step = seek_step};
    const Ps__SeekRequest *request = c->request;
    struct pubsub_subscription s;
    struct pubsub_snapshot snapshot = {0};
    if (!pubsub_subscription_resolve(c, request->subscription, ACTION_OPERATE, &s))
        return;
    if ((request->time != NULL) == (request->snapshot.len > 0)) {
        rpc_fail(c, GRPC_INVALID_ARGUMENT, "Exactly one of time and snapshot must be set.");
        return;
    }
    if (s.is_detached) {
        rpc_fail(c, GRPC_FAILED_PRECONDITION, "The subscription is detached.");
        return;
    }
    if (request->time == NULL &&
        !pubsub_snapshot_resolve(c, request->snapshot, ACTION_READ, &snapshot))
        return;
    const struct seek_request r = {
        .queue = scoped_span(&s.name),
        .snapshot = scoped_span(&snapshot.queue),
        .time = request->time != NULL ? pb_timestamp_ms(request->time) : 0,
        .ignores_succeeded = !s.retains_acked,
        .act = rpc_act(c),
    };
    struct seek *seek;
    enum err e = engine_seek_begin(c->service->engine, c->now, &r, &seek);
    if (e == ERR_REFUSED) {
        rpc_fail(c, GRPC_FAILED_PRECONDITION,
                 "The snapshot and the subscription must have the same topic.");
    } else if (pubsub_seek_check(c, e)) {
        rpc_defer(c, &hooks, seek);
        seek_step(c);
    }
}
