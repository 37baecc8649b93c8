/* Verifies segment files in bounded steps and locates damage (docs/operations/damaged-data.md). It opens the files itself and bypasses the
 * page cache, so it can run on any thread or in another process. It does not hold compaction back: a segment that is
 * compacted meanwhile looks damaged, so the caller discards ranges below the log's oldest segment afterwards.
 *
 * Of a log_config, this module uses `io`, `io_ctx` and `segment_bytes`. Errors are -errno. */
#pragma once

#include "log/log.h"

/* Positions within one segment. A damaged range begins where a frame or segment header should, and ends at the next
 * valid one. */
struct log_range {
    uint64_t begin, end;
};

/* Sorted and disjoint. Zero is the empty set. */
struct log_ranges {
    struct log_range *items;
    size_t count;
};

#define LOG_RANGES_MAX 4096

/* Merges the range with those that it overlaps. A set that is full ignores it. */
void log_ranges_add(struct log_ranges *set, struct log_range range);
/* True if one of the ranges shares a position with `range`. */
bool log_ranges_overlap(const struct log_ranges *set, struct log_range range);
void log_ranges_release(struct log_ranges *set); /* the set is empty afterwards */

/* "file segment-0000000000000001, offset 64, 1120 bytes" */
struct log_range_text {
    char text[96];
};
struct log_range_text log_range_text(struct log_range range, uint64_t segment_bytes);

/* Zero, except `files`, is the initial state. */
struct scrub {
    const struct log_config *files;
    bool uses_cache;       /* reads as the server does, through the page cache */
    uint64_t position;     /* where the next step continues */
    uint64_t damage_begin; /* of the range that `position` is in; 0 = none */
    uint64_t read_bytes;   /* total */
    /* The highest position and the highest durable position of the valid frames. */
    uint64_t last_frame, durable_max;
    uint8_t *buffer;
    size_t buffer_bytes;
};

/* `position` is that of a frame or of a segment. */
void scrub_seek(struct scrub *s, uint64_t position);
/* Verifies about `budget` bytes of one segment, but at least one frame. `end` is a frame boundary up to which the log is
 * on disk. Unreadable blocks and missing files are damage; any other error leaves the position unchanged. */
int scrub_step(struct scrub *s, uint64_t end, size_t budget, struct log_ranges *found) MUST_CHECK;
/* Verifies a whole range. */
int scrub_range(struct scrub *s, struct log_range range, struct log_ranges *found) MUST_CHECK;
/* Verifies the frames that overlap `range`, which need not begin or end with one. `end` is as for scrub_step. */
int scrub_around(struct scrub *s, struct log_range range, uint64_t end,
                 struct log_ranges *found) MUST_CHECK;
/* False if a damaged range has damage only in data parts that a start tolerates, such as payloads. */
bool scrub_is_structural(struct scrub *s, struct log_range range);
void scrub_release(struct scrub *s); /* frees the buffer; further steps may follow */

/* Verifies all segments of a directory, whose end is not known, and sets files->segment_bytes. Ranges from
 * `*ret_durable` on are not known to be damage: they are unused space or a torn tail. -ENOENT if there is no log. */
int scrub_directory(struct log_config *files, struct log_ranges *found,
                    uint64_t *ret_durable) MUST_CHECK;

/* -- shared with log_repair.c ------------------------------------------------------------------ */

/* Examines the frame or segment header at `position`, which may take `room` bytes and starts with `bytes`. Returns 0 if
 * it is invalid, and otherwise its size. A result above bytes.n is provisional: call again with that many bytes. */
size_t scrub_measure(struct span bytes, uint64_t position, uint64_t room, uint64_t segment_bytes);
