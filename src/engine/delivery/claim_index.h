/* Finds deliveries by the id of their claim (engine/reclaim.h). Internal to src/engine/.
 *
 * The index is not durable. After a start or a failover, each queue's part is restored from the attempt histories when it is first
 * needed. Settlements do not update the index: each new claim examines a few older ones, and removes those that have ended. */
#pragma once

#include "engine/store/context.h"

#define CLAIM_ID_DIGITS 16

/* The form in which records store an id; empty for 0. */
struct span claim_id_text(uint64_t claim_id, char storage[static CLAIM_ID_DIGITS]);

/* One bounded step. True once all of the queue's deliveries are indexed. */
bool claim_index_restore(struct engine *e, struct queue *q);
/* Adds the delivery that has just begun. */
void claim_index_add(struct engine *e, uint64_t claim_id, const struct slot *s);
/* Returns the number of the claim's deliveries that are in flight, at most LIMIT_BATCH. The messages of a key are in their order. */
size_t claim_index_find(const struct engine *e, uint64_t claim_id, uint64_t *ret_ids);

void claim_index_close(struct engine *e, uint64_t claim_id);
/* Closes the id, and returns the number of its reclaims, including this one. */
uint64_t claim_index_note_reclaim(struct engine *e, uint64_t claim_id);
bool claim_index_is_closed(const struct engine *e, uint64_t claim_id);

void claim_index_free(struct claim_index *index); /* accepts NULL */
