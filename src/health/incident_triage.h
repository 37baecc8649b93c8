/* Keeps one page for each problem: it stays open for its cause, and takes further harm from it (src/health/README.md#triage). Internal to
 * src/health/. */
#pragma once

#include "health/incidents.h"

/* True if a page of this error stays active for `triage_ms`, or for a day if that is off, instead of INCIDENT_QUIET_MS. */
bool triage_extends_page(const struct incident_state *s, const struct objectives *o,
                         bool is_placeholder);
/* True if a mute works like an acknowledgement, because a queue that tolerates no death has no share to count its deaths against. */
bool triage_mutes_deaths(const struct incident_state *s, const struct objectives *o, bool is_muted);
/* The newest incident of this error whose page takes further harm from it, or NULL. */
struct objective_incident *triage_find_page(const struct incident_state *s,
                                            const struct objectives *o, struct error_id error,
                                            bool is_placeholder, int64_t now);
/* Moves the newest incident to such a page, if there is one. */
void triage_join_page(struct incident_state *s, const struct death_facts *d, int64_t now);
/* I9. Call it instead of incident_list_end once the harm of an incident is over. */
void triage_end_incident(struct incident_state *s, const struct death_facts *d, uint32_t index,
                         int64_t now);
/* Opens and ends the incidents of the kind INCIDENT_UNATTENDED. */
void triage_review(struct incident_state *s, const struct incident_facts *f);
