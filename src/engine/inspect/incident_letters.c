#include "engine/inspect/incident_letters.h"

#include <sys/param.h>

enum { VISITS_MAX = 256 };

struct letter_walk {
    uint64_t visited, edited;
    bool is_cut;
};

/* Visits the letters that died from `first_at` to `last_at`. */
static struct letter_walk walk_letters(const struct engine_state *st, const struct letter_set *set,
                                       int64_t first_at, int64_t last_at) {
    struct letter_walk walk = {0};
    uint32_t i = letters_above(st, set, (struct letter_place){first_at - 1, UINT64_MAX});
    for (; i != 0 && letter_at(st, i)->died_at <= last_at; i = letters_successor(st, set, i)) {
        walk.is_cut = walk.visited == VISITS_MAX;
        if (walk.is_cut)
            break;
        walk.visited++;
        walk.edited += letter_at(st, i)->edited_to != 0; /* its copy stands for it */
    }
    return walk;
}

static uint64_t count_in_set(const struct engine_state *st, const struct letter_set *set,
                             const struct harm *harm) {
    const struct letter_walk inside = walk_letters(st, set, harm->first_at, harm->last_at);
    if (!inside.is_cut)
        return inside.visited - inside.edited;
    return set->count - inside.edited - walk_letters(st, set, 0, harm->first_at - 1).visited -
           walk_letters(st, set, harm->last_at + 1, INT64_MAX).visited;
}

static bool is_covered(const struct incident_state *s, struct error_id error, int64_t died_at) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (incident_covers(&s->open[i], error, died_at))
            return true;
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (error_id_equal(s->pending[i].harm.error, error))
            return true;
    return false;
}

/* A report, a mask or a merge can give a letter another error. It then stays with the incidents of its time, unless it has its own. */
static bool has_strays(const struct engine_state *st, const struct incident_state *s,
                       const struct letter_set *set, struct error_id error,
                       const struct harm *harm) {
    const uint32_t i =
        letters_above(st, set, (struct letter_place){harm->first_at - 1, UINT64_MAX});
    return i != 0 && !is_covered(s, error, letter_at(st, i)->died_at);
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
    /* With any other limit, a letter without an incident is one of the tolerated deaths. */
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
        for (size_t k = 0; k < 2; k++)
            if (is_own || (keeps_strays && has_strays(st, s, sets[k], error, harm)))
                count += count_in_set(st, sets[k], harm);
        /* The letters that a worker has are in no set. */
        if (is_own || (keeps_strays && !has_incident(s, error)))
            count += g->open;
        resent -= MIN(resent, g->open - g->in_flight);
    }
    return count + resent; /* edited copies, and the retries of resent letters */
}
