/* Loads old data in the background before an operation reads it (log/log_prefetch.h). If the data is not cached yet, the caller
 * does nothing, and tries again in a later loop iteration. Loop thread. */
#pragma once

#include "base/time_budget.h"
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
/* True if engine_settle would not wait for the disk. Otherwise the queue's following deliveries are requested too. */
bool engine_prefetch_settle(struct engine *e, uint64_t id, enum settle_action action);
/* The same for engine_key_state. */
bool engine_prefetch_key_state(struct engine *e, struct span queue, struct span key);
/* The same for the next bytes of a payload from engine_message_in_parts. */
bool engine_prefetch_part(const struct log_part *payload, size_t bytes);

/* Continues engine_key_park where it stopped at an uncached message. `budget` is zeroed before the first call. */
bool engine_prefetch_parked(struct engine *e, int64_t now, struct span queue,
                            struct time_budget *budget);
/* For masking the filter of a job or an audit entry of this queue. */
bool engine_prefetch_masks(struct engine *e, struct span queue);
/* For the unsent letters of the queue's source, before they are withdrawn. */
bool engine_prefetch_unsent(struct engine *e, struct span queue);

/* See log_prefetch_misses. */
uint64_t engine_prefetch_misses(const struct engine *e);
/* For one step of bulk work. */
struct time_budget engine_budget(const struct engine *e);
