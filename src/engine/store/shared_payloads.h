/* Writing, reading and compacting shared payloads (engine/state/payload_table.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Smaller payloads are copied: sharing costs a second read for each delivery. */
#define SHARED_PAYLOAD_BYTES_MIN 4096

bool payload_should_share(const struct engine *e, size_t payload_bytes, size_t copies);

size_t payload_record_bytes(size_t payload_bytes);
/* Appends to the open frame. The record follows its messages, so that compaction evicts finished messages
 * before it decides about their payload. */
void append_payload(struct engine *e, uint64_t number, struct span payload);

/* The position of the record that ends with the message's payload. */
uint64_t payload_position(const struct engine *e, const struct slot *s);
/* Reads the first `bytes` of the message's payload, shared or not, without verifying them. Empty if they cannot be read. */
struct span read_payload_prefix(struct engine *e, const struct slot *s, size_t bytes,
                                struct buf *into);

struct stored_payload {
    struct span bytes;
    uint64_t damaged_at; /* as in struct record_message */
};
/* Reads a shared payload into `into`. */
struct stored_payload read_payload(struct engine *e, const struct shared_payload *p,
                                   struct buf *into);
/* True if its record has the size of one that only says that the payload was damaged. */
bool payload_may_be_lost(const struct shared_payload *p);
