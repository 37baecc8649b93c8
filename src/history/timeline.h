/* What happened in queues, minute by minute, as numbers in memory. A plain data structure: no clock, no file.
 * One owner.
 *
 * Time is cut into blocks: a minute each for the last day, ten minutes each for the last week. A block holds one
 * moment for each queue in which something happened, or changed, so that queues at rest take nothing; and one for
 * all of them together.
 *
 * T1 Blocks are in order of time, those of ten minutes first. They never change, so that another thread may read
 *    them.
 * T2 Moments are in order of `queue`. One that is not in a block: nothing happened, and as much waits as before.
 * T3 The first block names each queue in which something waited by then. */
#pragma once

#include "base/bytes.h"

#define TIMELINE_DAY INT64_C(1440) /* minutes */
#define TIMELINE_WEEK (7 * TIMELINE_DAY)
#define TIMELINE_JOINED 10
#define TIMELINE_ALL 0 /* the `queue` of all together */

struct moment {
    uint64_t queue; /* timeline_key of its name */
    uint32_t arrivals, successes, failures, deaths;
    uint32_t waiting; /* at the end */
    uint32_t
        oldest_s; /* since when the first in line could be claimed: seconds since the epoch; 0 = none can */
};

struct block {
    int64_t minute;   /* the first, since the epoch */
    uint32_t minutes; /* 1 or TIMELINE_JOINED */
    uint32_t count;
    bool is_new; /* not written yet */
    struct moment moments[];
};

struct timeline {
    struct block **blocks;
    size_t count, cap;
    size_t bytes; /* of all blocks */
};

uint64_t timeline_key(struct span queue);

struct block *block_new(int64_t minute, uint32_t minutes, uint32_t count); /* moments are zeros */
size_t block_bytes(const struct block *b);
const struct moment *block_find(const struct block *b, uint64_t queue); /* or NULL */
/* Merges two sorted lists into one; of a queue in both, counts add up, and what waits is that of `b`.
 * Returns how many there are. */
size_t moments_merge(const struct moment *a, size_t a_count, const struct moment *b, size_t b_count,
                     struct moment *ret);

void timeline_release(struct timeline *t); /* with its blocks */
/* Takes the block over. One of ten minutes takes the place of all that lies within. */
void timeline_add(struct timeline *t, struct block *b);

/* Joins what is older than a day, drops what is older than a week; while all is more than `bytes_max`, joins
 * sooner (but for the last hour), then drops. `ret_old` gets the blocks that are no longer in it. */
void timeline_trim(struct timeline *t, int64_t now_minute, size_t bytes_max,
                   struct timeline *ret_old);

/* A copy of the list, not of the blocks. */
struct timeline timeline_copy(const struct timeline *t);

/* -- reading --------------------------------------------------------------------------------- */

struct timeline_sum {
    uint64_t arrivals, successes, failures, deaths;
    uint32_t waiting, oldest_s; /* at the end */
    uint32_t due_s;             /* of the oldest unfinished message; only history_read sets it */
    bool is_known;              /* false: before the first block */
};

/* Sums of n spans of `step` minutes each, from that minute on. A block of ten minutes counts where it begins. */
void timeline_read(const struct timeline *t, uint64_t queue, int64_t from, int64_t step,
                   struct timeline_sum *ret_sums, size_t n);
/* The first minute that is there, and the first that is there minute by minute; INT64_MAX = none. */
int64_t timeline_begin(const struct timeline *t, int64_t *ret_fine);
