/* One failure is one dead letter, however many queues hold a copy (src/engine/delivery/dead_letters/README.md#copies).
 *
 * C1 A copy is a pending or claimed message with a cause group and a dead_seq. Copies of one failure share the dead_seq.
 * C2 The first copy is the dead letter: one that a job has selected, then pending ones, then claimed ones, each by id. The
 *    others have `is_spare` set, and are ordinary messages.
 * C3 This follows from the messages alone, so no record marks the spare that takes over when the letter leaves.
 * C4 A queue that is deleted while no failure has a spare leaves its copies in the index, and has `has_stale_copies`. Each goes
 *    with its message, or when another copy of its failure arrives. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

struct engine_state;
struct letter;
struct queue;
struct slot;

/* A treap of the copies of all failures, by dead_seq and then in the order of C2. Starts zeroed. */
struct letter_copies {
    struct copy_node *nodes; /* from 1 */
    uint32_t count, cap, free, root;
    uint64_t spares;
};

/* `l` is the slot's, or NULL. */
bool slot_is_letter_copy(const struct slot *s, const struct letter *l);

/* False for a deleted queue: its copies are about to be removed, so they are not indexed. */
bool queue_keeps_copies(const struct queue *q);

bool copies_contain(const struct engine_state *st, const struct letter *l);
/* Both return the copy whose `is_spare` the caller must invert, or NULL. Adding sets that of `l`; removing clears it. */
struct letter *copies_add(struct engine_state *st, struct letter *l);
struct letter *copies_remove(struct engine_state *st, struct letter *l);

/* The next copy of the same failure (C2). NULL after the last one, and for a message that is no copy. */
const struct slot *copy_next(const struct engine_state *st, const struct slot *s);
/* True if the message is one of several copies. */
bool failure_is_shared(const struct engine_state *st, const struct slot *s);
