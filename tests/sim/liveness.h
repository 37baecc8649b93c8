/* The liveness check that ends every run of both worlds.
 *
 * A server is started on a copy of the run's disk, with the queues, policies, leases and breakers that the
 * run left. The disk is filled, workers fail, and the power is lost. Then the faults stop, and within a
 * bounded number of rounds, without any additional space:
 *
 * - every message completes, including those behind an open circuit breaker that nobody closes by hand;
 * - consuming, cancelling, discarding, purging or deleting (chosen by the seed) empties the backlog;
 * - the server accepts messages again, and the log shrinks once all queues are deleted.
 *
 * The models are not used here, because a full disk may drop history that they expect. */
#pragma once

#include "sim/world.h"

/* Ends the process through world_fail if the check fails. Leaves the world's server untouched. */
void liveness_check(struct world *w);
