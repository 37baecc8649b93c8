/* The steps of dead-letter retention (engine/retention.h). */
#pragma once

#include "engine/queues.h"
#include "engine/store/context.h"

/* Adds the letters of `g` to the `soonest_expiry` and `oldest_retained_at` of `q`. */
void retention_view(const struct engine_state *st, const struct queue *q, const struct group *g,
                    struct letter_summary *v);
/* Gives `retention_start` to the queues of an earlier release. */
void retention_record_starts(struct engine *e, int64_t now);
/* Examines up to `max` letters, discards the expired ones, and returns the number examined. */
uint32_t retention_step(struct engine *e, struct queue *q, int64_t now, uint32_t max);
