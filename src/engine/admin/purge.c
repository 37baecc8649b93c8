/* Purging a queue, in bounded steps. Each step that discards messages is recorded in the audit log. */
#include "engine/state/retention_hold.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/transition.h"
#include "engine/topology.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

/* The slots that one step removes. They are selected first, because removing a message releases the next of its key. */
struct step {
    struct time_budget budget; /* without a clock, because each step has an audit entry */
    uint32_t slots[RECORD_GONE_IDS];
    uint32_t count;
};

static void select_set(const struct engine_state *st, const struct queue *q, enum set set,
                       uint64_t fence, struct step *step) {
    for (uint32_t i = set_first(st, q, set); i && step->count < RECORD_GONE_IDS;) {
        const struct slot *s = slot_at(st, i);
        if (slot_arrival(st, s) <= fence) {
            step->slots[step->count++] = i;
            i = set_after(st, q, set, slot_line(s), slot_arrival(st, s));
        } else { /* only the ready set has further lines, which may hold older messages */
            i = set == SET_READY ? set_after(st, q, set, slot_line(s) + 1, 0) : 0;
        }
    }
}

static uint32_t next_dead(const struct engine_state *st, const struct queue *q, uint64_t after) {
    uint32_t a = set_after(st, q, SET_DEAD, 0, after);
    uint32_t b = set_after(st, q, SET_DEAD_ASIDE, 0, after);
    if (!a || !b)
        return a ? a : b;
    return slot_arrival(st, slot_at(st, a)) < slot_arrival(st, slot_at(st, b)) ? a : b;
}

/* Returns true when all dead letters have been examined. */
static bool select_expired(const struct engine_state *st, const struct queue *q, uint64_t *cursor,
                           struct step *step) {
    while (step->count < RECORD_GONE_IDS && budget_take(&step->budget, COST_VISIT)) {
        uint32_t i = next_dead(st, q, *cursor);
        if (!i || q->dead_by[REASON_EXPIRED] == 0)
            return true;
        *cursor = slot_arrival(st, slot_at(st, i));
        if (slot_extra(st, slot_at(st, i))->reason == REASON_EXPIRED)
            step->slots[step->count++] = i;
    }
    return false;
}

/* Withheld messages wait among the delayed ones, and a corrected clock would make them ready again. Returns true when all
 * have been examined. */
static bool select_withheld(const struct engine_state *st, const struct queue *q, int64_t now,
                            struct purge *p, struct step *step) {
    if (retention_held_before(st) == 0)
        return true;
    while (step->count < RECORD_GONE_IDS && budget_take(&step->budget, COST_VISIT)) {
        uint32_t i = set_after(st, q, SET_WAITING, 0, p->cursor);
        if (!i || slot_arrival(st, slot_at(st, i)) > p->fence)
            return true;
        const struct slot *s = slot_at(st, i);
        const struct extra *x = slot_extra(st, s);
        p->cursor = slot_arrival(st, s);
        if (x->expires_at && x->expires_at <= now && !x->is_deferred && !is_unrouted(s, x))
            step->slots[step->count++] = i;
    }
    return false;
}

static void emit_audit(struct engine *e, struct audit_entry entry, const struct step *step) {
    uint32_t letters = 0;
    for (uint32_t k = 0; k < step->count; k++) {
        const struct slot *s = slot_at(&e->st, step->slots[k]);
        letters += slot_is_letter(s, slot_letter(&e->st, s));
    }
    char result[48];
    snprintf(result, sizeof result, "purged; dead letters: %" PRIu32, letters);
    entry.count = step->count;
    entry.result = span_str(result);
    enum err err = emit_audit_entry(e, LOG_USE_REMOVE, &entry);
    assert(err == OK); /* the caller has checked the room */
}

enum err engine_queue_purge_some(struct engine *e, int64_t now, struct span queue,
                                 const struct act *act, struct purge *p) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_in_use(st, queue);
    p->is_over = !q;
    if (!q)
        return p->fence ? OK : ERR_NO_QUEUE;
    const struct act who = act_cut(act);
    const struct audit_entry entry = entry_about(q, now, AUDIT_DISCARD, 0, &who, "");
    if (!log_has_room(e->log, LOG_USE_REMOVE,
                      RECORD_GONE_META_MAX + LOG_STATE_ROOM + audit_bytes(&entry)))
        return ERR_DISK_FULL;
    if (!p->fence)
        p->fence = st->next_id - 1;

    struct step step = {0};
    if (p->scope == PURGE_ALL) {
        select_set(st, q, SET_HELD, p->fence, &step);
        select_set(st, q, SET_WAITING, p->fence, &step);
        select_set(st, q, SET_PROCESSING, p->fence, &step);
    }
    if (p->scope != PURGE_EXPIRED)
        select_set(st, q, SET_READY, p->fence, &step);
    bool is_scanned = p->scope == PURGE_READY
                          ? select_withheld(st, q, now, p, &step)
                          : p->keeps_expired || select_expired(st, q, &p->cursor, &step);
    uint32_t discarded = step.count;
    if (discarded > 0)
        emit_audit(e, entry, &step); /* first, so that a crash cannot leave a removal unaudited */
    if (p->scope == PURGE_ALL)
        select_set(st, q, SET_KEPT, p->fence, &step);
    struct removal removal = {.trigger = ON_CLEAR};
    for (uint32_t k = 0; k < step.count; k++)
        removal_add(e, &removal, slot_at(st, step.slots[k]));
    removal_finish(e, &removal);
    p->count += discarded;
    p->is_over = is_scanned && step.count < RECORD_GONE_IDS;
    return OK;
}
