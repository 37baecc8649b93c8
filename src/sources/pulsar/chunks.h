/* Joins the chunks of large messages. Chunks of different producers may be interleaved, and a producer
 * that reconnects may repeat some. Pure functions. */
#pragma once

#include "sources/pulsar/entry.h"

#define PULSAR_PARTIALS_MAX 256

struct pulsar_partial {
    uint64_t consumer;
    struct pulsar_entry *entry; /* the first chunk, extended by the others */
    uint32_t next_index;
    int64_t updated_at;
};

struct pulsar_chunks {
    struct pulsar_partial items[PULSAR_PARTIALS_MAX]; /* the oldest first */
    size_t count;
};

/* Takes any entry. Returns it if it is no chunk, the whole message after its last chunk, or else NULL.
 * pulsar_chunks_expire must have returned NULL since the previous call. */
struct pulsar_entry *pulsar_chunks_add(struct pulsar_chunks *c, uint64_t consumer,
                                       struct pulsar_entry *e, int64_t now);
/* Removes and returns an incomplete message that got no chunk since `deadline`, or the oldest one if
 * the table is full. Otherwise NULL. */
struct pulsar_entry *pulsar_chunks_expire(struct pulsar_chunks *c, int64_t deadline,
                                          uint64_t *ret_consumer);
/* Frees the chunks of a consumer, or with 0 of all consumers. */
void pulsar_chunks_drop(struct pulsar_chunks *c, uint64_t consumer);
