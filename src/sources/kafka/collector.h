/* Turns the records of a dead-letter topic into dead letters, with their original content. One thread at a time. */
#pragma once

#include "sources/kafka/convert.h"
#include "sources/kafka/dialect.h"
#include "sources/kafka/fetcher.h"

struct kafka_collector {
    const struct source_config *config;
    struct kafka_mapping mapping;
    bool fetches_pointers, fetches_copies;
    struct kafka_fetcher *fetcher;
    struct kafka_converter letter, original;
    struct buf headers;
};

void kafka_collector_init(struct kafka_collector *collector, struct source_context *context);
void kafka_collector_release(struct kafka_collector *collector);
/* Returns false after source_fail() if the original is needed and its broker does not answer. */
bool kafka_collector_add(struct kafka_collector *collector, const rd_kafka_message_t *message,
                         struct source_batch *batch);

/* Identifies a redriven record by its position, for dialects whose dead letters may lack its headers. Returns an
 * empty span for the other dialects. */
struct span kafka_sent_id(enum kafka_dialect dialect, struct span topic, int32_t partition,
                          int64_t offset, char out[static SOURCE_TEXT_MAX]);
