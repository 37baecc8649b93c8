#include "engine/inspect/causes/group_quota.h"

#include "engine/inspect/causes/group_rules.h"

#include <sys/param.h>

/* The groups in a dead-letter queue count as those of the queue where their letters failed. */
static uint32_t share_of(const struct engine_state *st, const struct queue *stored_in,
                         struct span owner) {
    const struct queue *q = owner.n > 0 ? queue_by_name(st, owner) : NULL;
    return (q != NULL ? q : stored_in)->groups;
}

/* The number of the empty group that was seen least recently, or 0. */
static uint32_t find_evictable(struct engine *e, uint32_t share_min, uint64_t kept) {
    if (e->emptied_seen == e->st.emptied_groups && share_min >= e->emptied_seen_share)
        return 0;
    for (const struct group *g = NULL; (g = group_next_empty(&e->st, g)) != NULL;)
        if (share_of(&e->st, queue_at(&e->st, g->queue), g->image.source) >= share_min &&
            g->image.key != kept && !group_must_stay(&e->st, g))
            return g->number;
    e->emptied_seen = e->st.emptied_groups;
    e->emptied_seen_share = share_min;
    return 0;
}

bool group_quota_admit(struct engine *e, const struct queue *q, struct span owner, uint64_t key,
                       uint64_t kept, uint32_t *ret_evicted) {
    *ret_evicted = 0;
    if (e->st.live_groups < LIMIT_GROUPS)
        return true;
    const uint32_t share = share_of(&e->st, q, owner);
    *ret_evicted = find_evictable(e, share, kept);
    /* An admitted cause must be able to follow its letters into a dead-letter queue. */
    const uint32_t margin = cause_primary(&e->st, key) != NULL ? 0 : MAX(share, q->groups);
    return *ret_evicted != 0 || e->st.live_groups + margin < 2 * LIMIT_GROUPS;
}
