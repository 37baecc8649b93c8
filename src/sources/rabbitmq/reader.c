/* Deliveries arrive on one connection, which is not read while there is no demand, so Nixie buffers one
 * message at a time. A second connection counts the queues. Closing the first returns the unacknowledged
 * messages, which counts towards their delivery limit, so other problems are only warnings. */
#include "sources/rabbitmq/reader.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/rabbitmq/copy.h"
#include "sources/rabbitmq/requests.h"
#include "sources/rabbitmq/subscription.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    DISCOVERY_MS = 10000,
    RETRY_MS = 5000,
    COUNT_MS = 1000,
    COUNTS_MAX = 32,
    FRAMES_MAX = 16384
};

struct entry {
    struct rabbit_subscription subscription;
    int64_t ready;    /* -1: not counted */
    int64_t retry_at; /* after an error */
    char error
        [SOURCE_TEXT_MAX]; /* why the broker closed the channel; empty once it is consumed again */
    /* What is left of the messages that the queue had before it was first consumed; -1: unknown. */
    int64_t backlog;
    bool is_listed, is_in_batch, was_consumed;
};

struct reader {
    struct source_context *context;
    struct rabbit_client *consumer, *inspector;
    struct rabbit_queues queues;
    struct rabbit_topology topology;         /* released at each discovery */
    struct entry entries[RABBIT_QUEUES_MAX]; /* by channel */
    size_t count, next_counted;
    int64_t discovery_at, count_at;
    char discovery_error[SOURCE_TEXT_MAX];
};

/* -- queues ---------------------------------------------------------------------------------- */

/* The queue's entry, or one that is unused, or NULL. */
static struct entry *find_entry(struct reader *r, const char *name) {
    struct entry *unused = NULL;
    for (struct entry *e = r->entries; e < r->entries + r->count; e++) {
        const struct rabbit_subscription *s = &e->subscription;
        if (strcmp(s->queue.name, name) == 0)
            return e;
        if (!e->is_listed && (s->phase == RABBIT_CLOSED || s->phase == RABBIT_IDLE))
            unused = e;
    }
    size_t channel = RABBIT_FIRST_CHANNEL + r->count;
    if (unused != NULL || r->count == RABBIT_QUEUES_MAX || channel > r->consumer->channel_max)
        return unused;
    struct entry *e = &r->entries[r->count++];
    /* The extra byte shows the runner that a body is too large. */
    rabbit_subscription_init(&e->subscription, (uint16_t)channel, r->context->value_bytes_max + 1);
    return e;
}

static bool discover(struct reader *r) {
    rabbit_topology_release(&r->topology);
    bool ok = rabbit_queues_discover(r->inspector, &r->queues) &&
              rabbit_copies_declare(r->inspector, &r->topology, &r->queues);
    for (struct entry *e = r->entries; e < r->entries + r->count; e++)
        e->is_listed = rabbit_queues_contain(&r->queues, e->subscription.queue.name);
    for (size_t i = 0; ok && i < r->queues.count; i++) {
        struct entry *e = find_entry(r, r->queues.items[i].name);
        if (e == NULL) {
            ok = source_fail(r->context, "no channel is left for the queue %s",
                             r->queues.items[i].name);
            break;
        }
        if (strcmp(e->subscription.queue.name, r->queues.items[i].name) != 0)
            *e = (struct entry){.subscription = e->subscription, .ready = -1, .backlog = -1};
        e->subscription.queue = r->queues.items[i];
        e->is_listed = true;
    }
    snprintf(r->discovery_error, sizeof r->discovery_error, "%s", ok ? "" : r->context->error);
    r->discovery_at = clock_awake_ms() + DISCOVERY_MS;
    return ok;
}

static void suspend(struct entry *e, const char *error) {
    snprintf(e->error, sizeof e->error, "%s", error);
    e->retry_at = clock_awake_ms() + RETRY_MS;
}

static bool has_consumer(const struct entry *e) {
    const struct rabbit_subscription *s = &e->subscription;
    return s->phase == RABBIT_CONSUMING || s->phase == RABBIT_CANCELLING;
}

