/* GET /metrics: the Prometheus text format. The numbers of the queues are copied first, in one
 * walk, because the format wants all series of a metric together; so they are also all of one
 * moment. The text of thousands of queues is long: another thread makes it of that copy. */
#include "api/admin/metrics.h"

#include "api/access.h"
#include "api/admin/credential_metrics.h"
#include "api/admin/incident_metrics.h"
#include "api/admin/objective_metrics.h"
#include "api/admin/source_metrics.h"
#include "api/front.h"
#include "engine/health.h"
#include "engine/queues.h"
#include "engine/topology.h"

#include "base/mem.h"
#include "engine/topology.h"
#include "net/loop.h"
#include "push/push.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* More queues than this are counted, not shown one by one: a scrape must stay cheap for the server
 * and for who stores it. */
enum { QUEUES_SHOWN_MAX = 5000, NAMES_BYTES_MAX = 1024 * 1024 };

/* A reply that is waiting checks at this interval whether the disk is hung. */
enum { DISK_CHECK_MS = 1000, CHECKS_BEFORE_PROBE = 2 };

struct numbers {
    size_t name_at, name_bytes; /* in `names`, escaped */
    struct queue_view view;     /* its pointers are not for use: they are the engine's */
    struct queue_tally tally;   /* zeros when nothing happened since the start */
    int64_t keep_dead_ms;
    uint64_t failing_causes;
    enum health_state health;
    struct objective_view objectives;
    struct push_stats push;
    bool holds, needs_consumers, is_push, was_temporary;
};

struct metrics {
    struct loop_aside aside; /* first: see write_aside */
    struct later later;
    struct connection *connection; /* NULL when it is gone, or has its reply */
    struct api *api;
    struct barrier_waiter commit; /* for the state that was copied */
    struct loop_timer disk_check;
    unsigned disk_checks;
    bool is_written;
    struct buf text, *out;
    const struct engine *engine; /* loop thread only */
    const struct push *push;     /* the same */
    struct span permitted;       /* the caller's queue patterns; loop thread only */
    int64_t now;
    struct buf names;
    struct numbers *queues;
    size_t count, cap;
    bool copies_deleted; /* in a second walk, so that they never displace a queue in use */
};

/* -- queues ---------------------------------------------------------------------------------- */

static bool copy_queue(void *ctx, const struct queue_view *q) {
    struct metrics *m = ctx;
    if ((q->deleted_at != 0) != m->copies_deleted || !queue_patterns_match(m->permitted, q->name))
        return true;
    if (m->count == QUEUES_SHOWN_MAX || m->names.n + 2 * LIMIT_QUEUE_NAME > NAMES_BYTES_MAX)
        return false;
    if (m->count == m->cap) {
        m->cap = m->cap == 0 ? 64 : m->cap * 2;
        m->queues = mem_grow(m->queues, m->cap * sizeof m->queues[0]);
    }
    struct numbers *n = &m->queues[m->count++];
    *n = (struct numbers){
        .name_at = m->names.n,
        .view = *q,
        .keep_dead_ms = q->policy->keep_dead_ms,
        .failing_causes = engine_failing_causes(m->engine, m->now, q->name),
        .health = engine_health(m->engine, m->now, q->name).state,
        .objectives = engine_objectives(m->engine, m->now, q->name),
        .was_temporary = engine_queue_was_temporary(m->engine, q->name),
        .holds = queue_view_holds(q),
        .needs_consumers = role_needs_workers(engine_queue_role(m->engine, q->name)),
    };
    n->is_push = q->effective->is_push && m->push != NULL;
    if (n->is_push)
        n->push = push_stats(m->push, q->name);
    if (q->tally != NULL)
        n->tally = *q->tally;
    add_escaped(&m->names, q->name);
    n->name_bytes = m->names.n - n->name_at;
    return true;
}

/* A deleted temporary queue only stores dead letters, and there can be one for each client that ever connected. */
static bool is_shown_when_deleted(const char *name, bool has_label, uint64_t value) {
    const bool is_of_letters = strstr(name, "_dead_") != NULL ||
                               strcmp(name, "nixie_deaths_total") == 0 ||
                               strcmp(name, "nixie_queue_messages") == 0;
    return (is_of_letters && (value > 0 || !has_label)) ||
           strcmp(name, "nixie_queue_conservation_holds") == 0;
}

