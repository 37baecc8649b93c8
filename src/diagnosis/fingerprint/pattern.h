/* The pattern of an error message: its words and names, with "#" for each run of values. It is stored with
 * a cause group. In a learned pattern, "*" stands for one or more words. Pure functions; any thread.
 *
 *     order 17 has no 'currency' (HTTP 422)    order # has no # HTTP =422
 *     missing field "currency"                 missing 'field '"currency" */
#pragma once

#include "base/bytes.h"

#define PATTERN_BYTES_MAX 512
#define PATTERN_STORED_MAX 255 /* nothing is learned from a longer pattern */
#define PATTERN_ANY "*"

/* Appends at most PATTERN_BYTES_MAX, and returns a hash of the message's status and error codes. */
uint64_t pattern_write(struct span message, bool quotes_are_names, struct buf *out);

bool pattern_matches(struct span learned, struct span pattern);

/* How two patterns differ, if they do in one short run of words that could be a variable. */
struct pattern_difference {
    size_t prefix, suffix; /* bytes in common */
    size_t common_words;
    bool has_name;
};

/* Returns false if they differ in any other way. */
bool pattern_compare(struct span a, struct span b, struct pattern_difference *ret);

/* Appends `pattern` with "*" in place of the difference. */
void pattern_generalize(struct span pattern, const struct pattern_difference *d, struct buf *out);

/* For patterns that differ in a few single words or proper nouns, but not in names: appends `a` with "*" for
 * each, which makes it no longer. `b` may be learned. Returns false, with `out` incomplete, for other patterns. */
bool pattern_unite(struct span a, struct span b, struct buf *out);
