/* FIFO queues: to Nixie, ordered queues that go in batches (ORDER_BATCH). What only SQS knows of them is here: their
 * names and attributes, by what duplicates are known, and sequence numbers. */
#pragma once

#include "protocols/sqs/profile.h"

/* The name of a queue to be made goes with its attribute FifoQueue; *ret: it is to be a FIFO queue. False: the call
 * failed. */
bool fifo_check_name(struct call *c, struct span name, const struct json *attributes, bool *ret);
void fifo_begin(struct profile *p);

/* The attributes that only they have, as in profile.h. */
const char *fifo_attribute(size_t i);
bool fifo_has_attribute(struct span name);
bool fifo_set(struct call *c, struct profile *p, struct span name, const struct json *v);
bool fifo_get(const struct profile *p, struct span name, struct buf *out);
/* Once all are set: whether they go together. False: the call failed. */
bool fifo_check(struct call *c, const struct profile *p);

/* A message to a FIFO queue names its group, and can be told from others. False: the call failed. */
bool fifo_check_message(struct call *c, const struct profile *p, const struct json *in);
/* By which duplicates of a message are known. */
void fifo_put_key(const struct profile *p, struct span group, struct span deduplication,
                  struct buf *out);

/* 20 digits and a NUL; it grows with the id. */
#define SEQUENCE_TEXT 21
void fifo_sequence(uint64_t id, char ret[static SEQUENCE_TEXT]);
