/* The doctor's findings about the server as a whole. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "model/log_identity.h"

struct service;

/* `identity` has the latest reports of the backup followers. */
void server_all_findings(struct service *s, const struct log_identity *identity,
                         struct server_alerting alerting, int64_t now, doctor_found *found,
                         void *ctx);
/* Only the checks that can raise an alert. With a margin, disk and memory count as that much smaller. */
void server_alert_findings(struct service *s, const struct log_identity *identity,
                           struct server_alerting alerting, unsigned margin_percent,
                           doctor_found *found, void *ctx);