/* With a label of its own besides the queue, unless `label` is NULL. */
static void put_sample(const struct metrics *m, const char *name, const struct numbers *n,
                       const char *label, const char *label_value, uint64_t value) {
    if (n->was_temporary && !is_shown_when_deleted(name, label != NULL, value))
        return;
    buf_add_str(m->out, name);
    buf_add_str(m->out, "{queue=\"");
    buf_add(m->out, m->names.p + n->name_at, n->name_bytes);
    if (label != NULL) {
        buf_add_str(m->out, "\",");
        buf_add_str(m->out, label);
        buf_add_str(m->out, "=\"");
        buf_add_str(m->out, label_value);
    }
    buf_add_str(m->out, "\"} ");
    buf_add_u64(m->out, value);
    buf_add_byte(m->out, '\n');
}

static void put_states(const struct metrics *m) {
    static const enum state states[] = {STATE_PENDING, STATE_PROCESSING, STATE_PARKED, STATE_DEAD,
                                        STATE_SUCCEEDED};
    const char *name = "nixie_queue_messages";
    put_head(m->out, name, "gauge",
             "Messages by state; succeeded counts only retained ones, and discarded is left out.");
    for (size_t i = 0; i < m->count; i++) {
        for (size_t s = 0; s < sizeof states / sizeof states[0]; s++)
            put_sample(m, name, &m->queues[i], "state", state_name(states[s]),
                       m->queues[i].view.count[states[s]]);
        if (m->queues[i].view.not_returned > 0)
            put_sample(m, name, &m->queues[i], "state", "not_returned",
                       m->queues[i].view.not_returned);
    }
}

/* Of the time, in whole seconds; 0 when there is none. */
static uint64_t age_s(int64_t since, int64_t now) {
    return since == 0 || since >= now ? 0 : (uint64_t)(now - since) / 1000;
}

/* -- dead letters ---------------------------------------------------------------------------- */

/* True when the reason has a series: the usual ones always, so that their first death is seen as an
 * increase, the others once there was one. */
static bool is_reason_shown(const struct queue_view *q, enum reason r) {
    return r == REASON_MAX_RETRIES || r == REASON_PERMANENT || r == REASON_EXPIRED ||
           r == REASON_LEASE_EXPIRED || q->deaths_by[r] > 0 || q->dead_by[r] > 0;
}

static void put_reasons(const struct metrics *m, const char *name, bool is_total) {
    for (size_t i = 0; i < m->count; i++) {
        const struct queue_view *q = &m->queues[i].view;
        for (int r = REASON_NONE + 1; r < REASON_COUNT; r++) {
            if (is_reason_shown(q, (enum reason)r))
                put_sample(m, name, &m->queues[i], "reason", reason_name((enum reason)r),
                           is_total ? q->deaths_by[r] : q->dead_by[r]);
        }
    }
}

static void put_outcomes(const struct metrics *m, const char *name) {
    for (size_t i = 0; i < m->count; i++) {
        const struct numbers *n = &m->queues[i];
        put_sample(m, name, n, "outcome", "succeeded", n->view.redriven_succeeded);
        put_sample(m, name, n, "outcome", "died_again", n->view.redriven_died);
    }
}

/* Left out for a queue whose letters stay. */
static void put_retention(const struct metrics *m, const char *name) {
    for (size_t i = 0; i < m->count; i++) {
        if (m->queues[i].keep_dead_ms != 0)
            put_sample(m, name, &m->queues[i], NULL, NULL,
                       (uint64_t)m->queues[i].keep_dead_ms / 1000);
    }
}

/* The same. */
static void put_min_ttl(const struct metrics *m, const char *name) {
    for (size_t i = 0; i < m->count; i++) {
        int64_t expiry = m->queues[i].view.soonest_expiry;
        if (expiry != 0)
            put_sample(m, name, &m->queues[i], NULL, NULL,
                       expiry > m->now ? (uint64_t)(expiry - m->now) / 1000 : 0);
    }
}

static void put_dead(const struct metrics *m) {
    const char *name = "nixie_dead_messages";
    put_head(m->out, name, "gauge", "Dead letters by reason.");
    put_reasons(m, name, false);
    name = "nixie_dead_lettered_total";
    put_head(m->out, name, "counter", "Messages that became dead letters, by reason.");
    put_reasons(m, name, true);
    name = "nixie_redrive_outcome_total";
    put_head(m->out, name, "counter", "Redriven messages by outcome: succeeded or died_again.");
    put_outcomes(m, name);
    name = "nixie_dead_min_ttl_seconds";
    put_head(m->out, name, "gauge", "Time until retention discards the next dead letter, if any.");
    put_min_ttl(m, name);
    name = "nixie_dead_retention_seconds";
    put_head(m->out, name, "gauge", "Retention period for dead letters; absent without one.");
    put_retention(m, name);
}

