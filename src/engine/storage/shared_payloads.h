/* Writing, reading and compacting shared payloads (engine/state/payload_table.h). Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* Smaller payloads are copied: sharing costs a second read for each delivery. */
#define SHARED_PAYLOAD_BYTES_MIN 4096

bool payload_should_share(const struct engine *e, size_t payload_bytes, size_t copies);

size_t payload_record_bytes(size_t payload_bytes);
/* Appends to the open frame. The record follows its messages, so that compaction evicts finished messages
 * before it decides about their payload. */
void append_payload(struct engine *e, uint64_t number, struct span payload);

/* read_message for a slot with `is_shared`. */
void read_shared_message(struct engine *e, const struct slot *s, struct buf *into,
                         struct record_message *ret);
/* The position of the record that ends with the message's payload. */
uint64_t payload_position(const struct engine *e, const struct slot *s);
/* Reads a shared payload into `into`. */
struct span read_payload(struct engine *e, const struct shared_payload *p, struct buf *into);
