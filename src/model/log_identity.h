/* The identity of a log, the time of its last backup, its followers, its upload, and the state of its clock. Stored as the data of
 * the engine record, which earlier releases ignore (src/backup/README.md#log-identity).
 * Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define LOG_IDENTITY_BYTES 32          /* without a clock state */
#define LOG_IDENTITY_CLOCK_BYTES 72    /* with one */
#define LOG_IDENTITY_FOLLOWED_BYTES 80 /* with a follower */

/* With these limits, an engine record fits ENGINE_RECORD_ROOM. */
#define FOLLOWERS_MAX 8
#define FOLLOWER_NAME_MAX 72
#define FOLLOWER_FIXED_BYTES 18
#define UPLOAD_FIXED_BYTES 17
#define UPLOAD_BYTES_MAX (UPLOAD_FIXED_BYTES + FOLLOWER_NAME_MAX)
#define LOG_IDENTITY_BYTES_MAX                                                                     \
    (LOG_IDENTITY_FOLLOWED_BYTES + 1 +                                                             \
     FOLLOWERS_MAX * (FOLLOWER_FIXED_BYTES + FOLLOWER_NAME_MAX) + UPLOAD_BYTES_MAX + 1)
#define FOLLOWER_UNNAMED "unnamed" /* stands for all followers of release 0.6 */
#define FOLLOWER_RESTORED                                                                          \
    "restored" /* stands for those before a restore or salvage, until a new one reports */

/* A `nixie backup --follow`. */
struct follower_entry {
    char name[FOLLOWER_NAME_MAX + 1];
    bool has_backup;
    int64_t at;         /* snapshot time of its backup; without one, since when it has had none */
    uint64_t folder_id; /* identifies it under another host name; 0 = unknown */
};

static inline int64_t follower_lag_ms(const struct follower_entry *f, int64_t now) {
    return now > f->at ? now - f->at : 1;
}

#define UPLOAD_RETIRE_NAME "upload" /* for nixie backup --retire */

/* Stands for all backups that have an upload (src/backup/README.md#expected-uploads). All zeros if none is expected. */
struct upload_state {
    /* Of the backup that reported last, in the form of a follower's name. */
    char name[FOLLOWER_NAME_MAX + 1];
    /* Snapshot time of the newest uploaded backup. Until there is one, that of the last backup before `awaited_since`, or 0. */
    int64_t backup_at;
    int64_t awaited_since; /* the first attempt, or a later restore; 0 after a success */
};

static inline bool upload_is_expected(const struct upload_state *u) {
    return u->name[0] != '\0';
}

/* The time since which an expected upload has not succeeded. */
static inline int64_t upload_missing_since(const struct upload_state *u) {
    return u->awaited_since != 0 ? u->awaited_since : u->backup_at;
}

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
    size_t follower_count;
    struct follower_entry followers[FOLLOWERS_MAX];
    struct upload_state upload;
    bool holds_outbound; /* sources and webhooks wait for engine_clock_release */
};

/* Printable ASCII, of a valid length. */
bool follower_name_is_valid(struct span name);

/* Returns the size. Empty parts at the end are left out. */
size_t log_identity_put(uint8_t out[static LOG_IDENTITY_BYTES_MAX],
                        const struct log_identity *identity);
/* False when the data holds no identity. Trailing bytes are left to later versions. */
bool log_identity_get(struct span data, struct log_identity *ret);
