/* Publishes through the default exchange, because the original one would feed every bound queue again.
 * RabbitMQ also confirms a message that reached no queue, so it counts as sent only if it was confirmed
 * and not returned. A return precedes its confirmation. */
#include "sources/rabbitmq/writer.h"

#include "base/mem.h"
#include "sources/rabbitmq/client.h"
#include "sources/rabbitmq/message.h"
#include "wire/amqp/content.h"

#include <stdio.h>
#include <stdlib.h>

enum { CHANNEL = RABBIT_FIRST_CHANNEL, WINDOW = 256, WINDOW_BYTES = 1024 * 1024 };

struct publication {
    struct source_delivery *delivery;
    struct span key; /* the original routing key */
    bool keeps_key, is_confirmed;
};

struct writer {
    struct rabbit_client *client;
    bool has_channel;
    uint64_t published; /* on the channel, before those in flight */
    struct publication *in_flight[WINDOW];
    size_t count, unconfirmed;
};

static void refuse(struct source_delivery *d, const char *error) {
    d->outcome = SOURCE_REFUSED;
    snprintf(d->result, sizeof d->result, "%s", error);
}

/* The key can be kept unless it names a queue, which would receive a copy. */
static bool choose_key(struct writer *w, struct publication *window, size_t index) {
    struct publication *p = &window[index];
    p->key = rabbit_message_routing_key(p->delivery);
    for (size_t i = 0; i < index; i++) {
        if (span_equal(window[i].key, p->key)) {
            p->keeps_key = window[i].keeps_key;
            return true;
        }
    }
    struct rabbit_queue_state state = {.is_missing = p->key.n == 0};
    if (p->key.n > 0 && span_is_utf8(p->key) && !span_equal(p->key, p->delivery->topic) &&
        !rabbit_inspect_queue(w->client, p->key, &state))
        return false;
    p->keeps_key = state.is_missing;
    return true;
}

static void write_message(struct writer *w, struct publication *p) {
    struct rabbit_client *c = w->client;
    struct source_delivery *d = p->delivery;
    if (d->topic.n > RABBIT_NAME_MAX) {
        refuse(d, "the queue name is too long");
        return;
    }
    const size_t start = c->out.n;
    amqp_basic_publish_t method = {.routing_key = method_bytes(p->keeps_key ? p->key : d->topic),
                                   .mandatory = true};
    method_write(&c->out, CHANNEL, AMQP_BASIC_PUBLISH_METHOD, &method);
    const size_t header = frame_begin(&c->out, FRAME_HEADER, CHANNEL);
    rabbit_message_write(d, c->url.user, p->keeps_key, &c->out);
    frame_end(&c->out, header);
    if (c->out.n - header > c->frame_max) {
        c->out.n = start;
        refuse(d, "the headers exceed the broker's frame size");
        return;
    }
    content_write_body(&c->out, CHANNEL, d->record.value, c->frame_max);
    w->in_flight[w->count++] = p;
    w->unconfirmed++;
}

static void confirm(struct writer *w, uint64_t tag, bool is_multiple, bool is_accepted) {
    for (size_t i = 0; i < w->count; i++) {
        struct publication *p = w->in_flight[i];
        const uint64_t own_tag = w->published + i + 1;
        if (p->is_confirmed || !(own_tag == tag || (is_multiple && own_tag < tag)))
            continue;
        p->is_confirmed = true;
        w->unconfirmed--;
        if (!is_accepted)
            snprintf(p->delivery->result, SOURCE_TEXT_MAX,
                     "the queue rejected the message; it may be full");
        else if (p->delivery->outcome != SOURCE_REFUSED)
            p->delivery->outcome = SOURCE_SENT;
    }
}

static bool handle_return(struct writer *w, struct span header) {
    const struct span mark = rabbit_message_mark(header);
    for (size_t i = 0; i < w->count; i++) {
        if (span_equal(w->in_flight[i]->delivery->mark, mark)) {
            refuse(w->in_flight[i]->delivery, "the queue does not exist");
            return true;
        }
    }
    return source_fail(w->client->context, "the broker returned an unknown message");
}

/* Returns when all messages are confirmed or the broker has closed the channel. */
static bool await_confirms(struct writer *w) {
    while (w->unconfirmed > 0 && w->has_channel) {
        struct rabbit_event e;
        if (!rabbit_await(w->client, &e) ||
            (e.frame.type == FRAME_HEADER && !handle_return(w, e.frame.payload)))
            return false;
        if (e.method.id == AMQP_BASIC_ACK_METHOD) {
            const amqp_basic_ack_t *ack = e.method.decoded;
            confirm(w, ack->delivery_tag, ack->multiple, true);
        } else if (e.method.id == AMQP_BASIC_NACK_METHOD) {
            const amqp_basic_nack_t *nack = e.method.decoded;
            confirm(w, nack->delivery_tag, nack->multiple, false);
        } else if (e.method.id == AMQP_CHANNEL_CLOSE_METHOD) {
            w->has_channel = false;
        }
    }
    w->published += w->count;
    return true;
}

static bool publish(struct writer *w, struct publication *window, size_t count) {
    struct rabbit_client *c = w->client;
    if (!w->has_channel) {
        if (!rabbit_call(c, CHANNEL, AMQP_CHANNEL_OPEN_METHOD, &(amqp_channel_open_t){0}) ||
            !rabbit_call(c, CHANNEL, AMQP_CONFIRM_SELECT_METHOD, &(amqp_confirm_select_t){0}))
            return false;
        w->has_channel = true;
        w->published = 0;
    }
    w->count = w->unconfirmed = 0;
    for (size_t i = 0; i < count; i++)
        write_message(w, &window[i]);
    if (!await_confirms(w))
        return false;
    if (!w->has_channel && w->count == 1)
        refuse(w->in_flight[0]->delivery, c->context->error);
    return rabbit_flush(c);
}

static bool send_window(struct writer *w, struct source_delivery *d, size_t count) {
    struct publication window[WINDOW] = {0};
    for (size_t i = 0; i < count; i++) {
        window[i].delivery = &d[i];
        if (!choose_key(w, window, i))
            return false;
    }
    if (!publish(w, window, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        /* A channel error does not identify its message, so the rest are sent one at a time. */
        if (d[i].outcome == SOURCE_RETRY && !window[i].is_confirmed && !publish(w, &window[i], 1))
            return false;
    }
    return true;
}

static size_t message_bytes(const struct source_delivery *d) {
    return d->record.value.n + d->record.metadata.headers.n;
}

bool rabbit_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    for (size_t start = 0, end; start < count; start = end) {
        size_t bytes = message_bytes(&deliveries[start]);
        for (end = start + 1; end < count && end - start < WINDOW; end++) {
            bytes += message_bytes(&deliveries[end]);
            if (bytes > WINDOW_BYTES)
                break;
        }
        if (!send_window(writer, &deliveries[start], end - start))
            return false;
    }
    return true;
}

void *rabbit_writer_open(struct source_context *context) {
    struct rabbit_client *client = rabbit_connect(context, false);
    if (client == NULL)
        return NULL;
    struct writer *w = mem_alloc(sizeof *w);
    w->client = client;
    return w;
}

void rabbit_writer_close(void *writer) {
    struct writer *w = writer;
    rabbit_close(w->client);
    free(w);
}
