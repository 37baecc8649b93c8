/* The file `checkpoint`: blocks of engine state, each stamped with the log position at which it was taken
 * (src/log/FORMAT.md). This module knows the container and what binds it to its log; the contents of
 * the blocks are the engine's. Functions that return int return 0 or -errno. */
#pragma once

#include "log/log.h"

#define CHECKPOINT_FILE "checkpoint"
#define CHECKPOINT_FORMAT 2
#define CHECKPOINT_FORMAT_MIN 1 /* the oldest that is read; it only lacks a flag of a message */
#define CHECKPOINT_BLOCK_HEADER_BYTES 24
#define CHECKPOINT_BLOCK_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct checkpoint_block {
    uint64_t position; /* it applies after all records below this position */
    uint32_t kind;     /* 0 is the container's own */
    struct span body;
};

/* Starts a block at the end of `out`, and returns its offset there. The caller appends the body. */
size_t checkpoint_block_begin(struct buf *out, uint64_t position, uint32_t kind);
/* Completes that block, or removes it if its body is empty. */
void checkpoint_block_end(struct buf *out, size_t offset);

/* -- writing: one thread at a time; all but checkpoint_writer_init and _start may block ---------- */

struct checkpoint_writer {
    const struct log_io *io;
    void *io_ctx;
    uint64_t segment_bytes;
    uint64_t begin;
    int handle; /* of the unfinished file, or -1 */
    uint64_t bytes, sum;
    int obsolete_handle; /* of a removed file that still occupies space, or -1 */
    uint64_t obsolete_bytes;
};

/* False if this log cannot have a checkpoint, because it is never synced. Loop thread. */
bool checkpoint_writer_init(struct checkpoint_writer *w, const struct log *log);
/* Closes the files, and removes the unfinished one. Call it last, or to start again. */
void checkpoint_writer_abandon(struct checkpoint_writer *w);

/* Starts a checkpoint at the end of the log, and puts its first block into `out`. Loop thread. */
void checkpoint_writer_start(struct checkpoint_writer *w, const struct log *log, struct buf *out);
/* Writes and syncs whole blocks. */
int checkpoint_writer_append(struct checkpoint_writer *w, struct span blocks);
/* Replaces the previous checkpoint. The log must be durable up to `end`, the position of the last block.
 * `identity` is the position of the record that identifies the log. */
int checkpoint_writer_publish(struct checkpoint_writer *w, uint64_t end, uint64_t identity);
/* Removes the published checkpoint. */
void checkpoint_writer_withdraw(struct checkpoint_writer *w);
/* Frees a part of the space of a replaced or withdrawn checkpoint; freeing it at once would delay commits. True if
 * there is more. */
bool checkpoint_writer_trim(struct checkpoint_writer *w);

/* -- reading ----------------------------------------------------------------------------------- */

struct checkpoint_reader;

struct checkpoint_extent {
    uint64_t begin, end; /* log positions of the first and the last block */
    uint64_t file_bytes;
};

/* Verifies every block, and that the checkpoint belongs to the log in the same directory. Otherwise
 * returns NULL, and the reason in *ret_problem, which is NULL if there is no such file. */
struct checkpoint_reader *checkpoint_reader_new(const struct log_io *io, void *io_ctx,
                                                struct checkpoint_extent *ret_extent,
                                                const char **ret_problem);
void checkpoint_reader_free(struct checkpoint_reader *r); /* NULL is fine */
/* The next block, valid until the next call. False after the last one, or if reading fails. */
bool checkpoint_reader_next(struct checkpoint_reader *r, struct checkpoint_block *ret);
bool checkpoint_reader_is_at_end(const struct checkpoint_reader *r);
/* Gives a log that was opened at the checkpoint's `begin` the padding sizes of its unread segments. */
void checkpoint_reader_complete_log(const struct checkpoint_reader *r, struct log *log);

/* The position up to which the log was on disk when the checkpoint was published. 0 if there is no
 * checkpoint with an intact header, or if it belongs to another log. */
uint64_t checkpoint_log_end(const struct log_io *io, void *io_ctx);

/* Removes the file that an interrupted writer left and, if `is_all`, the published one. */
void checkpoint_remove(const struct log_io *io, void *io_ctx, bool is_all);
