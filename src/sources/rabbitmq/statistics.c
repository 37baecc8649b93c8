#include "sources/rabbitmq/statistics.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "sources/rabbitmq/management.h"

#include <sys/param.h>

/* The queue reports its figures at intervals, and the API collects the reports at intervals. The second snapshot that is seen may therefore
 * still be older than the first reading. */
enum { CURRENT_SNAPSHOT = 3 };
enum { SNAPSHOTS_MAX_MS = 180000 }; /* after that, the statistics are ignored */

/* The API omits a counter that is 0. */
static int64_t read_count(const struct json *object, const char *name) {
    const struct json *value = json_get(object, name);
    return json_is(value, JSON_INTEGER) ? MIN(MAX(json_integer(value), 0), INT64_MAX / 8) : 0;
}

bool rabbit_figures_read(const struct rabbit_client *c, struct span name,
                         struct rabbit_figures *ret) {
    struct json *queue =
        !rabbit_has_management(c->context->config)
            ? NULL
            : rabbit_management_queue(
                  c, name,
                  "messages,messages_ready,messages_unacknowledged,messages_delayed,message_bytes,message_stats,reductions,"
                  "consumer_details.ack_required,consumer_details.prefetch_count,arguments,messages_ready_high");
    const struct json *counters = json_get(queue, "message_stats"),
                      *consumers = member_array(queue, "consumer_details");
    const int64_t messages = read_count(queue, "messages");
    *ret = (struct rabbit_figures){
        .ready = read_count(queue, "messages_ready"),
        .unacknowledged = read_count(queue, "messages_unacknowledged"),
        .message_bytes = messages > 0 ? howmany(read_count(queue, "message_bytes"), messages) : 0,
        .reductions = read_count(queue, "reductions"),
        .deliveries = read_count(counters, "deliver_get"),
        .redeliveries = read_count(counters, "redeliver"),
        .acknowledgements = read_count(counters, "ack"),
        .auto_acknowledgements =
            read_count(counters, "deliver_no_ack") + read_count(counters, "get_no_ack"),
        .is_polled = read_count(counters, "get") + read_count(counters, "get_no_ack") +
                         read_count(counters, "get_empty") >
                     0};
    ret->delayed =
        MAX(read_count(queue, "messages_delayed"), messages - ret->ready - ret->unacknowledged);
    ret->has_priorities = read_count(json_get(queue, "arguments"), "x-max-priority") +
                              read_count(queue, "messages_ready_high") >
                          0;
    ret->consumers = (int64_t)json_count(consumers);
    for (size_t i = 0; i < json_count(consumers); i++) {
        const int64_t prefetch =
            MIN(read_count(json_at(consumers, i), "prefetch_count"), UINT16_MAX);
        ret->prefetch = prefetch == 0 || ret->prefetch < 0 ? -1 : ret->prefetch + prefetch;
        const struct json *is_required = json_get(json_at(consumers, i), "ack_required");
        ret->has_auto_ack |= json_is(is_required, JSON_BOOL) && !json_bool(is_required);
    }
    const bool ok = json_is(json_get(queue, "messages_unacknowledged"), JSON_INTEGER);
    json_free(queue);
    return ok;
}

static int64_t first_deliveries(const struct rabbit_figures *f) {
    return f->deliveries - f->redeliveries;
}

static int64_t settled_count(const struct rabbit_figures *f) {
    return first_deliveries(f) - f->unacknowledged - f->delayed;
}

/* The cohort is at the end of the queue, so the consumers have not reached it before they settle as many messages as the
 * queue had. The figures are later than the first reading, so each count of ready messages is an upper bound. Reaching the
 * goal is not enough: other messages can pass a letter that is being retried. */
static void update_goal(struct rabbit_statistics *s, const struct rabbit_figures *f) {
    /* A count of 0 is not trusted, because a queue without a leader may report it. */
    const int64_t ahead = s->first_ready > 0 ? MIN(f->ready, s->first_ready) : f->ready;
    if (s->goal == 0 || f->deliveries < s->deliveries)
        s->goal = first_deliveries(f) + ahead;
    else if (f->ready >
             0) /* a purge, an expiry or a length limit removes messages without a delivery */
        s->goal = MIN(s->goal, first_deliveries(f) + f->ready);
    s->deliveries = f->deliveries;
    s->is_behind = f->deliveries > 0 && settled_count(f) < s->goal;
}

void rabbit_conclude_delayed(struct span queue, struct source_cohort *cohort) {
    source_cohort_conclude(cohort, EVIDENCE_BEHIND,
                           "the letters may be among the delayed messages of the queue %.*s",
                           (int)queue.n, queue.p);
}

/* After the goal, a letter can only be unsettled if a consumer keeps it or requeues it. While messages are ready, the consumers hold as many as
 * they may, so that number shows nothing. */
static void conclude_caught_up(struct rabbit_statistics *s, const struct rabbit_figures *f,
                               struct span queue, int64_t now, struct source_cohort *cohort) {
    if (s->caught_up_at == 0)
        s->caught_up_at = now;
    const int64_t noise = (int64_t)(cohort->destination->letters - 1) / 2;
    s->is_released |= f->ready > 0 || f->unacknowledged <= s->first.unacknowledged + noise;
    s->is_quiet |= now - MAX(s->caught_up_at, s->redelivered_at) >= RABBIT_STATISTICS_DELAY_MS;
    const bool is_looping = !s->is_quiet && s->redelivered_at != 0 &&
                            now - s->redelivered_at < RABBIT_STATISTICS_DELAY_MS;
    const char *doubt =
        s->has_priorities && !s->has_emptied
            ? ", but messages of a higher priority may have passed the letters"
        : f->delayed > 0 ? ", but the letters may be among its delayed messages"
        : is_looping     ? ", but keep requeuing messages, which may be the letters"
        : !s->is_released
            ? ", but hold more unacknowledged ones than before, which may be the letters"
            : "";
    cohort->is_settled = doubt[0] == '\0';
    source_cohort_conclude(
        cohort, EVIDENCE_ACTIVE,
        "the consumers of the queue %.*s have settled as many messages as were ahead of the letters%s",
        (int)queue.n, queue.p, doubt);
}

