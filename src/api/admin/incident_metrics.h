/* The series of GET /metrics about open incidents. Loop thread. */
#pragma once

#include "base/bytes.h"

struct service;

/* Covers all queues that match the patterns in `permitted`, including those beyond the limit of the other per-queue series. */
void incident_metrics_put(const struct service *s, int64_t now, struct span permitted,
                          struct buf *out);
