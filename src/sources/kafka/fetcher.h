/* Reads single records by position. Nearby offsets are served from memory. The fetcher connects on first
 * use, and does not check the source's `allow` patterns. One thread at a time. */
#pragma once

#include "sources/kafka/client.h"
#include "sources/kafka/record.h"

struct kafka_fetcher;

struct kafka_fetcher *kafka_fetcher_new(struct source_context *context);
void kafka_fetcher_free(struct kafka_fetcher *fetcher);

/* `topic` must be a valid name. The record is NULL if none can be read at exactly this offset; it is valid
 * until the next call. Returns false after source_fail() if the brokers do not answer. */
bool kafka_fetcher_get(struct kafka_fetcher *fetcher, struct span topic, int32_t partition,
                       int64_t offset, const struct kafka_record **ret_record);
/* After kafka_fetcher_get() has found no record in this partition: whether the user may not read it. */
bool kafka_fetcher_is_denied(struct kafka_fetcher *fetcher, struct span topic, int32_t partition);
/* Stops prefetching from partitions that were not used for `idle_ms`, or longer with a distant broker. Call it regularly. */
void kafka_fetcher_expire(struct kafka_fetcher *fetcher, int64_t idle_ms);
