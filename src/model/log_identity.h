/* The identity of a log, the time of its last backup, and the state of its clock. Stored as the data of
 * the engine record, which earlier releases ignore (docs/design/recovery.md#log-identity).
 * Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define LOG_IDENTITY_BYTES 32       /* without a clock state */
#define LOG_IDENTITY_CLOCK_BYTES 72 /* with one */
#define LOG_IDENTITY_BYTES_MAX 80   /* with a follower */

/* See engine/clock_guard.h. In each member, 0 = none. */
struct clock_state {
    int64_t seen_at;     /* server time when this state was last stored */
    int64_t grace_since; /* start of the current grace period */
    int64_t jump_ms;     /* the part of server time that the grace period distrusts */
    int64_t reset_at;    /* server time moved back to this, and later timestamps await correction */
    int64_t restored_before; /* older data came from a backup, and its retention is on hold */
};

struct log_identity {
    uint64_t log_id;     /* random; 0 = not assigned yet */
    uint64_t generation; /* changed by every restore or salvage; 0 = the original log */
    int64_t forked_at;   /* time of the newest message change inherited by this generation */
    int64_t backup_at;   /* snapshot time of the newest verified backup; 0 = none */
    struct clock_state clock;
    int64_t followed_at; /* like backup_at, for the audited backups of `nixie backup --follow` */
};

/* Returns the size. Empty parts at the end are left out. */
size_t log_identity_put(uint8_t out[static LOG_IDENTITY_BYTES_MAX],
                        const struct log_identity *identity);
/* False when the data holds no identity. Trailing bytes are left to later versions. */
bool log_identity_get(struct span data, struct log_identity *ret);
