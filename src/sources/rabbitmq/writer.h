/* The writer of the RabbitMQ connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

void *rabbit_writer_open(struct source_context *context);
bool rabbit_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
void rabbit_writer_close(void *writer);
