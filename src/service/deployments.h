/* Compares the workers of each redrive that has `when_deployed` with the versions on which its letters failed, and lets the
 * job send or makes it wait (src/engine/redrive/README.md#deployments). Loop thread. */
#pragma once

#include <stdint.h>

struct service;

/* Zeros are the initial state. */
struct deployments {
    int64_t observed_since; /* workers have been able to reach this server since then */
    int64_t stalled_at;     /* the same without even a short interruption */
    int64_t check_at;
};

/* Checks about once a second. Call it before engine_tick, so that no job sends unchecked after a restart. */
void deployments_turn(struct deployments *d, struct service *s, int64_t now);
