#include "sources/rabbitmq/evidence.h"

#include "base/clock.h"
#include "sources/depth.h"
#include "sources/rabbitmq/statistics.h"
#include "sources/rabbitmq/waits.h"

#include <stdio.h>
#include <sys/param.h>

#define TEXT(span) (int)(span).n, (span).p

enum { RETRY_QUEUE_MAX_MS = 120000, RETRY_QUEUE_PASSES = 10 }; /* a busy one is never empty */
enum { POLLING_MS = 5000 }; /* for a worker to fetch a message with basic.get */

struct observation {
    int64_t started_at, retry_ms, delayed_retry_ms, wait_queue_depth;
    int64_t ttl_ms, max_length;     /* -1: none */
    char next[RABBIT_NAME_MAX + 1]; /* the queue after a wait queue, or empty */
    bool has_left_wait_queue, has_depth_changed;
    bool may_vanish;    /* the source would not collect a letter that the queue drops */
    bool are_delivered; /* the letters no longer wait in the queue */
    uint32_t consumers; /* at the previous reading */
    struct depth_history depth;
    struct rabbit_statistics statistics;
};

static bool start_observation(struct rabbit_client *c, const struct source_destination *d,
                              struct observation *o) {
    struct rabbit_topology topology = {0};
    (void)rabbit_topology_load(&topology, c);
    o->retry_ms = rabbit_retry_ms(&topology, d);
    struct rabbit_settings s = {.ttl_ms = -1, .max_length = -1};
    (void)rabbit_topology_settings(&topology, d->topic, &s);
    o->ttl_ms = rabbit_shortest_ttl_ms(s.ttl_ms, d);
    o->max_length = s.drops_head ? s.max_length : -1;
    o->started_at = clock_awake_ms();
    struct span next;
    const bool ok = rabbit_find_work_queue(c, &topology, d, &next);
    if (next.n > 0)
        snprintf(o->next, sizeof o->next, "%.*s", TEXT(next));
    o->may_vanish =
        next.n == 0 &&
        (topology.bindings == NULL ||
         !rabbit_topology_trace(&topology, d->topic, rabbit_example_key(d, 0)).is_collected);
    o->delayed_retry_ms = rabbit_delayed_retry_ms(&topology, next.n > 0 ? next : d->topic);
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
            "a consumer has taken the letters from the queue %.*s, but nothing shows that they are settled",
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

/* An empty queue proves nothing once it may have dropped the letters. A consumer that leaves returns those that it holds. */
static void rule_out_drops(struct observation *o, const struct rabbit_request *queue,
                           struct source_cohort *cohort) {
    const bool is_old = evidence_may_have_expired(cohort->age_ms, o->ttl_ms);
    const bool is_full = o->max_length >= 0 && queue->messages >= MAX(o->max_length, 1);
    o->are_delivered &= queue->consumers >= o->consumers;
    o->consumers = queue->consumers;
    if (o->may_vanish && !o->are_delivered && (is_old || is_full))
        source_cohort_conclude(
            cohort, EVIDENCE_UNAVAILABLE,
            "the letters may have %s the queue %.*s; a dead-letter exchange that leads to this source would show that",
            is_old ? "expired in" : "been pushed out of", TEXT(queue->queue));
    o->are_delivered |= queue->messages == 0 || o->statistics.caught_up_at != 0;
}

/* False if the connection has failed. */
static bool conclude(struct observation *o, struct rabbit_client *c,
                     const struct rabbit_request *queue, struct source_cohort *cohort) {
    const int64_t elapsed_ms = clock_awake_ms() - o->started_at;
    conclude_from_depth(o, queue, cohort);
    const bool have_messages_left = cohort->evidence != EVIDENCE_IDLE;
    if (queue->consumers == 0 && !have_messages_left) {
        rabbit_statistics_note_idle(&o->statistics, c, queue->queue, queue->messages);
        source_cohort_conclude(cohort, elapsed_ms < POLLING_MS ? EVIDENCE_PENDING : EVIDENCE_IDLE,
                               "the queue %.*s has no consumer", TEXT(queue->queue));
    } else
        rabbit_statistics_conclude(&o->statistics, c, queue->queue, queue->messages, cohort);
    rule_out_drops(o, queue, cohort);
    struct rabbit_depth_query query = {.client = c, .queue = queue->queue};
    if (cohort->evidence == EVIDENCE_BEHIND && !rabbit_has_management(c->context->config))
        depth_follow(&o->depth, read_rabbit_depth, &query);
    return !query.has_failed;
}

/* A busy wait queue is never empty. If its time to live is unknown, a departure ends the wait. */
static void follow_wait_queue(struct observation *o, const struct rabbit_request *queue,
                              struct source_cohort *cohort) {
    o->has_left_wait_queue =
        queue->messages == 0 || (o->ttl_ms >= 0 ? clock_awake_ms() > o->started_at + o->ttl_ms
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
