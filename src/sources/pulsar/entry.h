/* An entry is the unit that Pulsar stores and acknowledges: one message, a batch of messages, or a
 * chunk of one. Pure functions. */
#pragma once

#include "sources/pulsar/frame.h"

struct pulsar_id {
    uint64_t ledger, entry;
};

struct pulsar_entry {
    Pw__Metadata *metadata; /* NULL if it is malformed */
    struct span payload;    /* the unread part; after an error, all bytes that are worth keeping */
    const char *error;      /* why it is unreadable, or NULL */
    bool is_truncated;      /* over a limit: `payload` is only a part. Implies `error` */
    struct buf ids;         /* struct pulsar_id: its own, after those of its earlier chunks */
    uint32_t count, taken;  /* messages */

    struct buf raw, plain;
    Pw__BatchMember single, *member;
};

/* Copies the rest of a frame, verifies the checksum and reads the metadata. */
struct pulsar_entry *pulsar_entry_new(struct pulsar_id id, struct span bytes, bool is_truncated);
void pulsar_entry_free(struct pulsar_entry *e); /* accepts NULL */
struct pulsar_id pulsar_entry_id(const struct pulsar_entry *e);
/* Keeps only the beginning of the payload. */
void pulsar_entry_truncate(struct pulsar_entry *e);

/* Decompresses the payload, validates a batch and sets `count`. An unreadable entry has one message,
 * whose value is the raw entry. */
void pulsar_entry_unpack(struct pulsar_entry *e);
/* Requires taken < count. The results are valid until the next call. A null value has p NULL. */
const Pw__BatchMember *pulsar_entry_take(struct pulsar_entry *e, struct span *ret_value);
