/* The writer of the Pub/Sub connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

void *pubsub_writer_open(struct source_context *context);
bool pubsub_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
void pubsub_writer_close(void *writer);
bool pubsub_writer_inspect(void *writer, struct source_destination *destinations, size_t count);
bool pubsub_writer_observe(void *writer, struct source_cohort *cohort);
