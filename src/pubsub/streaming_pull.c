/* StreamingPull. The streams of one subscription form a group, which shares its messages among them.
 *
 * P1 A lease depends only on time. It outlasts its stream, and any call may settle it.
 * P2 A stream that may have room is in its group's `ready` list. It leaves when it is found full or not
 *    writable, and returns when one of its leases ends or it becomes writable.
 * P3 A group that may have something to deliver is in the `due` list. A group has at least one stream. */
#include "pubsub/data.h"

#include "base/mem.h"
#include "pubsub/acknowledge.h"
#include "pubsub/deliveries.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

enum { DEADLINE_SECONDS_MIN = 10, DEADLINE_SECONDS_MAX = 600 };
/* The work of one loop iteration, in bytes of payload. A message counts for MESSAGE_COST more. */
enum { TURN_BUDGET = 4 * 1024 * 1024, MESSAGE_COST = 1024 };

struct pull_stream {
    struct rpc *call;
    struct stream_group *group;
    TAILQ_ENTRY(pull_stream) in_all, in_ready;
    bool is_ready;
    const struct worker *worker; /* counts its outstanding messages */
    uint64_t messages_max, bytes_max;
    int64_t deadline_ms;
    bool answers_keepalives;
    bool holds_isolated; /* its outstanding message may be poison, and must stay the only one */
};

struct stream_group {
    struct subscriber subscriber; /* first */
    struct pull_streams *owner;
    TAILQ_HEAD(stream_list, pull_stream) all, ready;
    size_t ready_count;
    TAILQ_ENTRY(stream_group) in_due;
    bool is_due;
    struct scoped_name name;
};

struct pull_streams {
    struct service *service;
    TAILQ_HEAD(group_list, stream_group) due;
    size_t due_count;
    bool is_busy; /* false if the due groups only wait for disk space */
};

/* -- lists ----------------------------------------------------------------------------------- */

static void group_set_due(struct stream_group *g, bool is_due) {
    struct pull_streams *all = g->owner;
    if (is_due && !g->is_due) {
        TAILQ_INSERT_TAIL(&all->due, g, in_due);
        all->due_count++;
    } else if (!is_due && g->is_due) {
        TAILQ_REMOVE(&all->due, g, in_due);
        all->due_count--;
    }
    g->is_due = is_due;
}

static void group_wake(struct stream_group *g) {
    group_set_due(g, true);
    g->owner->is_busy = true;
}

static void stream_set_ready(struct pull_stream *s, bool is_ready) {
    struct stream_group *g = s->group;
    if (is_ready && !s->is_ready) {
        TAILQ_INSERT_TAIL(&g->ready, s, in_ready);
        g->ready_count++;
    } else if (!is_ready && s->is_ready) {
        TAILQ_REMOVE(&g->ready, s, in_ready);
        g->ready_count--;
    }
    s->is_ready = is_ready;
}

static void stream_wake(void *stream) {
    struct pull_stream *s = stream;
    if (s->is_ready)
        return;
    stream_set_ready(s, true);
    group_wake(s->group);
}

/* Frees the group with its last stream. */
static void stream_free(struct pull_stream *s) {
    struct stream_group *g = s->group;
    struct service *service = g->owner->service;
    stream_set_ready(s, false);
    TAILQ_REMOVE(&g->all, s, in_all);
    workers_leave(&service->workers, s->worker->number);
    free(s);
    if (!TAILQ_EMPTY(&g->all))
        return;
    group_set_due(g, false);
    subscribers_remove(&service->subscribers, &g->subscriber);
    free(g);
}

/* -- delivery -------------------------------------------------------------------------------- */

/* Clients take missing properties for "off", so every response has them. */
static void stream_send(const struct pull_stream *s, const struct pubsub_subscription *subscription,
                        Ps__StreamingPullResponse response) {
    Ps__SubscriptionProperties properties = PS__SUBSCRIPTION_PROPERTIES__INIT;
    properties.exactly_once_delivery_enabled = subscription->is_exactly_once;
    properties.message_ordering_enabled = subscription->is_ordered;
    response.subscription_properties = &properties;
    rpc_send(s->call, &response);
}

static bool stream_has_room(const struct pull_stream *s) {
    const struct worker *w = s->worker;
    return w->in_hand < s->messages_max && w->bytes_in_hand < s->bytes_max &&
           !(s->holds_isolated && w->in_hand > 0) && rpc_is_writable(s->call);
}

enum offer { OFFER_TAKEN, OFFER_DECLINED, OFFER_EMPTY, OFFER_FAILED };

