#include "doctor/live/external_endpoints.h"

#include "base/clock.h"
#include "doctor/check.h"
#include "engine/health.h"
#include "push/push.h"
#include "service/service.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    FAILING_MS = 5 * 60 * 1000,
    DORMANT_FAILING_MS = 3600 * 1000, /* replaces that after DORMANT_MS without a success */
    DORMANT_MS = 24 * 3600 * 1000,
    CALLED_WITHIN_MS = 3600 * 1000,
    SAME_BATCH_MS =
        5 * 60 * 1000, /* a success this shortly before a failure counts as a later one */
    SETTLING_MS = 15 * 60 * 1000,   /* for which a new problem persists at any share */
    ABANDONED_MS = 2 * 3600 * 1000, /* of failures before the problem began */
    OPENS_PERCENT = 50,
    STAYS_OPEN_PERCENT = 25,
    FAILING_MIN = 3,
    NAMED_MAX = 3,
};

static const char FIX[] =
    "check this server's network, DNS, proxy and setting push, and recent changes of the events and secrets; "
    "nixie push QUEUE --test shows an endpoint's response, and nixie hurry QUEUE group:KEY ends the waits of the retries of a cause";

struct counted_endpoint {
    bool is_failing;
    int64_t
        at; /* the start of its failure, or the latest start of a failure against which its success counts */
    struct span queue;
    const char *error_class;
};

struct census {
    const struct engine *engine;
    const struct server_alerting *alerting;
    int64_t now;
    int64_t at; /* now, or the start of the open problem, so that time alone does not end it */
    bool is_open;
    struct buf endpoints; /* of struct counted_endpoint */
    size_t failing;
    size_t in_use, relapsed; /* while the problem is open */
};

static bool was_dormant(const struct endpoint_times *t) {
    return t->failing_since - t->succeeded_at > DORMANT_MS;
}

/* While the problem is open, a new failure counts at once, or it would end the problem like a success. */
static bool has_lasted(const struct census *c, const struct endpoint_times *t) {
    return c->is_open ||
           c->at - t->failing_since >= (was_dormant(t) ? DORMANT_FAILING_MS : FAILING_MS);
}

/* The start of the harm for which the queue is missing an objective, or 0. */
static int64_t missing_objective_since(const struct census *c, struct span queue) {
    const struct server_alerting *a = c->alerting;
    const struct incident_list list = engine_incidents(c->engine, queue);
    if (list.count == 0 || (a->alerts != NULL && a->snoozed_until(a->alerts, queue, c->now) != 0))
        return 0;
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->kind == INCIDENT_LATE || (x->kind == INCIDENT_DYING && x->is_active))
            return x->harm.first_at;
    return 0;
}

/* The problem can stay open for days because of old messages, and must not hide a new outage. */
static void count_relapse(struct census *c, const struct endpoint_times *t) {
    const bool has_relapsed = t->has_failed_several && t->succeeded_at >= c->at + SETTLING_MS &&
                              c->now - t->failing_since >= FAILING_MS;
    c->relapsed += has_relapsed;
    c->in_use += has_relapsed || c->now - t->called_at <= CALLED_WITHIN_MS;
}

static void count_endpoint(void *ctx, struct span queue, const struct endpoint_history *h) {
    struct census *c = ctx;
    const struct endpoint_times *t = &h->times;
    const bool is_recent = c->at - t->called_at <= CALLED_WITHIN_MS;
    struct counted_endpoint e = {.queue = queue, .error_class = h->error_class};
    if (t->succeeded_at == 0 || (t->failing_since != 0 && !is_recent))
        return;
    if (c->is_open)
        count_relapse(c, t);
    const int64_t missing_since = missing_objective_since(c, queue);
    const int64_t due_at = engine_oldest_due_at(c->engine, c->now, queue);
    if (t->failing_since != 0 && has_lasted(c, t)) {
        e.is_failing = true;
        e.at = MIN(t->failing_since, due_at);
    } else if (missing_since != 0 || (c->is_open && due_at < MAX(c->at, c->now - FAILING_MS))) {
        e.is_failing = true;
        e.at = missing_since != 0 ? MIN(missing_since, due_at) : due_at;
    } else if (t->failing_since == 0) {
        e.at = is_recent ? TIME_NEVER : t->succeeded_at + SAME_BATCH_MS;
    } else if (!was_dormant(t)) {
        e.at = TIME_NEVER;
    } else {
        return;
    }
    c->failing += e.is_failing;
    buf_add(&c->endpoints, &e, sizeof e);
}

