/* What log.c (appending and committing) and log_open.c (reading and repairing) share. Not for
 * others. */
#pragma once

#include "log/format.h"
#include "log/log.h"
#include "log/log_damage.h"
#include "log/window.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

/* Segments made ahead: one to go on with, one to settle and one to clean in on a full disk. */
#define LOG_SPARES 3
#define LOG_BEGIN_PART 16 /* a new log allocates this fraction of its first segment at once */
#define LOG_NAME_BYTES 48
#define LOG_ZERO_BYTES ((size_t)256 * 1024) /* zeros written at a time */
/* From this average batch size, the cost of the bytes exceeds the fixed cost of a sync. */
#define LOG_BULK_BATCH_BYTES ((uint64_t)32 * 1024)

struct segment {
    uint64_t number;
    int handle;
    uint64_t file_bytes; /* as found when opening */
};

struct segments {
    struct segment *items;
    size_t count, cap;
};

/* Bytes of the stream in memory, from `position` on, within one segment. */
struct chunk {
    struct chunk *next;
    uint64_t position;
    size_t n, cap;
    bool is_sealed; /* by another server */
    uint8_t p[];
};

struct chunk_list {
    struct chunk *first, *last;
};

struct drop {
    struct segment segment;
    uint64_t after; /* removed once everything below this is durable */
};

struct positions {
    uint64_t begin, end;
};

/* Durable bytes, as read from a file. */
#define PAGE_BYTES 4096
struct page {
    uint64_t position;
    size_t n;
    uint8_t p[PAGE_BYTES];
};

/* See log_health.h. Of any three consecutive batches of a node, at least one syncs. */
#define LOG_HEALTH_BATCHES 4
struct log_health {
    uint64_t progress, batches;
    int64_t sampled_ms, wait_ms, timeout_ms;
    int64_t peaks_ms[LOG_HEALTH_BATCHES]; /* a ring: the longest wait of each batch */
    bool was_writing, is_hang_logged;
};
void log_health_end_batch(struct log *log);

struct damage_table {
    pthread_mutex_t mutex; /* the atomic members may be read without it */
    struct log_damage *items;
    _Atomic size_t count;
    _Atomic uint64_t generation;
};
void damage_table_init(struct damage_table *t);
void damage_table_release(struct damage_table *t);
/* Removes the entries that start in the range. */
void damage_table_remove(struct damage_table *t, uint64_t position, uint64_t bytes);

struct log {
    const struct log_io *io;
    void *io_ctx;
    uint64_t segment_bytes;
    _Atomic uint64_t bytes_max; /* 0: the disk decides */
    bool skip_sync;
    const struct log_copier *copier;
    struct damage_table damage;

    /* loop thread */
    struct segments segments;                 /* what can be read, oldest first */
    struct chunk_list filling, taken, recent; /* recent: on disk, the oldest is filled next */
    unsigned recent_count;
    uint64_t end, durable, taken_end;
    uint64_t relocated_filling, relocated_taken; /* compaction's bytes in these two batches */
    unsigned format_max;                         /* of records, in a cluster; 0 = no limit */
    uint64_t confirmed;                          /* UINT64_MAX: nobody has to */
    uint64_t kept;                               /* the same: where the log would be cut by now */
    uint8_t *frame;                              /* the open frame's header, in filling.last */
    uint8_t *frame_before;                       /* that of the one that ended last */
    size_t frame_bytes_max;
    bool batch_out, batch_ends_with_mark, unmarked, look_for_room;
    struct drop *drops;
    size_t drop_count, drop_cap;
    uint64_t clean_passed; /* no live record is left below this position */
    uint64_t merge_from;   /* small frames from this position on are merged; 0 = none are */
    struct log_transaction {
        size_t reserved; /* 0 = none is open */
        bool has_frame;  /* it is frame_before */
    } transaction;
    struct log_demand demand;
    bool is_stalled;
    uint64_t skipped; /* left unused at the ends of segments */
    uint64_t *skips;  /* the same of each that has ended, oldest first */
    size_t skip_count, skip_cap;
    struct page page;
    uint64_t trim_next;        /* log_cache.c: the first range that may still be selected */
    uint64_t trimmed_at;       /* the range of `durable` at the last search */
    struct positions uncache;  /* selected for the next batch; end 0 = none */
    struct verified *verified; /* log_read.c, or NULL */
    struct log_stats stats;
    struct log_health health;
    struct prefetcher *prefetcher; /* log_prefetch.c, or NULL */

    /* handed over with a batch: written by the loop thread before, by the log thread while it is
     * out */
    uint64_t batch_begin;
    struct segment batch_segment; /* the newest there was before this batch; number 0 = none */
    struct log_stats batch_stats; /* what the log thread did since the start */
    struct segments made;         /* by this batch */
    struct segments dropping;     /* to be removed with this batch */
    struct positions batch_uncache;
    uint64_t batch_kept;
    unsigned spares_wanted;
    bool batch_drops, may_exceed_limit;

    /* log thread */
    struct segments
        removed; /* their names are gone; what they take is given back, the last one first */
    uint64_t removed_bytes; /* what is left of the last one */
    uint64_t spare_serial;
    unsigned spares;
    uint64_t last_segment;        /* number of the newest there is */
    uint64_t first_reusable;      /* files of older segments must be erased before reuse */
    uint64_t file_count;          /* segments and spares on disk */
    uint64_t written_end;         /* of the last batch that was written */
    uint64_t batch_bytes;         /* that it had */
    uint64_t batch_bytes_average; /* exponential moving average */
    uint64_t copied_end;          /* what the copier got */
    struct positions uncaching;   /* batch_uncache of the last batch that was written */
    uint64_t uncached_end;        /* of the last range that was removed; 0 = none */
    int zero_handle;              /* of the spare being zeroed, -1 = none */
    uint64_t zero_serial, zero_offset;
    bool is_allocated;         /* the newest segment and the spares have all their room */
    uint64_t unzeroed_segment; /* begun while they had not; its rest is zeroed before the spares */