/* Sends at most `share` messages to the first ready stream, and subtracts their cost from the budget. */
static enum offer offer(struct stream_group *g, const struct pubsub_subscription *subscription,
                        uint64_t share, int64_t *budget) {
    struct pull_stream *s = TAILQ_FIRST(&g->ready);
    const struct worker *w = s->worker;
    if (!stream_has_room(s)) {
        stream_set_ready(s, false);
        return OFFER_DECLINED;
    }
    bool is_isolated = false;
    const struct claim claim = {.count = MIN(MIN(share, LIMIT_BATCH), s->messages_max - w->in_hand),
                                .bytes_max = s->bytes_max - w->bytes_in_hand,
                                .lease_ms = s->deadline_ms,
                                .worker = w->who.name,
                                .holder = w->number,
                                .is_busy = w->in_hand > 0,
                                .ret_alone = &is_isolated};
    struct deliveries d;
    if (deliveries_claim(g->owner->service, subscription, claim, &d) != OK)
        return OFFER_FAILED;
    if (d.count == 0 && !is_isolated)
        return OFFER_EMPTY;
    stream_set_ready(s, false);
    if (d.count == 0)
        return OFFER_DECLINED;
    Ps__StreamingPullResponse response = PS__STREAMING_PULL_RESPONSE__INIT;
    response.n_received_messages = d.count;
    response.received_messages = d.messages;
    stream_send(s, subscription, response);
    *budget -= (int64_t)(d.bytes + d.count * MESSAGE_COST);
    deliveries_release(&d);
    s->holds_isolated = is_isolated;
    stream_set_ready(s, true); /* behind the others */
    return OFFER_TAKEN;
}

/* If the subscription no longer allows streams, ends them, which frees the group, and returns false. */
static bool group_load(struct stream_group *g, struct pubsub_subscription *ret) {
    bool exists = deliveries_reload(g->owner->service, scoped_span(&g->name), &g->subscriber, ret);
    if (exists && deliveries_are_allowed(ret))
        return true;
    for (struct pull_stream *s = TAILQ_FIRST(&g->all), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_all);
        if (exists)
            deliveries_refuse(s->call, ret);
        else
            pubsub_fail_not_found(s->call, scoped_span(&g->name));
        stream_free(s);
    }
    return false;
}

/* Offers each ready stream an equal share, once. */
static void group_serve(struct stream_group *g, int64_t *budget) {
    struct pubsub_subscription subscription;
    group_set_due(g, false);
    if (!group_load(g, &subscription) || g->ready_count == 0)
        return;
    uint64_t backlog = subscription.queue.ready + subscription.queue.held;
    uint64_t share = MAX((backlog + g->ready_count - 1) / g->ready_count, 1);
    for (size_t left = g->ready_count; left > 0 && *budget > 0; left--) {
        enum offer result = offer(g, &subscription, share, budget);
        if (result == OFFER_FAILED)
            group_set_due(g, true); /* retried in a later iteration, without forcing one */
        if (result == OFFER_FAILED || result == OFFER_EMPTY)
            return;
    }
    if (g->ready_count > 0)
        group_wake(g);
}

/* Delivery normally waits for the end of the iteration, which makes larger responses. While pulls wait too,
 * the group takes its turn at once. */
static bool on_queue_ready(struct subscriber *subscriber, bool is_shared) {
    struct stream_group *g = (struct stream_group *)subscriber;
    struct pubsub_subscription subscription;
    group_wake(g);
    if (!is_shared || !group_load(g, &subscription))
        return false;
    int64_t budget = 0;
    enum offer result = OFFER_DECLINED;
    while (result == OFFER_DECLINED && g->ready_count > 0)
        result = offer(g, &subscription, 1, &budget);
    return result == OFFER_TAKEN;
}

void pull_streams_serve(struct pull_streams *all) {
    int64_t budget = TURN_BUDGET;
    all->is_busy = false;
    for (size_t left = all->due_count; left > 0 && budget > 0 && !TAILQ_EMPTY(&all->due); left--)
        group_serve(TAILQ_FIRST(&all->due), &budget);
    all->is_busy |= budget <= 0;
}

bool pull_streams_are_busy(const struct pull_streams *all) {
    return all->is_busy;
}

