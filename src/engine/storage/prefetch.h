/* Loads old data in the background before an operation reads it (log/log_prefetch.h). If the data is not cached yet, the caller
 * does nothing, and tries again in a later loop iteration. Loop thread. */
#pragma once

#include "engine/messages.h"

#define PREFETCH_RETRY_MS 1

enum prefetch_parts {
    PREFETCH_NONE = 0,
    PREFETCH_RECORD = 1, /* with a payload of up to LIMIT_PAYLOAD_AT_ONCE */
    PREFETCH_HISTORY = 2,
    PREFETCH_LARGE_PAYLOAD = 4,
    PREFETCH_VIEW = PREFETCH_RECORD | PREFETCH_HISTORY,
    PREFETCH_ALL = PREFETCH_VIEW | PREFETCH_LARGE_PAYLOAD,
};

/* True if the first message can be read now, or does not exist. Otherwise the following ones are requested too. */
bool engine_prefetch_next(struct engine *e, const uint64_t *ids, size_t count,
                          enum prefetch_parts parts);
/* True if all of them can be read now. */
bool engine_prefetch(struct engine *e, const uint64_t *ids, size_t count,
                     enum prefetch_parts parts);
/* Returns the claim's count, reduced so that the claim is expected to end before the first uncached message. */
size_t engine_prefetch_claim(struct engine *e, int64_t now, struct span queue,
                             const struct claim *claim);
/* The same for engine_claim_letters. */
size_t engine_prefetch_letters(struct engine *e, struct span queue, const struct claim *claim);

/* log_prefetch_misses and log_budget_is_spent. */
uint64_t engine_prefetch_misses(const struct engine *e);
bool engine_budget_is_spent(struct engine *e);
