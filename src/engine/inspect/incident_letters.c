#include "engine/inspect/incident_letters.h"

#include <sys/param.h>

enum { VISITS_MAX = 256 };

static bool is_covered(const struct incident_state *s, struct error_id error, int64_t died_at) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (incident_covers(&s->open[i], error, died_at))
            return true;
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (error_id_equal(s->pending[i].harm.error, error) &&
            died_at >= s->pending[i].harm.first_at)
            return true;
    return false;
}

struct letter_walk {
    const struct engine_state *st;
    const struct letter_set *set;
    /* If set, the letters have another error than the incident, and those that have their own incident here are left out. */
    const struct incident_state *others;
    struct error_id error;
};

struct letter_count {
    uint64_t visited, omitted;
    bool is_cut;
};

/* Visits the letters that died from `first_at` to `last_at`. An edited copy stands for its original. */
static struct letter_count walk_letters(const struct letter_walk *w, int64_t first_at,
                                        int64_t last_at) {
    struct letter_count count = {0};
    uint32_t i = letters_above(w->st, w->set, (struct letter_place){first_at - 1, UINT64_MAX});
    for (; i != 0 && letter_at(w->st, i)->died_at <= last_at;
         i = letters_successor(w->st, w->set, i)) {
        const struct letter *l = letter_at(w->st, i);
        count.is_cut = count.visited == VISITS_MAX;
        if (count.is_cut)
            break;
        count.visited++;
        count.omitted +=
            l->edited_to != 0 || (w->others != NULL && is_covered(w->others, w->error, l->died_at));
    }
    return count;
}

static uint64_t count_in_set(const struct letter_walk *w, const struct harm *harm) {
    const struct letter_count inside = walk_letters(w, harm->first_at, harm->last_at);
    if (!inside.is_cut || (w->others != NULL && inside.omitted == inside.visited))
        return inside.visited - inside.omitted;
    return w->set->count - inside.omitted - walk_letters(w, 0, harm->first_at - 1).visited -
           walk_letters(w, harm->last_at + 1, INT64_MAX).visited;
}

static bool has_incident(const struct incident_state *s, struct error_id error) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind == INCIDENT_DYING && error_id_equal(s->open[i].harm.error, error))
            return true;
    return false;
}

uint64_t incident_count_letters(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident) {
    const struct engine_state *st = &e->st;
    const struct incident_state *s = &q->objective_state.incidents;
    const struct harm *harm = &incident->harm;
    /* A report, a mask, a merge or a failed redrive can give a letter another error. It then stays with the incidents of its time. With
     * a limit above 0, it cannot be told from a tolerated death. */
    const bool keeps_strays =
        error_id_is_mixed(harm->error) ||
        death_limit_of(&q->effective.objectives, s->lacks_successes).allowed == 0;
    uint64_t count = 0, resent = q->resent;
    for (const struct group *g = NULL; (g = group_next_in(st, q, g));) {
        if (g->count + g->open == 0 || !span_equal(group_owner(st, g), queue_name(q)))
            continue;
        const struct error_id error = group_error(st, g);
        const bool is_own = error_id_equal(error, harm->error);
        const struct letter_set *sets[] = {&g->dead, &g->moved};
        for (size_t k = 0; k < 2 && (is_own || keeps_strays); k++)
            count +=
                count_in_set(&(struct letter_walk){st, sets[k], is_own ? NULL : s, error}, harm);
        /* The letters that a worker has are in no set. */
        if (is_own || (keeps_strays && !has_incident(s, error)))
            count += g->open;
        resent -= MIN(resent, g->open - g->in_flight);
    }
    return count + resent; /* edited copies, and the retries of resent letters */
}
