/* The doctor's findings about credentials that cannot be renewed (docs/sources/credentials.md#state). Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "sources/runner/sources.h"

void source_credential_findings(const struct source_status *s, doctor_found *found, void *ctx);
void cluster_credential_finding(doctor_found *found, void *ctx);
