/* A locked backup folder, and the ways to change its backup. folder.c lists the invariants. Functions that return an int return
 * -1 on success, or an exit code after printing the error. One thread. */
#pragma once

#include "backup/generations.h"
#include "cli/backup/source.h"

#include <limits.h>

#define GENERATION_PERIOD_MS (60 * 60 * 1000) /* of a follower */
#define UNDO_PERIOD_MS (24 * 60 * 60 * 1000)

struct folder {
    struct source *source;
    const char *path;
    int dir;
    size_t keep; /* the number of generations; 0 = they are left alone */
    bool saves_undo_points;
    int64_t undo_ms; /* how long a new undo point stays at least; 0 = `keep` hours */
    struct generations generations;
    struct backup previous; /* the manifest; zeros when no backup was finished */
    bool has_leftovers;     /* a reader prevented the deletion of segments */
    bool is_busy;           /* another process has locked the folder */
    bool is_full;           /* a write has failed for lack of space */

    /* For folder_copy: */
    int part;                      /* the temporary segment, while it is written */
    uint64_t newest_segment;       /* before this run; 0 = none */
    char other_file[NAME_MAX + 1]; /* an entry that is not part of a backup, or empty */
    struct verifier *contents; /* of the previous backup, if its manifest does not identify it */
    bool is_same_history;      /* the server's log is known to continue the folder's */
    bool owns_leftovers;       /* segments outside the manifest come from failed runs on this log */
    bool is_unchanged;         /* it has recorded nothing but backups since */
};

/* Creates the folder if it is missing. Call folder_close whatever the result. */
int folder_open(struct folder *f, struct source *source, const char *path, size_t keep);
void folder_close(struct folder *f);
/* Its name for the server: HOST:PATH, with a checksum in place of what does not fit. Works after a failed folder_open too. */
void folder_name(const struct folder *f, char ret[static FOLLOWER_NAME_MAX + 1]);

/* Replaces the backup with a snapshot of the server. Verifies all of it, and repairs the folder. At most once after folder_open. */
int folder_copy(struct folder *f);
/* Replaces the backup with `next`, which `v` has replayed. Deletes the segments that it omits, and rotates the generations. */
int folder_install(struct folder *f, const struct verifier *v, const struct backup *next);
/* Saves the current backup as the undo point from before `action`. */
int folder_save_undo_point(struct folder *f, const char action[static BACKUP_BEFORE_BYTES]);
/* The current backup, extended to a point that a verifier has found in the folder's segments. */
struct backup folder_extended_to(const struct folder *f, const struct backup *point);
/* Deletes the undo points whose time is over, unless an ordinary generation follows them: --keep rotates those. */
int folder_expire_undo_points(struct folder *f);
/* Replaces only the manifest. */
int folder_set_manifest(struct folder *f, const struct backup *next);
/* Deletes the segments that the manifest omits. */
void folder_prune(struct folder *f);
/* Has the server audit the backup. Its failure to do so is only a warning. */
int folder_record(struct folder *f);

/* These print an error and return its exit code. */
int folder_fail(struct folder *f, const char *name, int error);
int folder_refuse_other_log(const struct folder *f);
