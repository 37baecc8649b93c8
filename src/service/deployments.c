#include "service/deployments.h"

#include "engine/letters.h"
#include "engine/queues.h"
#include "service/service.h"

#include <inttypes.h>
#include <string.h>

#define CHECK_MS 900  /* less than the interval at which an idle loop turns */
#define STALL_MS 2000 /* more than that interval */

/* The active workers of a job's destination. */
struct census {
    const struct job_view *job;
    struct span queue;
    int64_t now;
    uint32_t active, unversioned, unversioned_http;
    uint64_t in_hand;
    struct span failed_version, other_version; /* one of each that is running, or empty */
};

static bool has_failed_on(const struct job_view *job, struct span version) {
    for (size_t i = 0; i < job->version_count; i++)
        if (span_equal(job->versions[i].name, version))
            return true;
    return false;
}

static bool count_worker(void *ctx, const struct worker *w) {
    struct census *c = ctx;
    const enum worker_state state = worker_state(w, c->now);
    const bool is_active = state == WORKER_WORKING || state == WORKER_WAITING ||
                           c->now - w->heard_at <= c->job->quiet_ms;
    if (!is_active || !span_equal(w->who.queue, c->queue))
        return true;
    c->active++;
    c->in_hand += w->in_hand;
    c->unversioned_http += w->who.version.n == 0 && strcmp(w->who.protocol, "http") == 0;
    if (w->who.version.n == 0)
        c->unversioned++;
    else if (has_failed_on(c->job, w->who.version))
        c->failed_version = w->who.version;
    else
        c->other_version = w->who.version;
    return true;
}

static struct census take_census(const struct service *s, const struct job_view *job, int64_t now) {
    struct census c = {.job = job, .queue = job->to.n > 0 ? job->to : job->queue, .now = now};
    uint32_t after = 0;
    do
        after = workers_walk(&s->workers, after, count_worker, &c);
    while (after != 0);
    /* Unnamed workers on one host share an entry, which has only the version of the latest claim. */
    for (size_t i = 0; i < job->version_count; i++)
        if (job->versions[i].is_claiming)
            c.failed_version = job->versions[i].name;
    return c;
}

/* Leases survive a restart, but the knowledge of who holds them does not. In a queue of batches, a message also counts as
 * processing while its success is provisional. */
static bool has_unknown_holders(struct engine *e, const struct census *c) {
    struct queue_view q;
    return c->job->state == JOB_WAITING && engine_queue_brief(e, c->queue, &q) == OK &&
           q.policy->order != ORDER_BATCH && q.count[STATE_PROCESSING] > c->in_hand;
}

static void add_version(const char *before, struct span version, struct buf *out) {
    buf_add_str(out, before);
    buf_add_span(out, version);
}

/* A short stall of the server can hide a worker only from a job with a short quiet period. */
static int64_t observed_since(const struct deployments *d, const struct job_view *job) {
    return job->quiet_ms < LIMIT_WORKER_SEEN_MS ? d->stalled_at : d->observed_since;
}

/* Appends the reason for the result. */
static enum deployment judge_deployment(const struct deployments *d, struct engine *e,
                                        const struct census *c, struct buf *detail) {
    if (c->failed_version.n > 0) {
        add_version("a worker still runs version ", c->failed_version, detail);
    } else if (c->job->lacks_versions) {
        buf_add_str(detail, "worker versions are unknown");
        return DEPLOYMENT_UNKNOWN;
    } else if (c->unversioned > 0) {
        buf_add_str(detail, "an active worker does not report its version");
        /* Every HTTP worker can report one, so it is probably yet to be replaced. */
        if (c->unversioned_http == 0)
            return DEPLOYMENT_UNKNOWN;
    } else if (c->active == 0) {
        buf_add_str(detail, "the queue has no active worker");
    } else if (c->now - observed_since(d, c->job) <= c->job->quiet_ms) {
        buf_add_str(detail, "the server has just become available, and workers have ");
        buf_add_str(detail,
                    c->job->quiet_ms == LIMIT_WORKER_SEEN_MS ? "a minute" : "the quiet period");
        buf_add_str(detail, " to reconnect");
    } else if (has_unknown_holders(e, c)) {
        buf_add_str(detail, "a worker of an unknown version still holds messages");
    } else {
        buf_printf(detail, "%" PRIu32 " active worker%s", c->active, c->active == 1 ? "" : "s");
        add_version(", version ", c->other_version, detail);
        return DEPLOYMENT_DONE;
    }
    return DEPLOYMENT_PENDING;
}

void deployments_turn(struct deployments *d, struct service *s, int64_t now) {
    if (s->is_time_reset) {
        workers_correct_times(&s->workers, now);
        *d = (struct deployments){0}; /* the workers are observed again, as after a start */
    }
    if (now <= 0 || (now < d->check_at && !s->test_clock))
        return;
    if (d->stalled_at == 0 || (!s->test_clock && now - d->check_at > STALL_MS))
        d->stalled_at = now;
    /* After a freeze, all workers seem to be gone, as after a start. */
    if (d->observed_since == 0 || (!s->test_clock && now - d->check_at > LIMIT_WORKER_SEEN_MS / 2))
        d->observed_since = now;
    d->check_at = now + CHECK_MS;
    struct job_view job;
    for (uint32_t after = 0; engine_deployment_next(s->engine, now, after, &job);) {
        after = job.number;
        const struct census census = take_census(s, &job, now);
        struct buf detail = {.max = SIZE_MAX};
        const enum deployment result = judge_deployment(d, s->engine, &census, &detail);
        engine_deployment_report(s->engine, now, after, result, buf_span(&detail));
        buf_release(&detail);
    }
}
