/* Reads the causes of retrying messages (state/retry_causes.h), which delivery/retrying.h maintains. */
#pragma once

#include "engine/store/context.h"

/* Those of its primary group, if it has one. */
const struct group_rules *retrying_rules(const struct engine *e, const struct retry_cause *c);
/* The title of a cause that has a primary group, retrying messages, or both. It names only a host that all of them share. */
struct span cause_shown_title(const struct engine_state *st, const struct group *g,
                              const struct retry_cause *retries);
/* Writes the ids of up to `max` of its messages that failed recently, the latest first, and returns their count. */
size_t retrying_sample(const struct engine *e, const struct retry_cause *c, uint64_t *ret_ids,
                       size_t max);
