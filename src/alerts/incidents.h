/* Opens and resolves the incidents of a queue (docs/design/outbound.md#alerts): those about new and regressed causes
 * in PagerDuty, and all others in any format. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/post.h"
#include "alerts/watch.h"
#include "engine/health.h"

#define INCIDENTS_PER_ALERT_MAX 8
#define PARTS_PER_ALERT_MAX 32 /* in one queue, whose record stores them */

struct incident_context {
    struct engine *engine;
    struct watch *const *watches; /* of all queues */
    size_t count;
    struct alerts_post *post;
};

bool incident_belongs_to(const struct incident *incident, const struct watch *w, size_t i);

/* The parts of one alert's incidents in its queue. */
struct incident_parts {
    struct incident *newest; /* or NULL */
    size_t count, incidents;
};
struct incident_parts incident_parts_of(struct watch *w, size_t i);

/* Adds `part` to the incident of its errors, or to a new one. */
struct incident *incident_add_part(struct watch *w, size_t i, struct incident part,
                                   struct incident_context all, int64_t now);
/* The same without a limit. It joins no other incident of its own queue. */
void incident_add_page(struct watch *w, size_t i, struct incident part, bool may_share,
                       struct incident_context all, int64_t now);

/* The incident for a trigger of alert i, which is opened or joined if necessary. Call it before watch_told. */
uint64_t incident_open(struct watch *w, size_t i, struct span document, struct incident_context all,
                       int64_t now);
/* The same for its redrives that await approval. It is separate, so that a failure still opens an incident and pages. */
uint64_t incident_open_approval(struct watch *w, size_t i, int64_t now);
/* Opens or joins an incident for each failing cause that alert i, of the kind ALERT_FAILING, does not know yet. */
void incidents_open_failing(struct watch *w, size_t i, struct incident_context all, int64_t now);
/* The id of an incident of that kind, or of ALERT_UNHEALTHY, that has a new cause or is due for a repetition, or 0. */
uint64_t incident_next_due(const struct watch *w, size_t i, struct engine *e, int64_t now);
void incident_note_triggered(struct watch *w, uint64_t id, int64_t now);
/* Resolves the incidents whose conditions have been clear for a minute. */
void incidents_review(struct watch *w, struct incident_context all, struct stopped_jobs *stopped,
                      int64_t now);
/* The same for those of ALERT_UNHEALTHY or ALERT_OBJECTIVE alone. The latter do not wait. */
void incidents_review_kind(struct watch *w, enum alert_kind kind, struct incident_context all,
                           int64_t now);
/* Resolves the incidents of the alerts that `next` lacks. Call it before watch_set_alerts. */
void incidents_retire(struct watch *w, const struct alert_list *next, struct incident_context all,
                      int64_t now);
