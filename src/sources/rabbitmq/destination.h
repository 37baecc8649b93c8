/* The check of a redrive's queues, and the evidence that their consumers took a cohort (sources/connector.h). */
#pragma once

#include "sources/rabbitmq/router.h"

bool rabbit_destinations_inspect(struct rabbit_router *router,
                                 struct source_destination *destinations, size_t count);
bool rabbit_cohort_observe(struct rabbit_client *c, struct source_cohort *cohort);
