#include "protocols/pubsub/deliveries.h"

#include "base/mem.h"
#include "service/receipt.h"
#include "wire/pubsub/message.h"

#include <stdlib.h>

struct received {
    Ps__ReceivedMessage wire;
    struct pubsub_message message;
    uint8_t ack_id[RECEIPT_BYTES_MAX];
};

enum err deliveries_prepare(struct service *service, struct consumer *c,
                            struct pubsub_subscription *ret) {
    if (!pubsub_subscription_load(service, c->queue, ret))
        return ERR_NO_QUEUE;
    c->claim.is_one_per_key = ret->is_exactly_once;
    return deliveries_refusal(ret);
}

void deliveries_fail(struct rpc *call, struct span queue, enum err why) {
    if (why == ERR_NO_QUEUE)
        pubsub_fail_not_found(call, queue);
    else if (why == ERR_REFUSED)
        rpc_fail(call, GRPC_FAILED_PRECONDITION, "The subscription is detached from its topic.");
    else if (why == ERR_PUSH_QUEUE)
        rpc_fail(call, GRPC_FAILED_PRECONDITION,
                 "This method is not supported for a push subscription.");
    else if (why == ERR_IN_USE)
        rpc_fail(call, GRPC_FAILED_PRECONDITION, "The subscription has an exclusive consumer.");
    else
        rpc_check(call, why);
}

/* False if the message has become unreadable. */
static bool received_init(struct received *r, struct service *service,
                          const struct pubsub_subscription *s, uint64_t id, struct buf *scratch) {
    struct message_view view;
    if (engine_message(service->engine, scoped_span(&s->name), id, &view) != OK)
        return false;
    pubsub_message_init(&r->message, &view, service->pubsub_project);
    buf_clear(scratch);
    receipt_write(id, view.deliveries, view.lease_origin, scratch);
    ps__received_message__init(&r->wire);
    r->wire.ack_id = pb_bytes(span_of(memcpy(r->ack_id, scratch->p, scratch->n), scratch->n));
    r->wire.message = &r->message.wire;
    r->wire.delivery_attempt = s->has_dead_letter_policy ? r->message.delivery_attempt : 0;
    return true;
}

void deliveries_init(struct deliveries *d, struct service *service,
                     const struct pubsub_subscription *s, const uint64_t *ids, size_t count) {
    *d = (struct deliveries){0};
    if (count == 0)
        return;
    d->items = mem_grow(NULL, count * sizeof *d->items);
    d->messages = mem_grow(NULL, count * sizeof(Ps__ReceivedMessage *));
    struct buf scratch;
    buf_init(&scratch, RECEIPT_BYTES_MAX);
    for (size_t i = 0; i < count; i++) {
        struct received *r = &d->items[d->count];
        if (received_init(r, service, s, ids[i], &scratch))
            d->messages[d->count++] = &r->wire;
        else
            consumers_withdraw(service->consumers, scoped_span(&s->name), ids[i]);
    }
    buf_release(&scratch);
}

void deliveries_release(struct deliveries *d) {
    for (size_t i = 0; i < d->count; i++)
        pubsub_message_release(&d->items[i].message);
    free(d->items);
    free(d->messages);
}
