/* The evidence that the consumers of a queue took a cohort (sources/connector.h). */
#pragma once

#include "sources/rabbitmq/client.h"

bool rabbit_cohort_observe(struct rabbit_client *c, struct source_cohort *cohort);