/* -- deliveries ------------------------------------------------------------------------------- */

/* One line of a histogram; `edge` NULL: no bucket. */
static void put_part(const struct metrics *m, const char *name, const struct numbers *n,
                     const char *outcome, const char *edge, uint64_t value) {
    buf_printf(m->out, "%s{queue=\"", name);
    buf_add(m->out, m->names.p + n->name_at, n->name_bytes);
    buf_printf(m->out, "\",outcome=\"%s\"", outcome);
    if (edge != NULL)
        buf_printf(m->out, ",le=\"%s\"", edge);
    buf_add_str(m->out, "} ");
    buf_add_u64(m->out, value);
    buf_add_byte(m->out, '\n');
}

static void put_histogram(const struct metrics *m, const struct numbers *n, const char *outcome,
                          const struct deliveries_at_end *d) {
    uint64_t sum = 0;
    for (unsigned b = 0; b < DELIVERY_BUCKETS; b++) {
        char edge[16] = "+Inf";
        if (b + 1 < DELIVERY_BUCKETS)
            (void)snprintf(edge, sizeof edge, "%u", (unsigned)delivery_bucket_most(b));
        sum += d->count[b];
        put_part(m, "nixie_message_deliveries_bucket", n, outcome, edge, sum);
    }
    put_part(m, "nixie_message_deliveries_sum", n, outcome, NULL, d->deliveries);
    put_part(m, "nixie_message_deliveries_count", n, outcome, NULL, sum);
}

static void put_deliveries(const struct metrics *m) {
    put_head(m->out, "nixie_message_deliveries", "histogram",
             "Deliveries per message by outcome, succeeded or died, since server start.");
    for (size_t i = 0; i < m->count; i++) {
        if (m->queues[i].was_temporary)
            continue;
        put_histogram(m, &m->queues[i], "succeeded", &m->queues[i].tally.succeeded);
        put_histogram(m, &m->queues[i], "died", &m->queues[i].tally.died);
    }
}

/* -- one series a queue ---------------------------------------------------------------------- */

enum series {
    SERIES_READY,
    SERIES_BYTES,
    SERIES_OLDEST,
    SERIES_PAUSED,
    SERIES_HOLDS,
    SERIES_ACCEPTED,
    SERIES_SUCCEEDED,
    SERIES_DISCARDED,
    SERIES_UNDISCARDED,
    SERIES_EXPIRED,
    SERIES_MOVED_IN,
    SERIES_MOVED_OUT,
    SERIES_DELIVERIES,
    SERIES_FAILURES,
    SERIES_DEATHS,
    SERIES_REDRIVEN,
    SERIES_REDRIVEN_AGAIN,
    SERIES_CLAIMS,
    SERIES_REDELIVERIES,
    SERIES_RETRIES,
    SERIES_RETRYING,
    SERIES_HEALTH,
    SERIES_FAILING_CAUSES,
    SERIES_FAILING_OLDEST,
    SERIES_DEAD_OLDEST,
    SERIES_DEAD_LETTERS,
    SERIES_GROUPS,
    SERIES_HELD,
    SERIES_KEYS_PARKED,
    SERIES_KEYS_PARKED_OLDEST,
    SERIES_KEYS_PARKED_BY_HAND,
    SERIES_ALONE,
    SERIES_BREAKER,
    SERIES_BREAKER_OPENED,
    SERIES_BREAKER_HELD,
    SERIES_CONSUMERS,
    SERIES_COUNT,
};

static uint64_t tally_value(enum series series, const struct queue_tally *t) {
    return series == SERIES_CLAIMS         ? t->claims
           : series == SERIES_REDELIVERIES ? t->redeliveries
           : series == SERIES_RETRIES      ? t->retries
                                           : t->redriven_again;
}

static uint64_t breaker_value(enum series series, const struct queue_view *q) {
    if (series == SERIES_BREAKER_HELD)
        return q->breaker != BREAKER_CLOSED ? q->ready : 0;
    return series == SERIES_BREAKER ? (uint64_t)q->breaker : q->breaker_opened;
}

