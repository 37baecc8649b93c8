/* Chooses a sample that represents a selection, in three passes over its letters from the oldest to the newest: count, pick, and
 * restore the promised order. Letters may disappear between the passes. Knows nothing of the engine.
 *
 * A stratum is the letters with one cause and destination. Each gets its proportional share of the sample, spread over its ages. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SAMPLER_PICKS_MAX 1000 /* the rest of a larger sample is the oldest letters */

struct sample_letter {
    uint64_t id;
    uint64_t key, rank; /* the letters of a key must be sent by rank; key 0: no order is promised */
};

struct sampler;
/* Release it with free(). */
struct sampler *sampler_new(size_t size);

void sampler_count(struct sampler *s, uint64_t stratum, bool was_redriven);
/* Ends the first pass. Up to `spare` picks go to strata that are too small for a share. */
void sampler_allot(struct sampler *s, size_t spare);

/* If the result is true, call sampler_pick for the letter. */
bool sampler_wants(struct sampler *s, uint64_t stratum, bool was_redriven);
void sampler_pick(struct sampler *s, struct sample_letter letter);
size_t sampler_pick_count(const struct sampler *s);

/* The third pass replaces the picks of each key with the key's first letters. */
void sampler_offer(struct sampler *s, struct sample_letter letter);
/* Writes sampler_pick_count ids, in the order of sending. A letter that has disappeared may have the id UINT64_MAX. */
void sampler_finish(struct sampler *s, uint64_t *ret_ids);
