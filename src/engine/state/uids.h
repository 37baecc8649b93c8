/* The index from a queue and a uid to the stored messages that have it. Internal to src/engine/.
 *
 * An address is hashed like an idempotency key (keys.h). Unlike a key, it has no window, and any number of messages may share it.
 *
 * U1 The entries of a message follow from its newest record alone: one in its home queue (struct record_uid), and one in the queue
 *    that stores it, if that is another. They last until the message is removed.
 * U2 The entries of one address form a treap by id, so that a uid which many messages share stays fast. Only its root is in
 *    `by_address`. */
#pragma once

#include "base/hash_index.h"
#include "base/hash_table.h"
#include "log/record.h"

struct engine_state;

struct uid_entry {
    struct hash128 address;
    uint64_t id; /* 0 = a free entry, and next_by_id links the free ones */
    uint32_t left, right;
    uint32_t next_by_address, next_by_id;
};

struct uid_index {
    struct uid_entry *entries; /* 0 is unused */
    uint32_t count, cap, first_free;
    struct hash_index by_address, by_id;
    struct hash_table watches; /* struct uid_watch (model/uid.h); not durable */
};

void uid_index_init(struct uid_index *x);
void uid_index_release(struct uid_index *x);

/* `uid` is a result of uid_hash. */
struct hash128 uid_address(uint64_t queue, struct hash128 uid);
/* The highest id with this address; 0 = none. */
uint64_t uid_newest(const struct engine_state *st, struct hash128 address);
/* The lowest id with this address that is above `id`; 0 = none. */
uint64_t uid_after(const struct engine_state *st, struct hash128 address, uint64_t id);
bool uid_is_indexed(const struct uid_index *x, uint64_t id);
/* True if an address of the message names a newer one, which has not succeeded. */
bool uid_is_superseded(const struct engine_state *st, uint64_t id);

/* Replaces the entries of the record's message. */
void uids_follow_message(struct engine_state *st, const struct record_message *r);
/* Does nothing if the entry exists. */
void uid_add(struct engine_state *st, struct hash128 address, uint64_t id);
void uids_remove(struct engine_state *st, uint64_t id);
/* Notifies the watches of the message's addresses. */
void uids_notify(const struct uid_index *x, uint64_t id);
