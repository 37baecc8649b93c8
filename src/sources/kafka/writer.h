/* The writing side of the Kafka connector: redrives and written-back dead letters. sources/connector.h describes the
 * functions. */
#pragma once

#include "sources/connector.h"

void *kafka_writer_open(struct source_context *context);
bool kafka_writer_send(void *handle, struct source_delivery *deliveries, size_t count);
bool kafka_writer_read_limits(void *handle, const struct source_delivery *first,
                              struct destination_limits *limits);
bool kafka_writer_inspect(void *handle, struct source_destination *destinations, size_t count);
bool kafka_writer_observe(void *handle, struct source_cohort *cohort);
void kafka_writer_close(void *handle);
