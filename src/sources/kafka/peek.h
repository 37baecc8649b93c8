/* Reads records for a comparison with dead letters. It joins no group and commits nothing. */
#pragma once

#include "sources/connector.h"

bool kafka_peek(struct source_context *context, const struct record_address *addresses,
                size_t count, struct source_batch *batch);
