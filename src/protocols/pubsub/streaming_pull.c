/* StreamingPull. A lease outlasts its stream, and any call may settle it. */
#include "protocols/pubsub/data.h"

#include "base/mem.h"
#include "net/refusals.h"
#include "protocols/pubsub/acknowledge.h"
#include "protocols/pubsub/deliveries.h"

#include <stdlib.h>

enum { DEADLINE_SECONDS_MIN = 10, DEADLINE_SECONDS_MAX = 600 };

struct pull_stream {
    struct consumer consumer; /* first, also for directory.c */
    struct rpc *call;
    struct pubsub_subscription subscription; /* as of the last request or offer */
    bool answers_keepalives;
};

static void stream_free(struct pull_stream *s) {
    consumer_detach(&s->consumer);
    free(s);
}

/* -- delivery -------------------------------------------------------------------------------- */

/* Clients take missing properties for "off", so every response has them. */
static void stream_send(const struct pull_stream *s, Ps__StreamingPullResponse response) {
    Ps__SubscriptionProperties properties = PS__SUBSCRIPTION_PROPERTIES__INIT;
    properties.exactly_once_delivery_enabled = s->subscription.is_exactly_once;
    properties.message_ordering_enabled = s->subscription.is_ordered;
    response.subscription_properties = &properties;
    rpc_send(s->call, &response);
}

static struct room on_room(struct consumer *c, bool is_urgent) {
    (void)is_urgent;
    struct pull_stream *s = (struct pull_stream *)c;
    return (struct room){.messages = rpc_is_writable(s->call) ? LIMIT_BATCH : 0,
                         .bytes = SIZE_MAX,
                         .refusal = deliveries_prepare(s->call->service, c, &s->subscription)};
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    const struct pull_stream *s = (struct pull_stream *)c;
    struct deliveries d;
    deliveries_init(&d, s->call->service, &s->subscription, ids, n);
    Ps__StreamingPullResponse response = PS__STREAMING_PULL_RESPONSE__INIT;
    response.n_received_messages = d.count;
    response.received_messages = d.messages;
    stream_send(s, response);
    deliveries_release(&d);
}

static void on_ended(struct consumer *c, enum err why) {
    struct pull_stream *s = (struct pull_stream *)c;
    deliveries_fail(s->call, c->queue, why);
    free(s);
}

/* -- requests -------------------------------------------------------------------------------- */

static bool check_request(struct rpc *c, bool is_first) {
    const Ps__StreamingPullRequest *r = c->request;
    int32_t seconds = r->stream_ack_deadline_seconds;
    if ((is_first || seconds != 0) &&
        (seconds < DEADLINE_SECONDS_MIN || seconds > DEADLINE_SECONDS_MAX))
        return rpc_fail(c, GRPC_INVALID_ARGUMENT, "stream_ack_deadline_seconds must be %d to %d.",
                        DEADLINE_SECONDS_MIN, DEADLINE_SECONDS_MAX);
    if (!is_first && r->subscription.len > 0)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                        "Only the first request of a stream may name the subscription.");
    return r->n_modify_deadline_seconds == r->n_modify_deadline_ack_ids ||
           rpc_fail(
               c, GRPC_INVALID_ARGUMENT,
               "modify_deadline_seconds and modify_deadline_ack_ids must have the same length.");
}

static struct ack_request acks_of(const Ps__StreamingPullRequest *r) {
    return (struct ack_request){.ids = r->ack_ids, .count = r->n_ack_ids};
}

static struct ack_request changes_of(const Ps__StreamingPullRequest *r) {
    return (struct ack_request){.ids = r->modify_deadline_ack_ids,
                                .count = r->n_modify_deadline_ack_ids,
                                .deadlines = r->modify_deadline_seconds};
}

/* False: the request was postponed. */
static bool prefetch_request(struct rpc *c) {
    const struct ack_request acks = acks_of(c->request), changes = changes_of(c->request);
    return acks_prefetch(c, &acks, 0) && acks_prefetch(c, &changes, acks.count);
}

