/* Chooses records of a broker's log that a consumer passed without a failure (docs/guides/causes.md#finding-the-trigger).
 *
 * 1. A record was passed if the same consumer failed on a later record of its partition, and no letter has its offset.
 * 2. Records are read in a few windows. Each ends at a sampled letter, its anchor, and counts only if the broker's record at that offset
 *    equals the letter. Otherwise the topic was recreated, or the letter is no copy of the record.
 *
 * It needs no engine, and belongs to one thread at a time. */
#pragma once

#include "model/record_address.h"

struct neighbors;

struct neighbors *neighbors_new(void);
void neighbors_free(struct neighbors *n);

/* Adds a letter of any cause and state. One without an offset is ignored. */
void neighbors_add_failure(struct neighbors *n, uint64_t id, struct span provenance,
                           struct span payload, bool is_sampled);
/* Chooses at most `count_max` records, and their anchors. Unless `has_oldest`, failures before those that were added are unknown. */
void neighbors_choose(struct neighbors *n, size_t count_max, bool has_oldest);
/* The records to read, in ascending order within each partition. */
size_t neighbors_addresses(const struct neighbors *n, const struct record_address **ret);
/* Call it for the records that were read, in reverse order. Returns the id of the next letter in the record's partition, or 0 if the
 * record is not to be compared. */
uint64_t neighbors_accept(struct neighbors *n, struct span provenance, struct span payload);
