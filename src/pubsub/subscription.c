#include "pubsub/subscription.h"

static void load_protocol_settings(struct pubsub_subscription *s) {
    struct span stored = s->queue.protocols;
    struct json *all = stored.n > 0 ? json_parse(stored, &(struct json_error){0}) : NULL;
    const struct json *settings = json_get(all, "pubsub");
    s->is_exactly_once = json_get(settings, "exactly_once") != NULL;
    s->is_detached = json_get(settings, "detached") != NULL;
    s->retains_acked = json_get(settings, "retain_acked") != NULL;
    json_free(all);
}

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
    load_protocol_settings(ret);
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
