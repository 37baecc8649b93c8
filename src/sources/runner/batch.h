/* Converts a connector's records to the engine's items, on the connector's thread. */
#pragma once

#include "engine/sources.h"
#include "sources/connector.h"

struct source_batch {
    const struct source_config *config;
    struct source_limits limits;
    size_t payload_bytes_max; /* a larger live record becomes a dead letter */
    struct buf items, item_bytes, positions, position_bytes, receipt, dialect_texts;
    size_t live_count;
    struct source_intake intake;                /* set by source_batch_seal */
    bool (*commit)(struct source_batch *batch); /* implements source_batch_commit */
};

void source_batch_init(struct source_batch *batch, const struct source_config *config,
                       struct source_limits limits, size_t payload_bytes_max);
void source_batch_release(struct source_batch *batch);
void source_batch_clear(struct source_batch *batch);
/* Ends the additions. False if there is nothing to store or acknowledge. */
bool source_batch_seal(struct source_batch *batch);
