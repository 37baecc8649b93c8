/* The latest records of one partition, by offset. It holds copies, because a librdkafka message keeps its whole batch in memory.
 * One thread at a time. */
#pragma once

#include "sources/kafka/record.h"

#define KAFKA_CACHE_RECORDS_MAX 256
#define KAFKA_CACHE_BYTES_MAX 262144 /* of the copies, with their keys and headers */

/* All zeros: empty. */
struct kafka_record_cache {
    struct cached_record *oldest, *newest;
    size_t count, bytes;
};

/* Evicts the oldest records as needed. A record that exceeds the limit by itself is ignored. Offsets must ascend. */
void kafka_record_cache_add(struct kafka_record_cache *cache, int64_t offset,
                            const struct kafka_record *record);
/* NULL if it is missing. The record is valid until the cache changes. */
const struct kafka_record *kafka_record_cache_find(const struct kafka_record_cache *cache,
                                                   int64_t offset);
/* Frees all records. */
void kafka_record_cache_clear(struct kafka_record_cache *cache);
