/* Every file call of the log, in one small table, so that a simulator can lose power between any
 * two of them. The real table is `log_io_posix`. Calls return >= 0, or -errno. Names are relative
 * to the data directory `ctx` stands for. They are made by the log thread, but for `read` (any
 * thread) and those of opening (before the threads start). */
#pragma once

#include "base/bytes.h"

#include <stdint.h>
#include <sys/types.h>

struct log_io {
    /* Opens for reading and writing; a handle >= 0. `create` makes a new file of exactly `size`
     * bytes, which reads as zeros and takes no room yet (-EEXIST when it is there). */
    int (*open)(void *ctx, const char *name, bool create, int64_t size);
    /* Gives an open file the room for its first `size` bytes, whatever it holds: writing there does
     * not fail for lack of room. -ENOSPC when there is not so much. */
    int (*allocate)(void *ctx, int handle, int64_t size);
    int (*close)(void *ctx, int handle);

    /* Whole or an error: short transfers are continued inside. A read past the end is -EIO. */
    int (*read)(void *ctx, int handle, int64_t offset, void *p, size_t n);
    int (*write)(void *ctx, int handle, int64_t offset, const void *p, size_t n);

    /* Like `read`, but from the device where the file system and the alignment allow that: it neither uses nor fills
     * the page cache. No other thread may use the handle. Optional. */
    int (*read_direct)(void *ctx, int handle, int64_t offset, void *p, size_t n);
    /* Locks a file until the handle is closed: -EWOULDBLOCK if another handle has the lock. Optional. */
    int (*lock_file)(void *ctx, int handle);

    /* The file's data (and what is needed to read it) is on disk when this returns 0. */
    int (*sync)(void *ctx, int handle);
    /* So are the directory's entries: files made, removed, renamed. */
    int (*sync_dir)(void *ctx);

    int (*remove)(void *ctx, const char *name);
    /* Truncates an open file that was removed or, if there is `exchange`, any open file. */
    int (*shrink)(void *ctx, int handle, int64_t size);
    /* `to` may be "DIRECTORY/NAME": the subdirectory is created if necessary, and synced. */
    int (*rename)(void *ctx, const char *from, const char *to);
    /* Swaps the names of two files atomically. Optional, and not every file system supports it. */
    int (*exchange)(void *ctx, const char *a, const char *b);

    /* Calls f for each file's name, in no order. */
    int (*list)(void *ctx, void (*f)(void *arg, const char *name, int64_t size), void *arg);

    /* Bytes that new files may take at most; negative when the system does not tell. */
    int64_t (*room)(void *ctx);

    /* Starts to write a range to the device. Only `sync` makes it durable, and reports errors. Optional. */
    void (*start_writeback)(void *ctx, int handle, int64_t offset, int64_t n);
    /* A hint that a synced range can leave the page cache; never fails. Optional. */
    void (*uncache)(void *ctx, int handle, int64_t offset, int64_t n);
    /* Like `write`, but cheaper for data that will soon leave the cache. Present if `uncache` is. */
    int (*write_transient)(void *ctx, int handle, int64_t offset, const void *p, size_t n);

    /* Takes the directory for this process: -EWOULDBLOCK when another has it. Held until the
     * process ends or `unlock`. */
    int (*lock)(void *ctx);
    void (*unlock)(void *ctx);
    /* False once the locked directory or its lock file has been removed or replaced. Optional. */
    bool (*holds_lock)(void *ctx);
    /* True once the open file has been deleted or replaced, so that its data ends with the handle. Optional. */
    bool (*is_unlinked)(void *ctx, int handle);

    /* A count of the writes and syncs that have finished. Optional; any thread, and never blocks. */
    uint64_t (*progress)(void *ctx);
};

extern const struct log_io log_io_posix;

/* The context of log_io_posix: the directory, made when it is missing. -errno on failure. The
 * caller frees it. */
struct log_dir;
int log_dir_open(const char *path, struct log_dir **ret_dir);
/* The same, but -ENOENT when it is missing. */
int log_dir_open_existing(const char *path, struct log_dir **ret_dir);
/* The same for looking only, where reading is all that is allowed: -ENOENT when it is missing. */
int log_dir_look(const char *path, struct log_dir **ret_dir);
void log_dir_free(struct log_dir *dir);
