#include "servicebus/directory.h"

#include "base/hash.h"

#include <stddef.h>

void sb_directory_add_consumer(struct sb_link *l) {
    hash_table_add(&l->sb->consumers, &l->by_queue, hash64(l->entity.name, 0));
    l->is_consumer = true;
}

void sb_directory_remove_consumer(struct sb_link *l) {
    if (l->is_consumer)
        hash_table_remove(&l->sb->consumers, &l->by_queue);
    l->is_consumer = false;
}

static unsigned count_consumers(void *self, struct span queue) {
    const struct servicebus *sb = self;
    unsigned n = 0;
    for (const struct hash_link *h = hash_table_first(&sb->consumers, hash64(queue, 0)); h != NULL;
         h = hash_table_next(h)) {
        const struct sb_link *l =
            (const void *)((const char *)h - offsetof(struct sb_link, by_queue));
        n += span_equal(l->entity.name, queue);
    }
    return n;
}

static void visit_consumers(const struct sb_connection *c, const struct connection_info *connection,
                            const struct connection_visitor *visitor) {
    for (const struct sb_link *l = LIST_FIRST(&c->links); l != NULL;
         l = LIST_NEXT(l, in_connection)) {
        const struct consumer_info info = {.connection = connection,
                                           .queue = l->entity.name,
                                           .tag = span_str(l->worker_name),
                                           .channel = l->amqp->session->channel,
                                           .prefetch = l->amqp->credit,
                                           .requires_ack = !l->deletes,
                                           .is_active = true};
        if (l->is_consumer)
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
    sb->directory = (struct connection_directory){
        .visit = visit, .count_consumers = count_consumers, .self = sb};
    connections_register(sb->service, &sb->directory);
}

void sb_directory_unregister(struct servicebus *sb) {
    connections_unregister(sb->service, &sb->directory);
    hash_table_release(&sb->consumers);
}
