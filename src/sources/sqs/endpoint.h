/* The host and the signing region of an SQS source. No I/O; any thread. */
#pragma once

#include "sources/connector.h"

struct sqs_endpoint {
    bool uses_tls;
    bool is_aws; /* by its host name; otherwise a compatible server */
    char host[264], region[64];
};

/* Reads the URL and the option `region`. False after source_fail(). */
bool sqs_endpoint_read(struct source_context *context, struct sqs_endpoint *e);
bool sqs_is_aws(struct source_context *context);
/* The time until a queue's counts are taken to include a sent letter. */
int64_t sqs_count_lag_ms(struct source_context *context);
