#include "engine/inspect/incident_letters.h"

#include "engine/store/cause_status.h"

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

/* `others` is as in struct letter_walk. The letters that a worker has are in no set. */
static uint64_t count_in_group(const struct engine_state *st, const struct group *g,
                               const struct incident_state *others, const struct harm *harm) {
    const struct error_id error = group_error(st, g);
    return count_in_set(&(struct letter_walk){st, &g->dead, others, error}, harm) +
           count_in_set(&(struct letter_walk){st, &g->moved, others, error}, harm) +
           (others == NULL || !has_incident(others, error) ? g->open : 0);
}

/* A report, a mask, a merge or a failed redrive can give a letter another error. It then stays with the incidents of its time. With a
 * limit above 0, it cannot be told from a tolerated death. The letters of a cause that was acknowledged by then belong to no incident. */
static bool keeps_strays(const struct engine_state *st, const struct queue *q,
                         const struct group *g, const struct harm *harm) {
    const bool lacks_successes = q->objective_state.incidents.lacks_successes;
    if (error_id_is_mixed(harm->error))
        return true;
    const struct group *cause = cause_primary(st, g->image.key);
    const bool was_acknowledged =
        cause->image.state_at <= harm->first_at && group_is_acknowledged(st, cause, harm->first_at);
    return death_limit_of(&q->effective.objectives, lacks_successes).allowed == 0 &&
           !was_acknowledged;
}

uint64_t incident_count_letters(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident) {
    const struct engine_state *st = &e->st;
    const struct incident_state *s = &q->objective_state.incidents;
    const struct harm *harm = &incident->harm;
    uint64_t count = 0, resent = q->resent;
    for (const struct group *g = NULL; (g = group_next_in(st, q, g));) {
        if (g->count + g->open == 0 || !span_equal(group_owner(st, g), queue_name(q)))
            continue;
        const bool is_own = error_id_equal(group_error(st, g), harm->error);
        if (is_own || keeps_strays(st, q, g, harm))
            count += count_in_group(st, g, is_own ? NULL : s, harm);
        resent -= MIN(resent, g->open - g->in_flight);
    }
    return count + resent; /* edited copies, and the retries of resent letters */
}

/* -- letters in other queues and brokers ------------------------------------------------------- */

static bool can_look_up(const struct resent_letters *r) {
    return r->last_id - r->first_id < INCIDENT_RESENT_IDS_MAX;
}

/* By the messages in their range of ids. That may include others, so the result can be too high. */
static struct resent_outcomes look_up_resent(const struct engine_state *st, const struct queue *q,
                                             const struct resent_letters *r) {
    struct resent_outcomes found = {0};
    for (uint64_t id = r->first_id; can_look_up(r) && id <= r->last_id; id++) {
        const uint32_t i = slot_find(st, id);
        const struct slot *s = i != 0 ? slot_at(st, i) : NULL;
        const struct letter *l = s != NULL ? slot_letter(st, s) : NULL;
        if (l == NULL || l->redrive_count == 0)
            continue;
        const bool is_resolved = s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED;
        if (s->is_kept_copy)
            found.unproven++;
        else if (s->queue != q->place && !is_resolved)
            ++*(s->is_resent ? &found.unfinished : &found.unproven);
    }
    return found;
}

struct resent_outcomes incident_count_resent(const struct engine *e, const struct queue *q,
                                             const struct resent_letters *r) {
    const struct engine_state *st = &e->st;
    if (r->job == 0)
        return look_up_resent(st, q, r);
    const struct job *job = job_by_number(st, r->job);
    if (job == NULL)
        return (struct resent_outcomes){.unproven = r->count};
    const struct job_counts *counts = &job->image.counts;
    if (job->image.is_outbound) /* its other letters are still in their causes */
        return (struct resent_outcomes){
            .unproven = MIN(counts->unverified,
                            can_look_up(r) ? look_up_resent(st, q, r).unproven : r->count)};
    /* A job may have the letters of several incidents. Their messages tell them apart, if they account for all that it counts. */
    const struct incident_state *s = &q->objective_state.incidents;
    struct resent_outcomes all = {0};
    for (const struct resent_letters *other = s->resent; other < s->resent + s->resent_count;
         other++) {
        if (other->job != r->job)
            continue;
        const struct resent_outcomes found = look_up_resent(st, q, other);
        all.unfinished += found.unfinished;
        all.unproven += found.unproven;
    }
    const struct resent_outcomes own = look_up_resent(st, q, r);
    const bool is_complete = all.unfinished + all.unproven >= counts->open + counts->died_again;
    return (struct resent_outcomes){.unfinished = is_complete ? own.unfinished : counts->open,
                                    .unproven = (is_complete ? own.unproven : counts->died_again) +
                                                counts->unverified};
}

/* -- causes ------------------------------------------------------------------------------------ */

/* An incident about several errors has the causes that it has reported. */
static bool has_cause(const struct engine_state *st, const struct queue *q,
                      const struct objective_incident *incident, const struct group *g,
                      int64_t attended_until, int64_t now) {
    if (!error_id_is_mixed(incident->harm.error))
        return error_id_equal(group_error(st, g), incident->harm.error);
    const struct letter *first = group_first_letter_after(st, g, attended_until);
    struct death_context context = {st, q};
    const struct death_facts facts = death_facts_of(&context);
    return first != NULL &&
           incidents_find_report(&q->objective_state.incidents, &facts, group_error(st, g),
                                 first->died_at, now) == incident;
}

static uint64_t count_unattended(const struct engine *e, const struct queue *q,
                                 const struct objective_incident *incident, const struct group *g,
                                 int64_t now) {
    const struct engine_state *st = &e->st;
    if (g->count + g->open == 0 || !group_is_triaged_by(st, g, q))
        return 0;
    const int64_t attended_until = cause_attended_until(st, cause_primary(st, g->image.key));
    if (!has_cause(st, q, incident, g, attended_until, now) || !group_has_unattended_letters(st, g))
        return 0;
    /* Such an incident can have a thousand causes, and each removal of a letter repeats this. */
    if (error_id_is_mixed(incident->harm.error) && attended_until < group_oldest_death(st, g))
        return g->count + g->open;
    return count_in_group(st, g, NULL,
                          &(struct harm){.first_at = attended_until + 1, .last_at = INT64_MAX - 1});
}

struct unattended_letters incident_unattended_letters(const struct engine *e, const struct queue *q,
                                                      const struct objective_incident *incident,
                                                      int64_t now) {
    struct unattended_letters found = {0};
    uint64_t largest = 0;
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));) {
        const uint64_t count = count_unattended(e, q, incident, g, now);
        found.count += count;
        found.cause = count > largest ? g->image.key : found.cause;
        largest = MAX(largest, count);
    }
    return found;
}

uint64_t incident_largest_cause(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident) {
    const struct engine_state *st = &e->st;
    const struct harm *harm = &incident->harm;
    uint64_t key = 0, key_count = 0;
    bool key_is_own = false;
    for (const struct group *g = NULL; (g = group_next_in(st, q, g));) {
        if (g->count + g->open == 0 || !span_equal(group_owner(st, g), queue_name(q)))
            continue;
        const bool is_own = error_id_equal(group_error(st, g), harm->error);
        if (!is_own && !keeps_strays(st, q, g, harm))
            continue;
        const uint64_t count =
            count_in_group(st, g, is_own ? NULL : &q->objective_state.incidents, harm);
        if (count > 0 && (is_own != key_is_own ? is_own : count > key_count)) {
            key = g->image.key;
            key_count = count;
            key_is_own = is_own;
        }
    }
    return key;
}
