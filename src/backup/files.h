/* File access for backup, restore and salvage. `dir` is a directory descriptor.
 * Errors are -errno. Any thread. */
#pragma once

#include "log/frame_stream.h"
#include "model/backup.h"

/* -EBADMSG when the file is not a valid manifest. */
int backup_manifest_read(int dir, const char *name, struct backup *ret);
/* The same for BACKUP_FILE, and no writer deletes its segments until `dir` is closed. */
int backup_manifest_hold(int dir, struct backup *ret);
/* True while another process holds the folder's manifest, or an earlier one. */
bool backup_is_held(int dir);
/* Writes a new file, and syncs it and the directory. */
int backup_manifest_write(int dir, const char *name, const struct backup *b);

/* Returns the descriptor of a new file. An existing one is unlinked, not truncated: it may have other links. */
int file_create(int dir, const char *name);
/* Writes all of `bytes` to the descriptor that `fd` points to. */
int file_write(void *fd, struct span bytes);

/* Passes the first `bytes` of a file to `consume` in pieces, until that returns an error.
 * -ENODATA when the file is shorter. */
int file_read_pieces(int dir, const char *name, uint64_t bytes,
                     int (*consume)(void *ctx, struct span piece), void *ctx);
int backup_segment_read(int dir, uint64_t number, uint64_t bytes,
                        int (*consume)(void *ctx, struct span piece), void *ctx);

struct segment_prefix {
    uint64_t bytes;
    struct frame_anchor anchor; /* zeros when there is no frame */
};
/* The intact start of a segment file, at most `bytes_max` long; empty when the file is missing. */
struct segment_prefix backup_segment_prefix(int dir, uint64_t segment_bytes, uint64_t number,
                                            uint64_t bytes_max);

/* Opens a directory, creating it if it is missing. Returns its descriptor. */
int directory_ensure(const char *path);
/* Removes a subdirectory and the files in it. 0 if it is missing. */
int directory_remove(int dir, const char *name);
/* Calls `visit` for each entry except ".", ".." and "lost+found". It may remove the entry. */
int directory_visit(int dir, void (*visit)(void *ctx, const char *name), void *ctx);
