/* The doctor's findings about errors that workers report by id. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct engine;

void error_reports_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx);
