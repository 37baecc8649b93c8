#include "sources/rabbitmq/destination.h"

#include "base/clock.h"
#include "sources/depth.h"
#include "sources/dialects.h"
#include "sources/rabbitmq/statistics.h"
#include "sources/rabbitmq/topology.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define TEXT(span) (int)(span).n, (span).p

enum { GROUP_MAX = 64, EXAMPLES_MAX = 32 };
enum { COHORT_AGE_MS = 600000 };                               /* assumed at its first reading */
enum { RETRY_QUEUE_MAX_MS = 120000, RETRY_QUEUE_PASSES = 10 }; /* a busy one is never empty */
enum { POLLING_MS = 5000 }; /* for a worker to fetch a message with basic.get */

/* -- what the letters and the topology tell -------------------------------------------------- */

/* Otherwise its consumer published it to the dead-letter queue, and will do so again. */
static bool was_dead_lettered_by_broker(const struct source_record *r) {
    return rabbit_message_death_reason(r) != REASON_NONE;
}

static struct span example_key(const struct source_destination *d, size_t i) {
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
                                 was_dead_lettered_by_broker(r) ? 0 : r->origin.attempts);
}

static int64_t retry_ms(const struct rabbit_topology *t, const struct source_destination *d) {
    int64_t longest = 0;
    for (size_t i = 0; i < d->example_count; i++) {
        const struct source_record *r = &d->examples[i];
        int64_t ms = history_ms(t, r, d->topic);
        if (t->bindings != NULL && was_dead_lettered_by_broker(r)) {
            const struct rabbit_fate fate = rabbit_topology_trace(t, d->topic, example_key(d, i));
            ms = MAX(ms,
                     fate.wait_ms * (fate.loops ? MIN(MAX(r->origin.attempts, 1), UINT16_MAX) : 1));
        }
        longest = MAX(longest, ms);
    }
    return MIN(longest, RABBIT_RETRY_MS_MAX);
}

static int64_t delayed_retry_ms(const struct rabbit_topology *t, struct span queue) {
    struct rabbit_settings s;
    return rabbit_topology_settings(t, queue, &s) ? s.delayed_retry_ms : 0;
}

/* Neither AMQP nor the letter shows whether the broker delayed the deliveries up to its limit. */
static bool shows_retries(const struct rabbit_topology *t, const struct source_record *r,
                          struct span queue) {
    struct rabbit_wait waits[RABBIT_WAITS_MAX];
    return rabbit_message_waits(r, queue, waits) > 0 ||
           (!rabbit_has_management(t->config) &&
            rabbit_message_death_reason(r) == REASON_DELIVERY_LIMIT);
}

/* For a queue without a consumer: the queue to which it passes expired messages, or an empty span. Without the topology,
 * it is the queue that the routing key of an expired letter may name. */
static struct span queue_after_wait(const struct rabbit_topology *t,
                                    const struct source_destination *d) {
    struct rabbit_hop hop = {.queue = d->topic, .key = example_key(d, 0)};
    const bool has_expired = d->example_count > 0 && rabbit_expired_in(&d->examples[0], d->topic);
    struct rabbit_settings s;
    if (t->bindings == NULL || !rabbit_topology_settings(t, d->topic, &s))
        return has_expired && !span_equal(hop.key, d->topic) ? hop.key : (struct span){0};
    if (!has_expired && s.ttl_ms < 0)
        return (struct span){0};
    const struct span next = rabbit_topology_trace(t, hop.queue, hop.key).next.queue;
    return source_names_match(t->config->dead, next) ? span_of(NULL, 0) : next;
}

/* These workers fetch with basic.get, so RabbitMQ does not count them as consumers. */
static bool has_polling_framework(const struct rabbit_topology *t,
                                  const struct source_destination *d) {
    const struct span name = span_str(
        d->example_count > 0 ? source_dialect_framework(t->config, &d->examples[0]) : NULL);
    return span_equal_str(name, "symfony") || span_equal_str(name, "laravel");
}

