/* The doctor's finding about an attempt that runs far longer than usual. Loop thread. */
#pragma once

#include "model/doctor/doctor.h"

struct engine;

void attempt_findings(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                      void *ctx);
/* D131, for the largest failing causes of the queue. */
void failing_cause_findings(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                            void *ctx);
