/* RabbitMQ also confirms a message that reached no queue, so it counts as sent only if it was confirmed and not returned.
 * A return precedes its confirmation. All messages of a round are for one queue, so a return applies to every message that
 * is not yet confirmed. */
#include "sources/rabbitmq/writer.h"

#include "base/mem.h"
#include "sources/rabbitmq/destination.h"
#include "sources/rabbitmq/evidence.h"
#include "sources/rabbitmq/limits.h"
#include "sources/rabbitmq/topology.h"

#include "wire/amqp/content.h"

#include <stdio.h>
#include <stdlib.h>

enum { CHANNEL = RABBIT_FIRST_CHANNEL, ROUND_MAX = 512, ROUND_BYTES = 1024 * 1024 };

struct publication {
    struct source_delivery *delivery;
    bool is_settled, is_rejected;
};

struct writer {
    struct rabbit_router router;
    struct rabbit_client *client;
    bool has_channel;
    uint64_t published; /* on the channel, before those in flight */
    struct rabbit_route routes[ROUND_MAX];
    struct publication in_flight[ROUND_MAX];
    size_t count, unconfirmed;
    struct rabbit_topology topology; /* loaded on demand, while a round is written */
    bool has_return;                 /* from the broker, in this round */
    uint16_t close_code; /* with which the broker closed the channel in this round, or 0 */
};

static void refuse(struct source_delivery *d, const char *error) {
    source_delivery_settle(d, SOURCE_REFUSED, span_str(error));
}

/* True if the letter gets the queue's name as a new routing key, and may expire there. RabbitMQ then drops it, unless that
 * key has a dead-letter route. */
static bool may_be_lost_at_expiry(struct writer *w, const struct source_delivery *d,
                                  const struct rabbit_route *route) {
    if (d->is_return || (route->path != RABBIT_NEW_KEY && route->path != RABBIT_BY_NAME))
        return false;
    const struct span old_key = rabbit_message_expiry_key(&d->record, d->topic);
    const bool has_expired = old_key.p != NULL && !span_equal(old_key, d->topic);
    const bool is_diverted =
        route->path == RABBIT_NEW_KEY && !span_equal(d->record.origin.topic, d->topic);
    if (!has_expired && !is_diverted)
        return false;
    struct rabbit_settings s;
    if (!rabbit_topology_load(&w->topology, w->client) ||
        !rabbit_topology_settings(&w->topology, d->topic, &s))
        return has_expired;
    const bool has_ttl = s.ttl_ms >= 0 || rabbit_message_ttl_ms(&d->record) >= 0;
    return (has_expired || (has_ttl && s.dead_letter_exchange.p != NULL)) &&
           s.dead_letter_key.p == NULL &&
           !rabbit_topology_trace(&w->topology, d->topic, d->topic).is_collected;
}

static void write_message(struct writer *w, struct source_delivery *d,
                          const struct rabbit_route *route) {
    struct rabbit_client *c = w->client;
    if (route->path == RABBIT_NO_QUEUE || d->topic.n > RABBIT_NAME_MAX) {
        refuse(d, "the queue does not exist");
        return;
    }
    if (may_be_lost_at_expiry(w, d, route)) {
        refuse(
            d,
            "the message may expire in this queue, and could be lost there with another routing key; "
            "choose the work queue as the topic, or permit the exchange " RABBIT_EXCHANGE_PREFIX
            "QUEUE");
        return;
    }
    char name[RABBIT_NAME_MAX + 1];
    amqp_basic_publish_t method = {
        .routing_key = method_bytes(route->path == RABBIT_NEW_KEY ? d->topic : route->key),
        .mandatory = true};
    if (route->path == RABBIT_BY_EXCHANGE)
        method.exchange = method_bytes(rabbit_exchange_name(d->topic, name));
    const size_t start = c->out.n;
    method_write(&c->out, CHANNEL, AMQP_BASIC_PUBLISH_METHOD, &method);
    const size_t header = frame_begin(&c->out, FRAME_HEADER, CHANNEL);
    rabbit_message_write(d, c->url.user, route->path == RABBIT_BY_BCC, &c->out);
    frame_end(&c->out, header);
    if (c->out.n - header > c->frame_max) {
        c->out.n = start;
        refuse(d, "the headers exceed the broker's frame size");
        return;
    }
    content_write_body(&c->out, CHANNEL, d->record.value, c->frame_max);
    source_delivery_settle(d, SOURCE_RETRY, span_str("the broker has not confirmed the message"));
    w->in_flight[w->count++] = (struct publication){.delivery = d};
    w->unconfirmed++;
}

