/* The log: an append-only stream of atomic frames in numbered segments; the only thing Nixie writes
 * to disk.
 *
 * It knows frames, records, positions and segments; what a record means is the engine's. Invariants
 * (L1..L6) stand at the head of log.c. A position is `segment number * segment_bytes + offset`: it
 * only grows and names one record for ever.
 *
 * Threads: one loop thread calls everything but log_write_batch, which one log thread calls (or, in
 * tests and tools, the same thread: nothing here starts a thread). See log_thread.h for the pair at
 * work. */
#pragma once

#include "base/bytes.h"
#include "log/log_io.h"
#include "log/log_part.h"

#define LOG_SEGMENT_BYTES (64 * 1024 * 1024) /* the default */
#define LOG_SEGMENT_BYTES_MIN (256 * 1024)
#define LOG_RECORD_ALIGN 8
#define LOG_FORMAT_VERSION 2 /* 1 had no dead letters' table; it was never released */
/* The newest format of records that this program reads. Formats from 3 on only add record types and fields,
 * so segment headers still carry LOG_FORMAT_VERSION. */
#define LOG_RECORD_FORMAT 12

/* A piece of the log that ends with a whole frame; or with the frame that ends a segment. */
#define LOG_PIECE_WHOLE 1
#define LOG_PIECE_ENDS_SEGMENT 2
/* Pieces are no larger, so that frames of more come in several. */
#define LOG_PIECE_BYTES ((size_t)900 * 1000)

/* Who else keeps this log. Gets all that is appended, sealed, in order and once, by the log thread, before it
 * is written here. */
struct log_copier {
    void *ctx;
    void (*piece)(void *ctx, uint64_t position, struct span bytes, unsigned flags);
    /* All before that is on disk here (log thread). Returns where the log would be cut if it was opened now:
     * what was cleaned goes when that is behind its cleaning. */
    uint64_t (*synced)(void *ctx, uint64_t end);
};

struct log_config {
    const struct log_io *io;
    void *io_ctx;
    /* of segments made from now on when the directory is empty; else that of the directory is used
     */
    int64_t segment_bytes;
    /* the directory's segments may not take more; 0 = no limit but the disk */
    int64_t bytes_max;
    /* never sync: what was acknowledged may be lost with the power (not with the process) */
    bool skip_sync;
    /* Others keep the log, too: what log_confirm did not say does not count as durable. NULL: nobody. */
    const struct log_copier *copier;
    /* Then, what counts of the directory: up to here, whatever is found behind; 0: its log is new, and begins
     * with that segment. */
    uint64_t end, first_segment;
    /* Reading starts at this frame, and all before it is known to be durable; 0 = at the oldest segment. */
    uint64_t begin;
    /* A durable record whose data part is damaged is passed on without it, if its type allows that. Otherwise it is refused. */
    bool tolerates_damage;
};

struct log;

/* What was found wrong when opening: filled with ERR_CORRUPT, ERR_IO, ERR_VERSION, ERR_LOCKED. */
struct log_trouble {
    char text[256]; /* says file, offset, what and what to do */
};

/* One record as read: `meta` and `data` are valid during the callback only. */
struct log_record {
    uint64_t position;
    uint8_t type;
    struct span meta;
    struct span data; /* {NULL, n} when it was not read (log_open's `want_data` says no) */
    size_t bytes;     /* what it takes on disk, with its header and padding */
};

struct log_reader {
    void *ctx;
    /* Called for each record of each whole frame, in order. An error stops and is returned. */
    enum err (*record)(void *ctx, const struct log_record *record);
};

/* The records with a damaged data part that a reader tolerated. */
#define LOG_DAMAGED_LISTED 16
struct damaged_records {
    uint64_t count;
    struct {
        uint64_t segment, offset;
    } first[LOG_DAMAGED_LISTED];
};
void damaged_records_add(struct damaged_records *d, uint64_t position, uint64_t segment_bytes);

/* What a look at the directory found; for the start message and `nixie log check`. */
struct log_findings {
    uint64_t first_segment, last_segment;
    uint64_t begin, end; /* positions: first byte held, first byte free */
    uint64_t frames, records;
    uint64_t torn_bytes;    /* cut off at the tail, 0 when it was clean */
    uint64_t torn_position; /* where */
    struct damaged_records damaged;
};

/* Locks the directory, reads every frame through `reader`, cuts a torn tail, and is ready to
 * append. Small directories are made. ERR_CORRUPT, ERR_IO, ERR_LOCKED, ERR_VERSION with
 * *ret_trouble said; the reader's error otherwise. */
enum err log_open(const struct log_config *config, const struct log_reader *reader,
                  struct log **ret_log, struct log_findings *ret_findings,
                  struct log_trouble *ret_trouble) MUST_CHECK;

/* The same look without changing anything: verifies every byte, data included. Does not lock. */
enum err log_check(const struct log_config *config, const struct log_reader *reader,
                   struct log_findings *ret_findings, struct log_trouble *ret_trouble) MUST_CHECK;

/* Closes without writing; what was not taken by log_write_batch is lost. NULL is fine. */
void log_free(struct log *log);

