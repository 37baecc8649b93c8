/* The state of the server's clock, for the metrics and the doctor. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "service/service.h"

struct queue_view;

void metrics_put_clock(struct buf *out, const struct service *s);
void clock_findings(const struct service *s, doctor_found *found, void *ctx);
/* The queue's `soonest_expiry`, postponed by a hold on retention. 0 if that hold has no time limit. */
int64_t clock_soonest_expiry(const struct engine *e, const struct queue_view *q);
