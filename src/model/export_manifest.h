/* The manifest and checksum of a dead-letter export (docs/guides/export-import.md). Any thread. */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"

#define LETTERS_FILE_VERSION 1
#define LETTERS_CHECKSUM_BYTES 52 /* of the member of the manifest, and its bracket */

/* -- the checksum ---------------------------------------------------------------------------- */

/* Of lines, one after the other: each sum is the hash of the one before it and of the line. */
struct letters_sum {
    uint8_t bytes[16];
};
void letters_sum_add(struct letters_sum *sum, struct span line); /* begins zeroed */
/* The hash of one line. */
struct letters_sum letters_hash(struct span s);
/* Appends the manifest's last member. `head` is the hash of the manifest up to that member. */
void letters_checksum_write(struct letters_sum letters, const struct letters_sum *head,
                            struct buf *out);

/* -- the manifest ---------------------------------------------------------------------------- */

struct manifest {
    char queue[LIMIT_QUEUE_NAME + 1];
    const char *filter; /* NULL: none. Of a manifest that was read: always NULL */
    uint64_t count;     /* letters */
    uint64_t fence;     /* the highest dead_seq among them, 0 when there are none */
    int64_t exported_at;
    bool is_any_state; /* it has messages in any state, in order of arrival, and its fence is 0 */
};

/* Appends the line, without its newline, with the checksum over it and the letters' lines. */
void manifest_write(const struct manifest *m, const struct letters_sum *sum, struct buf *out);
