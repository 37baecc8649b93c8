/* gRPC's message framing and header values. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define GRPC_PREFIX_BYTES 5

/* Reassembles length-prefixed messages from pieces of any size. */
struct deframer {
    uint8_t prefix[GRPC_PREFIX_BYTES];
    size_t prefix_bytes; /* received so far */
    size_t length;       /* of the current message, once its prefix is complete */
    struct buf partial;  /* its bytes so far */
};

enum deframed {
    DEFRAMED_MORE,    /* the input is used up */
    DEFRAMED_MESSAGE, /* call deframer_reset when done with the message */
    DEFRAMED_TOO_LARGE,
    DEFRAMED_INVALID,
};

/* Prepares for the next message, and frees the memory. A deframer starts zeroed and reset. */
void deframer_reset(struct deframer *d);
/* Consumes input up to the end of one message. A message that arrives in one piece is not copied. */
enum deframed deframer_next(struct deframer *d, struct span *input, size_t bytes_max,
                            struct span *ret_message);
static inline bool deframer_is_compressed(const struct deframer *d) {
    return d->prefix[0] == 1;
}

/* Parses grpc-timeout, rounding up to milliseconds. */
bool grpc_timeout_parse(struct span text, int64_t *ret_ms) MUST_CHECK;
/* Appends a value for grpc-message. */
void grpc_message_encode(struct span text, struct buf *out);