static void confirm(struct writer *w, uint64_t tag, bool is_multiple, bool is_accepted) {
    for (size_t i = 0; i < w->count; i++) {
        struct publication *p = &w->in_flight[i];
        struct source_delivery *d = p->delivery;
        const uint64_t own_tag = w->published + i + 1;
        if (p->is_settled || !(own_tag == tag || (is_multiple && own_tag < tag)))
            continue;
        p->is_settled = true;
        w->unconfirmed--;
        if (!is_accepted) {
            p->is_rejected = true;
            snprintf(d->result, sizeof d->result,
                     "the queue %.*s rejected the message; it may be full", (int)d->topic.n,
                     d->topic.p);
        } else if (w->has_return) {
            refuse(d, "the queue does not exist");
        } else {
            source_delivery_settle(d, SOURCE_SENT, (struct span){0});
            d->retry_ms = rabbit_message_retry_ms(&d->record, d->topic);
        }
    }
}

/* Returns when all messages are confirmed or the broker has closed the channel. */
static bool await_confirms(struct writer *w) {
    while (w->unconfirmed > 0 && w->has_channel) {
        struct rabbit_event e;
        if (!rabbit_await(w->client, &e))
            return false;
        if (e.method.id == AMQP_BASIC_ACK_METHOD) {
            const amqp_basic_ack_t *ack = e.method.decoded;
            confirm(w, ack->delivery_tag, ack->multiple, true);
        } else if (e.method.id == AMQP_BASIC_NACK_METHOD) {
            const amqp_basic_nack_t *nack = e.method.decoded;
            confirm(w, nack->delivery_tag, nack->multiple, false);
        } else if (e.method.id == AMQP_BASIC_RETURN_METHOD) {
            w->has_return = true;
        } else if (e.method.id == AMQP_CHANNEL_CLOSE_METHOD) {
            const amqp_channel_close_t *close = e.method.decoded;
            w->close_code = close->reply_code;
            w->has_channel = false;
        }
    }
    w->published += w->count;
    return true;
}

/* A channel error does not identify its message. A missing permission applies to all of them, and a missing exchange is
 * declared again in the next round. */
static void settle_after_close(struct writer *w) {
    const bool is_final = w->close_code == CODE_ACCESS_REFUSED ||
                          (w->close_code != 0 && w->close_code != CODE_NOT_FOUND && w->count == 1);
    for (size_t i = 0; i < w->count; i++)
        if (!w->in_flight[i].is_settled)
            source_delivery_settle(w->in_flight[i].delivery,
                                   is_final ? SOURCE_REFUSED : SOURCE_RETRY,
                                   span_str(w->client->context->error));
}

static bool publish(struct writer *w, struct source_delivery *d, const struct rabbit_route *routes,
                    size_t count) {
    struct rabbit_client *c = w->client;
    if (!w->has_channel) {
        method_write(&c->out, CHANNEL, AMQP_CHANNEL_OPEN_METHOD, &(amqp_channel_open_t){0});
        method_write(&c->out, CHANNEL, AMQP_CONFIRM_SELECT_METHOD,
                     &(amqp_confirm_select_t){.nowait = true});
        w->has_channel = true;
        w->published = 0;
    }
    w->count = w->unconfirmed = w->close_code = 0;
    w->has_return = false;
    for (size_t i = 0; i < count; i++)
        write_message(w, &d[i], &routes[i]);
    rabbit_topology_release(&w->topology);
    const bool ok = await_confirms(w);
    if (!ok || !w->has_channel)
        settle_after_close(w);
    if (!ok)
        return false;
    if (w->has_return || w->close_code == CODE_NOT_FOUND || w->close_code == CODE_ACCESS_REFUSED)
        rabbit_router_reset(&w->router);
    return rabbit_flush(c);
}

/* False if unknown. */
static bool dead_letters_overflow(const struct writer *w, struct span queue) {
    struct rabbit_settings s;
    return rabbit_queue_settings(w->client, queue, &s) == RABBIT_ANSWERED &&
           s.dead_letters_overflow;
}

/* With the overflow setting reject-publish-dlx, each rejected attempt adds a copy to the dead-letter queue. Refuses the
 * leading repeats for such a queue, and returns true if there were any. */
static bool refuse_repeats(const struct writer *w, struct source_delivery *d, size_t count) {
    if (!d[0].may_be_repeat || !dead_letters_overflow(w, d[0].topic))
        return false;
    for (size_t i = 0; i < count && d[i].may_be_repeat; i++)
        refuse(&d[i], "not repeated, because the queue has reject-publish-dlx; an earlier attempt "
                      "may have left a copy in it or in its dead-letter queue");
    return true;
}

