#include "sources/rabbitmq/limits.h"

#include "base/clock.h"
#include "sources/rabbitmq/statistics.h"
#include "sources/rabbitmq/waits.h"

enum { UNKNOWN_TTL_MS = 60000, FIGURES_VALID_MS = 1000 };

/* AMQP shows no settings, but a letter that the queue has dropped shows that it has a limit. The strictest one is assumed. */
static void infer_limits(const struct source_delivery *d, struct destination_limits *limits) {
    const enum reason reason = !d->is_return && span_equal(d->record.origin.topic, d->topic)
                                   ? rabbit_message_death_reason(&d->record)
                                   : REASON_NONE;
    if (reason == REASON_MAX_LENGTH)
        limits->messages_max = 1;
    if (reason == REASON_EXPIRED && rabbit_message_ttl_ms(&d->record) < 0)
        limits->ttl_ms = UNKNOWN_TTL_MS;
}

/* Expiry is the purpose of a wait queue. */
static bool exempt_wait_queue(struct rabbit_client *c, const struct source_destination *d,
                              struct destination_limits *limits) {
    struct rabbit_request queue = rabbit_count_request(d->topic);
    bool ok = rabbit_requests_run(c, &queue, 1);
    if (ok && queue.messages >= 0 && queue.consumers == 0) {
        struct rabbit_topology topology = {0};
        struct span next;
        (void)rabbit_topology_load(&topology, c);
        ok = rabbit_find_work_queue(c, &topology, d, &next);
        limits->ttl_ms = next.n > 0 ? -1 : limits->ttl_ms;
        rabbit_topology_release(&topology);
    }
    return ok;
}

bool rabbit_limits_read(struct rabbit_client *c, const struct source_delivery *first,
                        struct destination_limits *limits) {
    struct rabbit_settings s;
    const enum rabbit_answer answer = rabbit_queue_settings(c, first->topic, &s);
    if (answer == RABBIT_NO_ANSWER)
        return source_fail(c->context, "the limits of the queue cannot be read: %s",
                           c->context->error);
    if (answer == RABBIT_ANSWERED)
        *limits = (struct destination_limits){
            .messages_max = s.max_length, .bytes_max = s.max_bytes, .ttl_ms = s.ttl_ms};
    else
        infer_limits(first, limits);
    const struct source_destination d = {
        .topic = first->topic, .examples = &first->record, .example_count = 1};
    limits->ttl_ms = first->is_return ? -1 : rabbit_shortest_ttl_ms(limits->ttl_ms, &d);
    return limits->ttl_ms < 0 || exempt_wait_queue(c, &d, limits);
}

static void apply_figures(const struct rabbit_figures *f, const struct rabbit_request *queue,
                          struct destination_load *load) {
    load->messages = f->ready + f->unacknowledged;
    load->lag_ms = RABBIT_STATISTICS_DELAY_MS;
    load->settled = f->acknowledgements + f->auto_acknowledgements;
    load->message_bytes = f->message_bytes;
    load->lacks_consumer = queue->messages >= 0 && queue->consumers == 0 && !f->is_polled;
    const bool knows_consumers = f->consumers == queue->consumers && !f->is_polled;
    load->prefetch = load->lacks_consumer ? 0 : knows_consumers ? f->prefetch : -1;
}

/* AMQP counts the ready messages at once. Only the statistics, which lag, show those that consumers hold. */
bool rabbit_load_read(struct rabbit_client *c, const struct source_delivery *first,
                      struct destination_load *load) {
    struct rabbit_request queue = rabbit_count_request(first->topic);
    if (!rabbit_requests_run(c, &queue, 1))
        return false;
    const int64_t now = clock_awake_ms();
    const bool has_changed = load->lacks_consumer != (queue.consumers == 0) && load->prefetch != -1;
    struct rabbit_figures f;
    if (has_changed || now - load->statistics_at >= FIGURES_VALID_MS) {
        *load = (struct destination_load){
            .waiting = -1, .prefetch = -1, .settled = -1, .statistics_at = now};
        if (rabbit_figures_read(c, first->topic, &f))
            apply_figures(&f, &queue, load);
    }
    if (load->lag_ms == 0 || rabbit_queue_is_missing(&queue))
        load->messages = queue.messages;
    else
        load->waiting = queue.messages;
    return true;
}
