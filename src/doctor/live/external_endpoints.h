/* The doctor's finding about an outage of the external push endpoints (src/alerts/README.md#external-endpoints). Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct push;

/* `open_since` is the start of the problem if that is open, and otherwise 0. */
void external_endpoint_findings(const struct push *push, int64_t open_since, int64_t now,
                                doctor_found *found, void *ctx);
