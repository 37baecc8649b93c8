/* The doctor's proposal of a compaction-ratio. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct engine;

void compaction_findings(const struct engine *e, doctor_found *found, void *ctx);
