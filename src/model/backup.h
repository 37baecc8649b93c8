/* What a backup is made of: segments of a log, and what it says of itself. In a folder it is the file
 * backup.json beside them; a server says the same to GET /backup. Pure functions. Any thread.
 *
 * The files have the names that they have in a data directory, but the last one ends where the copy does. Files
 * that backup.json does not count belong to a backup that did not end. */
#pragma once

#include "base/json.h"
#include "base/limits.h"

#define BACKUP_FILE "backup.json"
#define BACKUP_NAME_BYTES 32
#define BACKUP_VERSION 1
#define BACKUP_BEFORE_BYTES (LIMIT_QUEUE_NAME + 32)

struct backup {
    uint64_t segment_bytes;
    uint64_t first_segment;
    uint64_t last_segment, last_segment_bytes;
    int64_t at; /* all that was acknowledged before is in it */
    /* 0 when unknown, as in the manifests of earlier releases: */
    uint64_t log_id, generation; /* see model/log_identity.h */
    uint64_t id, anchor;         /* checksum and position of its last frame with records */
    /* The number and target of the audit entry that records this backup, or an earlier one that it extends. */
    uint64_t audit_entry, audited_id;
    int64_t replayed_at; /* the `at` of the last complete verification */
    /* The position from which only checksums were checked, because the log is of a newer release. 0 = it is verified. */
    uint64_t unreplayed_from;
    uint64_t next_audit; /* audit entries from this number on are newer than the backup */
    /* Only in an undo point (backup/undo_points.h): the action that follows it, such as "purge of orders". */
    char before[BACKUP_BEFORE_BYTES];
    int64_t kept_until; /* of such a point; 0 if only a follower's --keep decides */
};

/* False: that is none, or makes no sense. */
bool backup_read(const struct json *v, struct backup *ret);
/* As text of backup.json. */
void backup_write(const struct backup *b, struct buf *out);

/* Log ids and backup ids are written as 16 hexadecimal digits. */
bool backup_id_parse(struct span text, uint64_t *ret);
void backup_id_put(struct json_writer *w, const char *name, uint64_t id);

static inline bool backup_is_verified(const struct backup *b) {
    return b->unreplayed_from == 0;
}
/* True if both describe the result of the same run. */
bool backup_is_same(const struct backup *a, const struct backup *b);
uint64_t backup_end(const struct backup *b); /* the log position at which it ends */
uint64_t backup_bytes(const struct backup *b);
/* That a segment has in it. */
uint64_t backup_segment_bytes(const struct backup *b, uint64_t number);

void backup_segment_name(char out[static BACKUP_NAME_BYTES], uint64_t number);
/* False: that is no segment's name. */
bool backup_segment_number(const char *name, uint64_t *ret);