void pubsub_consumers_refresh(struct pubsub *p, struct span queue) {
    const struct queue *watched = engine_watched(p->service->engine, queue);
    if (watched != NULL)
        subscribers_serve(&p->service->subscribers, watched);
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

/* Applies the request's deadline and ack ids. False: the call has ended. */
static bool apply_request(struct pull_stream *s, const struct pubsub_subscription *subscription,
                          bool must_answer) {
    const Ps__StreamingPullRequest *r = s->call->request;
    const struct ack_request acks = {.ids = r->ack_ids, .count = r->n_ack_ids};
    const struct ack_request changes = {.ids = r->modify_deadline_ack_ids,
                                        .count = r->n_modify_deadline_ack_ids,
                                        .deadlines = r->modify_deadline_seconds};
    struct ack_outcome acked, changed;
    if (r->stream_ack_deadline_seconds != 0)
        s->deadline_ms = r->stream_ack_deadline_seconds * INT64_C(1000);
    if (!acks_apply(s->call, subscription, &acks, &acked) ||
        !acks_apply(s->call, subscription, &changes, &changed))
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
        stream_send(s, subscription, response);
    return true;
}

static void on_request(struct rpc *c) {
    struct pull_stream *s = c->user;
    struct pubsub_subscription subscription;
    if (group_load(s->group, &subscription) &&
        !(check_request(c, false) && apply_request(s, &subscription, s->answers_keepalives)))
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
    stream_wake(c->user);
}

/* -- opening --------------------------------------------------------------------------------- */

static struct stream_group *group_find(struct service *s, struct span queue) {
    const struct queue *watched = engine_watched(s->engine, queue);
    return watched != NULL
               ? (struct stream_group *)subscribers_find(&s->subscribers, watched, on_queue_ready)
               : NULL;
}

unsigned pull_streams_count(struct service *service, struct span queue) {
    const struct stream_group *g = group_find(service, queue);
    unsigned count = 0;
    for (const struct pull_stream *s = g != NULL ? TAILQ_FIRST(&g->all) : NULL; s != NULL;
         s = TAILQ_NEXT(s, in_all))
        count++;
    return count;
}

/* Finds or creates it. NULL: the call has ended. */
static struct stream_group *group_for(struct rpc *c, const struct scoped_name *name) {
    struct subscribers *subscribers = &c->service->subscribers;
    struct stream_group *g = group_find(c->service, scoped_span(name));
    if (g != NULL)
        return g;
    g = mem_alloc(sizeof *g);
    g->subscriber = (struct subscriber){.take = on_queue_ready, .is_group = true};
    g->owner = c->pubsub->streams;
    g->name = *name;
    TAILQ_INIT(&g->all);
    TAILQ_INIT(&g->ready);
    if (rpc_check(c, subscribers_add(subscribers, c->now, scoped_span(name), &g->subscriber)))
        return g;
    free(g);
    return NULL;
}

static uint64_t limit_of(int64_t requested) {
    return requested > 0 ? (uint64_t)requested : UINT64_MAX;
}

/* NULL: the call has ended. */
static struct pull_stream *stream_new(struct rpc *c, const struct scoped_name *name) {
    const Ps__StreamingPullRequest *r = c->request;
    struct workers *workers = &c->service->workers;
    const struct worker_who who = {.protocol = "pubsub",
                                   .queue = scoped_span(name),
                                   .name = span_cut_utf8(pb_span(r->client_id), LIMIT_WORKER),
                                   .address = span_str(c->peer)};
    uint32_t worker = workers_join(workers, c->now, &who);
    if (worker == 0) {
        rpc_fail(c, GRPC_RESOURCE_EXHAUSTED, "The server has reached its limit of %d consumers.",
                 LIMIT_WORKERS);
        return NULL;
    }
    struct stream_group *g = group_for(c, name);
    if (g == NULL) {
        workers_leave(workers, worker);
        return NULL;
    }
    struct pull_stream *s = mem_alloc(sizeof *s);
    s->call = c;
    s->group = g;
    s->worker = workers_follow(workers, worker, stream_wake, s);
    s->messages_max = limit_of(r->max_outstanding_messages);
    s->bytes_max = limit_of(r->max_outstanding_bytes);
    s->answers_keepalives = r->protocol_version >= 1;
    TAILQ_INSERT_TAIL(&g->all, s, in_all);
    return s;
}

void pubsub_streaming_pull(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = on_cancelled,
                                           .request = on_request,
                                           .half_closed = on_half_closed,
                                           .writable = on_writable};
    const Ps__StreamingPullRequest *r = c->request;
    struct pubsub_subscription subscription;
    if (!pubsub_subscription_resolve(c, r->subscription, ACTION_CONSUME, &subscription) ||
        !check_request(c, true))
        return;
    if (!deliveries_are_allowed(&subscription)) {
        deliveries_refuse(c, &subscription);
        return;
    }
    struct pull_stream *s = stream_new(c, &subscription.name);
    if (s == NULL)
        return;
    rpc_defer(c, &hooks, s);
    if (!apply_request(s, &subscription, false)) {
        stream_free(s);
        return;
    }
    uint32_t prefetch = s->messages_max <= UINT32_MAX ? (uint32_t)s->messages_max : 0;
    rpc_set_consumer(c, s->worker->who.queue, s->worker->who.name, prefetch);
    stream_wake(s);
}

struct pull_streams *pull_streams_new(struct service *s) {
    struct pull_streams *all = mem_alloc(sizeof *all);
    all->service = s;
    TAILQ_INIT(&all->due);
    return all;
}

void pull_streams_free(struct pull_streams *all) {
    free(all);
}
