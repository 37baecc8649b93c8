/* The reply to a dry run of a change of queue settings. Loop thread. */
#pragma once

#include "api/front.h"
#include "engine/queues.h"

/* Counts the dead letters that the new retention (0 = none) would discard. */
void dry_run_reply(struct call *c, const struct queue_plan *plan, int64_t keep_dead_ms,
                   bool expires_moved, bool lists_removals);
/* Adds the items of one queue to an open array `removals`. */
void dry_run_put_removals(struct json_writer *w, struct span queue,
                          const struct policy_removals *removals);
