/* Sends to one queue or topic at a time, with a window of unconfirmed messages. The broker may reject any one
 * of them when it is busy, so a session has only one in the window, and sending stops at such a rejection. */
#include "sources/servicebus/writer.h"

#include "base/mem.h"
#include "sources/servicebus/client.h"
#include "sources/servicebus/message.h"

#include <stdlib.h>

enum { WINDOW = 100, FLUSH_BYTES = 256 * 1024 };

struct transfer {
    struct source_delivery *delivery;
    uint32_t id;
};

struct writer {
    struct source_context *context;
    struct bus_client *client;
    struct bus_link link;
    struct bus_converter converter;
    struct buf message;
    uint64_t tag;
    size_t unflushed_bytes;

    struct transfer window[WINDOW];
    size_t unconfirmed;
    const struct source_delivery *next; /* waits for room in the window */
    bool must_retry;                    /* the context has the error */
};

static void settle_failed(struct writer *w, struct source_delivery *d, const struct bus_error *e) {
    if (e->is_permanent) {
        source_delivery_settle(d, SOURCE_REFUSED, span_str(e->text));
        return;
    }
    w->must_retry = true;
    bus_fail_link(w->context, &w->link, e);
}

static void on_outcome(void *writer, const struct amqp1_outcome *o) {
    struct writer *w = writer;
    for (struct transfer *t = w->window; t < w->window + w->unconfirmed; t++) {
        if (t->id != o->id)
            continue;
        if (o->state->outcome == AMQP1_ACCEPTED) {
            t->delivery->outcome = SOURCE_SENT;
        } else {
            const struct bus_error error = bus_error_of(&o->state->error);
            settle_failed(w, t->delivery, &error);
        }
        *t = w->window[--w->unconfirmed];
        return;
    }
}

static bool has_room(const void *writer) {
    const struct writer *w = writer;
    if (!w->link.is_attached || w->must_retry)
        return true;
    const struct span session = w->next->record.key;
    for (size_t i = 0; i < w->unconfirmed && session.n > 0; i++)
        if (span_equal(w->window[i].delivery->record.key, session))
            return false;
    return w->unconfirmed < WINDOW && amqp1_room(w->link.amqp) > 0;
}

static bool is_confirmed(const void *writer) {
    const struct writer *w = writer;
    return w->unconfirmed == 0 || !w->link.is_attached;
}

static bool transfer(struct writer *w, struct source_delivery *d) {
    const uint64_t bytes_max = w->link.amqp->peer_message_bytes_max;
    const char *refusal = NULL;
    buf_clear(&w->message);
    if (!bus_delivery_write(&w->converter, d, bus_keeps_message_id(w->context->config),
                            &w->message))
        refusal = "the headers are nested too deeply for AMQP 1.0";
    else if (bytes_max > 0 && w->message.n > bytes_max)
        refusal = "the message exceeds the entity's maximum message size";
    if (refusal != NULL) {
        source_delivery_settle(d, SOURCE_REFUSED, span_str(refusal));
        return true;
    }
    w->tag++;
    const struct amqp1_delivery sent = {.tag = span_of(&w->tag, sizeof w->tag),
                                        .message = buf_span(&w->message)};
    w->window[w->unconfirmed++] = (struct transfer){d, amqp1_send(w->link.amqp, &sent)};
    w->unflushed_bytes += w->message.n;
    if (w->unflushed_bytes < FLUSH_BYTES)
        return true;
    w->unflushed_bytes = 0;
    return bus_flush(w->client);
}

static bool open_link(struct writer *w, struct span target) {
    if (!bus_name_is_valid(target)) {
        bus_detach(&w->link);
        w->link.error = (struct bus_error){true, "the name is not valid in Service Bus"};
        return true;
    }
    if (w->link.is_attached && span_equal_str(target, w->link.path))
        return true;
    return bus_attach(w->client, &w->link, AMQP1_SENDER, target);
}

/* Sends the deliveries that have the target of the first. */
static bool send_to_target(struct writer *w, struct source_delivery *deliveries, size_t count) {
    const struct span target = deliveries[0].topic;
    if (!open_link(w, target))
        return false;
    const bool was_attached = w->link.is_attached;
    for (struct source_delivery *d = deliveries; d < deliveries + count && !w->must_retry; d++) {
        if (!span_equal(d->topic, target))
            continue;
        w->next = d;
        if (!bus_renew(w->client, &w->link) || !bus_wait(w->client, has_room, w))
            return false;
        if (!was_attached)
            settle_failed(w, d, &w->link.error);
        else if (w->link.is_attached && !w->must_retry && !transfer(w, d))
            return false;
    }
    if (!bus_wait(w->client, is_confirmed, w))
        return false;
    if (was_attached && !w->link.is_attached) /* the next attach shows whether that is permanent */
        return bus_fail_link(w->context, &w->link, &w->link.error);
    return !w->must_retry;
}

bool bus_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (deliveries[i].outcome == SOURCE_RETRY &&
            !send_to_target(writer, deliveries + i, count - i))
            return false;
    return true;
}

void *bus_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    w->context = context;
    bus_converter_init(&w->converter);
    buf_init(&w->message, SIZE_MAX);
    w->client = bus_client_open(context, (struct bus_handlers){.outcome = on_outcome, .owner = w});
    if (w->client != NULL)
        return w;
    bus_writer_close(w);
    return NULL;
}

void bus_writer_close(void *writer) {
    struct writer *w = writer;
    bus_client_close(w->client);
    bus_converter_release(&w->converter);
    buf_release(&w->message);
    free(w);
}
