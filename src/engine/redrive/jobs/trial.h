/* The progress of a job's trials (decision.h), and the recent outcomes that start a check (src/engine/redrive/README.md#late-outages).
 * Internal to src/engine/.
 *
 * A late outage hardly changes the share of the whole job, so outcomes are also judged in blocks of at least 100. Neither a block nor
 * a check is durable. */
#pragma once

#include "engine/redrive/jobs/decision.h"
#include "engine/store/context.h"

/* The letters of the current trial that are still to be sent. */
uint64_t trial_unsent(const struct job *j);

/* Call before each decision. Begins the next block if the current one is complete and healthy. */
void block_advance(struct job *j);
/* Of the current block or check. */
struct failure_share block_share(const struct job *j, bool is_settled);
/* A check is a block of its own. If it passes, the failures were a run of bad letters, and the next block is twice as long. */
void block_set_checking(struct job *j, bool is_checking);