static uint64_t failing_value(enum series series, const struct numbers *n, int64_t now) {
    if (series == SERIES_HEALTH)
        return n->health;
    if (series == SERIES_HOLDS)
        return n->holds;
    if (series == SERIES_FAILING_OLDEST)
        return age_s(n->view.failing_since, now);
    return series == SERIES_RETRYING ? n->view.retrying : n->failing_causes;
}

static uint64_t parked_value(enum series series, const struct queue_view *q, int64_t now) {
    if (series == SERIES_KEYS_PARKED_OLDEST)
        return q->parked_keys > 0 ? age_s(q->oldest_death_at, now) : 0;
    return series == SERIES_KEYS_PARKED ? q->parked_keys : q->keys_parked_by_hand;
}

static uint64_t series_value(enum series series, const struct numbers *n, int64_t now) {
    const struct queue_view *q = &n->view;
    switch (series) {
    case SERIES_READY:
        return q->ready;
    case SERIES_BYTES:
        return q->bytes;
    case SERIES_OLDEST:
        return age_s(q->oldest_ready_at, now);
    case SERIES_PAUSED:
        return q->paused_at != 0;
    case SERIES_ACCEPTED:
        return q->ledger.accepted;
    case SERIES_SUCCEEDED:
        return q->ledger.succeeded;
    case SERIES_DISCARDED:
        return q->ledger.discarded + q->ledger.undiscarded;
    case SERIES_UNDISCARDED:
        return q->ledger.undiscarded;
    case SERIES_EXPIRED:
        return q->ledger.expired;
    case SERIES_MOVED_IN:
        return q->ledger.moved_in;
    case SERIES_MOVED_OUT:
        return q->ledger.moved_out;
    case SERIES_DELIVERIES:
        return q->deliveries;
    case SERIES_FAILURES:
        return q->failures;
    case SERIES_DEATHS:
        return q->deaths;
    case SERIES_REDRIVEN:
        return q->redriven;
    case SERIES_REDRIVEN_AGAIN:
    case SERIES_CLAIMS:
    case SERIES_REDELIVERIES:
    case SERIES_RETRIES:
        return tally_value(series, &n->tally);
    case SERIES_HEALTH:
    case SERIES_HOLDS:
    case SERIES_RETRYING:
    case SERIES_FAILING_CAUSES:
    case SERIES_FAILING_OLDEST:
        return failing_value(series, n, now);
    case SERIES_DEAD_OLDEST:
        return age_s(q->oldest_death_at, now);
    case SERIES_DEAD_LETTERS:
        return q->owned_letters;
    case SERIES_GROUPS:
        return q->groups;
    case SERIES_HELD:
        return q->held;
    case SERIES_KEYS_PARKED:
    case SERIES_KEYS_PARKED_OLDEST:
    case SERIES_KEYS_PARKED_BY_HAND:
        return parked_value(series, q, now);
    case SERIES_ALONE:
        return q->alone_claims;
    case SERIES_BREAKER:
    case SERIES_BREAKER_OPENED:
    case SERIES_BREAKER_HELD:
        return breaker_value(series, q);
    case SERIES_CONSUMERS:
        return q->waiting;
    case SERIES_COUNT:
        break;
    }
    assert(false && "not a series");
    return 0;
}

