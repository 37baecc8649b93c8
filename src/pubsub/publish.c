#include "pubsub/data.h"

#include "engine/messages.h"
#include "pubsub/names.h"
#include "wire/pubsub/message.h"

static size_t content_bytes(const Ps__PubsubMessage *m) {
    size_t bytes = m->data.len + m->ordering_key.len;
    for (size_t i = 0; i < m->n_attributes; i++)
        bytes += m->attributes[i]->key.len + m->attributes[i]->value.len;
    return bytes;
}

static bool check_messages(struct rpc *c, const Ps__PublishRequest *r) {
    size_t bytes = 0, payload_max = c->service->limits.payload_bytes_most;
    if (r->n_messages == 0 || r->n_messages > LIMIT_BATCH)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                        "A request must have 1 to %d messages; it has %zu.", LIMIT_BATCH,
                        r->n_messages);
    for (size_t i = 0; i < r->n_messages; i++) {
        const char *error = pubsub_message_check(r->messages[i]);
        if (error != NULL)
            return rpc_fail(c, GRPC_INVALID_ARGUMENT, "messages[%zu] is invalid: %s.", i, error);
        if (r->messages[i]->data.len > payload_max)
            return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                            "messages[%zu] exceeds this server's payload limit of %zu bytes.", i,
                            payload_max);
        bytes += content_bytes(r->messages[i]);
    }
    return bytes <= PUBSUB_REQUEST_BYTES_MAX ||
           rpc_fail(c, GRPC_INVALID_ARGUMENT, "Request payload size exceeds the limit: %d bytes.",
                    PUBSUB_REQUEST_BYTES_MAX);
}

static void reply_ids(struct rpc *c, const struct enqueued *results, size_t count) {
    Ps__PublishResponse response = PS__PUBLISH_RESPONSE__INIT;
    response.n_message_ids = count;
    response.message_ids = rpc_alloc(c, count * sizeof *response.message_ids);
    struct buf id;
    buf_init(&id, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        buf_clear(&id);
        buf_add_u64(&id, results[i].id);
        response.message_ids[i] = rpc_copy(c, buf_span(&id));
    }
    buf_release(&id);
    rpc_reply(c, &response);
}

void pubsub_publish(struct rpc *c) {
    const Ps__PublishRequest *r = c->request;
    struct engine *engine = c->service->engine;
    struct exchange_view topic;
    if (!pubsub_topic_resolve(c, r->topic, ACTION_PRODUCE, &topic) || !check_messages(c, r))
        return;
    struct message_new *messages = rpc_alloc(c, r->n_messages * sizeof *messages);
    struct enqueued *results = rpc_alloc(c, r->n_messages * sizeof *results);
    struct buf storage;
    buf_init(&storage, SIZE_MAX);
    pubsub_messages_to_model(r->messages, r->n_messages, &storage, messages);
    const struct publish batch = {
        .topic = topic.name, .messages = messages, .count = r->n_messages};
    enum err e = engine_publish(engine, c->now, &batch, results);
    buf_release(&storage);
    if (e == ERR_QUEUE_FULL)
        rpc_fail(c, GRPC_RESOURCE_EXHAUSTED,
                 "The subscription %.*s is full. Nothing was published.",
                 RPC_SPAN(resource_id(engine_full_queue(engine))));
    else if (e == ERR_TOO_LARGE)
        rpc_fail(
            c, GRPC_INVALID_ARGUMENT,
            "The copies for all subscriptions exceed one log segment or %d messages. Publish smaller "
            "batches, or raise the server's segment-bytes.",
            LIMIT_PUBLISH_COPIES);
    else if (rpc_check(c, e))
        reply_ids(c, results, r->n_messages);
}
