#include "sources/rabbitmq/waits.h"

#include <sys/param.h>

bool rabbit_was_dead_lettered(const struct source_record *r) {
    return rabbit_message_death_reason(r) != REASON_NONE;
}

struct span rabbit_example_key(const struct source_destination *d, size_t i) {
    return i < d->example_count
               ? rabbit_message_routing_key(&d->examples[i], d->topic, d->is_return)
               : d->topic;
}

/* The waits that the letter's history names, with the times to live of their queues. */
static int64_t history_ms(const struct rabbit_topology *t, const struct source_record *r,
                          struct span queue) {
    struct rabbit_wait waits[RABBIT_WAITS_MAX];
    const size_t count = rabbit_message_waits(r, queue, waits);
    for (struct rabbit_wait *w = waits; w < waits + count; w++) {
        struct rabbit_settings s;
        if (w->ms == 0 && rabbit_topology_settings(t, w->queue, &s))
            w->ms = MIN(MAX(s.ttl_ms, 0), RABBIT_RETRY_MS_MAX);
    }
    return rabbit_waits_total_ms(waits, count,
                                 rabbit_was_dead_lettered(r) ? 0 : r->origin.attempts);
}

int64_t rabbit_retry_ms(const struct rabbit_topology *t, const struct source_destination *d) {
    int64_t longest = 0;
    for (size_t i = 0; i < d->example_count; i++) {
        const struct source_record *r = &d->examples[i];
        int64_t ms = history_ms(t, r, d->topic);
        if (t->bindings != NULL && rabbit_was_dead_lettered(r)) {
            const struct rabbit_fate fate =
                rabbit_topology_trace(t, d->topic, rabbit_example_key(d, i));
            ms = MAX(ms,
                     fate.wait_ms * (fate.loops ? MIN(MAX(r->origin.attempts, 1), UINT16_MAX) : 1));
        }
        longest = MAX(longest, ms);
    }
    return MIN(longest, RABBIT_RETRY_MS_MAX);
}

int64_t rabbit_delayed_retry_ms(const struct rabbit_topology *t, struct span queue) {
    struct rabbit_settings s;
    return rabbit_topology_settings(t, queue, &s) ? s.delayed_retry_ms : 0;
}

bool rabbit_shows_retries(const struct rabbit_topology *t, const struct source_record *r,
                          struct span queue) {
    struct rabbit_wait waits[RABBIT_WAITS_MAX];
    return rabbit_message_waits(r, queue, waits) > 0 ||
           (!rabbit_has_management(t->config) &&
            rabbit_message_death_reason(r) == REASON_DELIVERY_LIMIT);
}

struct span rabbit_queue_after_wait(const struct rabbit_topology *t,
                                    const struct source_destination *d) {
    struct rabbit_hop hop = {.queue = d->topic, .key = rabbit_example_key(d, 0)};
    const bool has_expired = d->example_count > 0 && rabbit_expired_in(&d->examples[0], d->topic);
    struct rabbit_settings s;
    if (t->bindings == NULL || !rabbit_topology_settings(t, d->topic, &s))
        return has_expired && !span_equal(hop.key, d->topic) ? hop.key : (struct span){0};
    if (!has_expired && s.ttl_ms < 0)
        return (struct span){0};
    const struct span next = rabbit_topology_trace(t, hop.queue, hop.key).next.queue;
    return source_names_match(t->config->dead, next) ? span_of(NULL, 0) : next;
}

int64_t rabbit_shortest_ttl_ms(int64_t queue_ttl_ms, const struct source_destination *d) {
    int64_t shortest = queue_ttl_ms;
    for (size_t i = 0; i < d->example_count; i++) {
        const int64_t ttl_ms = rabbit_message_ttl_ms(&d->examples[i]);
        if (ttl_ms >= 0 && (shortest < 0 || ttl_ms < shortest))
            shortest = ttl_ms;
    }
    return shortest;
}

bool rabbit_find_work_queue(struct rabbit_client *c, const struct rabbit_topology *t,
                            const struct source_destination *d, struct span *ret) {
    const struct span next = rabbit_queue_after_wait(t, d);
    struct rabbit_request queues[] = {rabbit_count_request(d->topic), rabbit_count_request(next)};
    const bool ok = rabbit_requests_run(c, queues, 2);
    *ret = ok && queues[0].consumers == 0 && queues[1].consumers > 0 ? next : (struct span){0};
    return ok;
}
