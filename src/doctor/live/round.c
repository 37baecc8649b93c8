#include "doctor/live/round.h"

#include "doctor/live/queue.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "model/access.h"

enum { SHARERS_LOOKS = 500 }; /* queues looked at in a step for those that share a target */

/* -- which queues ---------------------------------------------------------------------------- */

static void add_patient(struct doctor_round *d, const struct queue_view *q) {
    struct patient *p = &d->patients[d->n++];
    *p = (struct patient){0};
    keep(&p->name, q->name);
    if (!q->effective->dead_topic.is_set)
        keep(&p->target, q->texts->target);
    keep(&p->owner, q->texts->owner);
    d->seeks_sharers |= p->target.n > 0 && p->owner.n > 0;
}

static bool collect(void *ctx, const struct queue_view *q) {
    struct doctor_round *d = ctx;
    if (!queue_patterns_match(d->permitted, q->name))
        return true;
    d->is_last = d->n < d->limit;
    if (d->is_last)
        add_patient(d, q);
    return d->is_last;
}

enum err round_select(struct doctor_round *d, struct span queue, struct span after) {
    d->is_last = true;
    if (queue.n == 0)
        return engine_queues(d->engine, after, collect, d);
    struct queue_view q;
    enum err e = engine_queue_brief(d->engine, queue, &q);
    if (e == OK)
        add_patient(d, &q);
    return e;
}

/* Notes a queue of another owner with the same target. */
static bool find_sharer(void *ctx, const struct queue_view *q) {
    struct doctor_round *d = ctx;
    keep(&d->sharer_seen, q->name);
    bool goes_on = --d->sharer_looks > 0;
    if (q->texts->target.n == 0 || q->texts->owner.n == 0 ||
        !queue_patterns_match(d->permitted, q->name))
        return goes_on;
    for (size_t i = 0; i < d->n; i++) {
        struct patient *p = &d->patients[i];
        if (p->sharer.n > 0 || p->owner.n == 0 || span_equal(kept(&p->owner), q->texts->owner) ||
            !span_equal(kept(&p->target), q->texts->target))
            continue;
        keep(&p->sharer, q->name);
        keep(&p->sharer_owner, q->texts->owner);
    }
    return goes_on;
}

void round_find_sharers(struct doctor_round *d) {
    d->sharer_looks = SHARERS_LOOKS;
    enum err e = engine_queues(d->engine, kept(&d->sharer_seen), find_sharer, d);
    if (e != OK) /* the one that it had come to is gone */
        d->sharer_seen.n = 0;
    else
        d->seeks_sharers = d->sharer_looks == 0;
}

/* -- redrives -------------------------------------------------------------------------------- */

static bool collect_redrive(void *ctx, const struct job_view *job) {
    struct doctor_round *d = ctx;
    if (job->state == JOB_CANCELLED || job->state == JOB_DONE)
        return true;
    struct redrive *r = &d->redrives[d->redrive_count++];
    *r = (struct redrive){.number = job->number};
    keep(&r->queue, job->queue);
    keep(&r->to, job->to.n > 0 ? job->to : job->queue);
    return d->redrive_count < LIMIT_JOBS_ACTIVE;
}

void round_find_redrives(struct doctor_round *d) {
    if (engine_stats(d->engine).jobs_active > 0)
        engine_jobs(d->engine, d->now, JOB_REDRIVE, 0, collect_redrive, d);
    for (size_t i = 0; i < d->redrive_count; i++) {
        struct redrive *r = &d->redrives[i];
        struct queue_view to;
        r->is_missing = engine_queue_brief(d->engine, kept(&r->to), &to) != OK;
        if (!r->is_missing && to.paused_at == 0)
            continue;
        for (size_t k = 0; k < d->n; k++) {
            struct patient *p = &d->patients[k];
            if (p->redrive == NULL && span_equal(kept(&p->name), kept(&r->queue)))
                p->redrive = r;
        }
    }
}

bool round_check_next_queue(struct doctor_round *d) {
    const uint64_t misses = engine_prefetch_misses(d->engine);
    const size_t key_bytes = d->key_bytes, sample_bytes = d->sample_bytes,
                 mask_bytes = d->mask_bytes;
    round_check_patient(d, &d->patients[d->checked]);
    if (engine_prefetch_misses(d->engine) == misses) {
        d->checked++;
        return true;
    }
    d->key_bytes = key_bytes;
    d->sample_bytes = sample_bytes;
    d->mask_bytes = mask_bytes;
    return false;
}
