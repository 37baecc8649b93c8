/* Recovers the messages of a claim whose reply was lost. The worker names each claim with an id (struct claim.id), which is stored
 * with its deliveries. Loop thread.
 *
 * C1 An id is *in use* while a delivery of its claim is in flight, or once it is closed. It must then not be passed to engine_claim.
 * C2 A reclaim returns those deliveries. They keep their attempt and lease token, and count toward no limit a second time.
 * C3 A request that the worker has given up can still arrive, so a reclaim closes its id. Only the latest LIMIT_CLOSED_CLAIMS are
 *    kept, in memory.
 * C4 Only the first few reclaims of an id renew its deliveries, so a worker that can never receive the reply loses them to another.
 *
 * See src/engine/delivery/README.md#lost-replies. */
#pragma once

#include "engine/messages.h"

/* The value for struct claim.id. It is never 0, and differs between queues. */
uint64_t claim_id_hash(struct span queue, struct span text);

/* Must return OK before the id is used in any other call but engine_close_claim. ERR_UNCACHED: call it again in a later loop iteration.
 * ERR_MEMORY_FULL: the messages that a reclaim would return exceed `bytes_max`. */
enum err engine_prepare_claim_id(struct engine *e, struct span queue, uint64_t claim_id,
                                 size_t bytes_max) MUST_CHECK;

/* True if the id is in use (C1). */
bool engine_is_repeated_claim(struct engine *e, uint64_t claim_id);
void engine_close_claim(struct engine *e, uint64_t claim_id);

/* Closes the id, and returns the number of its deliveries that are in flight, at most LIMIT_BATCH. Their leases and time limits
 * start again, except under C4 or on a full disk. */
size_t engine_reclaim(struct engine *e, int64_t now, struct span queue, uint64_t claim_id,
                      uint64_t *ret_ids);
