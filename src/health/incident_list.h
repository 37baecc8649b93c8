/* A queue's list of open incidents, and their pages (incidents.h). Internal to src/health/. */
#pragma once

#include "health/incidents.h"

enum { MINUTE_MS = 60 * 1000 };

static inline int64_t end_of_minute(int64_t at) {
    return at - at % MINUTE_MS + MINUTE_MS;
}

void harm_add(struct harm *to, const struct harm *more);
bool harm_covers(const struct harm *harm, struct error_id error, int64_t at);

/* Appends an active incident with its own page. It may merge others, and so invalidates pointers and indexes. */
struct objective_incident *incident_list_open(struct incident_state *s, enum incident_kind kind,
                                              int64_t at, struct harm harm);
/* Moves a new incident to the page of another that has opened in the last five minutes, if they have one error or kind. Absent
 * workers are a problem of their own. */
void incident_list_share_page(struct incident_state *s, struct objective_incident *incident);
/* A page with an incident of this kind that has opened in the five minutes up to `at`, or 0. */
uint64_t incident_list_new_page(const struct incident_state *s, enum incident_kind kind,
                                int64_t at);
/* True if `quiet_ms` and, where the queue sees them, a success have passed since the minute of its last harm. */
bool incident_list_is_quiet(const struct incident_state *s,
                            const struct objective_incident *incident, int64_t quiet_ms,
                            int64_t now);
void incident_list_deactivate(struct objective_incident *incident);
void incident_list_end(struct incident_state *s, uint32_t index);
