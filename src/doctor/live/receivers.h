/* The doctor's findings about receivers that do not get their alerts, and about the heartbeat. Loop thread. */
#pragma once

#include "doctor/doctor.h"

void receiver_findings(const struct server_alerting *alerting, doctor_found *found, void *ctx);
void heartbeat_findings(const char *error_class, doctor_found *found, void *ctx);
