/* Changes of pattern policies that are not written, for dry runs. Loop thread. */
#pragma once

#include "engine/topology.h"
#include "model/policy/policy_removal.h"

/* Starts zeroed. */
struct pattern_draft {
    struct pattern **changes;
    size_t count;
};

/* Both copy their arguments. */
void pattern_draft_put(struct pattern_draft *d, const struct pattern_policy *p);
void pattern_draft_delete(struct pattern_draft *d, struct span vhost, struct span name);
void pattern_draft_release(struct pattern_draft *d);

typedef void removals_found(void *ctx, struct span queue, const struct policy_removals *removals);
/* Calls `found` for each queue from which the changes would remove messages. */
void engine_pattern_removals(struct engine *e, int64_t now, const struct pattern_draft *d,
                             removals_found *found, void *ctx);
