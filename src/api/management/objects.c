/* Queues, exchanges, bindings and connections with RabbitMQ's member names. */
#include "api/management/internal.h"
#include "service/consumers/consumer.h"

#include "base/hash.h"
#include "base/percent.h"
#include "http/query.h"
#include "model/topic.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { MINUTE_MS = 60000, RATE_WINDOW_MS_MIN = 5000 };

static void write_name(struct json_writer *w, struct span scoped) {
    view_text(w, "name", local_name(scoped));
    view_vhost_name(w, "vhost", vhost_of(scoped));
}

static void write_arguments(struct json_writer *w, struct span arguments) {
    json_name(w, "arguments");
    json_put_raw(w, arguments.n > 0 ? arguments : span_str("{}"));
}

/* -- queues ----------------------------------------------------------------------------------- */

/* Sums the previous and the current minute. */
static bool read_recent(const struct service *s, int64_t now, struct span queue,
                        struct timeline_sum *ret) {
    const struct history_query query = {
        .queue = queue, .from = now / MINUTE_MS - 1, .step = 2, .count = 1};
    return history_read(s->history, now, &query, ret);
}

bool management_has_rates(const struct service *s, int64_t now) {
    struct timeline_sum ignored;
    return read_recent(s, now, span_str("any"), &ignored);
}

void queue_totals_add(struct queue_totals *t, const struct service *s, int64_t now,
                      const struct queue_view *q) {
    t->ready += q->ready;
    t->unacknowledged += q->count[STATE_PROCESSING];
    /* Only these queues delay messages in RabbitMQ or LavinMQ. */
    if (q->effective->is_quorum || q->effective->requeue_delay.kinds != 0)
        t->delayed += q->delayed;
    t->consumers += consumers_count(s->consumers, q->name);
    t->published += q->ledger.accepted;
    t->delivered += q->deliveries;
    t->acknowledged += q->ledger.succeeded;
    struct timeline_sum recent = {0};
    (void)read_recent(s, now, q->name, &recent);
    int64_t window_ms = MIN(MINUTE_MS + now % MINUTE_MS, now - q->created_at);
    double seconds = (double)MAX(window_ms, RATE_WINDOW_MS_MIN) / 1000;
    t->publish_rate += (double)recent.arrivals / seconds;
    t->ack_rate += (double)recent.successes / seconds;
    t->deliver_rate += (double)(recent.successes + recent.failures) / seconds;
}

void write_message_counts(struct json_writer *w, const struct queue_totals *t) {
    view_number(w, "messages", t->ready + t->unacknowledged + t->delayed);
    view_number(w, "messages_ready", t->ready);
    view_number(w, "messages_unacknowledged", t->unacknowledged);
}

static void write_rate(struct json_writer *w, const char *name, double rate) {
    json_name(w, name);
    json_begin(w, '{');
    json_name(w, "rate");
    json_put_double(w, round(rate * 100) / 100);
    json_end(w, '}');
}

void write_message_stats(struct json_writer *w, const struct queue_totals *t) {
    json_name(w, "message_stats");
    json_begin(w, '{');
    view_number(w, "publish", t->published);
    write_rate(w, "publish_details", t->publish_rate);
    view_number(w, "deliver_get", t->delivered);
    write_rate(w, "deliver_get_details", t->deliver_rate);
    view_number(w, "ack", t->acknowledged);
    write_rate(w, "ack_details", t->ack_rate);
    json_end(w, '}');
}

static void write_policy(struct json_writer *w, const struct queue_amqp_view *amqp) {
    view_text_or_null(w, "policy", amqp->policy);
    json_name(w, "effective_policy_definition");
    json_put_raw(w, amqp->definition.n > 0 ? amqp->definition : span_str("{}"));
    if (amqp->effective.delivery_limit >= 0)
        view_number(w, "delivery_limit", (uint64_t)amqp->effective.delivery_limit);
    else if (amqp->type == QUEUE_QUORUM)
        view_str(w, "delivery_limit", "unlimited");
}

void write_queue(struct json_writer *w, const struct queue_view *q,
                 const struct queue_amqp_view *amqp, const struct queue_totals *t) {
    write_name(w, q->name);
    view_str(w, "type", queue_type_name(amqp->type));
    view_flag(w, "durable", amqp->durable);
    view_flag(w, "auto_delete", amqp->auto_delete);
    view_flag(w, "exclusive", amqp->exclusive);
    write_arguments(w, amqp->arguments);
    write_policy(w, amqp);
    view_str(w, "node", NODE_NAME);
    view_str(w, "state", "running");
    view_number(w, "consumers", t->consumers);
    write_message_counts(w, t);
    view_number(w, "messages_delayed", t->delayed);
    view_number(w, "message_bytes", q->bytes);
    write_message_stats(w, t);
}

/* -- exchanges and bindings -------------------------------------------------------------------- */

