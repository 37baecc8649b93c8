/* Finds quotations of secret values in a text (src/service/README.md#redaction).
 *
 * A value is found in any case of its Latin-1 letters, as it is or under up to three layers of backslash escapes, percent-encoding, base64 or
 * hexadecimal digits. The time is linear in the sizes of the text and the values: a text that would take longer counts as one
 * quotation. Any thread. */
#pragma once

#include "base/bytes.h"

#define REDACT_BYTES_MIN 4 /* a shorter value is ignored */
/* A shorter value is found only as a whole word. A longer one is also found if it was cut to this many bytes. */
#define REDACT_PREFIX_BYTES 6

/* A set of values. All zero is an empty one. */
struct redactor {
    struct buf bytes, values;
    /* The index, which the first search builds. */
    uint32_t *buckets;
    size_t bucket_count, shortest_bytes;
    uint64_t beginnings[32]; /* a bit for the hash of each value's first bytes */
};

/* Copies the value. */
void redactor_add(struct redactor *r, struct span value);
void redactor_release(struct redactor *r);

/* True if the text quotes a whole value. Cut values are ignored, so that the author of a text cannot guess one byte by byte. */
bool redactor_finds(struct redactor *r, struct span text);
/* True if the text is a part of a value, as a host is of a URL. It may also be true across two values. */
bool redactor_has_part(const struct redactor *r, struct span text);
/* Appends the text with `placeholder` instead of each quotation. Returns false, and appends nothing, if it has none. */
bool redactor_replace(struct redactor *r, struct span text, const char *placeholder,
                      struct buf *out);
/* Overwrites each byte of a quotation with an asterisk. */
void redactor_overwrite(struct redactor *r, uint8_t *text, size_t bytes);
