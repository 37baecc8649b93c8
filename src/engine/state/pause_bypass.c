#include "engine/state/pause_bypass.h"

#include "base/mem.h"
#include "engine/state/state.h"

bool job_bypasses_pause(const struct record_job *r) {
    return r->bypass_pause && (r->sample > 0 ? r->sent <= r->sent_before + r->sample
                                             : r->sent + r->counts.remaining <= LIMIT_SAMPLE);
}

void pause_bypass_track(struct engine_state *st, uint32_t job, uint64_t id) {
    struct job *j = job_of_record(st, job);
    bool has_image = j->image.kind != 0; /* compaction may have moved it after the message */
    if ((has_image && !j->image.bypass_pause) || j->sample_count == BYPASS_SAMPLE_MAX)
        return;
    for (unsigned i = 0; i < j->sample_count; i++)
        if (j->sample_ids[i] == id)
            return;
    j->sample_ids = mem_grow(j->sample_ids, (j->sample_count + 1) * sizeof id);
    j->sample_ids[j->sample_count++] = id;
}

uint32_t pause_bypass_next(const struct engine_state *st, const struct queue *q) {
    if (q->ready_in[LANE_BEHIND] == 0)
        return 0;
    for (uint32_t n = st->job_count, active = 0; n > 0 && active < st->jobs_active; n--) {
        const struct job *j = st->jobs[n - 1];
        if (job_has_ended(j))
            continue;
        active++;
        for (unsigned k = 0; k < j->sample_count && job_bypasses_pause(&j->image); k++) {
            uint32_t i = slot_find(st, j->sample_ids[k]);
            const struct slot *s = i ? slot_at(st, i) : NULL;
            if (s && s->queue == q->place && s->behind && slot_set(s) == SET_READY &&
                slot_letter(st, s)->job == j->number)
                return i;
        }
    }
    return 0;
}
