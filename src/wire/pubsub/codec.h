/* The binary form of the Pub/Sub messages. Any thread. */
#pragma once

#include "base/arena.h"
#include "wire/pubsub/types.h"

/* The memory that one decoded message may take. The largest valid Publish request takes about half of it. */
#define PB_MEMORY_MAX (48 * 1024 * 1024)

struct pb_error {
    char text[256]; /* UTF-8 */
};

/* Decodes a message into the arena, and checks its texts, durations and timestamps. NULL on failure. */
void *pb_decode(const ProtobufCMessageDescriptor *type, struct span bytes, struct arena *arena,
                struct pb_error *ret_error);
/* Appends the encoding of any generated message. */
void pb_encode(const void *message, struct buf *out);
