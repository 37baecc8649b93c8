#include "alerts/waiting.h"

#include "engine/topology.h"

#include <sys/param.h>

#define CATCH_UP_FACTOR 10 /* a backlog may take this many times the alert's time to clear */

bool waiting_exceeds(const struct engine *e, const struct queue_view *q, int64_t age_ms,
                     int64_t now) {
    return q->oldest_ready_at != 0 && now - q->oldest_ready_at >= age_ms && q->paused_at == 0 &&
           role_needs_workers(engine_queue_role(e, q->name));
}

static void take_sample(struct backlog_trend *trend, const struct queue_view *q, int64_t step_ms,
                        int64_t now) {
    const bool has_backlog = q->ready > 0 && q->paused_at == 0;
    /* The last two: the clock was set back, or this is a new queue of the same name. */
    if (!has_backlog || now < trend->newer.at || q->deliveries < trend->newer.deliveries)
        *trend = (struct backlog_trend){0};
    if (has_backlog && (trend->newer.at == 0 || now - trend->newer.at >= step_ms)) {
        trend->older = trend->newer;
        trend->newer = (struct backlog_sample){now, q->ready, q->deliveries};
    }
}

/* Messages that expire or are purged also shrink a backlog, so only deliveries count. */
static bool is_cleared_within(const struct backlog_sample *from, const struct queue_view *q,
                              int64_t limit_ms, int64_t now) {
    if (q->ready >= from->ready)
        return false;
    const uint64_t cleared = MIN(from->ready - q->ready, q->deliveries - from->deliveries);
    return (double)cleared * (double)limit_ms >= (double)q->ready * (double)(now - from->at);
}

bool waiting_is_due(struct backlog_trend *trend, const struct engine *e, const struct alert *a,
                    const struct queue_view *q, int64_t now) {
    take_sample(trend, q, a->after_ms / 4, now);
    if (!waiting_exceeds(e, q, a->after_ms, now))
        return false;
    if (trend->older.at == 0) /* no rate is known yet */
        return engine_queue_unattended(e, now, q) != 0;
    return !is_cleared_within(&trend->older, q, CATCH_UP_FACTOR * a->after_ms, now);
}