static const struct {
    const char *name, *type, *help;
} one_series[SERIES_COUNT] = {
    [SERIES_READY] = {"nixie_queue_ready", "gauge", "Pending messages that can be claimed now."},
    [SERIES_BYTES] = {"nixie_queue_bytes", "gauge",
                      "Payload and headers of pending, processing, parked and dead messages."},
    [SERIES_OLDEST] =
        {"nixie_queue_oldest_ready_age_seconds", "gauge",
         "Longest wait of a ready message, without delays and backoff. Samples the first 8 per priority."},
    [SERIES_PAUSED] = {"nixie_queue_paused", "gauge", "1 if the queue is paused."},
    [SERIES_HOLDS] = {"nixie_queue_conservation_holds", "gauge",
                      "1 when every accepted message is accounted for."},
    [SERIES_ACCEPTED] = {"nixie_accepted_total", "counter", "Messages accepted."},
    [SERIES_SUCCEEDED] = {"nixie_succeeded_total", "counter", "Messages that succeeded."},
    [SERIES_DISCARDED] =
        {"nixie_discarded_total", "counter",
         "Messages discarded by a policy or an operator, including undone discards."},
    [SERIES_UNDISCARDED] = {"nixie_undiscarded_total", "counter", "Discards that were undone."},
    [SERIES_EXPIRED] = {"nixie_dead_expired_total", "counter",
                        "Dead letters discarded by retention."},
    [SERIES_MOVED_IN] =
        {"nixie_moved_in_total", "counter",
         "Messages moved in from another queue by a redrive, dead-lettering or a delay."},
    [SERIES_MOVED_OUT] =
        {"nixie_moved_out_total", "counter",
         "Messages moved to another queue or a broker by a redrive, dead-lettering or a delay."},
    [SERIES_DELIVERIES] = {"nixie_deliveries_total", "counter", "Messages delivered to workers."},
    [SERIES_FAILURES] = {"nixie_failures_total", "counter",
                         "Failed attempts, including expired leases."},
    [SERIES_DEATHS] = {"nixie_deaths_total", "counter", "Messages that became dead letters."},
    [SERIES_REDRIVEN] = {"nixie_redriven_total", "counter",
                         "Dead letters resent by an operator or a job."},
    [SERIES_REDRIVEN_AGAIN] = {"nixie_redriven_again_total", "counter",
                               "Redrives of previously redriven messages, since server start."},
    [SERIES_CLAIMS] = {"nixie_claims_total", "counter",
                       "Messages delivered to workers since server start."},
    [SERIES_REDELIVERIES] = {"nixie_redeliveries_total", "counter",
                             "Claims of previously delivered messages, since server start."},
    [SERIES_RETRIES] = {"nixie_retries_total", "counter",
                        "Claims of previously failed messages, since server start."},
    [SERIES_RETRYING] = {"nixie_queue_retrying", "gauge",
                         "Messages that have failed, and are pending or in processing again."},
    [SERIES_HEALTH] = {"nixie_queue_health", "gauge",
                       "0 healthy, 1 paused, 2 degraded, 3 stalled, 4 failing."},
    [SERIES_FAILING_CAUSES] =
        {"nixie_queue_failing_causes", "gauge",
         "Causes that are not muted, and make the queue failing or degraded."},
    [SERIES_FAILING_OLDEST] =
        {"nixie_failing_oldest_age_seconds", "gauge",
         "Time since the first failure of the longest-failing message; when it ends, 0 until the next retry."},
    [SERIES_DEAD_OLDEST] = {"nixie_dead_oldest_age_seconds", "gauge",
                            "Age of the oldest dead letter; 0 if there is none."},
    [SERIES_DEAD_LETTERS] = {"nixie_dead_letters", "gauge",
                             "Dead letters that failed in the queue, wherever they are stored."},
    [SERIES_GROUPS] = {"nixie_dead_groups", "gauge", "Cause groups that contain dead letters."},
    [SERIES_HELD] = {"nixie_queue_held", "gauge",
                     "Pending messages blocked by an earlier message with the same key."},
    [SERIES_KEYS_PARKED] = {"nixie_keys_parked", "gauge", "Keys blocked by a dead letter."},
    [SERIES_KEYS_PARKED_OLDEST] =
        {"nixie_keys_parked_oldest_age_seconds", "gauge",
         "Age of the oldest dead letter in a queue with parked keys; 0 if there is none."},
    [SERIES_KEYS_PARKED_BY_HAND] = {"nixie_keys_parked_by_hand", "gauge",
                                    "Keys parked by an operator."},
    [SERIES_ALONE] = {"nixie_alone_claims_total", "counter",
                      "Isolated deliveries of messages suspected of crashing a worker."},
    [SERIES_BREAKER] = {"nixie_queue_breaker_state", "gauge",
                        "Circuit breaker state: 0 closed, 1 open, 2 half open."},
    [SERIES_BREAKER_OPENED] = {"nixie_breaker_opened_total", "counter",
                               "Times the circuit breaker opened."},
    [SERIES_BREAKER_HELD] = {"nixie_breaker_held", "gauge",
                             "Ready messages held back by the circuit breaker."},
    [SERIES_CONSUMERS] = {"nixie_queue_consumers", "gauge",
                          "Attached consumers, long polls and push."},
};