/* The latest first, and then the working ones. */
static int compare_endpoints(const void *left, const void *right) {
    const struct counted_endpoint *a = left, *b = right;
    return a->at != b->at ? (a->at < b->at) - (a->at > b->at) : a->is_failing - b->is_failing;
}

struct share {
    size_t failing, counted;
};

/* In a quiet hour, only the broken endpoints are called. So failures count only together with the successes since they began. Returns
 * the largest group of the newest failures with more than that share, or zeros. */
static struct share find_outage(const struct counted_endpoint *sorted, size_t count,
                                size_t percent) {
    struct share found = {0}, share = {0};
    while (share.counted < count) {
        if (sorted[share.counted++].is_failing && ++share.failing >= FAILING_MIN &&
            100 * share.failing > percent * share.counted)
            found = share;
    }
    return found;
}

/* Endpoints that were broken long before the problem keep it open only as part of a majority. */
static struct share find_lasting_outage(const struct census *c,
                                        const struct counted_endpoint *sorted, size_t count) {
    if (c->now - c->at < SETTLING_MS)
        return find_outage(sorted, count, 0);
    const struct share majority = find_outage(sorted, count, OPENS_PERCENT);
    size_t recent = 0;
    while (recent < count && sorted[recent].at >= c->at - ABANDONED_MS)
        recent++;
    return majority.failing > 0 ? majority : find_outage(sorted, recent, STAYS_OPEN_PERCENT);
}

static void report(const struct counted_endpoint *sorted, struct share share, doctor_found *found,
                   void *ctx) {
    struct check c;
    check_init(&c, NULL, found, ctx);
    buf_printf(&c.fact, "%zu of the %zu external endpoints in use are failing%s", share.failing,
               share.counted, share.failing > NAMED_MAX ? ", such as " : ": ");
    for (size_t i = 0, named = 0; named < NAMED_MAX; i++) {
        if (!sorted[i].is_failing)
            continue;
        put_text(&c.fact, named++ > 0 ? ", " : "", sorted[i].queue, "");
        if (sorted[i].error_class[0] != '\0')
            buf_printf(&c.fact, " (%s)", sorted[i].error_class);
    }
    buf_add_str(&c.fix, FIX);
    tell(&c, "D186", SEVERITY_CRITICAL);
    check_release(&c);
}

static void report_relapse(const struct census *census, doctor_found *found, void *ctx) {
    if (census->relapsed < FAILING_MIN ||
        (!census->alerting->has_external_relapse && 2 * census->relapsed <= census->in_use))
        return;
    struct check c;
    check_init(&c, NULL, found, ctx);
    c.subject = span_str(EXTERNAL_RELAPSE_SUBJECT);
    buf_printf(&c.fact,
               "%zu of the %zu external endpoints in use have begun to fail every new message",
               census->relapsed, census->in_use);
    buf_add_str(&c.fix, FIX);
    tell(&c, "D186", SEVERITY_CRITICAL);
    check_release(&c);
}

void external_endpoint_findings(struct service *s, const struct server_alerting *alerting,
                                doctor_found *found, void *ctx) {
    const int64_t open_since = alerting->external_outage_since, now = service_now(s);
    struct census c = {.engine = s->engine,
                       .alerting = alerting,
                       .now = now,
                       .at = open_since != 0 ? open_since : now,
                       .is_open = open_since != 0,
                       .endpoints.max = SIZE_MAX};
    push_visit_external(s->push, count_endpoint, &c);
    if (c.failing >= FAILING_MIN) {
        struct counted_endpoint *endpoints = (void *)c.endpoints.p;
        const size_t count = c.endpoints.n / sizeof *endpoints;
        qsort(endpoints, count, sizeof *endpoints, compare_endpoints);
        const struct share outage = c.is_open ? find_lasting_outage(&c, endpoints, count)
                                              : find_outage(endpoints, count, OPENS_PERCENT);
        if (outage.failing > 0)
            report(endpoints, outage, found, ctx);
    }
    report_relapse(&c, found, ctx);
    buf_release(&c.endpoints);
}
