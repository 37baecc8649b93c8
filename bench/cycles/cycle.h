/* The state of one run, shared by all protocols: options, payloads, counters and latencies.
 *
 * Each payload begins with a stamp that holds its send time and length. The receiver uses it to check the length and to measure the
 * latency from send to receipt. Any error ends the process. One thread. */
#pragma once

#include "base/bytes.h"

enum { CYCLE_STAMP_BYTES = 16, CYCLE_PAYLOAD_MAX = 100000, CYCLE_BATCH_MAX = 1000 };

struct cycle {
    /* Options */
    const char *port, *queue, *payloads_path;
    uint64_t size, messages, duration_ms, window, connections, batch, streams, reject_every;
    /* Counters. Each protocol counts `confirmed` itself. */
    uint64_t sent, confirmed, received;
};

extern struct cycle cycle;

_Noreturn void cycle_fail(const char *what, struct span detail);

static inline void cycle_require(bool condition, const char *what) {
    if (!condition)
        cycle_fail(what, span_str(""));
}

/* Appends the bytes that carry a payload on the wire. They must contain the payload in one piece. */
typedef void cycle_encoder(struct span payload, struct buf *out);

/* Encodes every payload once, before the run. With `as_json`, the encoder gets the escaped text of a JSON string, without quotes. */
void cycle_prepare(cycle_encoder *encode, bool as_json);
void cycle_start(void);
/* Stamps the next encoded message and counts it as sent. The result is valid until the next call. */
struct span cycle_next_message(void);
/* Counts a received payload. A message that an earlier run left in the queue is checked but not counted. */
void cycle_receive(struct span payload);
/* The length according to the stamp at the start of `bytes`. */
size_t cycle_stamped_length(struct span bytes);

/* For pipelined protocols: whether `count` more messages may be sent now. At most one window is unconfirmed, and at most two are not
 * yet received, which bounds the backlog. */
bool cycle_may_send(uint64_t count);
bool cycle_is_done(void);

/* Ends the measurement and prints the result as JSON. */
void cycle_report(void);

/* The protocols. Each performs a whole run. */
void run_amqp(void);
void run_amqp1(void);
void run_http(void);
void run_nats(void);
void run_pubsub(void);
void run_redis(void);
void run_sqs(void);

/* Declares the durable quorum queue over AMQP 0-9-1. */
void declare_amqp_queue(void);
