/* Pages for an outage that an acknowledgement, or a page about less harm, would otherwise hide (src/health/README.md#triage). Internal
 * to src/health/. */
#pragma once

#include "health/incidents.h"

void outage_note_death(struct incident_state *s, const struct harm *death);
void outage_review(struct incident_state *s, const struct incident_facts *f);
