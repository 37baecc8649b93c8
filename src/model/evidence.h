/* The result of one reading of a broker about letters that were sent to it (src/sources/README.md#evidence). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum evidence {
    EVIDENCE_PENDING, /* the broker has no figures about the letters yet */
    EVIDENCE_BEHIND,  /* the consumer is absent, or has not reached them */
    EVIDENCE_IDLE,    /* no proof, and this reading shows no active consumer */
    EVIDENCE_ACTIVE,  /* no proof, but a consumer is active */
    EVIDENCE_PROVEN,  /* final: the consumer's position has passed them, or the queue is empty */
    EVIDENCE_UNAVAILABLE, /* final: the broker cannot tell, or a failure would not return */
};

/* True if a message that has left its queue at this age may have expired. The age is never exact. */
static inline bool evidence_may_have_expired(int64_t age_ms, int64_t ttl_ms) {
    return ttl_ms >= 0 && age_ms >= ttl_ms - ttl_ms / 10;
}

#define DEATH_TIME_CAUSES 64

/* The shortest time from a record's publication to its death, by a hash of the cause; 0: none (engine/return_time.h). */
struct death_times {
    int32_t shortest_ms[DEATH_TIME_CAUSES];
};

/* The wait for a failure whose retries have this total delay. They take longer than that, and the source must then collect it. */
static inline int64_t return_wait_ms(int64_t retry_ms) {
    return retry_ms + retry_ms / 5 + 5000;
}
