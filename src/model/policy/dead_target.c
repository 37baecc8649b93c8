#include "model/policy/dead_target.h"

enum err dead_target_check(struct span queue, struct span target, uint32_t queue_count,
                           policy_texts_finder *find, void *ctx) {
    const struct policy_texts *own = target.n > 0 ? find(ctx, queue) : NULL;
    if (own != NULL && span_equal(own->target, target))
        return OK;
    bool is_admitted = true;
    for (uint32_t steps = 0; target.n > 0; steps++) {
        if (span_equal(target, queue) || steps > queue_count)
            return ERR_TARGET_CYCLE;
        const struct policy_texts *next = find(ctx, target);
        if (steps == 0 && next != NULL)
            is_admitted = policy_admits(next, queue);
        target = next != NULL ? next->target : (struct span){0};
    }
    return is_admitted ? OK : ERR_TARGET_REFUSED;
}