    _Atomic unsigned parts;          /* descriptors that log_part.c has open */
    _Atomic uint64_t write_attempts; /* finished calls of log_batch_write */
    _Atomic int64_t free_disk_bytes;

    /* The log can grow up to this position: with the newest segment, the spares, and what could
     * still be made when the log thread last looked. */
    _Atomic uint64_t room_end;
    _Atomic uint64_t capacity; /* bytes from the oldest segment file up to room_end */
};

static inline uint64_t segment_of(const struct log *log, uint64_t position) {
    return position / log->segment_bytes;
}

static inline uint64_t offset_of(const struct log *log, uint64_t position) {
    return position % log->segment_bytes;
}

/* True while batches are large on average (log thread). */
static inline bool log_is_bulk(const struct log *log) {
    return log->batch_bytes_average >= LOG_BULK_BATCH_BYTES;
}

void log_segment_name(char out[static LOG_NAME_BYTES], uint64_t number);
/* Returns a handle, or -errno. */
int log_segment_open(const struct log_io *io, void *io_ctx, uint64_t number);
/* The loop thread's handle for a durable position. */
int log_segment_handle(const struct log *log, uint64_t position);
void log_spare_name(char out[static LOG_NAME_BYTES], uint64_t serial);
void segments_add(struct segments *s, uint64_t number, int handle);

/* A segment has ended, with so much left unused. */
void log_skip(struct log *log, uint64_t bytes);
/* Where bytes that end up at log->end are written to. */
struct chunk *log_chunk_for(struct log *log, size_t bytes, bool is_sealed);
/* Gives the copier what it did not get yet of a sealed chunk (log thread). */
void log_copy_out(struct log *log, const struct chunk *c);

void log_verified_free(struct log *log);

/* Removes `uncaching` from the page cache (log thread). */
void log_cache_drop(struct log *log);
/* True if data written at this position will probably be removed too, because the removal follows closely (log thread). */
bool log_cache_is_transient(const struct log *log, uint64_t position);

/* Removes what is in `dropping`. */
enum err log_remove_dropped(struct log *log) MUST_CHECK;
/* Gives the disk back a piece of what was removed; false when there is nothing. */
bool log_give_back(struct log *log);
uint64_t log_bytes_removed(const struct log *log); /* that are not given back yet */

/* Writes zeros into a piece of the spare that comes next, which makes later syncs in it cheaper
 * (src/log/README.md#zero-fill). True when there is more to do. Never fails: a spare that could not
 * be zeroed is as good, only slower. */
bool log_zero_ahead(struct log *log);

/* Writes zeros to the offsets from .. to of a file; 0 or -errno. */
int log_write_zeros(struct log *log, int handle, uint64_t from, uint64_t to);

/* Ends the process unless the read error (-errno) is damage. Returns its description. */
const char *log_read_error(const struct log *log, uint64_t position, int error);
/* Ends the process if the disk as a whole fails reads: its data would be given up as damaged. Loop thread. */
void log_require_readable_disk(const struct log *log);

/* Turns a spare into segment `number` (L6: its directory entry is synced before anything is written to
 * it). */
enum err log_spare_use(struct log *log, uint64_t number) MUST_CHECK;
void log_zero_end(struct log *log); /* of the spare that log_zero_ahead is at */
void log_tell_no_room(struct log *log);
enum err log_err_of(int e) MUST_CHECK; /* of a log_io call; sets errno */

/* The number of spares that hold the whole reserve (loop thread). */
unsigned log_spares_wanted(const struct log *log);
/* True when space that is returned to the file system might not be available again. */
bool log_is_space_scarce(const struct log *log);
/* Turns a file that is counted in file_count into a spare without releasing its blocks. If the
 * file system has no room even for that, the file is removed. */
enum err log_spare_recycle(struct log *log, const char *name, int handle,
                           bool must_erase) MUST_CHECK;
/* Recycles or removes the spares of an earlier run, given by serial and size, then calls log_spares_fill. */
enum err log_spares_adopt(struct log *log, const struct segments *found) MUST_CHECK;

/* Makes spares up to spares_wanted, as far as there is room, and tells how much is left. An error only
 * for what is not lack of room. */
enum err log_spares_fill(struct log *log) MUST_CHECK;
enum err log_spares_drop(struct log *log) MUST_CHECK;

/* Gives the newest segment its room, unless the log is small; then there are no spares: made from now on,
 * they have theirs. */
enum err log_allocate(struct log *log) MUST_CHECK;
/* The same for a whole file, and for the first one of a new log, which is then zeroed as far as it is
 * needed at first: 0 or -errno. */
int log_allocate_file(struct log *log, int handle);
int log_allocate_first(struct log *log, int handle);

/* Raises first_reusable if the chunk imitates a later frame. */
void log_reuse_inspect(struct log *log, const struct chunk *c);
/* These return -errno on failure. Marks a file as reused, and erases its header: */
int log_reuse_prepare(struct log *log, int handle);
/* 1 if the file has that mark, otherwise 0: */
int log_is_reused(struct log *log, int handle);
/* Erases any old contents after the end frame, which ends at `offset`: */
int log_reuse_finish(struct log *log, int handle, uint64_t offset);

/* With its header; only until the next batch is taken. */
size_t log_previous_frame_bytes(const struct log *log);
