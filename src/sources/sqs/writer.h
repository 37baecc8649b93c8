/* The writer of the SQS connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/sqs/queues.h"

struct sqs_writer {
    struct source_context *context;
    struct sqs_client *client;
    struct sqs_queue queue; /* the last destination */
    int64_t found_at, described_at;
};

void *sqs_writer_open(struct source_context *context);
bool sqs_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
bool sqs_writer_read_limits(void *writer, const struct source_delivery *first,
                            struct destination_limits *limits);
bool sqs_writer_read_load(void *writer, const struct source_delivery *first,
                          struct destination_load *load);
void sqs_writer_close(void *writer);
