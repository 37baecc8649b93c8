/* The doctor's finding about an outage of the external push endpoints (src/alerts/README.md#external-endpoints). Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct service;

void external_endpoint_findings(struct service *s, const struct server_alerting *alerting,
                                doctor_found *found, void *ctx);
