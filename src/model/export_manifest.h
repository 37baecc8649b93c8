/* The manifest and checksum of a dead-letter export (docs/guides/dead-letters.md#export-and-import). Any thread.
 *
 * The file is UTF-8 NDJSON. Its first line is the manifest, whose last member is always `checksum`; spaces may follow the object:
 *
 *     {"nixie_export":1,"queue":"emails","count":2,"fence":17,"filter":null,"exported_at":"2026-06-01 00:20:00","checksum":"xxh3:..."}
 *
 * Each of the `count` further lines is the API's message object, with its death record and `attempts`. Dead letters are sorted by
 * `died_at_ms`, then `death.dead_seq`. An export from a backup has `"any_state":true`, and a letter that parked its key comes first there,
 * with `"parks_key":true`.
 *
 * The checksum is a hash chain, written as `xxh3:` and 32 lowercase hexadecimal digits. H is 128-bit XXH3 with seed 0, as 16 big-endian
 * bytes, and | is concatenation. Newlines are excluded.
 *
 *     S(0)   = 16 zero bytes
 *     S(i)   = H(S(i-1) | H(line of message i))
 *     result = H(S(count) | H(manifest line before `,"checksum":`)) */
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
    uint64_t damaged;   /* letters that a server omitted; written only if there are any */
    uint64_t fence;     /* the highest dead_seq among them, 0 when there are none */
    int64_t exported_at;
    bool is_any_state; /* it has messages in any state, in order of arrival, and its fence is 0 */
};

/* Appends the line, without its newline, with the checksum over it and the letters' lines. */
void manifest_write(const struct manifest *m, const struct letters_sum *sum, struct buf *out);
