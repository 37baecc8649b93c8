#include "engine/state/causes.h"

#include "engine/state/state.h"

struct span group_owner(const struct engine_state *st, const struct group *g) {
    return g->image.source.n > 0 ? g->image.source : queue_name(queue_at(st, g->queue));
}

bool group_is_in(const struct engine_state *st, const struct group *g, const struct queue *scope) {
    return !queue_at(st, g->queue)->dropping &&
           (!scope || g->queue == scope->place || span_equal(g->image.source, queue_name(scope)));
}

static const struct group *next_of_all(const struct engine_state *st, uint32_t place) {
    while (++place <= st->group_count)
        if (st->groups[place] && group_is_in(st, st->groups[place], NULL))
            return st->groups[place];
    return NULL;
}

/* First the groups that the queue stores, then those that name it as their source. */
const struct group *group_next_in(const struct engine_state *st, const struct queue *scope,
                                  const struct group *previous) {
    if (!scope)
        return next_of_all(st, previous ? previous->place : 0);
    const struct group *g = previous;
    if (!previous || previous->queue == scope->place) {
        const uint32_t i = previous ? previous->next_of_queue : scope->first_group;
        if (i)
            return group_at(st, i);
        g = NULL;
    }
    while ((g = group_next_of_source(st, queue_name(scope), g)))
        if (g->queue != scope->place && group_is_in(st, g, NULL))
            return g;
    return NULL;
}

const struct group *cause_next_in(const struct engine_state *st, uint64_t key,
                                  const struct queue *scope, const struct group *previous) {
    for (const struct group *g = previous; (g = group_next_with_key(st, key, g));)
        if (group_is_in(st, g, scope))
            return g;
    return NULL;
}

const struct group *cause_primary(const struct engine_state *st, uint64_t key) {
    const struct group *oldest = NULL;
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        if (g->image.source.n == 0)
            return g;
        if (!oldest || g->number < oldest->number)
            oldest = g;
    }
    return oldest;
}

const struct queue *cause_owner(const struct engine_state *st, uint64_t key) {
    const struct group *g = cause_primary(st, key);
    if (g != NULL)
        return queue_by_name(st, group_owner(st, g));
    const struct retry_cause *c = retry_cause_by_key(st, key);
    return c != NULL ? queue_at(st, c->queue) : NULL;
}

bool cause_is_empty(const struct engine_state *st, uint64_t key) {
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));)
        if (!group_is_empty(g))
            return false;
    return true;
}

uint64_t queue_letter_count(const struct engine_state *st, const struct queue *q) {
    return q->count[STATE_DEAD] + (q->deleted_at ? 0 : q->moved_letters) +
           group_letters_of_source(st, queue_name(q));
}

struct span slot_source(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return l && l->group ? group_at(st, l->group)->image.source : (struct span){0};
}
