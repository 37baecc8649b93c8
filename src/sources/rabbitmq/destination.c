#include "sources/rabbitmq/destination.h"

#include "model/metadata/envelope.h"
#include "sources/dialects.h"
#include "sources/rabbitmq/statistics.h"
#include "sources/rabbitmq/waits.h"

#include <inttypes.h>
#include <sys/param.h>

#define TEXT(span) (int)(span).n, (span).p

enum { GROUP_MAX = 64, EXAMPLES_MAX = 32 };

/* These workers fetch with basic.get, so RabbitMQ does not count them as consumers. */
static bool has_polling_framework(const struct source_config *config,
                                  const struct source_record *r) {
    const struct span name = span_str(source_dialect_framework(config, r));
    return span_equal_str(name, "symfony") || span_equal_str(name, "laravel");
}

static void check_acknowledgements(const struct rabbit_client *c, struct source_destination *d) {
    struct rabbit_figures f;
    if (!rabbit_has_management(c->context->config))
        source_destination_report(
            d, FINDING_WARNING,
            "Without the option management-url, Nixie sees neither the limits of the queue %.*s nor a proof. "
            "The letters will end as unverified, and a sample holds the job.",
            TEXT(d->topic));
    else if (rabbit_figures_read(c, d->topic, &f) && f.has_auto_ack)
        source_destination_report(
            d, FINDING_BLIND, "A consumer of the queue %.*s " RABBIT_AUTO_ACK ".", TEXT(d->topic));
}

static void check_consumers(const struct rabbit_topology *t, struct source_destination *d,
                            const struct rabbit_request *queue) {
    if (queue->messages < 0 || queue->consumers > 0 ||
        (d->example_count > 0 && has_polling_framework(t->config, d->examples)))
        return;
    const struct span next = rabbit_queue_after_wait(t, d);
    if (next.n == 0)
        source_destination_report(
            d, FINDING_WARNING, "The queue %.*s has no consumer, so the letters will wait for one.",
            TEXT(d->topic));
    else
        source_destination_report(
            d, FINDING_WARNING,
            "The queue %.*s has no consumer, and %s a wait queue that passes expired messages on to %.*s.",
            TEXT(d->topic), t->bindings != NULL ? "is" : "may be", TEXT(next));
}

static void check_length(const struct rabbit_settings *s, struct source_destination *d,
                         const struct rabbit_request *queue) {
    const uint64_t count = (uint64_t)MAX(queue->messages, 0) + d->letters;
    const uint64_t bytes = d->example_count > 0 ? count * d->examples[0].value.n : 0;
    const uint64_t parts = d->is_return ? 1 : 2;
    const bool is_by_count = s->max_length >= 0 && count > (uint64_t)s->max_length / parts;
    if (is_by_count || (s->max_bytes >= 0 && bytes > (uint64_t)s->max_bytes / parts))
        source_destination_report(
            d, d->is_return ? FINDING_WARNING : FINDING_NOTE,
            "The queue %.*s has a %s of %" PRId64 ". %s", TEXT(d->topic),
            is_by_count ? "max-length" : "max-length-bytes",
            is_by_count ? s->max_length : s->max_bytes,
            d->is_return ? "The letters that do not fit stay in Nixie."
                         : "The letters will wait for room, so that they take at most half of it.");
}

static void check_expiry(const struct rabbit_settings *s, struct source_destination *d,
                         const struct rabbit_request *queue) {
    if (s->ttl_ms >= 0 && d->is_return)
        source_destination_report(d, FINDING_WARNING,
                                  "The queue %.*s has a time to live of %" PRId64
                                  " ms, after which RabbitMQ %s the returned letters.",
                                  TEXT(d->topic), s->ttl_ms,
                                  s->dead_letter_exchange.p != NULL ? "dead-letters" : "deletes");
    else if (s->ttl_ms >= 0 && queue->consumers > 0)
        source_destination_report(
            d, FINDING_NOTE,
            "The queue %.*s has a time to live of %" PRId64
            " ms, so letters are sent only as fast as its consumers take them.",
            TEXT(d->topic), s->ttl_ms);
}

static void check_limits(const struct rabbit_topology *t, struct source_destination *d,
                         const struct rabbit_request *queue) {
    struct rabbit_settings s;
    if (rabbit_topology_settings(t, d->topic, &s)) {
        check_length(&s, d, queue);
        check_expiry(&s, d, queue);
    } else if (rabbit_has_management(t->config) && t->queues == NULL) {
        source_destination_report(d, FINDING_WARNING,
                                  "The limits of the queue %.*s cannot be read: %s.",
                                  TEXT(d->topic), t->error);
    }
}

