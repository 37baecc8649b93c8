/* The settings that name the receivers of the server's alerts (alerts/alerts.h). */
#pragma once

#include "alerts/alerts.h"
#include "service/setting.h"

extern const struct setting alert_rows[];
bool alert_settings_set(struct alerts_settings *s, int id, const char *text, struct trouble *t);
/* Validates one value of `pager` or `chat`. The error contains no secret. */
bool alert_receiver_check(enum receiver_role role, const char *text, struct trouble *t);
/* The same for `heartbeat`. */
bool alert_heartbeat_check(const char *text, struct trouble *t);
