/* Estimates how long a failing record spends in Spring's retry topics (src/sources/README.md#return-time). Pure function. */
#pragma once

#include "sources/connector.h"

struct kafka_retry_time {
    int64_t ms; /* 0 without retry topics */
    /* The retries of a letter whose delays cannot be told from the consumer's lag; 0: there is no such letter. */
    size_t untimed_retries;
};

struct kafka_retry_time kafka_retry_time(const struct source_destination *d);
