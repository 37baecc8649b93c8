/* Totals over all messages that the space policy (engine/store/space.h) decides by. They are derived from the
 * slots, so recovery and standbys arrive at the same figures. */
#pragma once

#include "log/log.h"
#include "log/log_cache.h"

struct engine_state;
struct slot;

/* Reserved for the outcome of each delivery in flight: a record with shortened texts, and its copy. */
#define SETTLE_BYTES 1024

struct footprint {
    struct log_demand demand;
    uint64_t finished_bytes;      /* freed by evicting all succeeded and discarded messages */
    uint64_t kept_copy_bytes;     /* the part of finished_bytes that kept copies take */
    uint64_t evictable_messages;  /* finished, and not kept for an idempotency key */
    uint64_t retry_history_bytes; /* attempt history of unfinished messages that never died */
    struct log_pins pins;         /* the records of unfinished messages and dead letters */
};

/* A message must not change between the two calls. */
void footprint_add(struct footprint *f, const struct engine_state *st, const struct slot *s);
void footprint_remove(struct footprint *f, const struct engine_state *st, const struct slot *s);

/* True when part of the message's history does not directly follow its record in the log. */
bool slot_is_scattered(const struct engine_state *st, const struct slot *s);
