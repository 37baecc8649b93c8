/* Makes waiting messages due before their time. A rate only spreads their new times, so it needs no job and survives a restart. */
#include "engine/delivery/length.h"
#include "engine/inspect/search/match.h"
#include "engine/messages.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/find.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"

#include <sys/param.h>

enum { STEP_MESSAGES = 500 };

enum err engine_hurry(struct engine *e, int64_t now, struct span queue, uint64_t id,
                      const struct act *act) {
    uint32_t i;
    enum err err = find_message_in(e, queue, id, STATE_PENDING, &i);
    if (err != OK)
        return err;
    const struct slot *s = slot_at(&e->st, i);
    if (is_unrouted(s, slot_extra(&e->st, s)))
        return ERR_WRONG_STATE; /* it died, and waits for a route: it is no worker's */
    if (!s->aside)
        return OK; /* its time has come already */
    const struct act who = act_cut(act);
    const struct audit_entry entry =
        entry_about(queue_at(&e->st, s->queue), now, AUDIT_HURRY, id, &who, "due now");
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    r.image.next_at = now; /* not 0: it has waited, and no length limit may take it */
    r.image.is_retry = r.image.is_deferred = false;
    err = emit_state_audited(e, LOG_USE_OPTIONAL, &r, &entry);
    if (err == OK)
        (void)relieve(e, now);
    return err;
}

/* The slots of the next messages that match. */
static uint32_t select_step(struct engine *e, const struct queue *q, struct hurry *h, uint32_t max,
                            uint32_t *ret_slots) {
    struct time_budget budget = {0}; /* without a clock, because each step has an audit entry */
    struct walk w = {.query.filter = h->filter, .budget = &budget};
    uint32_t n = 0;
    while (n < max && budget_take(&budget, COST_VISIT)) {
        const uint32_t i = set_after(&e->st, q, SET_WAITING, 0, h->after);
        const struct slot *s = i ? slot_at(&e->st, i) : NULL;
        h->is_done = !s || slot_arrival(&e->st, s) > h->fence || h->count + n == h->count_max;
        if (h->is_done)
            break;
        const struct extra *x = slot_extra(&e->st, s);
        const enum match match =
            x->is_deferred || is_unrouted(s, x) ? MATCH_NO : waiting_match(e, &w, s);
        if (match == MATCH_UNCACHED)
            break;
        if (match == MATCH_YES)
            ret_slots[n++] = i;
        h->after = slot_arrival(&e->st, s);
    }
    h->unjudged += w.unjudged;
    return n;
}

int64_t hurry_offset_ms(const struct hurry *h, uint64_t index) {
    return h->rate_milli != 0 ? (int64_t)(index * 1000000 / h->rate_milli) : 0;
}

enum err engine_hurry_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                           struct hurry *h) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    h->fence = MIN(h->fence, e->st.next_id - 1);
    const struct act who = act_cut(act);
    struct audit_entry entry =
        entry_about(q, now, AUDIT_HURRY, 0, &who, h->rate_milli ? "due at a rate" : "due now");
    entry.scope = h->filter_text;
    uint32_t slots[STEP_MESSAGES];
    const uint32_t n =
        select_step(e, q, h, space_step_size(e, STEP_MESSAGES, STATE_RECORD_BYTES), slots);
    const size_t bytes = n * log_record_bytes(STATE_RECORD_BYTES, 0) + audit_bytes(&entry);
    if (n > 0 && !log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    if (n > 0 && !h->is_dry_run) {
        entry.count = n;
        log_frame_begin(e->log, bytes);
        for (uint32_t k = 0; k < n; k++) {
            struct record_state r = change_of(e, slot_at(&e->st, slots[k]), now, EVENT_NONE);
            const int64_t due_at = MAX(now, h->began_at + hurry_offset_ms(h, h->count + k));
            r.image.next_at = MIN(r.image.next_at, due_at);
            append_state(e, &r);
        }
        append_audit(e, &entry);
        log_frame_end(e->log);
        (void)relieve(e, now);
    }
    h->count += n;
    return OK;
}
