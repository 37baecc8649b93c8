#include "engine/redrive/sources/kept.h"

#include "engine/delivery/dead_letters/recall.h"
#include "engine/kept_copies.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/prefetch.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define RECALL_STEP_BYTES ((size_t)64 * 1024)

enum err kept_recall(struct engine *e, const struct slot *s, int64_t now, const struct act *act) {
    struct recall_plan plan;
    recall_plan(e, s, now, act_cut(act).actor, &plan);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, plan.bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, plan.bytes);
    recall_append(e, &plan);
    log_frame_end(e->log);
    return OK;
}

/* -- many recalls ------------------------------------------------------------------------------ */

static void advance(const struct engine *e, struct recall *r, const struct slot *s) {
    r->cursor = r->ids ? r->cursor + 1 : slot_arrival(&e->st, s);
}

static bool is_selected(const struct engine *e, const struct recall *r, const struct slot *s) {
    uint32_t number = slot_letter(&e->st, s)->job;
    const struct job *j = job_by_number(&e->st, number);
    /* A returned letter is in the broker's dead-letter queue, and may have been collected again. */
    return r->job ? number == r->job : r->ids || !j || !j->image.is_return;
}

/* Moves the cursor up to the next selected copy. NULL if there is none, if it is being prefetched, or when the budget is spent. */
static const struct slot *next_selected(struct engine *e, const struct queue *q, struct recall *r,
                                        struct time_budget *budget) {
    while (budget_take(budget, COST_VISIT)) {
        uint32_t i = r->ids == NULL            ? set_after(&e->st, q, SET_SENT, 0, r->cursor)
                     : r->cursor < r->id_count ? slot_find(&e->st, r->ids[r->cursor])
                                               : 0;
        r->is_done = r->ids ? r->cursor == r->id_count : i == 0;
        if (r->is_done)
            break;
        const struct slot *s = i ? slot_at(&e->st, i) : NULL;
        if (s && s->is_kept_copy && s->queue == q->place && is_selected(e, r, s))
            return r->is_dry_run ||
                           (budget_take(budget, message_read_cost(s)) && last_death_prefetch(e, s))
                       ? s
                       : NULL;
        advance(e, r, s);
    }
    return NULL;
}

enum err engine_recall_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                            struct recall *r) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    struct time_budget budget = engine_budget(e);
    const struct slot *s = next_selected(e, q, r, &budget);
    if (s && r->is_dry_run && !log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    for (; s && r->is_dry_run; s = next_selected(e, q, r, &budget)) {
        r->recalled++;
        advance(e, r, s);
    }
    if (s == NULL)
        return OK;

    const struct act who = act_cut(act);
    char result[64];
    struct audit_entry entry = entry_about(q, now, AUDIT_SOURCE, r->job, &who, "");
    struct recall_plan plan;
    recall_plan(e, s, now, who.actor, &plan);
    size_t room = MAX(plan.bytes, MIN(RECALL_STEP_BYTES, log_frame_bytes_max(e->log) / 4));
    size_t bytes = room + audit_bytes(&entry) + sizeof result;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    uint32_t count = 0;
    log_frame_begin(e->log, bytes);
    while (s && plan.bytes <= room) {
        room -= plan.bytes;
        advance(e, r, s);
        recall_append(e, &plan);
        count++;
        if ((s = next_selected(e, q, r, &budget)))
            recall_plan(e, s, now, who.actor, &plan);
    }
    snprintf(result, sizeof result, "sent letters recalled: %" PRIu32, count);
    entry.result = span_str(result);
    append_audit(e, &entry);
    log_frame_end(e->log);
    r->recalled += count;
    return OK;
}
