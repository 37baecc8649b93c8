/* Turns the messages that were parked before their queue became an error queue into dead letters, and applies its mapping to
 * the letters that it has. */
#include "engine/inspect/message_views.h"
#include "engine/publish.h"
#include "engine/publish/error_queue.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/letter_source.h"
#include "engine/store/prefetch.h"
#include "engine/store/transition.h"

enum { EXAMINED_MAX = 250, STEP_CONTENT_BYTES = 4 << 20 };

/* A letter that a queue has moved here knows its origin, and a job's letters must stay as its plan showed them. */
static bool may_change_owner(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    if (!queue_error_mapping(queue_at(&e->st, s->queue)) || failure_is_shared(&e->st, s))
        return false;
    if (l->job_part == JOB_PART_REMAINING || l->job_part == JOB_PART_OPEN)
        return false;
    const bool was_parked =
        slot_extra(&e->st, s)->reason == REASON_REJECTED && l->deliveries_before == 0;
    return was_parked || slot_source(&e->st, s).n == 0;
}

static bool is_adoptable(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    if (slot_is_letter(s, l))
        return may_change_owner(e, s);
    const enum message_phase phase = slot_phase(&e->st, s);
    return phase == PHASE_LIVE || (phase == PHASE_RESENT && l->job_part != JOB_PART_OPEN);
}

struct step {
    uint64_t ids[EXAMINED_MAX];
    struct adoption_plan plans[EXAMINED_MAX];
    size_t count, frame_bytes;
    uint64_t next; /* as in struct adoption */
    bool is_uncached;
};

static void choose_messages(struct engine *e, int64_t now, const struct publisher *publisher,
                            const struct queue *q, uint64_t after, struct step *step) {
    const size_t found = list_waiting(e, q, after, step->ids, EXAMINED_MAX);
    size_t examined = 0, content_bytes = 0;
    for (; examined < found && content_bytes < STEP_CONTENT_BYTES; examined++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, step->ids[examined]));
        struct adoption_plan plan = {0};
        if (is_adoptable(e, s)) {
            step->is_uncached |= !message_prefetch(e, s, PREFETCH_ALL);
            content_bytes += slot_content_bytes(s);
            if (!step->is_uncached)
                plan = error_queue_plan_adoption(e, now, publisher, s);
        }
        if (plan.bytes > 0) {
            if (step->count > 0 && step->frame_bytes + plan.bytes > log_frame_bytes_max(e->log))
                break;
            step->plans[step->count] = plan;
            step->ids[step->count++] = s->id;
            step->frame_bytes += plan.bytes;
        }
        step->next = slot_arrival(&e->st, s);
    }
    if (examined == found && found < EXAMINED_MAX)
        step->next = 0;
}

enum err engine_adopt(struct engine *e, int64_t now, struct span queue, uint64_t after,
                      const struct publisher *publisher, const struct act *act,
                      struct adoption *ret) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    if (!q->effective.is_error_queue)
        return ERR_WRONG_STATE;
    const struct act who = act_cut(act);
    struct audit_entry entry =
        entry_about(q, now, AUDIT_QUEUE_CHANGED, 0, &who, "adopted messages as dead letters");
    struct step step = {.frame_bytes = audit_bytes(&entry)};
    choose_messages(e, now, publisher, q, after, &step);
    if (step.is_uncached)
        return ERR_UNCACHED;
    uint64_t without_origin = 0;
    if (step.count > 0) {
        if (!log_has_room(e->log, LOG_USE_OPTIONAL, step.frame_bytes))
            return ERR_DISK_FULL;
        entry.count = step.count;
        log_frame_begin(e->log, step.frame_bytes);
        append_audit(e, &entry);
        for (size_t i = 0; i < step.count; i++)
            without_origin += !error_queue_adopt(
                e, now, publisher, slot_at(&e->st, slot_find(&e->st, step.ids[i])), step.plans[i]);
        log_frame_end(e->log);
    }
    *ret =
        (struct adoption){.count = step.count, .without_origin = without_origin, .next = step.next};
    return OK;
}
