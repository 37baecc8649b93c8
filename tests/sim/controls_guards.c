/* Engines whose guards are broken on purpose: for the time of an operation a queue's policy in memory is
 * not what it was given, or what a guard remembers is spoilt behind it. */
#include "sim/world.h"

#include "engine/store/context.h"

/* -- for the time of an operation -------------------------------------------------------------------- */

static struct saved {
    struct policy policy;
    const char *texts_memory;
    struct policy_texts texts;
    struct rules *rules;
    enum breaker_state breaker;
    struct parked_keys *hand;
} saved[2 * MODEL_QUEUES + 1];

static void spoil_queue(enum control control, struct queue *q) {
    switch ((int)control) {
    case CONTROL_ORDER_UNPARKED:
        if (q->effective.base.order == ORDER_PARK)
            q->effective.base.order = ORDER_BLOCK;
        break;
    case CONTROL_HAND_FORGOTTEN:
        q->hand = NULL;
        break;
    case CONTROL_BREAKER_COSTS:
        if (q->breaker == BREAKER_OPEN)
            q->breaker = BREAKER_CLOSED;
        break;
    case CONTROL_BUDGET_FORGOTTEN:
        q->effective.base.retry_budget_ppm = 0;
        break;
    case CONTROL_DELIVERIES_UNBOUND:
        q->effective.base.deliveries_max = 0;
        break;
    case CONTROL_TARGET_FORGOTTEN:
        q->effective.texts.target.n = 0;
        break;
    case CONTROL_TARGET_UNASKED:
        q->effective.texts.allow_from.n = 0;
        break;
    case CONTROL_PLACES_UNBOUND:
        q->effective.base.processing_max = 0;
        break;
    case CONTROL_RATE_FORGOTTEN:
        q->effective.base.rate_milli = 0;
        break;
    case CONTROL_CROWD_FORGOTTEN:
        q->effective.base.is_fair = false;
        break;
    case CONTROL_OVERFLOW_FORGOTTEN:
        q->effective.base.messages_max = q->effective.base.bytes_max = 0;
        break;
    case CONTROL_OVERFLOW_REJECTS:
        q->effective.base.overflow = OVERFLOW_REJECT;
        break;
    case CONTROL_RULES_FORGOTTEN:
        q->rules = NULL;
        break;
    default:
        break;
    }
}

static void save_queue(struct saved *s, const struct queue *q) {
    *s = (struct saved){q->effective.base, q->texts_memory, q->effective.texts,
                        q->rules,          q->breaker,      q->hand};
}

/* What the operation itself gave the queue stays. */
static void mend_queue(enum control control, const struct saved *s, struct queue *q) {
    q->effective.base = s->policy;
    q->hand = s->hand;
    if (control == CONTROL_BREAKER_COSTS && s->breaker == BREAKER_OPEN &&
        q->breaker == BREAKER_CLOSED)
        q->breaker = s->breaker;
    if (q->texts_memory == s->texts_memory) {
        q->effective.texts = s->texts;
        q->rules = s->rules;
    } else if (control == CONTROL_RULES_FORGOTTEN) {
        rules_free(s->rules);
    }
}

static bool is_spoilt(enum control control, enum op_kind kind) {
    if (control == CONTROL_BREAKER_COSTS)
        return kind == OP_SETTLE;
    return control >= CONTROL_ORDER_UNPARKED && control <= CONTROL_RULES_FORGOTTEN &&
           (kind == OP_ENQUEUE || kind == OP_CLAIM || kind == OP_SETTLE || kind == OP_TICK);
}

/* When its breaker turned, the spoilt policy would be written down, and found by that alone. */
static bool may_be_written(enum control control, const struct op *op, const struct queue *q) {
    bool may_turn = q->effective.base.breaker.is_on || q->rules || q->breaker != BREAKER_CLOSED;
    bool is_asked = op->kind == OP_TICK ||
                    span_equal(model_queue_name(op->queue), span_of(q->name, q->name_bytes));
    return may_turn && is_asked && control != CONTROL_BREAKER_COSTS &&
           control != CONTROL_RULES_FORGOTTEN;
}

/* A queue that the operation makes is left alone. */
void world_spoil_guards(struct world *w, const struct op *op, bool begins) {
    struct engine_state *st = &w->engine->st;
    static size_t count;
    size_t n = 0, most = begins ? sizeof saved / sizeof *saved : count;
    if (!is_spoilt(w->control, op->kind))
        return;
    for (uint32_t i = st->oldest_queue; i && n < most; i = queue_at(st, i)->newer) {
        struct queue *q = queue_at(st, i);
        if (q->dropping || !q->name)
            continue;
        if (begins) {
            save_queue(&saved[n++], q);
            if (!may_be_written(w->control, op, q))
                spoil_queue(w->control, q);
        } else {
            mend_queue(w->control, &saved[n++], q);
        }
    }
    count = n;
}

/* -- after an operation ------------------------------------------------------------------------------ */

/* A message that waits behind another of its key may go. */
void spoil_order(struct world *w) {
    struct engine_state *st = &w->engine->st;
    for (size_t i = 0; i < w->live.message_count; i++) {
        uint32_t slot = slot_find(st, w->live.messages[i].id);
        if (!slot || slot_set(slot_at(st, slot)) != SET_HELD)
            continue;
        slot_set_held(st, slot, false);
        return;
    }
}

/* The line whose turn it is goes behind all others. */
void spoil_turns(struct world *w) {
    struct engine_state *st = &w->engine->st;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        struct queue *q = queue_at(st, i);
        uint32_t first = q->first_turn;
        if (first == q->last_turn)
            continue;
        q->first_turn = st->lines[first].turn_behind;
        st->lines[q->first_turn].turn_before = 0;
        st->lines[q->last_turn].turn_behind = first;
        st->lines[first].turn_before = q->last_turn;
        st->lines[first].turn_behind = 0;
        q->last_turn = first;
    }
}

/* Who waits is not told. */
void spoil_waking(struct world *w) {
    while (engine_woken(w->engine))
        ;
}

/* What is open lets everything through. */
void spoil_breaker(struct world *w) {
    struct engine_state *st = &w->engine->st;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        if (queue_at(st, i)->breaker == BREAKER_OPEN)
            queue_at(st, i)->breaker = BREAKER_CLOSED;
}