static void put_needs_consumers(const struct metrics *m) {
    const char *name = "nixie_queue_needs_consumers";
    put_head(m->out, name, "gauge",
             "0 for a queue that only delays messages or stores dead letters.");
    for (size_t i = 0; i < m->count; i++)
        put_sample(m, name, &m->queues[i], NULL, NULL, m->queues[i].needs_consumers);
}

static void put_objectives(const struct metrics *m) {
    for (const struct objective_series *s = OBJECTIVE_SERIES; s->name != NULL; s++) {
        size_t shown = 0;
        for (size_t i = 0; i < m->count; i++) {
            const struct numbers *n = &m->queues[i];
            const double value = s->value(&n->objectives);
            if (value < 0 || n->was_temporary)
                continue;
            if (shown++ == 0)
                put_head(m->out, s->name, s->type, s->help);
            buf_printf(m->out, "%s{queue=\"", s->name);
            buf_add(m->out, m->names.p + n->name_at, n->name_bytes);
            buf_printf(m->out, "\"} %.12g\n", value);
        }
    }
}

/* -- push queues ----------------------------------------------------------------------------- */

static void put_push_calls(const struct metrics *m, const char *name, const struct numbers *n) {
    static const char *const responses[PUSH_RESPONSES] = {"none", "2xx", "3xx", "4xx", "5xx"};
    for (int i = 0; i < PUSH_RESPONSES; i++)
        put_sample(m, name, n, "response", responses[i], n->push.calls[i]);
}

static void put_push_seconds(const struct metrics *m, const char *name, const struct numbers *n) {
    put_sample(m, name, n, NULL, NULL, n->push.duration_us / 1000000);
    m->out->n--; /* continues the line */
    buf_printf(m->out, ".%06u\n", (unsigned)(n->push.duration_us % 1000000));
}

static void put_throttled(const struct metrics *m, const char *name, const struct numbers *n) {
    put_sample(m, name, n, NULL, NULL, n->view.throttle.until != 0);
}

static void put_throttles(const struct metrics *m, const char *name, const struct numbers *n) {
    put_sample(m, name, n, NULL, NULL, n->tally.throttles);
}

static void put_push(const struct metrics *m) {
    static const struct {
        const char *name, *type, *help;
        void (*put)(const struct metrics *m, const char *name, const struct numbers *n);
    } series[] = {
        {"nixie_push_calls_total", "counter",
         "Calls of the push endpoint by response, since server start.", put_push_calls},
        {"nixie_push_call_seconds_total", "counter",
         "Total duration of the push calls, since server start.", put_push_seconds},
        {"nixie_push_throttled", "gauge", "1 while a push queue waits because of a response.",
         put_throttled},
        {"nixie_push_throttles_total", "counter",
         "Times a push queue began to wait, since server start.", put_throttles},
    };
    for (size_t s = 0; s < sizeof series / sizeof *series; s++) {
        size_t shown = 0;
        for (size_t i = 0; i < m->count; i++) {
            if (!m->queues[i].is_push)
                continue;
            if (shown++ == 0)
                put_head(m->out, series[s].name, series[s].type, series[s].help);
            series[s].put(m, series[s].name, &m->queues[i]);
        }
    }
}

static void put_queues(const struct metrics *m) {
    put_states(m);
    put_dead(m);
    put_deliveries(m);
    put_needs_consumers(m);
    put_objectives(m);
    put_push(m);
    for (int s = 0; s < SERIES_COUNT; s++) {
        put_head(m->out, one_series[s].name, one_series[s].type, one_series[s].help);
        for (size_t i = 0; i < m->count; i++)
            put_sample(m, one_series[s].name, &m->queues[i], NULL, NULL,
                       series_value((enum series)s, &m->queues[i], m->now));
    }
}

/* -- aside ----------------------------------------------------------------------------------- */

static void write_aside(struct loop_aside *a) {
    struct metrics *m = (struct metrics *)a;
    if (m->permitted.n == 0)
        metrics_put_descriptors(m->out);
    put_queues(m);
}

static void metrics_free(struct metrics *m) {
    buf_release(&m->names);
    buf_release(&m->text);
    free(m->queues);
    free(m);
}

#define METRICS_OF(pointer, member)                                                                \
    ((struct metrics *)(void *)((char *)(pointer)-offsetof(struct metrics, member)))