void write_exchange(struct json_writer *w, const struct exchange_view *x) {
    write_name(w, x->name);
    view_str(w, "type", topic_type_name(x->type, x->is_delayed));
    view_flag(w, "durable", x->durable);
    view_flag(w, "auto_delete", x->auto_delete);
    view_flag(w, "internal", x->internal);
    write_arguments(w, x->arguments);
}

static void add_properties_suffix(const struct binding_new *b, struct buf *out) {
    if (b->arguments.n > 0)
        buf_printf(out, "~%016" PRIx64, hash64(b->arguments, 0));
    else if (b->key.n == 0)
        buf_add_byte(out, '~');
}

void binding_properties_key(const struct binding_new *b, struct buf *out) {
    for (size_t i = 0; i < b->key.n; i++) {
        if (b->key.p[i] == '~')
            buf_add_str(out, "%7E");
        else
            percent_encode(span_of(b->key.p + i, 1), out);
    }
    add_properties_suffix(b, out);
}

bool binding_has_properties_key(const struct binding_new *b, struct span key, struct buf *scratch) {
    const uint8_t *tilde = key.n > 0 ? memchr(key.p, '~', key.n) : NULL;
    struct span routing_key = span_of(key.p, tilde != NULL ? (size_t)(tilde - key.p) : key.n);
    buf_clear(scratch);
    if (!span_equal(percent_decode(routing_key, false, scratch) ? buf_span(scratch) : routing_key,
                    b->key))
        return false;
    buf_clear(scratch);
    add_properties_suffix(b, scratch);
    return span_equal(buf_span(scratch), span_of(tilde, key.n - routing_key.n));
}

void write_binding(struct json_writer *w, const struct binding_new *b) {
    struct buf key;
    buf_init(&key, SIZE_MAX);
    binding_properties_key(b, &key);
    bool is_local = span_equal(vhost_of(b->source), vhost_of(b->destination));
    view_text(w, "source", is_local ? local_name(b->source) : b->source);
    view_vhost_name(w, "vhost", vhost_of(b->destination));
    view_text(w, "destination", local_name(b->destination));
    view_str(w, "destination_type", b->to_exchange ? "exchange" : "queue");
    view_text(w, "routing_key", b->key);
    write_arguments(w, b->arguments);
    view_text(w, "properties_key", buf_span(&key));
    buf_release(&key);
}

/* -- connections ------------------------------------------------------------------------------ */

static void write_peer(struct json_writer *w, const struct connection_info *c) {
    const char *colon = strrchr(c->peer, ':');
    size_t bracket = c->peer[0] == '[';
    if (colon != NULL) {
        view_text(w, "peer_host",
                  span_of(c->peer + bracket, (size_t)(colon - c->peer) - 2 * bracket));
        view_number(w, "peer_port", strtoul(colon + 1, NULL, 10));
    }
    view_text(w, "user", c->user);
    view_str(w, "node", NODE_NAME);
}

void write_connection(struct json_writer *w, const struct connection_info *c) {
    view_str(w, "name", c->peer);
    view_vhost_name(w, "vhost", c->vhost);
    write_peer(w, c);
    view_str(w, "protocol", c->protocol);
    view_str(w, "state", c->is_blocked ? "blocked" : "running");
    view_flag(w, "ssl", c->is_tls);
    view_number(w, "connected_at", (uint64_t)c->connected_at);
    view_number(w, "channels", c->channels);
    view_number(w, "channel_max", c->channel_max);
    view_number(w, "frame_max", c->frame_max);
    view_number(w, "timeout", c->heartbeat_seconds);
    view_text_if_any(w, "user_provided_name", c->name);
    json_name(w, "client_properties");
    json_begin(w, '{');
    view_text_if_any(w, "product", c->client);
    view_text_if_any(w, "connection_name", c->name);
    json_end(w, '}');
}

void write_consumer(struct json_writer *w, const struct consumer_info *c) {
    char channel[96];
    snprintf(channel, sizeof channel, "%s (%u)", c->connection->peer, c->channel);
    view_text(w, "consumer_tag", c->tag);
    view_flag(w, "ack_required", c->requires_ack);
    view_flag(w, "exclusive", c->is_exclusive);
    view_flag(w, "active", c->is_active);
    view_number(w, "prefetch_count", c->prefetch);
    view_number(w, "consumer_timeout", (uint64_t)c->ack_timeout_ms);
    json_name(w, "arguments");
    json_begin(w, '{');
    if (c->priority != 0) {
        json_name(w, "x-priority");
        json_put_i64(w, c->priority);
    }
    json_end(w, '}');
    json_name(w, "queue");
    json_begin(w, '{');
    write_name(w, c->queue);
    json_end(w, '}');
    json_name(w, "channel_details");
    json_begin(w, '{');
    view_str(w, "name", channel);
    view_number(w, "number", c->channel);
    view_str(w, "connection_name", c->connection->peer);
    write_peer(w, c->connection);
    json_end(w, '}');
}
