/* Decides whether the record at the position that a dead letter names is its original. A position is not enough: offsets
 * differ in a mirrored or recreated topic (src/sources/README.md#kafka-originals). Any thread. */
#pragma once

#include "sources/kafka/record.h"

enum kafka_match {
    KAFKA_MATCH_NONE,    /* it may be another record */
    KAFKA_MATCH_EQUAL,   /* it is the original, with the same key and value */
    KAFKA_MATCH_ALTERED, /* it is the original, and the dead letter has a reserialized copy or none */
};

struct kafka_claim {
    struct kafka_record letter; /* without its failure headers */
    int64_t timestamp;          /* of the original; -1: unknown */
    bool is_pointer;            /* the framework says that it has not copied the value */
};

enum kafka_match kafka_original_match(const struct kafka_record *candidate,
                                      const struct kafka_claim *claim);
/* True for the headers that serializers and tracing write anew when a record is dead-lettered. */
bool kafka_header_is_rewritten(struct span name);
