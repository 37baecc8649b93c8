/* Watches the recent outcomes of a running redrive, because a late outage hardly changes the share of the whole job
 * (docs/design/redrive.md#late-outages). Internal to src/engine/. Not durable.
 *
 * Outcomes are judged in blocks of at least 100. If too many of a block fail, the job sends a check: a sample of its last letters. */
#pragma once

#include "engine/redrive/jobs/decision.h"
#include "engine/store/context.h"

/* Call before each decision. Begins the next block if the current one is complete and healthy. */
void recent_advance(struct job *j);
/* Of the current block or check. */
struct failure_share recent_share(const struct job *j, bool is_settled);
void recent_begin_check(struct job *j);
/* The failures were a run of bad letters. While it lasts, each block is twice as long as the one before. */
void recent_pass_check(struct job *j);
/* The letters of the check that are still to be sent. */
uint64_t recent_check_unsent(const struct job *j);
