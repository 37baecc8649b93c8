#include "sources/rabbitmq/statistics.h"

#include "base/clock.h"
#include "sources/rabbitmq/management.h"

#include <sys/param.h>

/* The queue reports its figures at intervals, and the API collects the reports at intervals. The second snapshot that is seen may therefore
 * still be older than the first reading. */
enum { CURRENT_SNAPSHOT = 3 };
enum { SNAPSHOTS_MAX_MS = 180000 }; /* after that, the statistics are ignored */

struct figures {
    int64_t ready, unacknowledged;
    int64_t
        delayed; /* all others: they await a retry, or the confirmation of their dead-letter queue */
    int64_t deliveries, first_deliveries, reductions; /* counters */
};

/* The API omits a counter that is 0. */
static int64_t read_count(const struct json *object, const char *name) {
    const struct json *value = json_get(object, name);
    return json_is(value, JSON_INTEGER) ? MIN(MAX(json_integer(value), 0), INT64_MAX / 8) : 0;
}

static bool read_figures(const struct rabbit_client *c, struct span name, struct figures *ret) {
    struct json *queue = rabbit_management_queue(
        c, name,
        "messages,messages_ready,messages_unacknowledged,messages_delayed,message_stats,reductions");
    const struct json *counters = json_get(queue, "message_stats");
    *ret = (struct figures){.ready = read_count(queue, "messages_ready"),
                            .unacknowledged = read_count(queue, "messages_unacknowledged"),
                            .reductions = read_count(queue, "reductions"),
                            .deliveries = read_count(counters, "deliver_get"),
                            .first_deliveries = read_count(counters, "deliver_get") -
                                                read_count(counters, "redeliver")};
    ret->delayed = MAX(read_count(queue, "messages_delayed"),
                       read_count(queue, "messages") - ret->ready - ret->unacknowledged);
    const bool ok = json_is(json_get(queue, "messages_unacknowledged"), JSON_INTEGER);
    json_free(queue);
    return ok;
}

static int64_t settled_count(const struct figures *f) {
    return f->first_deliveries - f->unacknowledged - f->delayed;
}

/* The cohort is at the end of the queue, so the consumers have not reached it before they settle as many messages as the
 * queue had. The figures are later than the first reading, so each count of ready messages is an upper bound. Reaching the
 * goal proves nothing: other messages can pass a letter that is being retried. */
static void update_goal(struct rabbit_statistics *s, const struct figures *f) {
    /* A count of 0 is not trusted, because a queue without a leader may report it. */
    const int64_t ahead = s->first_ready > 0 ? MIN(f->ready, s->first_ready) : f->ready;
    if (s->goal == 0 || f->deliveries < s->deliveries)
        s->goal = f->first_deliveries + ahead;
    else if (f->ready >
             0) /* a purge, an expiry or a length limit removes messages without a delivery */
        s->goal = MIN(s->goal, f->first_deliveries + f->ready);
    s->deliveries = f->deliveries;
    s->is_behind = f->deliveries > 0 && settled_count(f) < s->goal;
}

void rabbit_conclude_delayed(struct span queue, struct source_cohort *cohort) {
    source_cohort_conclude(cohort, EVIDENCE_BEHIND,
                           "the letters may be among the delayed messages of the queue %.*s",
                           (int)queue.n, queue.p);
}

void rabbit_statistics_conclude(struct rabbit_statistics *s, const struct rabbit_client *c,
                                struct span queue, int64_t ready, struct source_cohort *cohort) {
    const int64_t now = clock_awake_ms();
    if (s->current_at == 0) {
        s->current_at = now + RABBIT_STATISTICS_DELAY_MS;
        s->first_ready = ready;
    }
    struct figures f = {0};
    const bool has_figures =
        rabbit_has_management(c->context->config) && read_figures(c, queue, &f);
    if (has_figures && f.reductions != s->reductions && s->snapshots < CURRENT_SNAPSHOT) {
        s->reductions = f.reductions;
        s->snapshots++;
    }
    /* A compatible broker may not report that counter. */
    const bool is_current =
        now >= s->current_at && (s->snapshots == CURRENT_SNAPSHOT || f.reductions == 0);
    s->is_current = has_figures && is_current;
    if (has_figures)
        s->has_delayed = f.delayed > 0;
    s->has_had_delayed |= s->has_delayed;
    if (has_figures && !is_current && now > s->current_at + SNAPSHOTS_MAX_MS)
        return;
    if (has_figures && is_current)
        update_goal(s, &f);
    if (has_figures)
        cohort->progress = MIN(now, s->current_at) + s->snapshots + settled_count(&f);
    if (has_figures && !is_current)
        source_cohort_conclude(cohort, EVIDENCE_IDLE,
                               "the statistics of the queue %.*s do not include the letters yet",
                               (int)queue.n, queue.p);
    else if (has_figures && ready + f.ready + f.unacknowledged + f.delayed == 0)
        cohort->evidence = EVIDENCE_PROVEN;
    else if (s->is_behind && f.delayed > 0)
        rabbit_conclude_delayed(queue, cohort);
    else if (s->is_behind)
        source_cohort_conclude(
            cohort, EVIDENCE_BEHIND,
            "the consumers of the queue %.*s have not acknowledged all messages up to the letters%s",
            (int)queue.n, queue.p, has_figures ? "" : ", and the management API does not answer");
    else if (s->deliveries > 0 && cohort->evidence == EVIDENCE_BEHIND)
        source_cohort_conclude(
            cohort, EVIDENCE_ACTIVE,
            "the consumers of the queue %.*s have settled as many messages as were ahead of the letters",
            (int)queue.n, queue.p);
}
