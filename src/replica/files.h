/* The files of a node's data directory: the checkpoint `replica`, and the operations that remove the log or move it
 * aside. All calls go through log_io, and each operation survives a crash. The caller holds the directory's lock.
 * Functions that return int return 0 or -errno. */
#pragma once

#include "log/log.h"
#include "replica/node.h"

#define FILES_NAME_BYTES 64

/* Replaces the checkpoint atomically. Any thread. */
int files_save(const struct log_config *c, struct span text);
/* Writes a checkpoint without offsets: the next start compares the log with the whole topic. */
int files_save_for_rescan(const struct log_config *c, const struct judge *j, uint64_t end);
/* -ENOENT if there is no checkpoint, -EBADMSG if it is damaged. */
int files_load(const struct log_config *c, struct node *n);

bool files_is_node(const struct log_io *io, void *io_ctx);
/* The number of segment files, or -errno. */
int files_count_segments(const struct log_config *c);

/* Removes the spares, and the segments numbered up to `last`. */
int files_remove_segments(const struct log_config *c, uint64_t last);
/* Removes the log and the checkpoint. */
int files_discard(const struct log_config *c);
/* Moves the log and the checkpoint into a new subdirectory, whose name begins with "aside-". */
int files_move_aside(const struct log_config *c, const char *directory);
/* Completes a files_discard or files_move_aside that a crash interrupted. */
int files_resume(const struct log_config *c);

/* Removes the files that mark the directory as a node's. The log stays. */
int files_leave(const struct log_config *c);
