#include "doctor/live/clock.h"

#include "base/clock.h"
#include "engine/clock_guard.h"
#include "engine/queues.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* With less time left, a page cannot wait for its confirmation. */
#define URGENT_MS (30 * 60 * 1000)

const struct cluster_node *clock_farthest_node(const struct service *s, struct cluster_view *view) {
    const struct cluster_node *farthest = NULL;
    if (s->cluster == NULL)
        return NULL;
    s->cluster->look(s, view);
    for (const struct cluster_node *n = view->nodes; n < view->nodes + view->count; n++)
        if (n->has_clock && !n->is_away &&
            (farthest == NULL || llabs(n->clock_offset_ms) > llabs(farthest->clock_offset_ms)))
            farthest = n;
    return farthest;
}

static struct finding warning(const char *code, const char *fact, const char *fix) {
    return (struct finding){
        .code = code, .severity = SEVERITY_WARN, .fact = span_str(fact), .fix = span_str(fix)};
}

int64_t clock_soonest_expiry(const struct engine *e, const struct queue_view *q) {
    const struct clock_status status = engine_clock_status(e);
    if (q->soonest_expiry == 0 || !engine_retention_is_held(e, q->oldest_death_at))
        return q->soonest_expiry;
    return status.is_restored || status.is_disputed ? 0
                                                    : MAX(q->soonest_expiry, status.grace_until);
}

static void check_clock(const struct service *s, bool is_for_alerts, doctor_found *found,
                        void *ctx) {
    const struct clock_status status = engine_clock_status(s->engine);
    char fact[256], until[TIME_TEXT_SIZE];
    struct finding f;
    if (status.grace_since != 0 && (status.expires_data || !is_for_alerts)) {
        time_format(status.grace_until, until);
        snprintf(fact, sizeof fact,
                 "after %s of %" PRId64 " s, retention is on hold and expired "
                 "messages are withheld until %s UTC%s%s",
                 clock_status_cause(&status), status.jump_ms / 1000, until,
                 status.is_disputed ? ", and while the clock is ahead of all other nodes" : "",
                 status.expires_data ? "; some of the stored messages expire then" : "");
        f = warning(
            "D110", fact,
            "if the system clock is wrong, correct it; otherwise wait, or: nixie clock release");
        f.is_certain = status.grace_until - s->now < URGENT_MS;
        found(ctx, &f);
    }
    if (status.holds_outbound) {
        f = warning(
            "D111",
            status.is_restored
                ? "this server was restored: no source or webhook runs, retention is on hold, and expired messages are withheld"
                : "this server was salvaged: no source or webhook runs",
            "export or redrive the letters that you need; then, unless this is a rehearsal: nixie clock release");
        found(ctx, &f);
    } else if (status.is_restored) {
        f = warning(
            "D111",
            "the retention of restored data is on hold, and its expired messages are withheld",
            "export or redrive the letters that you need, then: nixie clock release");
        found(ctx, &f);
    }
    struct cluster_view view;
    const struct cluster_node *node = clock_farthest_node(s, &view);
    if (node != NULL && llabs(node->clock_offset_ms) >= CLOCK_SKEW_MIN_MS) {
        snprintf(fact, sizeof fact, "the system clock of node %s is %lld s %s the leader's",
                 node->name, llabs(node->clock_offset_ms) / 1000,
                 node->clock_offset_ms > 0 ? "ahead of" : "behind");
        f = warning("D112", fact, "synchronize the system clocks of all nodes (NTP)");
        found(ctx, &f);
    }
}

void clock_findings(const struct service *s, doctor_found *found, void *ctx) {
    check_clock(s, false, found, ctx);
}

void clock_alert_findings(const struct service *s, doctor_found *found, void *ctx) {
    check_clock(s, true, found, ctx);
}
