/* The two connections of a pipelined protocol. One thread serves both and combines writes, which leaves most of the machine to the
 * server. */
#pragma once

#include "base/bytes.h"

/* The publisher queues no more messages while this much is unsent, so that its buffer stays in the CPU cache. */
enum { PIPELINE_OUTPUT_BYTES = 128 * 1024 };

struct connection {
    int fd;
    struct buf in, out;
    /* Consumes one unit of the protocol from the start of `in`; false if it is incomplete. */
    bool (*parse)(struct connection *c, struct span *in);
};

extern struct connection publisher, consumer;

void connection_open(struct connection *c, bool (*parse)(struct connection *c, struct span *in));
void connection_close(struct connection *c);

/* Writes to the open connections, waits, and parses their input. With `has_more`, the wait also ends when the publisher can write. */
void pipeline_exchange(bool has_more);

/* Performs and reports a run in which encoded messages are written to the publisher as they are. */
void pipeline_run(void);

static inline struct span span_after(struct span s, size_t n) {
    return span_of(s.p + n, s.n - n);
}
