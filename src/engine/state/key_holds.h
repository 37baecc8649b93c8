/* Key holds: a dead letter that moved out of an ordered queue keeps its position among the messages
 * of its key. If that queue has `order: park`, a placeholder in the key's line blocks later messages
 * as the letter itself would. So does a republished retry in a delay queue.
 * Derived from the source images of message records. */
#pragma once

#include "log/record.h"

struct engine_state;
struct queue;
struct slot;

struct key_hold {
    uint64_t queue; /* number; it may be deleted, or not yet read during recovery */
    uint64_t key, rank;
    uint32_t slot;
    uint32_t placeholder; /* 0 = it blocks nothing */
    bool
        is_delayed; /* of the placeholder: it stands for a retry, so later messages are not parked */
};

struct key_holds {
    struct key_hold *items; /* 1..count */
    uint32_t count, cap;
};

/* NULL if the message has none. */
struct key_hold *key_hold_of(const struct engine_state *st, const struct slot *s);
/* Creates or removes the message's hold, according to its new record. */
void key_hold_set(struct engine_state *st, uint32_t slot, const struct source_image *source);
void key_hold_clear(struct engine_state *st, uint32_t slot);
/* Adds or removes the placeholder after a change of the message. */
void key_hold_update(struct engine_state *st, uint32_t slot);
/* The same for all holds, after a queue's order changed or a queue was dropped. */
void key_holds_update(struct engine_state *st);
/* The queue in which the hold should block its key, or NULL. */
const struct queue *key_hold_blocks(const struct engine_state *st, const struct key_hold *h);