static bool count_queues(struct reader *r) {
    struct rabbit_request requests[COUNTS_MAX];
    struct entry *entries[COUNTS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < r->count && i < COUNTS_MAX; i++) {
        struct entry *e = &r->entries[r->next_counted++ % r->count];
        if (!e->is_listed || e->error[0] != '\0')
            continue;
        entries[count] = e;
        requests[count++] =
            rabbit_count_request(span_str(rabbit_queue_consumed_name(&e->subscription.queue)));
    }
    if (!rabbit_flush(r->inspector) || !rabbit_requests_run(r->inspector, requests, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        const bool is_missing = rabbit_queue_is_missing(&requests[i]);
        entries[i]->ready = is_missing ? 0 : requests[i].messages;
        if (is_missing)
            suspend(entries[i], requests[i].error);
        else if (entries[i]->backlog < 0 && !entries[i]->was_consumed && !has_consumer(entries[i]))
            entries[i]->backlog = requests[i].messages;
    }
    r->count_at = clock_awake_ms() + COUNT_MS;
    return true;
}

/* -- deliveries ------------------------------------------------------------------------------ */

/* A source with a `max` reads one dead-letter queue at a time, so that the broker delivers no more than the demand. */
static const struct entry *choose_limited_queue(const struct reader *r, int64_t now) {
    const struct entry *current = NULL, *next = NULL;
    for (const struct entry *e = r->entries; e < r->entries + r->count; e++) {
        if (e->subscription.queue.is_live)
            continue;
        if (has_consumer(e))
            current = e;
        else if (next == NULL && e->is_listed && now >= e->retry_at &&
                 (e->ready > 0 || e->error[0] != '\0'))
            next = e;
    }
    if (current == NULL)
        return next;
    return next == NULL || current->ready > 0 ? current : NULL;
}

static bool adjust_consumers(struct reader *r, struct source_demand demand) {
    const int64_t now = clock_awake_ms();
    const bool is_limited = r->context->config->collect_max > 0;
    const struct entry *chosen = is_limited ? choose_limited_queue(r, now) : NULL;
    for (struct entry *e = r->entries; e < r->entries + r->count; e++) {
        size_t wanted = !is_limited || e == chosen ? demand.dead : 0;
        if (e->subscription.queue.is_live)
            wanted = demand.live;
        rabbit_subscription_adjust(
            &e->subscription, e->is_listed && now >= e->retry_at ? wanted : 0, &r->consumer->out);
    }
    return rabbit_flush(r->consumer);
}

static void write_receipt(struct entry *e, bool is_truncated, struct source_batch *batch) {
    const struct rabbit_subscription *s = &e->subscription;
    const struct rabbit_receipt receipt = {s->delivered, s->generation, s->channel, is_truncated};
    buf_add(source_batch_receipt(batch), &receipt, sizeof receipt);
    e->is_in_batch = false;
}

static bool follow_expiry(void *reader, struct rabbit_hop *hop) {
    struct reader *r = reader;
    return rabbit_topology_load(&r->topology, r->inspector) &&
           rabbit_topology_follow_expiry(&r->topology, hop);
}

static struct span find_queue(void *reader, struct span exchange, struct span key) {
    struct reader *r = reader;
    return rabbit_topology_load(&r->topology, r->inspector)
               ? rabbit_topology_find_queue(&r->topology, exchange, key)
               : (struct span){0};
}

static bool handle_frame(struct reader *r, const struct rabbit_event *event,
                         struct source_demand *demand, struct source_batch *batch) {
    size_t index = (size_t)event->frame.channel - RABBIT_FIRST_CHANNEL;
    struct rabbit_delivery delivery;
    enum rabbit_step step =
        index < r->count
            ? rabbit_subscription_feed(&r->entries[index].subscription, event, &delivery)
            : RABBIT_PROTOCOL_ERROR;
    if (step == RABBIT_PROTOCOL_ERROR)
        return source_fail(r->context, "the broker sent an unexpected frame");
    struct entry *e = &r->entries[index];
    if (step == RABBIT_DELIVERY) {
        struct rabbit_message m;
        delivery.config = r->context->config;
        delivery.follow_expiry = follow_expiry;
        delivery.find_queue = find_queue;
        delivery.context = r;
        rabbit_message_init(&m, &delivery);
        if (!delivery.is_redelivered) { /* the count may have missed those that were returned */
            m.record.follows_backlog = e->backlog == 0;
            e->backlog -= e->backlog > 0;
        }
        e->is_in_batch = true;
        if (!source_batch_add(batch, &m.record))
            write_receipt(e, true, batch);
        rabbit_message_release(&m);
        rabbit_subscription_clear(&e->subscription);
        if (delivery.is_live && demand->live > 0)
            demand->live--;
        else if (!delivery.is_live && demand->dead > 0 && r->context->config->collect_max > 0)
            demand->dead--;
    } else if (event->method.id == AMQP_CHANNEL_CLOSE_METHOD) {
        suspend(e, r->context->error);
        e->is_in_batch = false;
    } else if (event->method.id == AMQP_BASIC_CANCEL_METHOD) {
        /* Consuming from a quorum queue during its deletion would close the whole connection. */
        e->retry_at = clock_awake_ms() + RETRY_MS;
    } else if (event->method.id == AMQP_BASIC_CONSUME_OK_METHOD) {
        e->error[0] = '\0';
        e->was_consumed = true;
    }
    return true;
}

/* -- the interface --------------------------------------------------------------------------- */

void *rabbit_reader_open(struct source_context *context, const struct source_position *positions,
                         size_t count) {
    (void)positions, (void)count;
    struct reader *r = mem_alloc(sizeof *r);
    r->context = context;
    r->inspector = rabbit_connect(context, false);
    r->consumer = r->inspector != NULL ? rabbit_connect(context, true) : NULL;
    if (r->consumer != NULL && discover(r))
        return r;
    rabbit_reader_close(r);
    return NULL;
}

bool rabbit_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                           struct source_batch *batch) {
    struct reader *r = reader;
    if (clock_awake_ms() >= r->discovery_at)
        (void)discover(r);
    if ((clock_awake_ms() >= r->count_at && !count_queues(r)) || !adjust_consumers(r, demand))
        return false;
    if (demand.dead == 0 && demand.live == 0)
        (void)poll(NULL, 0, wait_ms);
    for (int n = 0;
         n < FRAMES_MAX && (demand.dead > 0 || demand.live > 0) && !source_batch_is_full(batch);
         n++) {
        struct rabbit_event event;
        if (!rabbit_read(r->consumer, n == 0 ? wait_ms : 0, &event))
            return false;
        if (event.frame.type == 0)
            break;
        if (event.frame.type != FRAME_HEARTBEAT && !handle_frame(r, &event, &demand, batch))
            return false;
    }
    for (struct entry *e = r->entries; e < r->entries + r->count; e++)
        if (e->is_in_batch)
            write_receipt(e, false, batch);
    return adjust_consumers(r, demand);
}

