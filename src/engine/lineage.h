/* The lineage of a log: its identity, the backups taken of it, and the forks made by restore and
 * salvage. The rules of engine.h apply. */
#pragma once

#include "model/log_identity.h"
#include "model/triage.h"

struct engine;

/* The reasons in AUDIT_BACKUP entries. An ordinary backup has none. */
#define BACKUP_REASON_FOLLOW "follow"
#define BACKUP_REASON_START "start"
#define BACKUP_REASON_RETIRE "retire"

struct log_identity engine_identity(const struct engine *e);
uint64_t engine_log_id(const struct engine *e);

/* Lists the follower that `report` describes, or updates the one with its name or folder. So that an idle log does not grow,
 * a mere advance of its time is stored only if `stores_time`. ERR_DISK_FULL; ERR_REFUSED if the list is full. */
enum err engine_note_follower(struct engine *e, int64_t now, const struct follower_entry *report,
                              bool stores_time) MUST_CHECK;
/* Removes a follower from the list, and audits that. ERR_REFUSED if there is none of that name; ERR_DISK_FULL. */
enum err engine_retire_follower(struct engine *e, int64_t now, struct span name,
                                struct span actor) MUST_CHECK;

/* Records that the backup `name`, which has an upload, begins. Uploads are expected from then on. `name` must satisfy
 * follower_name_is_valid. ERR_DISK_FULL. */
enum err engine_expect_upload(struct engine *e, int64_t now, struct span name) MUST_CHECK;
/* Stops expecting uploads, and audits that. ERR_REFUSED if none is expected; ERR_DISK_FULL. */
enum err engine_retire_upload(struct engine *e, int64_t now, struct span actor) MUST_CHECK;

struct backup_report {
    uint64_t id;
    int64_t snapshot_at;
    bool is_follower;
    struct span upload; /* its name, as for engine_expect_upload, if it was uploaded; else empty */
};

/* Records that a backup was verified and stored. *ret_entry is the number of its audit entry. ERR_DISK_FULL. */
enum err engine_record_backup(struct engine *e, int64_t now, const struct backup_report *report,
                              struct span actor, uint64_t *ret_entry) MUST_CHECK;

/* Audits that the server started with a log that ended at `position`, if the log has ever had a follower and the disk has room.
 * The entry outlives compaction, and shows a follower with later data that the disk was rolled back. */
void engine_record_start(struct engine *e, int64_t now, uint64_t position);

struct fork_options {
    int64_t backup_at; /* replaces the time of the last backup */
    bool
        holds_retention; /* of the present data, until engine_clock_release; false keeps an earlier hold */
    bool holds_outbound; /* sources and webhooks, likewise; false ends an earlier hold */
    bool omits_audit;
};

/* Starts a new generation at entry->at, in a log that may lack changes which clients have seen, and
 * audits it. Message ids, death numbers, job numbers and lease tokens issued from now on differ
 * from those of the lost changes. FOLLOWER_RESTORED replaces the followers, and an expected upload is
 * awaited anew. For offline tools: it does not check for disk space. */
void engine_fork(struct engine *e, const struct audit_entry *entry, struct fork_options options);

/* True when a queue has the same number, name and creation time in both engines. This relates logs
 * that were written before they had an id. */
bool engines_share_queue(const struct engine *a, const struct engine *b);