/* Sends `text` unless it is NULL. The background thread may still be using the rest. */
static void finish(struct metrics *m, struct buf *text) {
    struct connection *k = m->connection;
    m->connection = NULL;
    barrier_cancel(&m->api->service->barrier, &m->commit);
    loop_timer_close(&m->disk_check);
    if (text != NULL) {
        connection_set_later(k, NULL);
        call_answer(k, &(struct reply){.status = 200, .content_type = METRICS_TYPE, .body = text});
    }
    if (m->is_written)
        metrics_free(m);
}

static void on_written(struct loop_aside *a) {
    struct metrics *m = (struct metrics *)a;
    m->is_written = true;
    if (m->connection == NULL)
        metrics_free(m);
    else if (m->commit.link == NULL)
        finish(m, &m->text);
}

static void on_commit(struct barrier_waiter *w) {
    struct metrics *m = METRICS_OF(w, commit);
    if (m->is_written)
        finish(m, &m->text);
}

static void on_closed(struct later *l) {
    finish(METRICS_OF(l, later), NULL);
}

static void put_server(const struct call *c, size_t queues_shown, struct buf *out) {
    const struct engine_stats stats = engine_stats(c->service->engine);
    metrics_put_server(c, &stats, out);
    put_one(out, "nixie_queues_not_shown", "gauge", "Queues omitted from per-queue metrics.",
            stats.queues > queues_shown ? stats.queues - queues_shown : 0);
}

/* The background thread writes files too, so it can be the first to meet a hung disk. */
static void on_disk_check(struct loop_timer *t) {
    struct metrics *m = METRICS_OF(t, disk_check);
    struct service *s = m->api->service;
    if (!service_is_hung(s)) {
        if (++m->disk_checks == CHECKS_BEFORE_PROBE && !m->is_written)
            service_probe_disk(s);
        loop_timer_start(t, DISK_CHECK_MS);
        return;
    }
    struct buf text;
    buf_init(&text, HTTP_REPLY_MAX);
    if (m->permitted.n == 0)
        put_server(&(struct call){.api = m->api, .service = s, .now = service_now(s)}, 0, &text);
    finish(m, &text);
    buf_release(&text);
}

void handle_metrics(struct call *c) {
    if (service_is_hung(c->service)) { /* the queues' counters are not durable, and may go back */
        c->reply.content_type = METRICS_TYPE;
        if (call_permits(c, ACTION_MONITOR, WHOLE_SERVER))
            put_server(c, 0, c->reply.body);
        return;
    }
    if (!barrier_may_answer(&c->service->barrier)) {
        /* What it counts may come to nothing, and a counter that goes back looks like a jump: nothing is
         * told but that. */
        c->reply.content_type = METRICS_TYPE;
        if (call_permits(c, ACTION_MONITOR, WHOLE_SERVER)) {
            metrics_put_cluster(c->reply.body, c->service);
            cluster_credential_metrics_put(c->reply.body);
        }
        return;
    }
    struct metrics *m = mem_alloc(sizeof *m);
    m->aside = (struct loop_aside){.work = write_aside, .done = on_written};
    m->later = (struct later){.closed = on_closed};
    m->connection = c->connection;
    m->api = c->api;
    m->now = c->now;
    m->out = &m->text;
    buf_init(&m->text, c->reply.body->max);
    buf_init(&m->names, NAMES_BYTES_MAX + 2 * LIMIT_QUEUE_NAME);
    struct engine *engine = call_engine(c);
    m->engine = engine;
    m->push = c->service->push;
    m->permitted = call_queues(c);
    enum err e = engine_queues(engine, span_of(NULL, 0), copy_queue, m);
    assert(e == OK);
    m->copies_deleted = true;
    e = engine_queues(engine, span_of(NULL, 0), copy_queue, m);
    assert(e == OK);

    if (m->permitted.n == 0)
        put_server(c, m->count, m->out);
    source_metrics_put(c->service->sources, m->permitted, c->now, m->out);
    incident_metrics_put(c->service, c->now, m->permitted, m->out);
    connection_set_later(c->connection, &m->later);
    c->waits = c->skips_commit = true; /* its own wait ends if the disk hangs */
    m->commit.done = on_commit;
    if (!service_is_committed(c->service, service_position(c->service)))
        service_wait(c->service, &m->commit);
    loop_timer_init(c->service->loop, &m->disk_check, on_disk_check);
    loop_timer_start(&m->disk_check, DISK_CHECK_MS);
    loop_aside(c->service->loop, &m->aside);
}
