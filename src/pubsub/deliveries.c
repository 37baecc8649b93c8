#include "pubsub/deliveries.h"

#include "base/mem.h"
#include "service/receipt.h"
#include "wire/pubsub/message.h"

#include <assert.h>
#include <stdlib.h>

/* Clients drop a response over 4 MiB. The rest is a margin for ack ids and dead-letter attributes. */
#define RECORD_BYTES_MAX ((size_t)2 * 1024 * 1024)
#define ACK_ID_BYTES_MAX 48

struct received {
    Ps__ReceivedMessage wire;
    struct pubsub_message message;
    uint8_t ack_id[ACK_ID_BYTES_MAX];
};

void deliveries_refuse(struct rpc *c, const struct pubsub_subscription *s) {
    rpc_fail(c, GRPC_FAILED_PRECONDITION, "%s",
             s->is_detached ? "The subscription is detached from its topic."
                            : "This method is not supported for a push subscription.");
}

static void received_init(struct received *r, struct service *service,
                          const struct pubsub_subscription *s, uint64_t id, struct buf *scratch) {
    struct message_view view;
    enum err e = engine_message(service->engine, scoped_span(&s->name), id, &view);
    assert(e == OK); /* it was just claimed */
    pubsub_message_init(&r->message, &view, service->pubsub_project);
    buf_clear(scratch);
    receipt_write(id, view.deliveries, view.generation, scratch);
    ps__received_message__init(&r->wire);
    r->wire.ack_id = pb_bytes(span_of(memcpy(r->ack_id, scratch->p, scratch->n), scratch->n));
    r->wire.message = &r->message.wire;
    r->wire.delivery_attempt = s->has_dead_letter_policy ? r->message.delivery_attempt : 0;
}

enum err deliveries_claim(struct service *service, const struct pubsub_subscription *s,
                          struct claim claim, struct deliveries *ret) {
    uint64_t ids[LIMIT_BATCH];
    size_t count;
    *ret = (struct deliveries){0};
    claim.record_bytes_max = RECORD_BYTES_MAX;
    claim.is_one_per_key = s->is_exactly_once;
    enum err e = engine_claim(service->engine, service_now(service), scoped_span(&s->name), &claim,
                              ids, &count);
    if (e != OK || count == 0)
        return e;
    ret->count = count;
    ret->items = mem_grow(NULL, count * sizeof *ret->items);
    ret->messages = mem_grow(NULL, count * sizeof(Ps__ReceivedMessage *));
    struct buf scratch;
    buf_init(&scratch, ACK_ID_BYTES_MAX);
    for (size_t i = 0; i < count; i++) {
        received_init(&ret->items[i], service, s, ids[i], &scratch);
        ret->messages[i] = &ret->items[i].wire;
        ret->bytes += ret->items[i].message.wire.data.len;
    }
    buf_release(&scratch);
    return OK;
}

void deliveries_release(struct deliveries *d) {
    for (size_t i = 0; i < d->count; i++)
        pubsub_message_release(&d->items[i].message);
    free(d->items);
    free(d->messages);
}

bool deliveries_reload(struct service *service, struct span queue, const struct subscriber *waiter,
                       struct pubsub_subscription *ret) {
    return engine_watched(service->engine, queue) == subscriber_queue(waiter) &&
           pubsub_subscription_load(service, queue, ret);
}
