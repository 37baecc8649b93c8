/* The identity of a log and the time of its last backup. Stored as the data of the engine record,
 * which earlier releases ignore (docs/decisions/0037-log-identity.md). Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define LOG_IDENTITY_BYTES 32

struct log_identity {
    uint64_t log_id;     /* random; 0 = not assigned yet */
    uint64_t generation; /* changed by every restore or salvage; 0 = the original log */
    int64_t forked_at;   /* time of the newest message change inherited by this generation */
    int64_t backup_at;   /* snapshot time of the newest verified backup; 0 = none */
};

void log_identity_put(uint8_t out[static LOG_IDENTITY_BYTES], const struct log_identity *identity);
/* False when the data holds no identity. Trailing bytes are left to later versions. */
bool log_identity_get(struct span data, struct log_identity *ret);
