#include "engine/redrive/jobs/job_audit.h"

enum { RELATED_BYTES_MAX = 4096 };

static void relate(struct job *j, struct span queue) {
    if (span_equal(queue, j->image.queue_name) || j->related.n + queue.n >= RELATED_BYTES_MAX)
        return;
    for (struct span rest = buf_span(&j->related), name; audit_related_next(&rest, &name);)
        if (span_equal(name, queue))
            return;
    buf_add_byte(&j->related, (uint8_t)queue.n);
    buf_add_span(&j->related, queue);
}

void job_relate_queues(const struct engine *e, struct job *j, const struct slot *s) {
    struct span source = slot_source(&e->st, s);
    if (source.n == 0)
        return;
    const struct queue *storage = queue_at(&e->st, s->queue);
    relate(j, source);
    relate(j, span_of(storage->name, storage->name_bytes));
}
