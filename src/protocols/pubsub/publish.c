#include "protocols/pubsub/data.h"

#include "engine/messages.h"
#include "net/refusals.h"
#include "protocols/pubsub/names.h"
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
        if (r->messages[i]->data.len > payload_max) {
            refusal_note(c->service->loop, SERVER_LIMIT_SIZE, c->peer);
            return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                            "messages[%zu] exceeds this server's payload limit of %zu bytes.", i,
                            payload_max);
        }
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

/* A request is one atomic batch if its copies fit. Otherwise it is stored in parts, one for each loop iteration. */
struct progress {
    size_t published, part_size;
    struct message_new *messages; /* of the current part */
    struct enqueued *results;
};

static enum err publish_part(struct rpc *c, struct span topic, struct progress *p) {
    const Ps__PublishRequest *r = c->request;
    size_t remaining = r->n_messages - p->published;
    struct publish batch = {.topic = topic,
                            .publisher = principal_publisher(c->service, &c->principal),
                            .may_postpone = p->published == 0, /* the first part */
                            .messages = p->messages,
                            .count = remaining < p->part_size ? remaining : p->part_size};
    struct buf storage;
    buf_init(&storage, SIZE_MAX);
    pubsub_messages_to_model(r->messages + p->published, batch.count, &storage, p->messages);
    enum err e;
    while ((e = engine_publish(c->service->engine, c->now, &batch, p->results + p->published)) ==
               ERR_TOO_LARGE &&
           batch.count > 1)
        p->part_size = batch.count /= 2;
    buf_release(&storage);
    if (e == OK)
        p->published += batch.count;
    return e;
}

static void on_cancelled(struct rpc *c) {
    (void)c; /* the stored parts stay */
}

static void resume(struct rpc *c);

static void step(struct rpc *c, struct span topic, struct progress *p) {
    static const struct rpc_hooks hooks = {.cancelled = on_cancelled, .step = resume};
    const Ps__PublishRequest *r = c->request;
    enum err e = publish_part(c, topic, p);
    if (e == ERR_UNCACHED) {
        (void)rpc_postpone(c);
    } else if (e == ERR_QUEUE_FULL) {
        rpc_fail(c, GRPC_RESOURCE_EXHAUSTED, "The subscription %.*s is full. %s published.",
                 RPC_SPAN(resource_id(engine_full_queue(c->service->engine))),
                 p->published == 0 ? "Nothing was" : "Only some of the messages were");
    } else if (e == ERR_TOO_LARGE) {
        rpc_fail(
            c, GRPC_INVALID_ARGUMENT,
            "The copies of messages[%zu] for all subscriptions exceed one log segment or %d "
            "messages, or their rules take too many steps. Publish a smaller message, or raise the server's segment-bytes.",
            p->published, LIMIT_PUBLISH_COPIES);
    } else if (rpc_check(c, e) && p->published == r->n_messages) {
        reply_ids(c, p->results, r->n_messages);
    } else if (e == OK) {
        rpc_defer(c, &hooks, p);
        rpc_continue(c);
    }
}

static void resume(struct rpc *c) {
    const Ps__PublishRequest *r = c->request;
    struct exchange_view topic;
    if (pubsub_topic_resolve(c, r->topic, ACTION_PRODUCE, &topic))
        step(c, topic.name, c->user);
}

void pubsub_publish(struct rpc *c) {
    const Ps__PublishRequest *r = c->request;
    struct exchange_view topic;
    if (!pubsub_topic_resolve(c, r->topic, ACTION_PRODUCE, &topic) || !check_messages(c, r))
        return;
    struct progress *p = c->user; /* not NULL if the request was postponed */
    if (p == NULL) {
        p = c->user = rpc_alloc(c, sizeof *p);
        p->part_size = r->n_messages;
        p->messages = rpc_alloc(c, r->n_messages * sizeof *p->messages);
        p->results = rpc_alloc(c, r->n_messages * sizeof *p->results);
    }
    step(c, topic.name, p);
}
