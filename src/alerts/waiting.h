/* The condition of ALERT_WAITING (src/alerts/README.md#alerts). Internal to src/alerts/. Loop thread. */
#pragma once

#include "engine/queues.h"
#include "health/backlog_trend.h"
#include "model/policy/alert.h"

/* True if a message has been ready for that long in a queue that should be delivering. `q` is no brief view. */
bool waiting_exceeds(const struct engine *e, const struct queue_view *q, int64_t age_ms,
                     int64_t now);
/* Updates the trend. True if messages have waited too long, and the workers are not catching up. */
bool waiting_is_due(struct backlog_trend *trend, const struct engine *e, const struct alert *a,
                    const struct queue_view *q, int64_t now);