/* -- appending (loop thread) ----------------------------------------------------------------- */

/* Classes of writes, in the order in which a filling disk refuses them (log_space.c). */
enum log_use {
    LOG_USE_ACCEPT,   /* new messages, queues and topology */
    LOG_USE_OPTIONAL, /* adds live data, and is not needed to empty the log */
    LOG_USE_ALERT,    /* alerts, their queue and their state */
    LOG_USE_CLAIM,    /* deliveries */
    LOG_USE_SETTLE,   /* failures, expiry, discarding, cancelling, resuming */
    LOG_USE_REMOVE,   /* successes, purging, deleting, retention */
    LOG_USE_CLEAN,    /* compaction */
};

/* How much larger a set of records becomes when compaction rewrites it. */
struct log_growth {
    uint64_t bytes;
    uint64_t kib_squared; /* sum of the squares of the records' sizes in KiB */
};

/* Space that the stored data will need in addition to its present size. */
struct log_demand {
    struct log_growth debt;   /* for changes that have been written */
    struct log_growth growth; /* for changes that may follow and cannot be refused */
    uint64_t settle_bytes;    /* for the outcomes of the deliveries in flight */
};
void log_set_demand(struct log *log, const struct log_demand *demand);

/* All in bytes. */
struct log_space {
    int64_t limit; /* data-max-bytes, rounded down to whole segments; 0 = none */
    int64_t segment;
    int64_t used, free; /* data that compaction has passed is free, even if its file still exists */
    int64_t over_limit; /* the part of used + free that exceeds bytes_max */
    int64_t debt;       /* see log_demand */
    int64_t promised;   /* growth and settle_bytes of log_demand */
    int64_t overhead;   /* framing that compaction may add */
};
struct log_space log_space(const struct log *log);

/* The smallest bytes_max at which an empty log accepts a message. */
int64_t log_bytes_max_min(int64_t segment_bytes);
/* The fixed part of the reserve: new messages are refused when less space than this is left. */
int64_t log_accept_reserve(const struct log *log);

/* True when `bytes` more of records may be appended for that use and can be written; false is "disk
 * full" until room comes back. Up to half a segment, new messages are all accepted or all refused:
 * what a small one is told is what log_stats().full says. */
bool log_has_room(const struct log *log, enum log_use use, size_t bytes);
/* How far a frame with `bytes` of records would move the end of the log, padding included. */
uint64_t log_advance(const struct log *log, size_t bytes);
/* Bytes that the log may still grow by, reserves among them. */
uint64_t log_room(const struct log *log);

/* Begins a frame whose records will take at most `bytes_max` (sum of log_record_bytes); asserts
 * that no frame is open and that it fits a segment (log_frame_bytes_max). */
void log_frame_begin(struct log *log, size_t bytes_max);
size_t log_frame_bytes_max(const struct log *log);

/* Appends a record to the open frame; returns its position. */
uint64_t log_record_append(struct log *log, uint8_t type, struct span meta, const struct span *data,
                           size_t data_count);
/* What a record of that meta and data takes. */
size_t log_record_bytes(size_t meta_bytes, size_t data_bytes);

/* Ends the frame: it is now part of the stream, whole. An empty frame leaves nothing. */
void log_frame_end(struct log *log);

/* Until log_transaction_end, all frames are merged into one, and log_has_room grants `bytes` to any use. Frames beyond
 * `bytes` are merged too, unless the segment is full. False, and no transaction, if there is no room for that use. */
bool log_transaction_begin(struct log *log, enum log_use use, size_t bytes) MUST_CHECK;
void log_transaction_end(struct log *log);

/* Adds to the end of the meta of the record there, and moves its data. False: it was not done, because
 * another record or a commit came after it, or its meta would be longer than that. */
bool log_record_grow(struct log *log, uint64_t position, struct span more, size_t meta_bytes_max);

/* Reads the record at a position (durable or not, or in the open frame) into `out` (cleared first): *ret_meta and
 * *ret_data point into it; returns its type. Its checksums are verified. A damaged record is reported (log_damage.h)
 * and returns 0; then ret_data->p is NULL, and so is ret_meta->p unless the header and the meta part are intact. */
uint8_t log_record_read(struct log *log, uint64_t position, size_t bytes, struct buf *out,
                        struct span *ret_meta, struct span *ret_data);

/* The same of its first `bytes` alone: ret_data is as long as all of it, but what lies beyond is not
 * there. Only what ret_meta holds is verified. */
uint8_t log_record_read_front(struct log *log, uint64_t position, size_t bytes, struct buf *out,
                              struct span *ret_meta, struct span *ret_data);

/* Reads durable bytes of one segment into `out` (cleared first), without verifying them. A failed read yields zeros. */
void log_block_read(struct log *log, uint64_t position, size_t bytes, struct buf *out);
/* True if `bytes` begin with a record whose checksums hold. */
bool log_block_is_intact(struct span bytes);
/* The record at the start of such bytes. Its position is 0. */
struct log_record log_block_record(struct span bytes);

