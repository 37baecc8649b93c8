/* Describes gRPC connections and their streams to the other front ends (service/connections.h). */
#include "protocols/pubsub/transport.h"

#include "model/scope.h"
#include "service/consumers/consumer.h"

struct visit {
    struct service *service;
    const struct connection_visitor *visitor;
};

static const struct rpc_call *consumer_of(const struct grpc_stream *stream) {
    const struct rpc_call *c = grpc_stream_user(stream);
    return c != NULL && !c->is_ended && c->hooks != NULL && c->rpc.method->is_streaming ? c : NULL;
}

/* Credentials and projects belong to calls, so a connection shows those of its newest consumer. */
static void describe_owner(const struct visit *v, const struct grpc_stream *stream,
                           struct connection_info *info) {
    while (stream != NULL && consumer_of(stream) == NULL)
        stream = grpc_stream_next(stream);
    if (stream == NULL)
        return;
    const struct rpc_call *c = consumer_of(stream);
    struct span name;
    scope_split(((const struct consumer *)c->rpc.user)->queue, &info->vhost, &name);
    info->user = principal_name(v->service, &c->rpc.principal);
}

static void visit_connection(void *ctx, const struct grpc_connection_view *view) {
    const struct visit *v = ctx;
    struct connection_info info = {
        .protocol = "gRPC",
        .peer = conn_peer(view->conn),
        .vhost = span_str("/"),
        .client = view->user_agent,
        .connected_at = service_now(v->service) - view->age_ms,
        .channels = view->streams,
        .channel_max = GRPC_STREAMS_MAX,
        .is_tls = conn_is_tls(view->conn),
    };
    describe_owner(v, view->first, &info);
    if (v->visitor->connection != NULL)
        v->visitor->connection(v->visitor->ctx, &info);
    for (const struct grpc_stream *s = view->first; s != NULL; s = grpc_stream_next(s)) {
        const struct rpc_call *c = consumer_of(s);
        if (c == NULL || v->visitor->consumer == NULL)
            continue;
        info.user = principal_name(v->service, &c->rpc.principal);
        const struct consumer *k = c->rpc.user;
        const struct consumer_info consumer = {.connection = &info,
                                               .queue = k->queue,
                                               .tag = k->claim.worker,
                                               .channel = grpc_stream_id(s),
                                               .prefetch = k->credit.limit,
                                               .requires_ack = true,
                                               .is_active = consumer_is_active(k)};
        v->visitor->consumer(v->visitor->ctx, &consumer);
    }
}

static void visit(void *self, const struct connection_visitor *visitor) {
    const struct rpc_server *s = self;
    grpc_server_each(s->grpc, visit_connection, &(struct visit){s->service, visitor});
}

void rpc_directory_register(struct rpc_server *s) {
    s->directory = (struct connection_directory){.visit = visit, .self = s};
    connections_register(s->service, &s->directory);
}
