/* Auto-forwarding: the engine consumes a queue that has `forward_to`, and publishes its messages to that queue or topic
 * (src/engine/publish/README.md#forwarding). Internal to src/engine/. */
#pragma once

#include "engine/publish.h"
#include "engine/store/context.h"

/* Forwards a bounded number of messages. Returns when to call it again, or TIME_NEVER. */
int64_t forward_step(struct engine *e, int64_t now);

/* Forwarding continues on a full disk, because its source has no other consumer that could free space. */
static inline enum log_use publish_log_use(const struct publish *p) {
    if (p->is_alert)
        return LOG_USE_ALERT;
    return p->trail.n > 0 ? LOG_USE_OPTIONAL : LOG_USE_ACCEPT;
}
