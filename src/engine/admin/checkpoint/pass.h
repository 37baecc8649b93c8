/* One pass over the state that produces the blocks of a checkpoint, in bounded steps between operations.
 * Loop thread.
 *
 * C1 Recovery reads the log from `begin`, and applies each block at the position where it was taken. Records
 *    about objects that it does not know yet are skipped, as after compaction.
 * C2 An object whose record is at or after `begin` is left out: recovery reads that record.
 * C3 Every other object that lives until the end of the pass is saved. So a cursor may span steps only in a
 *    table whose entries keep their index. Messages are saved at most once, other objects at least once. */
#pragma once

#include "engine/admin/checkpoint/rows.h"
#include "engine/store/context.h"

struct checkpoint_pass {
    const struct engine_state *st;
    uint64_t begin;
    uint64_t next_id;    /* at `begin` */
    uint32_t slot_count; /* the same */
    uint8_t *is_saved;   /* a bit for each of those slots */
    unsigned phase;
    uint64_t index, index_end; /* in the table of the phase */
    struct pass_cursor {       /* within the queue at `index` */
        uint32_t part;         /* a set, or a bucket of the key table */
        unsigned line;
        uint64_t arrival;
        uint64_t entry, entry_end; /* or within the table of the record type at `index` */
    } within;

    /* during a step */
    struct buf *out;
    struct row previous;
    int64_t budget;
};

void checkpoint_pass_init(struct checkpoint_pass *p, const struct engine_state *st, uint64_t begin);
void checkpoint_pass_release(struct checkpoint_pass *p);
/* Visits about `budget` objects, and appends blocks for `position`, the end of the log. The first step
 * must be at `begin`. True when the pass is complete. */
bool checkpoint_pass_step(struct checkpoint_pass *p, uint64_t position, unsigned budget,
                          struct buf *out);
