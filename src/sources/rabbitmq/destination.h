/* The check of a redrive's queues (sources/connector.h). */
#pragma once

#include "sources/rabbitmq/router.h"

bool rabbit_destinations_inspect(struct rabbit_router *router,
                                 struct source_destination *destinations, size_t count);
