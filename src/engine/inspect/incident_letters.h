/* Finds the letters and causes of a dying incident (health/incidents.h), by their error and time of death. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Visits a bounded number of letters for each cause. The result is too high only if a cause has many both inside and outside. */
uint64_t incident_count_letters(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident);
/* Asks their job, and the messages themselves if their ids are close together. */
struct resent_outcomes incident_count_resent(const struct engine *e, const struct queue *q,
                                             const struct resent_letters *r);
/* As in struct incident_facts. */
int64_t incident_acknowledged_at(const struct engine *e, const struct queue *q,
                                 struct error_id error);
/* The key of the cause with most of its letters, or 0 if it has none. A cause with its own error comes first. */
uint64_t incident_largest_cause(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident);