/* The bytes of the record there; 0 if its header is damaged. */
size_t log_record_size(struct log *log, uint64_t position);

/* -- committing ------------------------------------------------------------------------------ */

uint64_t log_end(const struct log *log);     /* the next position to be given out */
uint64_t log_durable(const struct log *log); /* everything below is on disk, and confirmed */
size_t log_unsynced_bytes(const struct log *log);

/* Takes what was appended since the last batch (loop thread). False when there is nothing or a
 * batch is out. */
bool log_batch_take(struct log *log);
/* Writes the taken batch and syncs it (log thread). OK, or ERR_DISK_FULL (nothing of it is durable;
 * try again later, in order), or ERR_IO with errno: stop the process, never try again. */
enum err log_batch_write(struct log *log) MUST_CHECK;
/* Between batches (log thread): a small piece of what can wait, giving back what removed segments took and
 * preparing the next one. True when there is more to do. */
bool log_between_batches(struct log *log);
/* Gives the written batch back (loop thread): log_durable moves. */
void log_batch_done(struct log *log);

/* Appends a frame that says "everything before me is on disk", when there was data since the last
 * one. Called when the log has been idle for a moment and before a clean stop, so that damage to
 * the last data is told from a torn tail (L3). */
void log_mark(struct log *log);
/* Makes the next log_batch_take say true, so that the log thread looks for room again after a full
 * disk. */
void log_look_for_room(struct log *log);
/* Another bytes_max than it was opened with; what is there stays. */
void log_limit(struct log *log, int64_t bytes_max);

/* -- with others (loop thread) ----------------------------------------------------------------- */

/* Sets the newest record format that every node reads. */
void log_limit_format(struct log *log, unsigned format);
/* An operation that needs a record type or field of `format` checks this first, and otherwise fails with
 * ERR_OLD_NODE or does without. Records that only copy existing state need no check. */
bool log_allows_format(const struct log *log, unsigned format);
/* They have everything below. */
void log_confirm(struct log *log, uint64_t position);
/* Sets the position of the checkpoint, until the copier's `synced` returns a newer one. */
void log_checkpointed(struct log *log, uint64_t position);
/* Like log_mark, but also when this server has appended nothing yet. */
void log_force_mark(struct log *log);
/* Number of the oldest segment that is not to be removed yet. */
uint64_t log_oldest_needed(const struct log *log);
/* Takes over whole frames that another server appended, as its copier got them: they are written as they are,
 * and their records go to the reader. ERR_CORRUPT: they do not belong there. ERR_VERSION: of a newer program.
 * The reader's error otherwise. */
enum err log_follow(struct log *log, uint64_t position, struct span frames,
                    const struct log_reader *reader) MUST_CHECK;

/* Like log_follow, but only passes the records to the reader. */
enum err log_read_frames(const struct log *log, uint64_t position, struct span frames,
                         const struct log_reader *reader) MUST_CHECK;

/* Gives the copier whole frames of one segment, as they are on disk, in pieces; what stands behind its last one
 * is left out. Any thread. */
void log_pieces(const struct log_copier *copier, uint64_t position, struct span bytes,
                uint64_t segment_bytes);

/* -- cleaning (loop thread) ------------------------------------------------------------------ */

uint64_t log_bytes(const struct log *log);   /* from the oldest segment's begin to log_end */
uint64_t log_skipped(const struct log *log); /* of them: left unused at the ends of segments */
uint64_t log_oldest(const struct log *log);  /* number of the oldest segment */
/* the oldest segment is whole and durable and not the one being filled */
bool log_can_clean(const struct log *log);

uint64_t log_oldest_end(const struct log *log); /* the position after the oldest segment */
/* Between these two calls, all appended data is compaction's, and small frames are merged. */
void log_clean_step_begin(struct log *log);
void log_clean_step_end(struct log *log);
/* Reports that no live record is left below this position, so that the space counts as free. */
void log_clean_advance(struct log *log, uint64_t position);
/* Forgets the oldest segment; its file is removed once everything appended so far is durable. */
void log_clean_drop(struct log *log);
/* True while the file of a dropped segment has not been removed. */
bool log_is_dropping(const struct log *log);
/* Ends the newest segment early, so that it can be compacted. The caller has checked the room. */
void log_roll(struct log *log);
/* Reports that compaction cannot continue for lack of space. Until that changes, LOG_USE_REMOVE may use
 * the last bytes, and the log may exceed bytes_max to restore its spares. */
void log_set_stalled(struct log *log, bool is_stalled);

/* -- counters for metrics -------------------------------------------------------------------- */

/* How long they took: edge i of a histogram is LOG_SYNC_FIRST_US * 2^i, the last bucket has none. */
#define LOG_SYNC_BUCKETS 16
#define LOG_SYNC_FIRST_US 125

struct log_stats {
    uint64_t syncs, written_bytes, frames;
    uint64_t sync_us, syncs_by_time[LOG_SYNC_BUCKETS];
    uint64_t segments_made, segments_removed;
    bool full; /* there is no room for new messages */
};
struct log_stats log_stats(const struct log *log);
