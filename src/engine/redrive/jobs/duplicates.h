/* Finds the letters that show one failure several times (src/engine/redrive/README.md#duplicates). Internal to src/engine/. Not durable.
 *
 * Such letters have one origin and content, and differ in their variant: the queue that holds them, or their retry state. Equal letters
 * of one variant are different messages, so a content has as many failures as its most frequent variant has letters. */
#pragma once

#include "engine/store/context.h"

struct failure_key {
    uint64_t content, variant;
};

/* False for a letter that cannot have a duplicate, or is too large to compare. It may read the letter's record.
 * `handler` is its collected_handler_hash, or 0 if the caller does not have it. */
bool failure_key_read(struct engine *e, const struct slot *s, uint64_t handler,
                      struct failure_key *ret);

/* True if the letters that were added already cover this one's failure. */
bool duplicates_contain(const struct duplicates *d, struct failure_key key);
void duplicates_add(struct duplicates *d, struct failure_key key);
