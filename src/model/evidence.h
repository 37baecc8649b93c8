/* The result of one reading of a broker about letters that were sent to it (docs/design/sources.md#evidence). */
#pragma once

enum evidence {
    EVIDENCE_PENDING, /* the broker has no figures about the letters yet */
    EVIDENCE_BEHIND,  /* the consumer is absent, or has not reached them */
    EVIDENCE_IDLE,    /* no proof, and this reading shows no active consumer */
    EVIDENCE_ACTIVE,  /* no proof, but a consumer is active */
    EVIDENCE_PROVEN,  /* final: the consumer's position has passed them, or the queue is empty */
    EVIDENCE_UNAVAILABLE, /* final: the broker cannot tell, or a failure would not return */
};
