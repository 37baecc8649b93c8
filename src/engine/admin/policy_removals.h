/* Counts the stored messages that a policy change would remove. It writes nothing, and reads nothing from the disk. */
#pragma once

#include "engine/store/context.h"
#include "model/policy/policy_removal.h"

/* `image` is the record of `q` after the change. */
struct policy_removals policy_removals_of(struct engine *e, int64_t now, const struct queue *q,
                                          const struct record_queue *image);
/* The same under another pattern policy, or under none if that is NULL. */
struct policy_removals policy_removals_under(const struct engine *e, int64_t now,
                                             const struct queue *q,
                                             const struct record_queue *image,
                                             const struct pattern *pattern);
uint64_t policy_removals_total(const struct policy_removals *r);
/* Appends the total, if there is one, to the result of an audit entry. */
void policy_removals_describe(const struct policy_removals *r, struct buf *result);

/* True if the retention of `image` ends earlier for some dead letters than the current one, or covers more of them. */
bool policy_shortens_retention(const struct queue *q, const struct record_queue *image);
