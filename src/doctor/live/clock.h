/* The doctor's findings about the server's clock and the holds on retention. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "service/cluster.h"
#include "service/service.h"

struct queue_view;

void clock_findings(const struct service *s, doctor_found *found, void *ctx);
/* The same without a grace period that holds nothing. */
void clock_alert_findings(const struct service *s, doctor_found *found, void *ctx);
/* The queue's `soonest_expiry`, postponed by a hold on retention. 0 if that hold has no time limit. */
int64_t clock_soonest_expiry(const struct engine *e, const struct queue_view *q);
/* The reachable node whose system clock differs most from this one's; NULL if none is known. */
const struct cluster_node *clock_farthest_node(const struct service *s, struct cluster_view *view);
