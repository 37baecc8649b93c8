/* Exchanges the files of a data directory for a verified copy in its subdirectory (src/backup/README.md#replacing-a-data-directory).
 * The directory itself is never renamed, so it may be a mount point. `dir` is its descriptor, and the caller holds its lock. Errors are
 * -errno. One thread.
 *
 * W1 From switchover_begin until the end of switchover_finish, `lock` is a directory. No release can start a server then.
 * W2 The old files move while `replacing` exists, and the new ones once it has its final name, so switchover_finish can be repeated.
 * W3 Only spare segments are deleted. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define DATA_LOCK_FILE "lock"
/* An empty file that lets a server with require-data create its log in the directory. */
#define DATA_INITIALIZED_FILE "initialized"
/* An empty file in a cluster node's directory that was restored from a copy. */
#define DATA_RESTORED_NODE_FILE "replica-restored"
#define DATA_USED_SUFFIX ".used"
#define SWITCHOVER_NAME_BYTES 64

/* True for the names of the files that hold a server's data, which excludes its lock and its spare segments. */
bool is_data_file(const char *name);
/* 1 if the directory has such a file, else 0. */
int directory_has_data(int dir);

bool switchover_is_pending(int dir);
/* The three steps, in order. The first gives the files of the copy in `work` to that owner, if the process is root's. */
int switchover_prepare(int dir, int work, uid_t uid, gid_t gid);
int switchover_begin(int dir, int work);
/* `ret_kept` becomes the name of the subdirectory with the old data. It is empty if there was none, or if an earlier call named it. */
int switchover_finish(int dir, int work, char ret_kept[static SWITCHOVER_NAME_BYTES]);
