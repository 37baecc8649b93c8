#include "protocols/servicebus/directory.h"

static void visit_consumers(const struct sb_connection *c, const struct connection_info *connection,
                            const struct connection_visitor *visitor) {
    for (const struct sb_link *l = LIST_FIRST(&c->links); l != NULL;
         l = LIST_NEXT(l, in_connection)) {
        if (l->consumer.worker == NULL)
            continue;
        const struct consumer_info info = {.connection = connection,
                                           .queue = l->entity.name,
                                           .tag = span_str(l->worker_name),
                                           .channel = l->amqp->session->channel,
                                           .prefetch = l->amqp->credit,
                                           .priority = l->consumer.priority,
                                           .requires_ack = !l->sends_settled,
                                           .is_active = consumer_is_active(&l->consumer)};
        visitor->consumer(visitor->ctx, &info);
    }
}

static void visit(void *self, const struct connection_visitor *visitor) {
    const struct servicebus *sb = self;
    for (const struct sb_connection *c = LIST_FIRST(&sb->connections); c != NULL;
         c = LIST_NEXT(c, in_all)) {
        if (c->amqp.phase != AMQP1_OPENED)
            continue;
        const struct connection_info info = {.protocol = "AMQP 1.0",
                                             .peer = conn_peer(c->conn),
                                             .vhost = span_str("/"),
                                             .user = sb_access_name(sb, &c->access),
                                             .client = span_str(c->client),
                                             .connected_at = c->connected_at,
                                             .channels = c->amqp.session_count,
                                             .channel_max = AMQP1_SESSIONS_MAX,
                                             .frame_max = AMQP1_FRAME_BYTES_MAX,
                                             .heartbeat_seconds =
                                                 c->amqp.peer_idle_timeout_ms / 1000,
                                             .is_tls = conn_is_tls(c->conn)};
        if (visitor->connection != NULL)
            visitor->connection(visitor->ctx, &info);
        if (visitor->consumer != NULL)
            visit_consumers(c, &info, visitor);
    }
}

void sb_directory_register(struct servicebus *sb) {
    sb->directory = (struct connection_directory){.visit = visit, .self = sb};
    connections_register(sb->service, &sb->directory);
}

void sb_directory_unregister(struct servicebus *sb) {
    connections_unregister(sb->service, &sb->directory);
}
