/* Turns the records of a dead-letter topic into dead letters, with their original content. One thread at a time. */
#pragma once

#include "sources/dialects.h"
#include "sources/kafka/convert.h"
#include "sources/kafka/fetcher.h"

struct kafka_collector {
    const struct source_config *config;
    struct dialect_mapping mapping;
    bool fetches_pointers, fetches_copies;
    struct kafka_fetcher *fetcher;
    struct kafka_converter letter, original;
    struct buf headers, added_names, dialect_texts;
};

void kafka_collector_init(struct kafka_collector *collector, struct source_context *context);
void kafka_collector_release(struct kafka_collector *collector);
/* Returns false after source_fail() if the original is needed and its broker does not answer. */
bool kafka_collector_add(struct kafka_collector *collector, const rd_kafka_message_t *message,
                         struct source_batch *batch);
