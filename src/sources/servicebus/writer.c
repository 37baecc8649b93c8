/* A round transfers a window of messages and waits for their outcomes. The broker may reject any one of them when it is
 * busy, so a session has only one message in a round. */
#include "sources/servicebus/writer.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/throttle.h"

#include <stdio.h>
#include <stdlib.h>

#define SEND_ACTION "transfer"

enum {
    WINDOW = 250,
    ROUND_BYTES = 4 * 1024 * 1024,
    FLUSH_BYTES = 256 * 1024,
    CACHED = 16, /* links, and retry times */
    SETTINGS_AGE_MS = 60000,
};

struct transfer {
    struct source_delivery *delivery;
    uint32_t id;
};

struct retry_time {
    char path[BUS_PATH_SIZE];
    int64_t ms, expires_at;
};

struct writer {
    struct bus_writer shared; /* first */
    struct bus_link links[CACHED];
    struct retry_time retry_times[CACHED];
    size_t next_link, next_retry_time;
    struct buf message;
    uint64_t tag;

    struct bus_link *link; /* of this round */
    struct transfer window[WINDOW];
    size_t unconfirmed;
};

static void obey_wait(const struct writer *w, const struct bus_error *e) {
    if (e->wait_ms > 0)
        source_throttle_start(w->shared.context, SEND_ACTION, e->wait_ms, e->text);
}

/* After a rejection for a timeout or an internal error, the broker may have the message. */
static void settle_rejected(const struct writer *w, struct source_delivery *d,
                            const struct amqp1_state *state) {
    const struct bus_error e = bus_error_of(&state->error);
    const bool is_definite = e.is_over_limit || state->outcome == AMQP1_RELEASED;
    obey_wait(w, &e);
    source_delivery_settle(d,
                           e.is_permanent ? SOURCE_REFUSED
                           : is_definite  ? SOURCE_DEFERRED
                                          : SOURCE_RETRY,
                           span_str(e.text));
}

static void on_outcome(void *writer, const struct amqp1_outcome *o) {
    struct writer *w = writer;
    for (struct transfer *t = w->window; t < w->window + w->unconfirmed; t++) {
        if (t->id != o->id)
            continue;
        if (o->state->outcome == AMQP1_ACCEPTED)
            t->delivery->outcome = SOURCE_SENT;
        else
            settle_rejected(w, t->delivery, o->state);
        *t = w->window[--w->unconfirmed];
        return;
    }
}

static bool has_credit(const void *writer) {
    const struct writer *w = writer;
    return !w->link->is_attached || amqp1_room(w->link->amqp) > 0;
}

static bool is_confirmed(const void *writer) {
    const struct writer *w = writer;
    return w->unconfirmed == 0 || !w->link->is_attached;
}

static bool is_session_in_flight(const struct writer *w, struct span session) {
    for (size_t i = 0; i < w->unconfirmed && session.n > 0; i++)
        if (span_equal(w->window[i].delivery->record.key, session))
            return true;
    return false;
}

/* Writes the message with as many additions as fit. Returns NULL, or why it cannot be sent. */
static const char *encode(struct writer *w, struct source_delivery *d) {
    const uint64_t bytes_max = w->link->amqp->peer_message_bytes_max;
    const bool keeps_id = bus_keeps_message_id(w->shared.context->config);
    struct amqp1_message m;
    if (!bus_letter_read(&w->shared.converter, &d->record, &m))
        return "the headers are nested too deeply for AMQP 1.0";
    for (enum bus_additions a = BUS_ADD_ALL; a <= BUS_ADD_NOTHING; a++) {
        buf_clear(&w->message);
        if (!bus_delivery_write(&m, d, keeps_id, a, &w->message) ||
            (bytes_max > 0 && w->message.n > bytes_max))
            continue;
        bool is_marked = a == BUS_ADD_ALL || (a == BUS_ADD_ID && !keeps_id);
        snprintf(d->result, sizeof d->result, "%s", is_marked ? "" : BUS_UNMARKED);
        return NULL;
    }
    return "the message exceeds the entity's maximum message size";
}

/* Returns the number of bytes. */
static size_t transfer(struct writer *w, struct source_delivery *d) {
    const char *refusal = encode(w, d);
    if (refusal != NULL) {
        source_delivery_settle(d, SOURCE_REFUSED, span_str(refusal));
        return 0;
    }
    w->tag++;
    const struct amqp1_delivery sent = {.tag = span_of(&w->tag, sizeof w->tag),
                                        .message = buf_span(&w->message)};
    w->window[w->unconfirmed++] = (struct transfer){d, amqp1_send(w->link->amqp, &sent)};
    return w->message.n;
}