bool rabbit_reader_acknowledge(void *reader, struct span receipt) {
    struct reader *r = reader;
    for (size_t at = 0; at < receipt.n; at += sizeof(struct rabbit_receipt)) {
        struct rabbit_receipt one;
        memcpy(&one, receipt.p + at, sizeof one);
        rabbit_subscription_acknowledge(
            &r->entries[one.channel - RABBIT_FIRST_CHANNEL].subscription, &one, &r->consumer->out);
    }
    return rabbit_flush(r->consumer);
}

void rabbit_reader_progress(void *reader, struct source_progress *ret) {
    const struct reader *r = reader;
    const char *error = r->discovery_error;
    *ret = (struct source_progress){0};
    for (const struct entry *e = r->entries; e < r->entries + r->count; e++) {
        if (!e->is_listed)
            continue;
        const uint64_t unacknowledged = e->subscription.delivered - e->subscription.acknowledged;
        ret->lag =
            e->ready < 0 || ret->lag < 0 ? -1 : ret->lag + e->ready + (uint32_t)unacknowledged;
        /* A queue that is missing holds no second failures; one that is refused may. */
        ret->is_stalled |=
            !e->subscription.queue.is_live && strstr(e->error, "ACCESS_REFUSED") != NULL;
        if (e->error[0] != '\0')
            error = e->error;
        else if (e->subscription.holds_truncated)
            error = SOURCE_TOO_LARGE_WARNING;
    }
    if (error[0] == '\0' && r->queues.unmatched != NULL)
        snprintf(ret->warning, sizeof ret->warning, "no queue matches %s", r->queues.unmatched);
    else
        snprintf(ret->warning, sizeof ret->warning, "%s", error);
}

void rabbit_reader_list_queues(void *reader, struct source_queues *list) {
    const struct reader *r = reader;
    for (const struct entry *e = r->entries; e < r->entries + r->count; e++)
        if (e->is_listed && !e->subscription.queue.is_live)
            source_queues_add(list, span_str(e->subscription.queue.name), e->was_consumed,
                              e->error);
}

void rabbit_reader_close(void *reader) {
    struct reader *r = reader;
    rabbit_close(r->consumer);
    rabbit_close(r->inspector);
    rabbit_topology_release(&r->topology);
    for (size_t i = 0; i < r->count; i++)
        rabbit_subscription_release(&r->entries[i].subscription);
    free(r);
}
