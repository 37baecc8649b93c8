/* Describes AMQP connections and consumers to the other front ends (service/connections.h). */
#include "protocols/amqp/front.h"

#include "net/conn.h"

static void visit_consumers(const struct channel *c, const struct connection_info *connection,
                            const struct connection_visitor *visitor) {
    for (const struct amqp_consumer *k = c->consumers; k != NULL; k = k->next) {
        const struct consumer_info info = {
            .connection = connection,
            .queue = k->base.queue,
            .tag = k->tag,
            .channel = c->number,
            .prefetch = k->base.credit.limit,
            .priority = k->base.priority,
            .ack_timeout_ms =
                consumers_ack_timeout_ms(c->session->amqp->service->consumers, k->base.queue,
                                         c->session->has_no_ack_timeout),
            .requires_ack = !k->base.is_presettled,
            .is_exclusive = k->base.is_exclusive,
            .is_active = consumer_is_active(&k->base),
        };
        visitor->consumer(visitor->ctx, &info);
    }
}

static void visit(void *self, const struct connection_visitor *visitor) {
    const struct amqp *a = self;
    for (const struct session *s = a->sessions; s != NULL; s = s->next) {
        if (s->phase != OPEN)
            continue;
        const struct connection_info info = {
            .protocol = "AMQP 0-9-1",
            .peer = conn_peer(s->conn),
            .vhost = session_vhost(s),
            .user = span_str(s->user),
            .name = span_str(s->name),
            .client = span_str(s->client),
            .connected_at = s->connected_at,
            .channels = s->channel_count,
            .channel_max = s->channel_max,
            .frame_max = s->frame_max,
            .heartbeat_seconds = s->heartbeat_s,
            .is_tls = conn_is_tls(s->conn),
            .is_blocked = s->no_room != NULL,
        };
        if (visitor->connection != NULL)
            visitor->connection(visitor->ctx, &info);
        for (uint32_t i = 0; visitor->consumer != NULL && i < s->channel_cap; i++) {
            if (s->channels[i] != NULL)
                visit_consumers(s->channels[i], &info, visitor);
        }
    }
}

void directory_register(struct amqp *a) {
    a->directory = (struct connection_directory){.visit = visit, .self = a};
    connections_register(a->service, &a->directory);
}
