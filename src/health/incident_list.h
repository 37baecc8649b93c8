/* A queue's list of open incidents, and their pages (incidents.h). Internal to src/health/. */
#pragma once

#include "health/incidents.h"

void harm_add(struct harm *to, const struct harm *more);
bool harm_covers(const struct harm *harm, struct error_id error, int64_t at);

/* The active incident with this error, or NULL. */
struct objective_incident *incident_list_find(const struct incident_state *s,
                                              enum incident_kind kind, struct error_id error);
/* Appends an active incident with its own page. It may merge others, and so invalidates pointers and indexes. */
struct objective_incident *incident_list_open(struct incident_state *s, enum incident_kind kind,
                                              int64_t at, struct harm harm);
/* Moves a new incident to the page of another that has opened in the last five minutes, if both are dying or have one error. */
void incident_list_share_page(struct incident_state *s, struct objective_incident *incident);
/* A page with a dying incident that has opened in the five minutes up to `at`, or 0. */
uint64_t incident_list_dying_page(const struct incident_state *s, int64_t at);
void incident_list_end(struct incident_state *s, uint32_t index);
void incident_list_end_all(struct incident_state *s, enum incident_kind kind);