/* How long a letter can wait in the queue. RABBIT_RETRY_MS_MAX if no limit is known. */
static int64_t shortest_ttl_ms(const struct rabbit_topology *t,
                               const struct source_destination *d) {
    struct rabbit_settings s = {.ttl_ms = -1, .max_length = -1};
    (void)rabbit_topology_settings(t, d->topic, &s);
    int64_t shortest = s.ttl_ms >= 0 ? MIN(s.ttl_ms, RABBIT_RETRY_MS_MAX) : RABBIT_RETRY_MS_MAX;
    for (size_t i = 0; i < d->example_count; i++) {
        const int64_t ttl_ms = rabbit_message_ttl_ms(&d->examples[i]);
        if (ttl_ms >= 0 && ttl_ms < shortest)
            shortest = ttl_ms;
    }
    return s.max_length == 0 ? 0 : shortest;
}

/* -- the check ------------------------------------------------------------------------------- */

static void check_consumers(const struct rabbit_topology *t, struct source_destination *d,
                            const struct rabbit_request *queue) {
    if (queue->messages < 0 || queue->consumers > 0 ||
        (has_polling_framework(t, d) && shortest_ttl_ms(t, d) > COHORT_AGE_MS))
        return;
    const struct span next = queue_after_wait(t, d);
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

/* How many messages the queue's limits allow, or -1. */
static int64_t count_places(const struct rabbit_settings *s, size_t typical_bytes) {
    if (s->max_bytes < 0 || typical_bytes == 0)
        return s->max_length;
    const int64_t by_bytes = s->max_bytes / (int64_t)typical_bytes;
    return s->max_length >= 0 ? MIN(s->max_length, by_bytes) : by_bytes;
}

static void check_length(const struct rabbit_topology *t, struct source_destination *d,
                         const struct rabbit_request *queue) {
    struct rabbit_settings s;
    if (rabbit_topology_settings(t, d->topic, &s)) {
        const uint64_t total = (uint64_t)MAX(queue->messages, 0) + d->letters;
        const size_t typical_bytes = d->example_count > 0 ? d->examples[0].value.n : 0;
        const char *overflow = s.drops_head ? "drops the oldest (drop-head)" : "rejects new ones";
        const char *loss = s.drops_head && s.dead_letter_exchange.p == NULL
                               ? " It has no dead-letter exchange, so dropped messages are lost."
                               : "";
        const int64_t places = count_places(&s, typical_bytes);
        if (places >= 0)
            d->open_max = (uint64_t)MAX((places - MAX(queue->messages, 0)) / 2, 1);
        if (s.max_length >= 0 && total > (uint64_t)s.max_length)
            source_destination_report(d, FINDING_WARNING,
                                      "The queue %.*s holds %" PRId64 " of at most %" PRId64
                                      " messages, and %s when it is full.%s",
                                      TEXT(d->topic), queue->messages, s.max_length, overflow,
                                      loss);
        else if (s.max_bytes >= 0 && total * typical_bytes > (uint64_t)s.max_bytes)
            source_destination_report(d, FINDING_WARNING,
                                      "The queue %.*s may exceed its limit of %" PRId64
                                      " bytes, and %s when it is full.%s",
                                      TEXT(d->topic), s.max_bytes, overflow, loss);
        return;
    }
    for (size_t i = 0; i < d->example_count; i++) {
        if (rabbit_message_death_reason(&d->examples[i]) == REASON_MAX_LENGTH &&
            span_equal(d->examples[i].origin.topic, d->topic)) {
            source_destination_report(
                d, FINDING_WARNING,
                "The queue %.*s dropped these letters at its length limit. If it is full again, a redrive can push out other messages.",
                TEXT(d->topic));
            return;
        }
    }
}

/* Returned letters wait in their queue, usually without a consumer. For a redrive, only the user knows how many more messages the
 * consumers can take. */
static void check_expiry(const struct rabbit_topology *t, struct source_destination *d,
                         const struct rabbit_request *queue) {
    struct rabbit_settings s;
    if (!rabbit_topology_settings(t, d->topic, &s) || s.ttl_ms < 0)
        return;
    if (d->is_return)
        source_destination_report(d, FINDING_WARNING,
                                  "The queue %.*s has a time to live of %" PRId64
                                  " ms, after which RabbitMQ %s the returned letters.",
                                  TEXT(d->topic), s.ttl_ms,
                                  s.dead_letter_exchange.p != NULL ? "dead-letters" : "deletes");
    else if (queue->consumers > 0)
        source_destination_report(
            d, FINDING_WARNING,
            "The queue %.*s has a time to live of %" PRId64
            " ms, so live messages can expire behind the letters. Set --rate to what its consumers can take in addition.",
            TEXT(d->topic), s.ttl_ms);
}

/* Reports the first letter whose second failure would not be collected. Without the topology, a letter's first failure
 * shows that its own queue has a route for its key. */
static void check_way_back(const struct rabbit_topology *t, struct source_destination *d,
                           const struct rabbit_route *routes, size_t count) {
    const char *uncertainty = NULL;
    for (const struct rabbit_route *route = routes; route < routes + count; route++) {
        const struct source_record *r = route->record;
        const struct span key = route->path == RABBIT_NEW_KEY ? d->topic : route->key;
        const bool is_by_broker = was_dead_lettered_by_broker(r);
        struct rabbit_fate fate = {.is_uncertain = true};
        if (is_by_broker && t->bindings != NULL)
            fate = rabbit_topology_trace(t, d->topic, key);
        if (fate.is_collected)
            continue;
        /* In a retry loop or after a wait queue, it is the consumer that publishes the letter. */
        const bool is_by_consumer = !is_by_broker || fate.loops ||
                                    (!fate.is_uncertain && queue_after_wait(t, d).n > 0 &&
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
        if (d->blind[0] != '\0' || d->may_lack_way_back)
            return;
    }
    if (uncertainty != NULL)
        source_destination_report(d, FINDING_NOTE,
                                  "The dead-letter route of the queue %.*s was not checked: %s.",
                                  TEXT(d->topic), uncertainty);
}

static bool has_other_key(const struct source_destination *d) {
    for (size_t i = 0; i < d->example_count; i++)
        if (!span_equal(example_key(d, i), d->topic))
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
        routes[i] = (struct rabbit_route){&d->examples[i], example_key(d, i), RABBIT_BY_EXCHANGE};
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
    int64_t ms = retry_ms(t, d);
    for (size_t i = 0; ms == 0 && i < d->example_count; i++)
        d->has_unknown_retries |= shows_retries(t, &d->examples[i], d->topic);
    if (lacks_proof && !d->has_unknown_retries)
        ms += delayed_retry_ms(t, d->topic);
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
    check_length(t, d, queue);
    check_expiry(t, d, queue);
    if (d->is_return)
        return true;
    if (rabbit_count_is_refused(queue))
        source_destination_report(
            d, FINDING_WARNING,
            "No sample can pass in the queue %.*s. " RABBIT_COUNT_PERMISSION ".", TEXT(d->topic));
    check_consumers(t, d, queue);
    check_way_back(t, d, routes, count);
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

/* -- evidence -------------------------------------------------------------------------------- */

struct observation {
    int64_t started_at, retry_ms, delayed_retry_ms, ttl_ms, wait_queue_depth;
    char next[RABBIT_NAME_MAX + 1]; /* the queue after a wait queue, or empty */
    bool has_left_wait_queue, has_had_consumer, has_depth_changed;
    struct depth_history depth;
    struct rabbit_statistics statistics;
};

static bool start_observation(struct rabbit_client *c, const struct source_destination *d,
                              struct observation *o) {
    struct rabbit_topology topology = {0};
    (void)rabbit_topology_load(&topology, c);
    o->retry_ms = retry_ms(&topology, d);
    o->ttl_ms = shortest_ttl_ms(&topology, d);
    o->started_at = clock_awake_ms();
    const struct span next = queue_after_wait(&topology, d);
    struct rabbit_request queues[] = {rabbit_count_request(d->topic), rabbit_count_request(next)};
    const bool ok = rabbit_requests_run(c, queues, 2);
    if (ok && queues[0].consumers == 0 && queues[1].consumers > 0)
        snprintf(o->next, sizeof o->next, "%.*s", TEXT(next));
    o->delayed_retry_ms = delayed_retry_ms(&topology, o->next[0] != '\0' ? next : d->topic);
    rabbit_topology_release(&topology);
    return ok;
}

/* AMQP counts only the waiting messages. */
static struct depth_reading reading_of(const struct rabbit_request *queue, bool has_consumer) {
    return (struct depth_reading){
        .messages = queue->messages, .waiting = queue->messages, .has_consumer = has_consumer};
}

/* Without the unacknowledged messages, there is no proof. */
static void conclude_from_depth(struct observation *o, const struct rabbit_request *queue,
                                struct source_cohort *cohort) {
    o->has_depth_changed |= o->depth.last.messages > 0 && queue->messages != o->depth.last.messages;
    /* A greater depth can also be a steady backlog. */
    const bool is_stalled =
        !o->has_depth_changed && (uint64_t)queue->messages <= cohort->destination->letters;
    if (queue->messages == 0 && queue->consumers > 0)
        depth_note(&o->depth, (struct depth_reading){0});
    if (queue->messages > 0)
        depth_conclude(&o->depth, queue->queue,
                       reading_of(queue, queue->consumers > 0 && !is_stalled), cohort);
    else
        source_cohort_conclude(
            cohort, EVIDENCE_ACTIVE,
            "a consumer has taken the letters from the queue %.*s, but the management API has not shown that they are settled",
            TEXT(queue->queue));
}

struct rabbit_depth_query {
    struct rabbit_client *client;
    struct span queue;
    bool has_failed;
};

static bool read_rabbit_depth(void *ctx, struct depth_reading *ret) {
    struct rabbit_depth_query *query = ctx;
    struct rabbit_request queue = rabbit_count_request(query->queue);
    query->has_failed = !rabbit_requests_run(query->client, &queue, 1);
    *ret = reading_of(&queue, false);
    return !query->has_failed && !rabbit_queue_is_missing(&queue) && queue.messages >= 0;
}

/* False if the connection has failed. */
static bool conclude(struct observation *o, struct rabbit_client *c,
                     const struct rabbit_request *queue, struct source_cohort *cohort) {
    const int64_t elapsed_ms = clock_awake_ms() - o->started_at;
    o->has_had_consumer |= queue->consumers > 0;
    conclude_from_depth(o, queue, cohort);
    const bool have_messages_left = cohort->evidence != EVIDENCE_IDLE;
    if (queue->consumers == 0 && !have_messages_left)
        source_cohort_conclude(cohort, elapsed_ms < POLLING_MS ? EVIDENCE_PENDING : EVIDENCE_IDLE,
                               "the queue %.*s has no consumer", TEXT(queue->queue));
    else if (!o->has_had_consumer && elapsed_ms + COHORT_AGE_MS >= o->ttl_ms)
        source_cohort_conclude(cohort, EVIDENCE_UNAVAILABLE,
                               "the queue %.*s has no consumer, and the letters may have expired",
                               TEXT(queue->queue));
    else
        rabbit_statistics_conclude(&o->statistics, c, queue->queue, queue->messages, cohort);
    struct rabbit_depth_query query = {.client = c, .queue = queue->queue};
    if (cohort->evidence == EVIDENCE_BEHIND && !rabbit_has_management(c->context->config))
        depth_follow(&o->depth, read_rabbit_depth, &query);
    return !query.has_failed;
}

/* A busy wait queue is never empty. If its time to live is unknown, a departure ends the wait. */
static void follow_wait_queue(struct observation *o, const struct rabbit_request *queue,
                              struct source_cohort *cohort) {
    o->has_left_wait_queue =
        queue->messages == 0 ||
        (o->ttl_ms < RABBIT_RETRY_MS_MAX ? clock_awake_ms() > o->started_at + o->ttl_ms
                                         : queue->messages < o->wait_queue_depth);
    o->wait_queue_depth = queue->messages;
    source_cohort_conclude(cohort, EVIDENCE_BEHIND, "the letters are in the wait queue %.*s",
                           TEXT(queue->queue));
}

/* A history can lack the duration or the number of its waits. The first letters are therefore not finished while one of its wait queues has
 * messages. Later rounds would be too slow with that rule. */
static bool check_retry_queues(const struct observation *o, struct rabbit_client *c,
                               struct source_cohort *cohort) {
    const struct source_destination *d = cohort->destination;
    const int64_t elapsed_ms = clock_awake_ms() - o->started_at;
    const int64_t limit_ms = o->retry_ms > 0
                                 ? MIN(RETRY_QUEUE_PASSES * o->retry_ms, RETRY_QUEUE_MAX_MS)
                                 : RETRY_QUEUE_MAX_MS;
    if (cohort->follows_sample || d->observe_ms > 0 || elapsed_ms > limit_ms)
        return true;
    struct rabbit_wait waits[RABBIT_WAITS_MAX];
    size_t count = 0;
    for (size_t i = 0; count == 0 && i < d->example_count; i++)
        count = rabbit_message_waits(&d->examples[i], d->topic, waits);
    struct rabbit_request queues[RABBIT_WAITS_MAX];
    for (size_t i = 0; i < count; i++)
        queues[i] = rabbit_count_request(waits[i].queue);
    if (count > 0 && !rabbit_requests_run(c, queues, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (queues[i].messages <= 0)
            continue;
        source_cohort_conclude(cohort, EVIDENCE_BEHIND, "the letters may be in the wait queue %.*s",
                               TEXT(queues[i].queue));
        cohort->progress = elapsed_ms;
    }
    return true;
}

/* In a busy queue, other messages pass a letter that awaits a delayed retry. The wait therefore covers all retries, unless the statistics
 * have shown no delayed message. If the delays are unknown, the rule for wait queues applies. */
static void allow_for_delayed_retries(const struct observation *o, struct span queue,
                                      struct source_cohort *cohort) {
    const struct rabbit_statistics *s = &o->statistics;
    if (cohort->evidence == EVIDENCE_PROVEN)
        return;
    if (s->has_had_delayed || !s->is_current)
        cohort->retry_ms += o->delayed_retry_ms;
    const int64_t elapsed_ms = clock_awake_ms() - o->started_at;
    if (cohort->evidence == EVIDENCE_ACTIVE && s->has_delayed && o->delayed_retry_ms == 0 &&
        !cohort->follows_sample && cohort->destination->observe_ms == 0 &&
        elapsed_ms <= RETRY_QUEUE_MAX_MS) {
        rabbit_conclude_delayed(queue, cohort);
        cohort->progress = elapsed_ms;
    }
}

bool rabbit_cohort_observe(struct rabbit_client *c, struct source_cohort *cohort) {
    if (cohort->state.n == 0) {
        struct observation first = {0};
        if (!start_observation(c, cohort->destination, &first))
            return false;
        buf_add(&cohort->state, &first, sizeof first);
    }
    struct observation *o = (void *)cohort->state.p;
    struct rabbit_request queue = rabbit_count_request(
        o->has_left_wait_queue ? span_str(o->next) : cohort->destination->topic);
    if (!rabbit_requests_run(c, &queue, 1))
        return false;
    cohort->retry_ms = o->retry_ms;
    if (rabbit_queue_is_missing(&queue) &&
        strstr(queue.error, "no queue") == NULL) /* its node is down */
        source_cohort_conclude(cohort, EVIDENCE_BEHIND, "the queue is unavailable: %s",
                               queue.error);
    else if (rabbit_queue_is_missing(&queue))
        source_cohort_conclude(cohort, EVIDENCE_UNAVAILABLE, "the queue %.*s does not exist",
                               TEXT(queue.queue));
    else if (queue.messages < 0)
        source_cohort_conclude(cohort, EVIDENCE_UNAVAILABLE,
                               "the broker does not report the depth of the queue: %s",
                               queue.error);
    else if (o->next[0] != '\0' && !o->has_left_wait_queue)
        follow_wait_queue(o, &queue, cohort);
    else if (!conclude(o, c, &queue, cohort))
        return false;
    allow_for_delayed_retries(o, queue.queue, cohort);
    const bool has_left =
        cohort->evidence == EVIDENCE_PROVEN || cohort->evidence == EVIDENCE_ACTIVE;
    return !has_left || check_retry_queues(o, c, cohort);
}
