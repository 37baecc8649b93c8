/* Letters that were imported and could not keep their id, by the id they had: so that a file which is
 * imported again finds them. What became of them is their message's affair; an entry whose message is
 * gone is dropped when another comes. One owner. */
#pragma once

#include "base/hash_index.h"

#include <stddef.h>
#include <stdlib.h>

/* Set in the old id of a message that a seek restored. That is a publish id, which other queues' copies share. */
#define RENUMBERED_BY_SEEK (UINT64_C(1) << 63)

struct renumbered_letter {
    uint64_t hash; /* of the id it had and of when it was created */
    uint64_t id;   /* here */
    uint32_t next; /* of its chain, or free */
};

struct renumbered {
    struct hash_index by_hash;
    struct renumbered_letter *items; /* from 1 */
    uint32_t count, cap, free, hand;
    uint64_t hash_seed;
};

struct engine_state;

void renumbered_init(struct renumbered *a, uint64_t hash_seed);
void renumbered_release(struct renumbered *a);

/* An entry that is there is not added again. */
void renumbered_add(struct engine_state *st, uint64_t old_id, int64_t created_at, uint64_t id);
/* The same with a hash from a checkpoint, whose seed the table has adopted. */
void renumbered_add_hash(struct engine_state *st, uint64_t hash, uint64_t id);
/* Ids of messages that may be it, one after the other: *at begins as 0. 0 = there are no more. */
uint64_t renumbered_next(const struct renumbered *a, uint64_t old_id, int64_t created_at,
                         uint32_t *at);
