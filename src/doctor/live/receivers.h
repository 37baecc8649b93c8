/* The doctor's finding about receivers that do not get their alerts. Loop thread. */
#pragma once

#include "doctor/doctor.h"

void receiver_findings(const struct server_alerting *alerting, doctor_found *found, void *ctx);