/* A consumer may choose its handler by the exchange, or trust the user. */
static void check_differences(const struct rabbit_client *c, struct source_destination *d,
                              const struct rabbit_route *routes, size_t count) {
    bool has_other_exchange = false, loses_user = false;
    for (const struct rabbit_route *route = routes; route < routes + count; route++) {
        char name[RABBIT_NAME_MAX + 1];
        const bool is_default =
            route->path != RABBIT_BY_EXCHANGE || span_equal(route->key, d->topic);
        const struct span exchange =
            is_default ? span_str("") : rabbit_exchange_name(d->topic, name);
        struct envelope v;
        if (!has_other_exchange && envelope_unpack(route->record->envelope, &v) == OK &&
            !span_equal(v.exchange, exchange)) {
            has_other_exchange = true;
            source_destination_report(
                d, FINDING_NOTE,
                "The consumers of the queue %.*s will see the exchange \"%.*s\" instead of \"%.*s\", so that no other queue receives the letters.",
                TEXT(d->topic), TEXT(exchange), TEXT(v.exchange));
        }
        loses_user |= rabbit_message_loses_user(route->record, c->url.user);
    }
    if (loses_user)
        source_destination_report(
            d, FINDING_NOTE,
            "The consumers of the queue %.*s will see no user_id, because RabbitMQ accepts only that of the publisher.",
            TEXT(d->topic));
}

/* Reports the first letter whose second failure would not be collected. Without the topology, a letter's first failure
 * shows that its own queue has a route for its key. */
static void check_way_back(const struct rabbit_topology *t, struct source_destination *d,
                           const struct rabbit_route *routes, size_t count) {
    const char *uncertainty = NULL;
    for (const struct rabbit_route *route = routes; route < routes + count; route++) {
        const struct source_record *r = route->record;
        const struct span key = route->path == RABBIT_NEW_KEY ? d->topic : route->key;
        const bool is_by_broker = rabbit_was_dead_lettered(r);
        struct rabbit_fate fate = {.is_uncertain = true};
        if (is_by_broker && t->bindings != NULL)
            fate = rabbit_topology_trace(t, d->topic, key);
        if (fate.is_collected)
            continue;
        /* In a retry loop or after a wait queue, it is the consumer that publishes the letter. */
        const bool is_by_consumer = !is_by_broker || fate.loops ||
                                    (!fate.is_uncertain && rabbit_queue_after_wait(t, d).n > 0 &&
                                     rabbit_message_death_reason(r) == REASON_EXPIRED);
        if (r->origin.read_from.n > 0 && !source_names_match(t->config->dead, r->origin.read_from))
            source_destination_report(
                d, FINDING_BLIND,
                "A second failure in the queue %.*s would go to %.*s, which this source does not collect.",
                TEXT(d->topic), TEXT(r->origin.read_from));
        else if (!is_by_consumer && !fate.is_uncertain)
            source_destination_report(
                d, FINDING_NO_WAY_BACK,
                "The queue %.*s has no dead-letter route to this source for the routing key \"%.*s\", so a second failure may not come back.",
                TEXT(d->topic), TEXT(key));
        else if (!is_by_consumer && route->path == RABBIT_NEW_KEY)
            source_destination_report(
                d, FINDING_NO_WAY_BACK,
                "With the changed routing key, a second failure in the queue %.*s may not come back to this source.",
                TEXT(d->topic));
        else if (!is_by_consumer && !span_equal(r->origin.topic, d->topic))
            uncertainty =
                t->bindings != NULL ? "it cannot be predicted from the bindings" : t->error;
        if (d->blind[0] != '\0' || d->no_way_back[0] != '\0')
            return;
    }
    if (uncertainty != NULL)
        source_destination_report(d, FINDING_NOTE,
                                  "The dead-letter route of the queue %.*s was not checked: %s.",
                                  TEXT(d->topic), uncertainty);
}

static bool has_other_key(const struct source_destination *d) {
    for (size_t i = 0; i < d->example_count; i++)
        if (!span_equal(rabbit_example_key(d, i), d->topic))
            return true;
    return false;
}

static bool needs_exchange(const struct source_destination *d) {
    char name[RABBIT_NAME_MAX + 1];
    return has_other_key(d) && rabbit_exchange_name(d->topic, name).n > 0;
}