/* Applies the request's deadline and ack ids. False: the call has ended. */
static bool apply_request(struct pull_stream *s, bool must_answer) {
    const Ps__StreamingPullRequest *r = s->call->request;
    const struct ack_request acks = acks_of(r), changes = changes_of(r);
    struct ack_outcome acked, changed;
    if (r->stream_ack_deadline_seconds != 0)
        s->consumer.claim.lease_ms = r->stream_ack_deadline_seconds * INT64_C(1000);
    if (!acks_apply(s->call, &s->subscription, &acks, &acked) ||
        !acks_apply(s->call, &s->subscription, &changes, &changed))
        return false;

    Ps__AcknowledgeConfirmation ack = PS__ACKNOWLEDGE_CONFIRMATION__INIT;
    ack.ack_ids = acked.done;
    ack.n_ack_ids = acked.done_count;
    ack.invalid_ack_ids = acked.invalid;
    ack.n_invalid_ack_ids = acked.invalid_count;
    Ps__ModifyAckDeadlineConfirmation change = PS__MODIFY_ACK_DEADLINE_CONFIRMATION__INIT;
    change.ack_ids = changed.done;
    change.n_ack_ids = changed.done_count;
    change.invalid_ack_ids = changed.invalid;
    change.n_invalid_ack_ids = changed.invalid_count;
    Ps__StreamingPullResponse response = PS__STREAMING_PULL_RESPONSE__INIT;
    response.acknowledge_confirmation = acked.done != NULL ? &ack : NULL;
    response.modify_ack_deadline_confirmation = changed.done != NULL ? &change : NULL;
    if (must_answer || acked.done != NULL || changed.done != NULL)
        stream_send(s, response);
    return true;
}

static void on_request(struct rpc *c) {
    struct pull_stream *s = c->user;
    enum err refusal = deliveries_prepare(c->service, &s->consumer, &s->subscription);
    if (refusal != OK)
        consumer_end(&s->consumer, refusal);
    else if (!check_request(c, false) ||
             (prefetch_request(c) && !apply_request(s, s->answers_keepalives)))
        stream_free(s);
}

static void on_half_closed(struct rpc *c) {
    rpc_reply(c, NULL);
    stream_free(c->user);
}

static void on_cancelled(struct rpc *c) {
    stream_free(c->user);
}

static void on_writable(struct rpc *c) {
    consumer_wake(c->user);
}

/* -- opening --------------------------------------------------------------------------------- */

/* NULL: the call has ended. */
static struct pull_stream *stream_new(struct rpc *c,
                                      const struct pubsub_subscription *subscription) {
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended};
    const Ps__StreamingPullRequest *r = c->request;
    const struct worker_who who = {.protocol = "pubsub",
                                   .queue = scoped_span(&subscription->name),
                                   .name = span_cut_utf8(pb_span(r->client_id), LIMIT_WORKER),
                                   .address = span_str(c->peer)};
    struct pull_stream *s = mem_alloc(sizeof *s);
    s->call = c;
    s->subscription = *subscription;
    s->answers_keepalives = r->protocol_version >= 1;
    s->consumer.ops = &ops;
    s->consumer.keeps_unread = true;
    s->consumer.account = rpc_delivery_account(c);
    s->consumer.claim.record_bytes_max = DELIVERIES_RECORD_BYTES_MAX;
    if (r->max_outstanding_messages > 0 && r->max_outstanding_messages <= UINT32_MAX)
        s->consumer.credit.limit = (uint32_t)r->max_outstanding_messages;
    if (r->max_outstanding_bytes > 0)
        s->consumer.bytes_max = (uint64_t)r->max_outstanding_bytes;
    enum err e = deliveries_refusal(subscription);
    if (e == OK)
        e = consumer_attach(c->service->consumers, &s->consumer, who.queue, &who);
    if (s->consumer.worker != NULL) {
        s->consumer.claim.worker = s->consumer.worker->who.name;
        return s;
    }
    if (e != OK) {
        deliveries_fail(c, who.queue, e);
    } else {
        refusal_note(c->service->loop, SERVER_LIMIT_CONSUMERS, c->peer);
        rpc_fail(c, GRPC_RESOURCE_EXHAUSTED, "The server has reached its limit of %d consumers.",
                 LIMIT_WORKERS);
    }
    stream_free(s);
    return NULL;
}

void pubsub_streaming_pull(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = on_cancelled,
                                           .request = on_request,
                                           .half_closed = on_half_closed,
                                           .writable = on_writable};
    const Ps__StreamingPullRequest *r = c->request;
    struct pubsub_subscription subscription;
    if (!pubsub_subscription_resolve(c, r->subscription, ACTION_CONSUME, &subscription) ||
        !check_request(c, true) || !prefetch_request(c))
        return;
    struct pull_stream *s = stream_new(c, &subscription);
    if (s == NULL)
        return;
    rpc_defer(c, &hooks, s);
    if (!apply_request(s, false))
        stream_free(s);
}
