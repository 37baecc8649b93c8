/* The writer of the SQS connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

void *sqs_writer_open(struct source_context *context);
bool sqs_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
void sqs_writer_close(void *writer);
