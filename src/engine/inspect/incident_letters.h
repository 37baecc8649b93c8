/* Finds the stored letters of a dying incident (health/incidents.h), by their error and time of death. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Visits a bounded number of letters for each cause. The result is too high only if a cause has many both inside and outside. */
uint64_t incident_count_letters(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident);