/* No input is handled until all are transferred, so the window has each session of the round. */
static bool send_window(struct writer *w, struct source_delivery *deliveries, size_t count) {
    struct bus_client *client = w->shared.client;
    size_t bytes = 0, flushed = 0;
    for (struct source_delivery *d = deliveries;
         d < deliveries + count && w->unconfirmed < WINDOW && bytes < ROUND_BYTES &&
         amqp1_room(w->link->amqp) > 0;
         d++) {
        if (!is_session_in_flight(w, d->record.key))
            bytes += transfer(w, d);
        if (bytes - flushed < FLUSH_BYTES)
            continue;
        flushed = bytes;
        if (!bus_flush(client))
            return false;
    }
    return bus_wait(client, is_confirmed, w);
}

/* Sets w->link, which is closed if the broker refuses it. */
static bool open_link(struct writer *w, struct span target) {
    for (w->link = w->links; w->link < w->links + CACHED; w->link++)
        if (w->link->is_attached && span_equal_str(target, w->link->path))
            return bus_renew(w->shared.client, w->link);
    w->link = &w->links[w->next_link++ % CACHED];
    if (bus_target_refusal(target) == NULL)
        return bus_attach(w->shared.client, w->link, AMQP1_SENDER, target);
    bus_detach(w->link);
    w->link->error = (struct bus_error){.is_permanent = true};
    snprintf(w->link->error.text, sizeof w->link->error.text, "%s", bus_target_refusal(target));
    return true;
}

static int64_t retry_ms_of(struct writer *w, const char path[static BUS_PATH_SIZE]) {
    for (const struct retry_time *t = w->retry_times; t < w->retry_times + CACHED; t++)
        if (strcmp(t->path, path) == 0 && clock_awake_ms() < t->expires_at)
            return t->ms;
    struct retry_time *t = &w->retry_times[w->next_retry_time++ % CACHED];
    memcpy(t->path, path, sizeof t->path);
    t->ms = bus_settings_get(&w->shared.admin, span_str(path)).retry_ms;
    t->expires_at = clock_awake_ms() + SETTINGS_AGE_MS;
    return t->ms;
}

static void describe_sent(struct writer *w, struct source_delivery *d) {
    char path[BUS_PATH_SIZE];
    bus_consumed_path(w->shared.context->config, d->topic, &d->record.origin, path);
    if (d->result[0] == '\0')
        bus_sent_id(d->mark, span_str(path), d->result);
    d->retry_ms = retry_ms_of(w, path);
}

bool bus_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct writer *w = writer;
    struct source_context *context = w->shared.context;
    const bool is_throttled = !source_throttle_check(context, SEND_ACTION);
    if (is_throttled || !open_link(w, deliveries->topic) ||
        !bus_wait(w->shared.client, has_credit, w)) {
        source_deliveries_settle(deliveries, count, SOURCE_DEFERRED, context->error);
        return is_throttled;
    }
    const struct bus_error *closure = &w->link->error;
    bool ok = true;
    if (w->link->is_attached)
        ok = send_window(w, deliveries, count);
    else
        source_deliveries_settle(deliveries, count,
                                 closure->is_permanent ? SOURCE_REFUSED : SOURCE_DEFERRED,
                                 closure->text);
    if (!w->link->is_attached)
        obey_wait(w, closure);
    /* The next attach shows whether the error of a link that has closed is permanent. */
    for (; w->unconfirmed > 0; w->unconfirmed--)
        source_delivery_settle(w->window[w->unconfirmed - 1].delivery, SOURCE_RETRY,
                               span_str(ok ? closure->text : context->error));
    for (struct source_delivery *d = deliveries; d < deliveries + count; d++)
        if (d->outcome == SOURCE_SENT && !d->is_return)
            describe_sent(w, d);
    return ok;
}

void *bus_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    w->shared.context = context;
    bus_converter_init(&w->shared.converter);
    buf_init(&w->message, SIZE_MAX);
    w->shared.client =
        bus_client_open(context, (struct bus_handlers){.outcome = on_outcome, .owner = w});
    if (w->shared.client != NULL && bus_admin_init(&w->shared.admin, context, w->shared.client))
        return w;
    bus_writer_close(w);
    return NULL;
}

void bus_writer_close(void *writer) {
    struct writer *w = writer;
    bus_client_close(w->shared.client);
    bus_admin_release(&w->shared.admin);
    bus_converter_release(&w->shared.converter);
    buf_release(&w->message);
    free(w);
}
