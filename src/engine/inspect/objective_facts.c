#include "engine/inspect/objective_facts.h"

#include "engine/inspect/routing/role.h"

struct objectives queue_objectives(const struct engine *e, const struct queue *q) {
    if (q->deleted_at != 0)
        return (struct objectives){0};
    struct objectives o = q->effective.objectives;
    /* Messages are meant to stay in a dead-letter queue, a delay queue or an archive. */
    if (o.is_default && o.finish_ms != 0 && queue_role_of(&e->st, q).role != QUEUE_ROLE_WORK)
        o.finish_ms = 0;
    return o;
}

/* With a share of 0, only letters take the excess off. If they have all left in another way, or the failures left none, it would
 * never end. */
static bool has_nothing_to_resolve(const struct engine *e, const struct queue *q,
                                   const struct death_excess *x, int64_t now) {
    if (x->amount == 0 || now - x->died_at < HEALTH_KEPT_MS)
        return false;
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));)
        if (g->count + g->open > 0)
            return false;
    return true;
}

struct objective_facts objective_facts_of(const struct engine *e, const struct queue *q,
                                          int64_t now) {
    struct objective_facts f = {.declared = queue_objectives(e, q)};
    if (f.declared.finish_ms != 0) {
        const struct oldest_due oldest = queue_oldest_due(&e->st, q);
        f.age_ms = oldest_due_age_ms(&oldest, now);
        f.stage = oldest_due_stage(&oldest, now);
        f.late_since =
            finish_late_since(f.declared.finish_ms, f.age_ms, q->objective_state.late_since, now);
    }
    if (f.declared.has_dead_share) {
        f.excess = q->objective_state.excess;
        excess_advance(&f.excess, f.declared.dead_share, now);
        if (f.declared.dead_share == 0 && has_nothing_to_resolve(e, q, &f.excess, now))
            f.excess = (struct death_excess){0};
    }
    return f;
}
