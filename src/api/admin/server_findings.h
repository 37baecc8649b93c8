/* The doctor's checks of the server that its alerts share. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct service;

/* Those of doctor_check_server. */
void server_findings(const struct service *s, int64_t now, doctor_found *found, void *ctx);
/* Disk usage, memory and damage. With a margin, disk and memory count as that much smaller. */
void resource_findings(const struct service *s, unsigned margin_percent, doctor_found *found,
                       void *ctx);
/* All checks that can raise an alert, for struct server_checks. `api` is a struct api. */
void server_alert_findings(void *api, unsigned margin_percent, doctor_found *found, void *ctx);
