/* The limits and the load of a queue that letters are sent to (sources/connector.h). */
#pragma once

#include "sources/rabbitmq/client.h"

bool rabbit_limits_read(struct rabbit_client *c, const struct source_delivery *first,
                        struct destination_limits *limits);
bool rabbit_load_read(struct rabbit_client *c, const struct source_delivery *first,
                      struct destination_load *load);
