/* The reader of the SQS connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

/* Reads the option visibility-timeout. False after source_fail(). */
bool sqs_visibility_timeout(struct source_context *context, uint64_t *ret_seconds);

void *sqs_reader_open(struct source_context *context, const struct source_position *positions,
                      size_t count);
bool sqs_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                        struct source_batch *batch);
bool sqs_reader_acknowledge(void *reader, struct span receipt);
void sqs_reader_progress(void *reader, struct source_progress *ret);
void sqs_reader_list_queues(void *reader, struct source_queues *list);
void sqs_reader_close(void *reader);
