/* Estimates how long a failing record spends in Spring's retry topics (src/sources/README.md#return-time). Pure function. */
#pragma once

#include "sources/connector.h"

struct kafka_retry_time {
    int64_t ms; /* 0 without retry topics */
    bool
        is_unknown; /* a letter has passed them, but its delays cannot be told from the consumer's lag */
};

struct kafka_retry_time kafka_retry_time(const struct source_destination *d);
