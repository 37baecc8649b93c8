/* The dying incidents of a queue, and the deaths that belong to none yet (incidents.h). Internal to src/health/. */
#pragma once

#include "health/incidents.h"

enum { DYING_ACTIVE_MAX = 12 + 1 }; /* I2 */

/* Ends the incidents that have no letters left. */
void deaths_review(struct incident_state *s, const struct incident_facts *f);
