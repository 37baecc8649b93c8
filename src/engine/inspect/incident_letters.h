/* Finds the letters and causes of an incident (health/incidents.h), by their error and time of death. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Visits a bounded number of letters for each cause. The result is too high only if a cause has many both inside and outside. */
uint64_t incident_count_letters(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident);
/* Asks their job, and the messages themselves if their ids are close together. */
struct resent_outcomes incident_count_resent(const struct engine *e, const struct queue *q,
                                             const struct resent_letters *r);

struct unattended_letters {
    uint64_t count;
    uint64_t cause; /* the key of the one with most of them, or 0 */
};
/* For an incident of the kind INCIDENT_UNATTENDED. The count is bounded as that of incident_count_letters. */
struct unattended_letters incident_unattended_letters(const struct engine *e, const struct queue *q,
                                                      const struct objective_incident *incident,
                                                      int64_t now);
/* The key of the cause with most of its letters, or 0 if it has none. A cause with its own error comes first. */
uint64_t incident_largest_cause(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident);
