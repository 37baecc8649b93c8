/* One partition of Kafka in memory, and the lines by which nodes reach it: a struct carrier each.
 *
 * What a node sends flies for a while. It lands in the order of its sender when the producers are idempotent; else it may land in another
 * order, twice or never. Of a process that ended, some may still land, up to a minute later. */
#pragma once

#include "base/rng.h"
#include "replica/carrier.h"

struct stored {
    int64_t offset;
    uint8_t *p;
    size_t key_bytes, bytes;
};

struct flying {
    uint64_t line;
    int64_t due;
    uint8_t *p;
    size_t key_bytes, bytes;
};

struct partition {
    struct rng *rng;
    const int64_t *now;
    bool is_idempotent;
    bool is_calm; /* nothing is very late any more */
    struct stored *stored;
    size_t count, cap;
    int64_t first, next; /* offsets: the first that is kept, that of the next record */
    struct flying *flying;
    size_t flying_count, flying_cap;
    int64_t stalled_until, refuses_until;
    bool is_reliable;
    bool ignores_trims;
    size_t value_bytes_max; /* larger records are refused; 0 = no limit */
    uint64_t lines, trims;
};

/* How one process reaches it. */
struct line {
    struct partition *partition;
    uint64_t number;
    int64_t offset;
    int64_t last_due;
    int64_t no_writes_until, no_reads_until;
    bool has_told_end;
    bool is_perfect; /* the witness's */
    /* NULL, or what changes each record that is read. */
    void (*spoil)(void *ctx, struct carried *record);
    void *ctx;
};

void partition_init(struct partition *p, struct rng *rng, const int64_t *now);
void partition_release(struct partition *p);
/* From now on, records land promptly, once and in order. */
void partition_make_reliable(struct partition *p);
/* What is due lands. */
void partition_turn(struct partition *p);
void partition_append(struct partition *p, struct span key, struct span value);
/* Kafka breaks its promise: the last n records are gone, and their offsets are used again. */
void partition_lose(struct partition *p, size_t n);
struct carrier line_new(struct partition *p, bool is_perfect);
