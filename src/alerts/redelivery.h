/* Replays the dead messages of ALERTS_QUEUE that no open incident would raise again: recoveries, resolutions and reports of events.
 * It finds them in that queue, so it needs no stored state. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/post.h"

/* Starts as zeros. */
struct redelivery {
    int64_t finished_at; /* the last pass over the dead messages */
    uint64_t after;      /* the last one that the current pass has examined, or 0 */
};

/* Takes one bounded step, if a pass is due. */
void redelivery_step(struct redelivery *r, struct engine *e, const struct alerts_post *post,
                     int64_t now);
