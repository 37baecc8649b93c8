/* Pages for an outage that an acknowledgement, or a page about less harm, would otherwise hide (src/health/README.md#triage). Internal
 * to src/health/. */
#pragma once

#include "health/incidents.h"

/* `first_failed_at` is as in struct death_note. */
void outage_note_death(struct incident_state *s, const struct harm *death, int64_t first_failed_at);
void outage_review(struct incident_state *s, const struct incident_facts *f);
