/* The reader of the RabbitMQ connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

void *rabbit_reader_open(struct source_context *context, const struct source_position *positions,
                         size_t count);
bool rabbit_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                           struct source_batch *batch);
bool rabbit_reader_acknowledge(void *reader, struct span receipt);
void rabbit_reader_progress(void *reader, struct source_progress *ret);
void rabbit_reader_list_queues(void *reader, struct source_queues *list);
void rabbit_reader_close(void *reader);
