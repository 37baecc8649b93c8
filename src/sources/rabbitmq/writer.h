/* The writer of the RabbitMQ connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

void *rabbit_writer_open(struct source_context *context);
bool rabbit_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
bool rabbit_writer_read_limits(void *writer, const struct source_delivery *first,
                               struct destination_limits *limits);
bool rabbit_writer_read_load(void *writer, const struct source_delivery *first,
                             struct destination_load *load);
bool rabbit_writer_inspect(void *writer, struct source_destination *destinations, size_t count);
bool rabbit_writer_observe(void *writer, struct source_cohort *cohort);
void rabbit_writer_close(void *writer);
