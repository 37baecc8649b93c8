/* Decides when the state of health/incidents.h has to be stored. Pure; any thread. */
#pragma once

#include "health/incidents.h"

/* Changes whenever losing the state would lose or repeat a page. 0 if nothing is worth storing. */
uint64_t incidents_digest(const struct incident_state *s, const struct objectives *o);
