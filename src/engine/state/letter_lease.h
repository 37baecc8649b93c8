/* The lease on a dead letter (engine/letter_leases.h). It is not durable: the token is in the letter's
 * extra, and the end is its timer. slot_detach ends it. */
#pragma once

#include <stdint.h>

struct engine_state;
struct slot;

struct letter_lease {
    uint32_t token; /* 0 = none */
    int64_t until;
};

/* Zeros for a message that is not dead. */
struct letter_lease letter_lease_of(const struct engine_state *st, const struct slot *s);
void letter_lease_set(struct engine_state *st, uint32_t slot, struct letter_lease lease);
