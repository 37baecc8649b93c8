#include "health/backlog_trend.h"

#include <sys/param.h>

enum { CATCH_UP_FACTOR = 10 };

void trend_add(struct backlog_trend *trend, struct backlog_sample current, int64_t step_ms) {
    /* The last two: the clock was set back, or this is a new queue of the same name. */
    if (current.ready == 0 || current.at < trend->newer.at ||
        current.deliveries < trend->newer.deliveries)
        *trend = (struct backlog_trend){0};
    if (current.ready == 0)
        return;
    if (trend->newer.at == 0 || current.at - trend->newer.at >= step_ms) {
        trend->older = trend->newer;
        trend->newer = current;
    }
}

/* Messages that expire or are purged also shrink a backlog, so only deliveries count. */
bool trend_catches_up(const struct backlog_trend *trend, struct backlog_sample current,
                      int64_t wait_ms) {
    const struct backlog_sample *from = &trend->older;
    if (current.ready >= from->ready)
        return false;
    const uint64_t cleared =
        MIN(from->ready - current.ready, current.deliveries - from->deliveries);
    return (double)cleared * (double)(CATCH_UP_FACTOR * wait_ms) >=
           (double)current.ready * (double)(current.at - from->at);
}
