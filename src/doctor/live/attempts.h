/* The doctor's findings about an attempt that runs far longer than usual, and about failing causes. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct engine;

void attempt_findings(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                      void *ctx);
