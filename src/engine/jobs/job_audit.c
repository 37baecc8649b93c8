#include "engine/jobs/job_audit.h"

static void audit_queue(struct engine *e, struct job *j, int64_t now, const struct queue *q) {
    if (!q || q->number == j->image.queue)
        return;
    for (size_t at = 0; at < j->audited.n; at += sizeof q->number)
        if (memcmp(j->audited.p + at, &q->number, sizeof q->number) == 0)
            return;
    const struct record_job r = job_image(j);
    const struct act act = {.actor = r.actor, .reason = r.reason};
    buf_clear(&e->result);
    buf_printf(&e->result, "the %s includes dead letters of this queue", job_kind_name(r.kind));
    struct audit_entry entry = job_entry(&r, now, AUDIT_JOB_CHANGED, &act);
    entry.queue = span_of(q->name, q->name_bytes);
    entry.count = 0;
    entry.result = buf_span(&e->result);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, audit_bytes(&entry)))
        return;
    log_frame_begin(e->log, audit_bytes(&entry));
    append_audit(e, &entry);
    log_frame_end(e->log);
    buf_add(&j->audited, &q->number, sizeof q->number);
}

void job_audit_other_queues(struct engine *e, struct job *j, int64_t now, const uint64_t *ids,
                            size_t count) {
    for (size_t i = 0; i < count; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, ids[i]));
        struct span source = slot_source(&e->st, s);
        if (source.n > 0) {
            audit_queue(e, j, now, queue_by_name(&e->st, source));
            audit_queue(e, j, now, queue_at(&e->st, s->queue));
        }
    }
}
