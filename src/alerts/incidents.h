/* Opens and resolves the PagerDuty incidents of a queue (docs/decisions/0130-alert-formats.md). Internal to src/alerts/.
 * Loop thread. */
#pragma once

#include "alerts/post.h"
#include "alerts/watch.h"

/* The incident for a trigger of alert i, which is opened if necessary. Call it before watch_told. */
uint64_t incident_open(struct watch *w, size_t i, int64_t now);
/* Resolves the incidents whose conditions have been clear for a minute. */
void incidents_review(struct watch *w, struct engine *e, struct alerts_post *post,
                      struct stopped_jobs *stopped, int64_t now);
/* Resolves the incidents of the alerts that `next` lacks. Call it before watch_set_alerts. */
void incidents_retire(struct watch *w, const struct alert_list *next, struct alerts_post *post,
                      int64_t now);
