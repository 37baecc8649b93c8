/* The reading half of the Pulsar connector. sources/connector.h specifies these functions. */
#pragma once

#include "sources/connector.h"

/* The option chunk-timeout; -1 if it is invalid. */
int64_t pulsar_chunk_timeout_ms(const struct source_config *config);

void *pulsar_reader_open(struct source_context *context, const struct source_position *positions,
                         size_t count);
bool pulsar_receive(void *reader, struct source_demand demand, int wait_ms,
                    struct source_batch *batch);
bool pulsar_acknowledge(void *reader, struct span receipt);
void pulsar_progress(void *reader, struct source_progress *ret);
void pulsar_list_queues(void *reader, struct source_queues *list);
void pulsar_reader_close(void *reader);
