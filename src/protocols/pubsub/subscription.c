#include "protocols/pubsub/subscription.h"

bool pubsub_subscription_load(struct service *s, struct span queue,
                              struct pubsub_subscription *ret) {
    struct queue_amqp_view amqp;
    if (engine_queue_amqp(s->engine, queue, &amqp) != OK || amqp.exclusive ||
        engine_queue_brief(s->engine, queue, &ret->queue) != OK ||
        ret->queue.effective->archive.is_set)
        return false;
    const struct effective_policy *p = ret->queue.effective;
    memmove(ret->name.bytes, queue.p, queue.n);
    ret->name.n = queue.n;
    ret->ack_deadline_ms = p->base.lease_ms;
    ret->is_ordered = p->base.order != ORDER_NONE;
    ret->is_push = p->is_push;
    ret->has_dead_letter_policy = p->dead_topic.is_set || p->texts.target.n > 0;
    ret->is_exactly_once = p->pubsub.is_exactly_once;
    ret->is_detached = p->pubsub.is_detached;
    ret->retains_acked = p->pubsub.retains_acked;
    return true;
}

bool pubsub_subscription_resolve(struct rpc *c, ProtobufCBinaryData text, enum action action,
                                 struct pubsub_subscription *ret) {
    if (!pubsub_name_parse(c, text, RESOURCE_SUBSCRIPTION, &ret->name))
        return false;
    struct span queue = scoped_span(&ret->name);
    return rpc_authorize(c, action, queue) &&
           (pubsub_subscription_load(c->service, queue, ret) || pubsub_fail_not_found(c, queue));
}
