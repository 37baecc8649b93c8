#include "engine/admin/triage.h"

#include "engine/inspect/causes/groups.h"
#include "engine/inspect/objective_facts.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/append.h"
#include "engine/store/cause_status.h"
#include "engine/store/source_records.h"

#include <sys/param.h>

enum { TRIAGE_INTERVAL_MS = 60 * 1000, SKIPPED_LETTERS_MAX = 256 };

struct search {
    const struct engine_state *st;
    const struct queue *queue;
    int64_t triage_ms;
    int64_t quiet_ms; /* replaces that if no success has followed a letter's first failure; or 0 */
    bool is_collected;
};

/* An import brings old letters too, and then opens their cause. Letters that were moved to a younger cause keep their age. */
static int64_t unattended_since(const struct search *s, const struct group *cause,
                                const struct letter *l) {
    const int64_t arrived_at =
        s->is_collected ? (int64_t)slot_at(s->st, l->slot)->updated_at : l->died_at;
    const int64_t opened_at = cause->image.moved_in_seq == 0 ? cause->image.state_at : 0;
    return MAX(MAX(arrived_at, opened_at), s->queue->objective_state.incidents.triage_from);
}

/* The first letter which shows that nothing works. The bad rows of a batch do not: they die after its last success, but have begun to fail
 * before it. */
static const struct letter *first_quiet_letter(const struct search *s, const struct group *g,
                                               int64_t after) {
    const int64_t succeeded_at = s->queue->objective_state.incidents.succeeded_at;
    const struct letter *l = group_first_letter_after(s->st, g, after);
    for (int skipped = 0; l != NULL && skipped < SKIPPED_LETTERS_MAX; skipped++) {
        const struct extra *x = slot_extra(s->st, slot_at(s->st, l->slot));
        if (x->first_failed_at == 0 || x->first_failed_at > succeeded_at)
            break;
        l = group_first_letter_after(s->st, g, l->died_at);
    }
    return l;
}

/* The successes from before the objective applied are unknown. */
static int64_t page_time(const struct search *s, const struct group *g, const struct group *cause,
                         const struct letter *first) {
    const struct incident_state *incidents = &s->queue->objective_state.incidents;
    const int64_t at = unattended_since(s, cause, first) + s->triage_ms;
    const int64_t after =
        MAX(MAX(first->died_at, incidents->triage_from) - 1, incidents->succeeded_at);
    const struct letter *quiet = s->quiet_ms != 0 ? first_quiet_letter(s, g, after) : NULL;
    return quiet != NULL ? MIN(at, unattended_since(s, cause, quiet) + s->quiet_ms) : at;
}

/* The letters in a delay queue only await a retry. */
static bool needs_triage(const struct engine_state *st, const struct queue *q,
                         const struct group *g) {
    return g->count > 0 && group_is_triaged_by(st, g, q) &&
           (g->dead.count > 0 ||
            queue_role_of(st, queue_at(st, g->queue)).role != QUEUE_ROLE_DELAY);
}

bool triage_begin_search(const struct engine *e, struct queue *q, const struct objectives *o,
                         int64_t now) {
    struct objective_state *state = &q->objective_state;
    if (o->triage_ms == 0) {
        state->incidents.triage_from = 0;
        return false;
    }
    if (now < state->triage_at && state->triage_at - now <= TRIAGE_INTERVAL_MS)
        return false;
    state->triage_at = now - now % TRIAGE_INTERVAL_MS + TRIAGE_INTERVAL_MS;
    if (queue_letter_count(&e->st, q) == 0)
        return false;
    if (state->incidents.triage_from == 0)
        state->incidents.triage_from = now;
    return true;
}

struct overdue_cause *triage_list_overdue(const struct engine *e, struct queue *q,
                                          const struct objectives *o, int64_t now,
                                          size_t *ret_count) {
    struct objective_state *state = &q->objective_state;
    const bool sees_successes = !state->incidents.lacks_successes && !queue_only_collects(e, q);
    const struct search s = {&e->st, q, o->triage_ms, .quiet_ms = sees_successes ? o->finish_ms : 0,
                             .is_collected = source_definition(e, queue_name(q)) != NULL};
    struct buf list = {.max = SIZE_MAX};
    for (const struct group *g = NULL; (g = group_next_in(s.st, q, g));) {
        const struct group *cause =
            needs_triage(s.st, q, g) ? cause_primary(s.st, g->image.key) : NULL;
        const struct letter *first =
            cause != NULL ? group_first_letter_after(s.st, g, cause_attended_until(s.st, cause))
                          : NULL;
        if (first == NULL)
            continue;
        const int64_t at = page_time(&s, g, cause, first);
        if (at > now) {
            state->triage_at = MIN(state->triage_at, at);
            continue;
        }
        const struct overdue_cause found = {group_error(s.st, g), first->died_at,
                                            MAX(cause->image.last_seen, first->died_at),
                                            cause->image.moved_in_seq != 0};
        buf_add(&list, &found, sizeof found);
    }
    *ret_count = list.n / sizeof(struct overdue_cause);
    return (void *)list.p;
}

/* Without room, the next review tries again. */
void triage_end_acknowledgements(struct engine *e, struct queue *q, int64_t now) {
    if (!q->must_review_acknowledgements)
        return;
    for (uint32_t i = q->first_group; i != 0; i = group_at(&e->st, i)->next_of_queue) {
        const struct group *g = group_at(&e->st, i);
        if (g->image.state != GROUP_ACKNOWLEDGED || !cause_was_cleared(&e->st, g))
            continue;
        struct record_group image = g->image;
        image.group = g->number;
        group_set_state(&image, GROUP_OPEN, now);
        if (!log_has_room(e->log, LOG_USE_OPTIONAL, group_bytes(&image)))
            return;
        emit_group(e, &image);
    }
    q->must_review_acknowledgements = false;
}
