/* Lists the letters that a broker has confirmed, and shows them as dead letters for an export. Changes nothing. */
#include "engine/delivery/dead_letters/recall.h"
#include "engine/kept_copies.h"
#include "engine/store/context.h"

static bool is_sent(const struct engine *e, const struct slot *s) {
    return s->is_kept_copy || (slot_set(s) == SET_PROCESSING && slot_extra(&e->st, s)->is_outbound);
}

static const struct slot *next_in(const struct engine *e, const struct queue *q, enum set set,
                                  uint64_t after) {
    uint32_t i = q ? set_after(&e->st, q, set, 0, after) : 0;
    return i ? slot_at(&e->st, i) : NULL;
}

size_t engine_sent_some(const struct engine *e, struct span queue, struct sent_walk *w,
                        uint64_t *ret_ids, size_t count_max) {
    const struct queue *q = queue_in_use(&e->st, queue);
    size_t count = 0;
    for (uint32_t looks = 0; looks < LIMIT_LIST_LOOKS; looks++) {
        const struct slot *s = next_in(e, q, SET_SENT, w->cursor);
        const struct slot *observed = next_in(e, q, SET_PROCESSING, w->cursor);
        if (s == NULL || (observed && slot_arrival(&e->st, observed) < slot_arrival(&e->st, s)))
            s = observed;
        w->is_done = s == NULL;
        if (s == NULL || count == count_max)
            break;
        w->cursor = slot_arrival(&e->st, s);
        if (is_sent(e, s))
            ret_ids[count++] = s->id;
    }
    return count;
}

bool engine_sent_view_as_dead(struct engine *e, struct message_view *m) {
    uint32_t i = slot_find(&e->st, m->id);
    if (!i || !is_sent(e, slot_at(&e->st, i)))
        return false;
    const struct last_death d = last_death_of(e, slot_at(&e->st, i));
    m->state = STATE_DEAD;
    m->is_letter = true;
    m->is_outbound = false;
    m->lease_expires_at = m->kept_until = 0;
    m->job_part = JOB_PART_NONE;
    m->reason = m->death.reason = d.reason;
    m->died_at = m->death.at = d.at;
    m->has_error = d.failure.event != EVENT_NONE;
    m->failed_at = d.failure.at;
    m->error_class = d.failure.error_class;
    m->error = d.failure.error;
    m->detail = d.failure.detail;
    m->fingerprint = d.failure.fingerprint;
    m->worker = d.failure.worker;
    m->worker_version = d.failure.worker_version;
    return true;
}
