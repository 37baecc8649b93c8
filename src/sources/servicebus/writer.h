/* The writer of struct connector. */
#pragma once

#include "sources/connector.h"

void *bus_writer_open(struct source_context *context);
bool bus_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
void bus_writer_close(void *writer);
