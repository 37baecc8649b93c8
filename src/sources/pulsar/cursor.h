/* How far a topic has been stored. An exclusive subscription delivers in order, so the cursor identifies
 * the messages that the broker repeats after a lost acknowledgement. Another cluster reuses the ids, so a repeat
 * must also fit the publish times of its ledger. Pure functions. */
#pragma once

#include "sources/pulsar/entry.h"

#define PULSAR_CURSOR_LEDGERS 8

struct pulsar_ledger {
    uint64_t id;
    int64_t earliest, latest; /* publish times of its stored messages; 0: none is known */
};

struct pulsar_cursor {
    struct pulsar_id id;           /* of the last entry */
    uint64_t taken;                /* its stored messages */
    int64_t publish_time;          /* the latest of any stored message */
    struct pulsar_id retained_end; /* earlier entries are not acknowledged again */
    uint64_t ledger_count;
    struct pulsar_ledger ledgers[PULSAR_CURSOR_LEDGERS]; /* the newest first */
};

void pulsar_cursor_pack(const struct pulsar_cursor *c, struct buf *out);
struct pulsar_cursor pulsar_cursor_unpack(struct span packed); /* zeros if it is invalid */

/* Advances to the message last taken from the entry. False if that one is already stored. */
bool pulsar_cursor_advance(struct pulsar_cursor *c, const struct pulsar_entry *e);
/* Marks the last entry as one that must stay in the broker. */
void pulsar_cursor_retain(struct pulsar_cursor *c);
bool pulsar_cursor_is_retained(const struct pulsar_cursor *c, struct pulsar_id id);