static bool check_routes(struct rabbit_router *router, struct source_destination *d,
                         bool has_exchange, struct rabbit_route *routes, size_t count) {
    for (size_t i = 0; i < count; i++)
        routes[i] =
            (struct rabbit_route){&d->examples[i], rabbit_example_key(d, i), RABBIT_BY_EXCHANGE};
    if (has_exchange || !has_other_key(d))
        return true;
    if (!rabbit_router_choose_default(router, d->topic, routes, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (routes[i].path == RABBIT_NEW_KEY) {
            source_destination_report(
                d, FINDING_WARNING,
                "The routing key \"%.*s\" changes to the name of the queue %.*s, because Nixie may not declare and bind the exchange " RABBIT_EXCHANGE_PREFIX
                "%.*s.",
                TEXT(routes[i].key), TEXT(d->topic), TEXT(d->topic));
            break;
        }
    }
    return true;
}

static void forecast_retries(const struct rabbit_topology *t, struct source_destination *d,
                             const struct rabbit_request *queue) {
    const bool lacks_proof = t->bindings == NULL || queue->messages > 0;
    int64_t ms = rabbit_retry_ms(t, d);
    for (size_t i = 0; ms == 0 && i < d->example_count; i++)
        d->has_unknown_retries |= rabbit_shows_retries(t, &d->examples[i], d->topic);
    if (lacks_proof && !d->has_unknown_retries)
        ms += rabbit_delayed_retry_ms(t, d->topic);
    d->forecast =
        (struct source_forecast){.lacks_proof = lacks_proof,
                                 .delay_ms = t->bindings != NULL ? RABBIT_STATISTICS_DELAY_MS : 0,
                                 .retry_ms = ms};
    if (d->observe_ms != 0 && d->observe_ms < ms)
        source_destination_report(d, FINDING_WARNING,
                                  "Retries of the queue %.*s can take %" PRId64
                                  " seconds, which exceeds the observation period.",
                                  TEXT(d->topic), (ms + 999) / 1000);
}

static bool check(struct rabbit_router *router, const struct rabbit_topology *t,
                  struct source_destination *d, const struct rabbit_request *queue,
                  bool may_use_default) {
    if (rabbit_queue_is_missing(queue)) {
        source_destination_report(d, FINDING_MISSING, "The queue %.*s does not exist.",
                                  TEXT(d->topic));
        return true;
    }
    struct rabbit_route routes[EXAMPLES_MAX];
    const size_t count = MIN(d->example_count, EXAMPLES_MAX);
    const bool has_exchange = queue->code == 0 && needs_exchange(d);
    if (!has_exchange && !may_use_default)
        source_destination_report(
            d, FINDING_WARNING,
            "Sending to the queue %.*s needs the write permission for the exchange amq.default.",
            TEXT(d->topic));
    if (!check_routes(router, d, has_exchange, routes, count))
        return false;
    check_limits(t, d, queue);
    if (d->is_return)
        return true;
    if (rabbit_count_is_refused(queue))
        source_destination_report(
            d, FINDING_WARNING,
            "No sample can pass in the queue %.*s. " RABBIT_COUNT_PERMISSION ".", TEXT(d->topic));
    check_consumers(t, d, queue);
    check_way_back(t, d, routes, count);
    check_acknowledgements(router->client, d);
    check_differences(router->client, d, routes, count);
    forecast_retries(t, d, queue);
    return true;
}

bool rabbit_destinations_inspect(struct rabbit_router *router,
                                 struct source_destination *destinations, size_t count) {
    struct rabbit_topology topology = {0};
    (void)rabbit_topology_load(&topology, router->client);
    bool may_use_default = true,
         ok = rabbit_test_default_exchange(router->client, &may_use_default);
    for (size_t at = 0; ok && at < count; at += GROUP_MAX) {
        struct source_destination *group = destinations + at;
        struct rabbit_request queues[GROUP_MAX];
        const size_t n = MIN(count - at, GROUP_MAX);
        for (size_t i = 0; i < n; i++)
            queues[i] = needs_exchange(&group[i]) ? rabbit_exchange_test_request(group[i].topic)
                                                  : rabbit_count_request(group[i].topic);
        ok = rabbit_requests_run(router->client, queues, n);
        for (size_t i = 0; ok && i < n; i++)
            ok = check(router, &topology, &group[i], &queues[i], may_use_default);
    }
    rabbit_topology_release(&topology);
    return ok;
}
