/* Builds a new data directory for `nixie restore` and `nixie log salvage`. The log is written in a
 * subdirectory, verified, and then moved into place. Until then, and after a failure, a server
 * refuses to start on the directory, unless it still has its old data. Functions that return false have printed the error. One thread. */
#pragma once

#include "log/log.h"

#include <sys/types.h>

#define STAGING_DIRECTORY "incomplete"
#define STAGING_SOURCE_ID_BYTES 64

struct staging {
    const char *command, *path;
    int target; /* descriptor of `path` */
    int work;   /* of the subdirectory, where the caller may create files */
    struct log_dir *dir;
    struct log *log; /* after staging_open_log, like the next two */
    struct engine *engine;
    struct log_findings findings;
    uint64_t verified_end; /* the caller has verified the log below this position */
    bool keeps_checkpoint; /* of a copy, because the release that wrote it may not read a new one */
    const char *source_id; /* NULL unless the data of `path` is being replaced */
    int lock;              /* of `path`, or -1 */
    uid_t uid;             /* who gets the files that root creates */
    gid_t gid;
};

struct staging_file {
    const struct staging *staging;
    int fd; /* -1 = closed */
    int64_t offset;
    char name[32];
};

/* `path` must be missing, empty, or left by a failed run. Call this before anything else that can fail, and call
 * staging_release whatever the result. */
bool staging_begin(struct staging *s, const char *command, const char *path) MUST_CHECK;
/* The same for a directory that may hold data, which the commit moves to a subdirectory. It first completes an interrupted commit.
 * If that had the same `source_id`, it sets *ret_is_done, and only staging_release may follow. */
bool staging_begin_replacing(struct staging *s, const char *command, const char *path,
                             const char *source_id, bool *ret_is_done) MUST_CHECK;
/* Removes the data that was not committed. */
void staging_release(struct staging *s);

/* Explains why a directory without a valid log is not a damaged data directory: it is a backup, or was left by a failed
 * run. NULL if it is neither. */
const char *staging_explain(const char *path);

/* The error for a directory whose files an interrupted commit has partly replaced, or NULL. */
const char *staging_explain_mixture(const char *path);

/* Creates a file of `size` zeros. */
bool staging_file_create(struct staging *s, const char *name, uint64_t size,
                         struct staging_file *ret) MUST_CHECK;
bool staging_file_append(struct staging_file *f, struct span piece) MUST_CHECK;
/* Syncs and closes it, if it is open. */
bool staging_file_close(struct staging_file *f) MUST_CHECK;
/* Copies the file `name`, of that size, from the directory `from`. */
bool staging_copy(struct staging *s, int from, const char *name, uint64_t bytes) MUST_CHECK;

/* Replaces the engine with an empty one, and returns it. */
struct engine *staging_new_engine(struct staging *s);
/* Starts an empty log, and attaches an engine. */
bool staging_open_log(struct staging *s, uint64_t segment_bytes) MUST_CHECK;
/* Opens copied segments that end at `end`, and attaches the engine, which has replayed them. */
bool staging_continue_log(struct staging *s, uint64_t segment_bytes, uint64_t end) MUST_CHECK;
/* Replays the copied files of a data directory into a new engine, which the caller verifies and attaches. If `appends`, it also opens
 * the log as a server would, which cuts off a torn tail. */
bool staging_read_copy(struct staging *s, const char *source, bool appends) MUST_CHECK;
/* Writes the records appended so far. */
bool staging_flush(struct staging *s) MUST_CHECK;
/* Closes the log, reads back the part that is not verified yet, and moves it into place. */
bool staging_commit(struct staging *s) MUST_CHECK;
/* After staging_begin_replacing: moves files into place that the caller has written and verified itself. */
bool staging_replace(struct staging *s) MUST_CHECK;