/* A rejected message is not in the queue. If it has left a copy, it remains uncertain, for refuse_repeats(). */
static void defer_rejected(struct writer *w, struct span queue) {
    bool has_rejected = false;
    for (size_t i = 0; i < w->count; i++)
        has_rejected |= w->in_flight[i].is_rejected;
    if (!has_rejected || dead_letters_overflow(w, queue))
        return;
    for (size_t i = 0; i < w->count; i++)
        if (w->in_flight[i].is_rejected)
            w->in_flight[i].delivery->outcome = SOURCE_DEFERRED;
}

/* Repeats the unconfirmed messages singly, up to the one that closed the channel. The broker may have stored those before it,
 * and has discarded those after it. */
static bool isolate_channel_error(struct writer *w, struct source_delivery *d, size_t count) {
    const uint16_t code = w->close_code;
    w->close_code = 0;
    for (size_t i = 0; i < count; i++) {
        if (d[i].outcome != SOURCE_RETRY)
            continue;
        if (w->close_code == code) {
            d[i].result[0] = '\0'; /* not attempted */
        } else if (w->close_code == 0) {
            d[i].may_be_repeat = true;
            if (!publish(w, &d[i], &w->routes[i], 1))
                return false;
        }
    }
    return true;
}

static bool send_round(struct writer *w, struct source_delivery *deliveries, size_t count) {
    const struct span queue = deliveries[0].topic;
    if (refuse_repeats(w, deliveries, count))
        return true;
    /* RabbitMQ delivers every attempt that an alarm has blocked, even if its connection was closed. A repeat therefore waits
     * for the alarm to end. It begins with one message, because a whole round may not fit into the socket's buffers. */
    w->client->outwaits_alarm = deliveries[0].may_be_repeat;
    if (deliveries[0].may_be_repeat && !w->has_channel)
        count = 1;
    size_t n = 0;
    for (size_t bytes = 0; n < count && n < ROUND_MAX; n++) {
        const struct source_record *r = &deliveries[n].record;
        bytes += r->value.n + r->metadata.headers.n;
        /* A repeat behind a first attempt waits for a round in which refuse_repeats() sees it. */
        if (n > 0 &&
            (bytes > ROUND_BYTES || (deliveries[n].may_be_repeat && !deliveries[0].may_be_repeat)))
            break;
        w->routes[n] = (struct rabbit_route){
            .record = r, .key = rabbit_message_routing_key(r, queue, deliveries[n].is_return)};
    }
    if (!rabbit_require_token(w->client) ||
        !rabbit_router_choose(&w->router, queue, w->routes, n) ||
        !publish(w, deliveries, w->routes, n))
        return false;
    defer_rejected(w, queue);
    if (w->close_code == 0 || w->close_code == CODE_NOT_FOUND)
        return true;
    return isolate_channel_error(w, deliveries, n);
}

bool rabbit_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct writer *w = writer;
    if (send_round(w, deliveries, count))
        return true;
    for (struct source_delivery *d = deliveries; d < deliveries + count; d++)
        if (d->outcome == SOURCE_RETRY && d->result[0] == '\0') /* never written */
            source_delivery_settle(d, SOURCE_DEFERRED, span_str(w->client->context->error));
    return false;
}

bool rabbit_writer_read_limits(void *writer, const struct source_delivery *first,
                               struct destination_limits *limits) {
    const struct writer *w = writer;
    return rabbit_require_token(w->client) && rabbit_limits_read(w->client, first, limits);
}

bool rabbit_writer_read_load(void *writer, const struct source_delivery *first,
                             struct destination_load *load) {
    const struct writer *w = writer;
    return rabbit_require_token(w->client) && rabbit_load_read(w->client, first, load);
}

bool rabbit_writer_inspect(void *writer, struct source_destination *destinations, size_t count) {
    struct writer *w = writer;
    rabbit_router_reset(&w->router);
    return rabbit_require_token(w->client) &&
           rabbit_destinations_inspect(&w->router, destinations, count);
}

bool rabbit_writer_observe(void *writer, struct source_cohort *cohort) {
    const struct writer *w = writer;
    return rabbit_require_token(w->client) && rabbit_cohort_observe(w->client, cohort);
}

void *rabbit_writer_open(struct source_context *context) {
    struct rabbit_client *client = rabbit_connect(context, false);
    if (client == NULL)
        return NULL;
    struct writer *w = mem_alloc(sizeof *w);
    w->client = w->router.client = client;
    return w;
}

void rabbit_writer_close(void *writer) {
    struct writer *w = writer;
    rabbit_router_reset(&w->router);
    rabbit_close(w->client);
    free(w);
}
