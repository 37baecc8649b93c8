/* The state of the server's clock, for the metrics and the doctor. Loop thread. */
#pragma once

#include "model/doctor/doctor.h"
#include "service/service.h"

void metrics_put_clock(struct buf *out, const struct service *s);
void clock_findings(const struct service *s, doctor_found *found, void *ctx);
