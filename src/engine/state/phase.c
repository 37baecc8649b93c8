#include "engine/state/phase.h"

#include "engine/state/state.h"

enum message_phase image_phase(const struct message_image *m) {
    const struct letter_image *l = &m->letter;
    if (m->state == STATE_SUCCEEDED)
        return l->is_outbound ? PHASE_KEPT : PHASE_SUCCEEDED;
    if (m->state == STATE_DEAD)
        return PHASE_DEAD;
    if (m->state == STATE_DISCARDED)
        return PHASE_DISCARDED;
    if (m->state == STATE_PROCESSING && l->is_outbound)
        return m->next_at ? PHASE_OBSERVED : PHASE_UNSENT;
    if (l->dead_seq)
        return PHASE_IN_DLQ;
    if (m->state == STATE_PENDING && m->is_unroutable && m->reason != REASON_NONE)
        return PHASE_UNROUTED;
    return l->job_part == JOB_PART_OPEN || l->redrive_count > 0 ? PHASE_RESENT : PHASE_LIVE;
}

enum message_phase slot_phase(const struct engine_state *st, const struct slot *s) {
    if (slot_is_succeeded(s)) /* the usual removal, which needs no image */
        return PHASE_SUCCEEDED;
    const struct message_image image = slot_image(st, s);
    return image_phase(&image);
}
