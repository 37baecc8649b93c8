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

bool rabbit_load_read(struct rabbit_client *c, const struct source_delivery *first,
                      struct destination_load *load) {
    struct rabbit_request queue = rabbit_count_request(first->topic);
    if (!rabbit_requests_run(c, &queue, 1))
        return false;
    load->messages = queue.messages;
    load->lacks_consumer = false;
    const bool has_no_subscriber = queue.messages >= 0 && queue.consumers == 0;
    const bool is_refused = rabbit_count_is_refused(&queue);
    const int64_t now = clock_awake_ms();
    struct rabbit_figures f;
    if (!is_refused && !has_no_subscriber && now - load->statistics_at < FIGURES_VALID_MS)
        return true;
    load->statistics_at = now;
    if (!rabbit_figures_read(c, first->topic, &f))
        return true;
    load->settled = f.acknowledgements + f.auto_acknowledgements;
    load->message_bytes = f.message_bytes;
    load->lacks_consumer = has_no_subscriber && !f.is_polled;
    load->lag_ms = is_refused ? RABBIT_STATISTICS_DELAY_MS : 0;
    if (is_refused)
        load->messages = f.ready;
    return true;
}
