/* Decides which changes of a queue's health are news for ALERT_UNHEALTHY, and when they have ended (src/health/README.md#the-alerts).
 * Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/incidents.h"

/* Opens or joins an incident for each new error, stall or missed objective. The queue's health is bad. */
void unhealthy_open_incidents(struct watch *w, size_t i, const struct health *health,
                              struct incident_context all, int64_t now);
bool unhealthy_persists(const struct watch *w, const struct incident *part, struct engine *e,
                        int64_t now);
