#include "engine/inspect/parking_lot.h"

#include "engine/health.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/read.h"
#include "model/metadata/parked.h"

static bool job_took_from(const struct job *job, const struct queue *q) {
    const uint64_t *numbers = (const void *)job->sending.taken_from.p;
    for (size_t i = 0; i < job->sending.taken_from.n / sizeof *numbers; i++)
        if (numbers[i] == q->number)
            return true;
    return false;
}

static void mark(struct queue *q, struct job *job) {
    q->has_departed_letters = true;
    if (job == NULL || job_took_from(job, q))
        return;
    job->sending.taken_from.max = SIZE_MAX;
    buf_add(&job->sending.taken_from, &q->number, sizeof q->number);
}

void parking_lot_note_departure(struct engine *e, const struct slot *s, struct job *job) {
    mark(queue_at(&e->st, s->queue), job);
}

/* A cause group outlasts its letters, so it shows where the job's letters were stored. */
static void restore_job(struct engine *e, struct job *job) {
    struct queue *named = queue_by_number(&e->st, job->image.queue);
    if (named != NULL && job->image.to != 0)
        mark(named, job);
    for (const struct group *g = NULL;
         (g = group_next_of_source(&e->st, job->image.queue_name, g));) {
        if (g->position != 0)
            mark(queue_at(&e->st, g->queue), job);
    }
    for (const struct group *g = NULL; named != NULL && (g = group_next_in(&e->st, named, g));) {
        if (g->position != 0 && g->queue == named->place &&
            (g->image.source.n > 0 || job->image.home))
            mark(named, job);
    }
}

void parking_lots_restore(struct engine *e) {
    for (uint32_t i = 0; i < e->st.job_count; i++) {
        struct job *job = e->st.jobs[i];
        if (job->image.counts.open > 0 && job->image.queue != 0 && !job->image.is_outbound)
            restore_job(e, job);
    }
}

bool parking_lot_is_possible(const struct queue *q) {
    return q->has_resent_letters ||
           (q->has_departed_letters && q->effective.role != QUEUE_ROLE_WORK);
}

/* The job's own letters prove that consumers park their failures there, whatever the queue's role is. */
static bool is_proven(const struct queue *q, const struct job *job) {
    return q->has_resent_letters && job != NULL && job->sending.has_parked_letters;
}

bool parking_lot_takes_copy(const struct engine *e, const struct queue *q, const struct queue *home,
                            const struct job *job) {
    if (q->effective.role == QUEUE_ROLE_WORK)
        return is_proven(q, job);
    if (q->has_resent_letters)
        return true;
    /* For the letters of other jobs, a queue with consumers may be the next stage of a pipeline. */
    return q->has_departed_letters && q != home &&
           ((job != NULL && job_took_from(job, q)) || !queue_role_of(&e->st, q).has_workers);
}

void parking_lot_note_copy(const struct queue *q, struct job *job) {
    if (job != NULL && job_took_from(job, q) && q->effective.role == QUEUE_ROLE_UNKNOWN &&
        !queue_is_declared_dlq(q) && !is_proven(q, job))
        job->sending.returned_to = q->number;
}

bool engine_seems_parking_lot(struct engine *e, struct span queue) {
    const struct queue *q = queue_in_use(&e->st, queue);
    const uint32_t first = q != NULL ? set_first(&e->st, q, SET_READY) : 0;
    if (first == 0 || q->effective.role != QUEUE_ROLE_UNKNOWN || queue_is_declared_dlq(q) ||
        q->claimed_at != 0 || queue_role_of(&e->st, q).has_workers)
        return false;
    struct buf storage = {.max = SIZE_MAX};
    struct record_message m;
    read_message_but(e, slot_at(&e->st, first), 0, &storage, &m);
    const bool is_likely = seems_parking_lot(queue, m.headers, m.envelope);
    buf_release(&storage);
    return is_likely;
}
