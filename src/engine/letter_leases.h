/* Consuming the dead letters that a queue stores, as if they were a queue of their own
 * (src/engine/delivery/dead_letters/README.md#leases). A claimed letter stays dead, with its error and its counters. Its lease is
 * only in memory; jobs skip the letter meanwhile. The rules of engine/engine.h apply.
 *
 * engine_settle takes the lease from engine_claim_info. SETTLE_SUCCEED completes the letter, SETTLE_EXTEND and
 * SETTLE_DEFER act as on other messages, SETTLE_REJECT is ERR_REFUSED, and the other actions only end the lease. */
#pragma once

#include "engine/messages.h"

#define LETTER_LEASE_MIN (UINT32_C(1) << 31)

/* Like engine_claim, by sequence number, and also if the queue is paused. Leaves out deferred letters, and those that an
 * edited copy has replaced. CLAIM_HELD means a lease of 365 days. */
enum err engine_claim_letters(struct engine *e, int64_t now, struct span queue,
                              const struct claim *claim, uint64_t *ret_ids,
                              size_t *ret_n) MUST_CHECK;

/* Changes whenever a dead letter of any queue becomes claimable. */
uint64_t engine_letter_arrivals(const struct engine *e);
