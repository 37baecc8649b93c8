/* The metric and the doctor finding for named tokens that will expire. `now` is the time by which tokens are checked. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct engine;

void token_expiry_metrics_put(const struct engine *e, struct buf *out);
void token_expiry_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx);
