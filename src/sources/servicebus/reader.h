/* The reader of struct connector. */
#pragma once

#include "sources/connector.h"

/* The option collect-rate; 0 if it is invalid. */
uint64_t bus_collect_rate(const struct source_config *config);

void *bus_reader_open(struct source_context *context, const struct source_position *positions,
                      size_t count);
bool bus_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                        struct source_batch *batch);
bool bus_reader_acknowledge(void *reader, struct span receipt);
void bus_reader_progress(void *reader, struct source_progress *ret);
void bus_reader_list_queues(void *reader, struct source_queues *list);
void bus_reader_close(void *reader);
