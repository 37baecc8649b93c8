/* A redrive across queues: one plan and one job per queue, with a common fence and one confirmation.
 * One thread. */
#pragma once

#include "cli/jobs/bulk.h"

/* Like bulk_run, for every queue that has matching dead letters. Ignores b->subject.queue. */
int bulk_queues_run(const struct bulk *b, struct cli *cli);
