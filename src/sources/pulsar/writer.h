/* The sending half of the Pulsar connector. sources/connector.h specifies these functions. */
#pragma once

#include "sources/connector.h"

void *pulsar_writer_open(struct source_context *context);
bool pulsar_send(void *writer, struct source_delivery *deliveries, size_t count);
void pulsar_writer_close(void *writer);