static void note_figures(struct rabbit_statistics *s, const struct rabbit_figures *f, int64_t ready,
                         int64_t now) {
    if (!s->has_first) {
        s->first = *f;
        s->first_ready = ready;
    } else
        s->ready_max = MAX(s->ready_max, ready);
    if (s->has_first && f->redeliveries > s->redeliveries)
        s->redelivered_at = now;
    s->has_first = true;
    s->redeliveries = f->redeliveries;
    if (f->reductions != s->reductions && s->snapshots < CURRENT_SNAPSHOT) {
        s->reductions = f->reductions;
        s->snapshots++;
    }
    s->has_priorities |= f->has_priorities;
    s->has_delayed = f->delayed > 0;
    s->has_had_delayed |= s->has_delayed;
}

/* A purge also empties a queue. Messages that were ready after the first snapshot must have been delivered since, but that counter can
 * be reported later than the queue's figures, and starts again with the broker. */
static void conclude_empty(struct rabbit_statistics *s, const struct rabbit_figures *f,
                           struct span queue, int64_t now, struct source_cohort *cohort) {
    const int64_t deliveries = f->deliveries - s->first.deliveries;
    if (deliveries < 0 || deliveries >= MIN(s->ready_max, (int64_t)cohort->destination->letters)) {
        cohort->evidence = EVIDENCE_PROVEN;
        return;
    }
    if (s->undelivered_at == 0)
        s->undelivered_at = now;
    source_cohort_conclude(
        cohort,
        now - s->undelivered_at < RABBIT_STATISTICS_DELAY_MS ? EVIDENCE_IDLE : EVIDENCE_UNAVAILABLE,
        "the queue %.*s is empty, but its messages have left without a delivery, for example by a purge",
        (int)queue.n, queue.p);
}

static void conclude_behind(struct span queue, const char *more, struct source_cohort *cohort) {
    source_cohort_conclude(
        cohort, EVIDENCE_BEHIND,
        "the consumers of the queue %.*s have not acknowledged all messages up to the letters%s",
        (int)queue.n, queue.p, more);
}

static void conclude_without_figures(const struct rabbit_statistics *s,
                                     const struct rabbit_client *c, struct span queue,
                                     struct source_cohort *cohort) {
    if (s->is_behind)
        conclude_behind(queue, ", and the management API does not answer", cohort);
    else if (cohort->evidence == EVIDENCE_ACTIVE)
        source_cohort_conclude(
            cohort, EVIDENCE_ACTIVE, "the queue %.*s has a consumer, but %s", (int)queue.n, queue.p,
            rabbit_has_management(c->context->config)
                ? "the management API gives no statistics that show what it has settled"
                : "only the source's option management-url can show what it has settled");
}

void rabbit_statistics_note_idle(struct rabbit_statistics *s, const struct rabbit_client *c,
                                 struct span queue, int64_t ready) {
    struct rabbit_figures f;
    if (!s->has_first && rabbit_figures_read(c, queue, &f))
        note_figures(s, &f, ready, clock_awake_ms());
    s->ready_max = MAX(s->ready_max, ready);
}

void rabbit_statistics_conclude(struct rabbit_statistics *s, const struct rabbit_client *c,
                                struct span queue, int64_t ready, struct source_cohort *cohort) {
    const int64_t now = clock_awake_ms();
    if (s->current_at == 0)
        s->current_at = now + RABBIT_STATISTICS_DELAY_MS;
    s->has_emptied |= ready == 0;
    struct rabbit_figures f;
    s->is_current = cohort->is_settled = false;
    if (!rabbit_figures_read(c, queue, &f)) {
        conclude_without_figures(s, c, queue, cohort);
        return;
    }
    note_figures(s, &f, ready, now);
    /* A compatible broker may not report that counter. */
    s->is_current = now >= s->current_at && (s->snapshots == CURRENT_SNAPSHOT || f.reductions == 0);
    if (!s->is_current && now > s->current_at + SNAPSHOTS_MAX_MS)
        return;
    if (s->is_current)
        update_goal(s, &f);
    cohort->progress = MIN(now, s->current_at) + s->snapshots + settled_count(&f);
    if (f.has_auto_ack || f.auto_acknowledgements > s->first.auto_acknowledgements)
        source_cohort_conclude(cohort, EVIDENCE_UNAVAILABLE,
                               "a consumer of the queue %.*s " RABBIT_AUTO_ACK, (int)queue.n,
                               queue.p);
    else if (!s->is_current)
        source_cohort_conclude(cohort, EVIDENCE_IDLE,
                               "the statistics of the queue %.*s do not include the letters yet",
                               (int)queue.n, queue.p);
    else if (ready + f.ready + f.unacknowledged + f.delayed == 0)
        conclude_empty(s, &f, queue, now, cohort);
    else if (s->is_behind && f.delayed > 0)
        rabbit_conclude_delayed(queue, cohort);
    else if (s->is_behind)
        conclude_behind(queue, "", cohort);
    else if (s->deliveries > 0 && cohort->evidence != EVIDENCE_IDLE)
        conclude_caught_up(s, &f, queue, now, cohort);
}
