/* Jobs that take back messages that wait, as the model has them. They look at what is there in order of
 * arrival, and take it as they go: most of it when they are made, the rest in ticks. */
#include "sim/model_int.h"

static bool is_meant(const struct model *m, const struct model_job *j,
                     const struct model_message *x) {
    return x->id <= j->fence && x->queue == j->queue && m->queues[x->queue].exists &&
           m->queues[x->queue].serial == j->queue_serial &&
           !model_was_sent_since(x, j->ages_from) &&
           model_matches_waiting(m, &j->filter, j->ages_from, x);
}

static void take(struct run *r, struct model_job *j, struct model_message *x) {
    uint32_t job = job_of(r->m, x) ? x->job : j->number; /* another one had it */
    j->counts.selected++;
    j->counts.discarded++;
    take_back(
        r, x,
        (struct model_line){
            .event = EVENT_DISCARDED, .job = j->number, .why = j->why, .reason = j->who.reason});
    x->job = job;
}

static struct job_view view_of(struct run *r, const struct model_job *j) {
    struct job_view v = {0};
    if (r->look && !job_view_of(r->look, r->op->now, j->number, &v))
        object(r, "there is no job %u", j->number);
    return v;
}

/* What never failed goes in one frame with its like, each other message in one of its own. */
void job_cancel(struct run *r, struct model_job *j) {
    struct model *m = r->m;
    struct job_view v = view_of(r, j);
    uint64_t n = remember(r, v.counts.selected);
    bool is_last = remember(r, !v.is_selecting), is_in_frame = false;
    for (size_t i = 0; i < m->message_count && (n > 0 || is_last); i++) {
        struct model_message *x = &m->messages[i];
        if (!is_meant(m, j, x))
            continue;
        if (n == 0) {
            object(r, "job %u did not take back message %llu", j->number,
                   (unsigned long long)x->id);
            return;
        }
        bool is_alone = x->has_error || model_owner_of(x) != x->queue;
        if ((is_alone || !is_in_frame) && !next_frame(r))
            return;
        is_in_frame = !is_alone;
        take(r, j, x);
        n--;
    }
    if (n > 0)
        object(r, "job %u took back messages that do not match", j->number);
    if (is_last && next_frame(r))
        j->selecting = false;
}

static bool was_taken_back(struct run *r, const struct model_message *x) {
    enum state state;
    return remember(
        r, r->look &&
               engine_message_state(r->look, model_queue_name(x->queue), x->id, &state) == OK &&
               state == STATE_DISCARDED);
}

void cancels_go_on(struct run *r) {
    struct model *m = r->m;
    for (size_t i = 0; i < m->job_count; i++) {
        struct model_job *j = &m->jobs[i];
        if (j->kind != JOB_CANCEL || !j->acts || !j->selecting)
            continue;
        for (size_t k = 0; k < m->message_count; k++)
            if (is_meant(m, j, &m->messages[k]) && was_taken_back(r, &m->messages[k]))
                take(r, j, &m->messages[k]);
    }
}

/* Only what came back while it went over the queue, or entered it in its first millisecond, may still be there. */
void cancels_end_tick(struct run *r) {
    struct model *m = r->m;
    for (size_t i = 0; i < m->job_count; i++) {
        struct model_job *j = &m->jobs[i];
        if (j->kind != JOB_CANCEL || !j->acts || !j->selecting)
            continue;
        j->selecting = remember(r, view_of(r, j).is_selecting);
        for (size_t k = 0; k < m->message_count && !j->selecting; k++)
            if (is_meant(m, j, &m->messages[k]) && m->messages[k].updated_at < r->op->now &&
                m->messages[k].sent_at != j->ages_from)
                object(r, "job %u did not take back message %llu", j->number,
                       (unsigned long long)m->messages[k].id);
    }
}
