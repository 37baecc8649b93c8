#include "alerts/waiting.h"

#include "engine/topology.h"

bool waiting_exceeds(const struct engine *e, const struct queue_view *q, int64_t age_ms,
                     int64_t now) {
    return q->oldest_ready_at != 0 && now - q->oldest_ready_at >= age_ms && q->paused_at == 0 &&
           role_needs_workers(engine_queue_role(e, q->name));
}

bool waiting_is_due(struct backlog_trend *trend, const struct engine *e, const struct alert *a,
                    const struct queue_view *q, int64_t now) {
    const struct backlog_sample current = {now, q->paused_at == 0 ? q->ready : 0, q->deliveries};
    trend_add(trend, current, a->after_ms / 4);
    if (!waiting_exceeds(e, q, a->after_ms, now))
        return false;
    if (!trend_is_known(trend))
        return engine_queue_unattended(e, now, q) != 0;
    return !trend_catches_up(trend, current, a->after_ms);
}
