/* Payloads that the log stores once for several messages (src/log/README.md#shared-payloads).
 *
 * P1 messages refer to a payload by number, so compaction can move it without rewriting them.
 * P2 the counts are derived from the slots. No record stores them.
 * P3 an entry lasts until RECORD_PAYLOAD_GONE, even without references: recovery may not have read all of
 *    its messages yet. Compaction writes that record when it reaches a payload without references.
 * P4 a message may precede its payload in the log. Between operations, every reference has a position. */
#pragma once

#include "base/hash_index.h"
#include "log/log.h"

struct engine_state;
struct slot;

struct shared_payload {
    uint64_t number;   /* the id of its first message; 0 = a free entry */
    uint64_t position; /* of its record; 0 = not seen yet */
    uint32_t record_bytes;
    uint32_t references, succeeded, discarded; /* messages; the last two are part of the first */
    uint32_t next;                             /* in the chain of the index, or of the free ones */
};

struct payload_table {
    struct shared_payload *items; /* 0 is unused */
    uint32_t count, cap, first_free;
    uint32_t referenced;
    struct hash_index by_number;
    uint32_t *by_slot; /* initialized only for slots with `is_shared` */
    size_t by_slot_cap;
};

void payload_table_init(struct payload_table *t);
void payload_table_release(struct payload_table *t);

const struct shared_payload *payload_by_number(const struct payload_table *t,
                                               uint64_t number); /* or NULL */
/* False while a message refers to a payload that has not been read. */
bool payloads_are_complete(const struct payload_table *t);

/* NULL when the message's own record contains its payload. */
const struct shared_payload *slot_shared_payload(const struct engine_state *st,
                                                 const struct slot *s);
/* The size of its record with the payload included: the cost of reading the message. */
size_t slot_content_bytes(const struct slot *s);

/* Sets the payload of a detached slot. `number` is 0 for none. */
void slot_share_payload(struct engine_state *st, uint32_t slot, uint64_t number);
/* Counts a slot with `is_shared` as a reference (`sign` 1), or stops counting it (-1). */
void payload_count_reference(struct engine_state *st, uint32_t slot, int sign);

void apply_payload(struct engine_state *st, uint64_t number, uint64_t position, size_t bytes);
void apply_payload_gone(struct engine_state *st, uint64_t number);
