/* The handler that a parked or collected letter names. Letters of different handlers may need different destinations, and are no
 * duplicates of each other (src/engine/delivery/dead_letters/README.md#ambiguous-letters). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* True if the provenance is that of a dead letter which a source has collected. */
bool provenance_is_collected(struct span provenance);
/* The options of the source for a collected letter, or else the `error_mapping` of the queue. NULL if there are none. */
const struct json *handler_mapping(const struct engine *e, const struct queue *stored_in,
                                   bool is_collected);
/* A hash of the handler that the collected letter `s` with the record `m` names; 0 without one, and for other letters. */
uint64_t collected_handler_hash(const struct engine *e, const struct slot *s,
                                const struct record_message *m);
