/* Opens and resolves the PagerDuty incidents of a queue (docs/design/outbound.md#alerts). Internal to src/alerts/.
 * Loop thread. */
#pragma once

#include "alerts/post.h"
#include "alerts/watch.h"

/* With `share_incidents`, queues with the same error store an incident under the same id, and the last one resolves it. */
struct incident_context {
    struct watch *const *watches; /* of all queues */
    size_t count;
    struct alerts_post *post;
};

/* The incident for a trigger of alert i, which is opened or joined if necessary. Call it before watch_told. */
uint64_t incident_open(struct watch *w, size_t i, struct span document, struct incident_context all,
                       int64_t now);
/* Resolves the incidents whose conditions have been clear for a minute. */
void incidents_review(struct watch *w, struct engine *e, struct incident_context all,
                      struct stopped_jobs *stopped, int64_t now);
/* Resolves the incidents of the alerts that `next` lacks. Call it before watch_set_alerts. */
void incidents_retire(struct watch *w, const struct alert_list *next, struct incident_context all,
                      int64_t now);
