/* The reading side of the Kafka connector. sources/connector.h describes the functions. */
#pragma once

#include "sources/connector.h"

void *kafka_reader_open(struct source_context *context, const struct source_position *positions,
                        size_t count);
bool kafka_reader_receive(void *handle, struct source_demand demand, int wait_ms,
                          struct source_batch *batch);
bool kafka_reader_acknowledge(void *handle, struct span receipt);
void kafka_reader_progress(void *handle, struct source_progress *ret_progress);
void kafka_reader_list_queues(void *handle, struct source_queues *list);
void kafka_reader_close(void *handle);
