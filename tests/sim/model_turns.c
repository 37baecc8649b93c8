/* Queues that go in batches, as the model has them: which message is next. The lines of keys take turns: one whose
 * head becomes ready goes behind the others. Which of several that became so in one operation is first, the engine
 * says; it may not choose one that came later. */
#include "sim/model_int.h"

#include <string.h>

static bool goes_in_batches(const struct model *m, int queue) {
    return m->queues[queue].exists && m->queues[queue].policy.order == ORDER_BATCH;
}

static bool is_ready(const struct model *m, const struct model_message *x) {
    return x->state == STATE_PENDING && !x->waiting && model_standing(m, x) == GOES;
}

static struct model_turn *turn_of(struct model *m, const struct model_message *x) {
    for (size_t i = 0; i < m->turn_count; i++) {
        struct model_turn *t = &m->turns[i];
        if (t->queue == x->queue && is_same_line(t->key, t->rank, x->key, x->rank))
            return t;
    }
    return NULL;
}

void model_turns_follow(struct model *m) {
    static struct model_turn turns[MODEL_MESSAGES];
    size_t n = 0;
    m->operations++;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[i];
        if (!goes_in_batches(m, x->queue) || !is_ready(m, x))
            continue;
        struct model_turn t = {x->queue, x->key, x->rank, x->id, m->operations, m->operations};
        const struct model_turn *was = turn_of(m, x);
        if (was) { /* with another head it may have left in between */
            t.from = was->from;
            t.to = was->head == x->id ? was->to : t.to;
        }
        turns[n++] = t;
    }
    memcpy(m->turns, turns, n * sizeof *turns);
    m->turn_count = n;
}

void model_turns_restart(struct model *m) {
    for (size_t i = 0; i < m->turn_count; i++)
        m->turns[i].from = 0;
    for (size_t i = 0; i < m->turn_count; i++)
        m->turns[i].to = m->operations;
}

struct model_message *model_follower(struct model *m, const struct model_message *x) {
    struct model_message *next = NULL;
    for (size_t i = 0; i < m->message_count; i++) {
        struct model_message *other = &m->messages[i];
        bool is_behind = other->rank != x->rank ? other->rank > x->rank : other->id > x->id;
        if (is_behind && model_is_of_its_key(m, x, other) &&
            (!next || other->rank < next->rank ||
             (other->rank == next->rank && other->id < next->id)))
            next = other;
    }
    return next && next->state == STATE_PENDING && !next->waiting ? next : NULL;
}

/* Which of them the engine had before it when it took none: one that does not fit into the claim, and would not
 * have died. */
static bool ends_sooner(const struct run *r, const struct model_message *a,
                        const struct model_message *b) {
    bool a_dies = (a->expires_at && a->expires_at <= r->op->now) || is_at_delivery_limit(r->m, a);
    bool b_dies = (b->expires_at && b->expires_at <= r->op->now) || is_at_delivery_limit(r->m, b);
    if (a_dies != b_dies)
        return b_dies;
    return a->is_alone != b->is_alone ? a->is_alone : a->payload.bytes > b->payload.bytes;
}

/* Of the lines that may be first now; the engine has taken its own already. */
static uint64_t look_for_turn(struct run *r, int queue, uint64_t replied) {
    struct model *m = r->m;
    uint64_t soonest = UINT64_MAX, position = UINT64_MAX;
    const struct model_message *taken = NULL, *left = NULL;
    bool is_in_turn = true;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[i];
        if (x->queue != queue || !is_ready(m, x))
            continue;
        const struct model_turn *t = turn_of(m, x);
        soonest = t && t->to < soonest ? t->to : soonest;
    }
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[i];
        if (x->queue != queue || !is_ready(m, x))
            continue;
        const struct model_turn *t = turn_of(m, x);
        bool may_go = !t || t->from <= soonest || m->queues[queue].breaker == BREAKER_HALF_OPEN;
        struct message_view v;
        if (engine_has(r, x, &v) && v.state == STATE_PENDING) {
            left = may_go && (!left || ends_sooner(r, x, left)) ? x : left;
            continue;
        }
        uint64_t at = look_inside(r->look, x->id, 0, EVENT_NONE).position;
        if (at > position || (at == position && x->id != replied)) /* claims can share a record */
            continue;
        position = at;
        taken = x;
        is_in_turn = may_go;
    }
    if (!is_in_turn)
        object(r, "message %llu is out of turn", (unsigned long long)taken->id);
    return taken ? taken->id : left ? left->id : 0;
}

struct model_message *model_next_chosen(struct run *r, int queue, const uint64_t *claimed,
                                        size_t n) {
    struct model *m = r->m;
    struct model_message *x =
        n && goes_in_batches(m, queue) ? model_follower(m, model_find(m, claimed[n - 1])) : NULL;
    return x ? x : model_find(m, remember(r, r->look ? look_for_turn(r, queue, claimed[n]) : 0));
}
