/* The doctor's findings about a source. Loop thread. */
#pragma once

#include "model/doctor/doctor.h"
#include "sources/sources.h"

void source_findings(const struct source_status *s, doctor_found *found, void *ctx);
