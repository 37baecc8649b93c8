/* Opens the incidents of a queue, and decides which subjects share one (src/alerts/README.md#alerts). Internal to src/alerts/.
 * Loop thread. */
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
/* True if no other subject, in any queue, keeps the incident open. */
bool incident_is_last(struct incident_context all, const struct incident *x);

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
