#include "api/dead_letters/redrive_access.h"

#include "api/access.h"
#include "engine/masking.h"
#include "engine/prefetch.h"
#include "model/source_record.h"

enum { STEP_MESSAGES = 100 };

static bool needs_check(const struct call *c) {
    return !call_permits(c, ACTION_CONSUME, WHOLE_SERVER);
}

static bool require_mask_kept(struct call *c, struct span from, struct span to) {
    if (engine_mask_is_kept(call_engine(c), from, to) || call_permits(c, ACTION_CONSUME, from))
        return true;
    reply_problem(&c->reply, 403, "forbidden", "queue %.*s would show values that queue %.*s masks",
                  (int)to.n, (const char *)to.p, (int)from.n, (const char *)from.p);
    return false;
}

struct destination {
    struct call *call;
    struct span queue;
};

static bool require_mask_of(void *ctx, struct span from) {
    const struct destination *to = ctx;
    return require_mask_kept(to->call, from, to->queue);
}

/* `to`, `topic` and `home` are as in struct job_new. A missing message is left for the operation to report. */
static bool require_destination(struct call *c, struct span queue, uint64_t id, struct span to,
                                struct span topic, bool home) {
    struct message_view m;
    if (engine_message_in_parts(call_engine(c), queue, id, &m, NULL) != OK)
        return true;
    struct source_origin origin;
    if (to.n == 0 && source_origin_unpack(m.provenance, &origin) && origin.is_outbox_row)
        to = topic;
    uint8_t name[LIMIT_QUEUE_NAME];
    if (to.n == 0)
        to = engine_default_destination(call_engine(c), queue, id, home, name);
    const bool stays = m.origin.n == 0 && span_equal(to, m.queue); /* and keeps all its masks */
    return call_require(c, ACTION_ROUTE_TO, to) &&
           (stays || mask_kept_queues_each(call_engine(c), &m, require_mask_of,
                                           &(struct destination){c, to}));
}

bool call_require_resend(struct call *c, struct span topic) {
    return !needs_check(c) ||
           require_destination(c, c->queue, c->id, (struct span){0}, topic, false);
}

/* Ignores the job's filter, which may match other letters by the time that the job selects. */
bool call_require_job(struct call *c, struct job_new *job) {
    struct redrive_check *check = c->redrive_check;
    if (!call_require(c, ACTION_OPERATE, job->queue) ||
        !call_require_if_named(c, ACTION_ROUTE_TO, job->to))
        return false;
    if (job->kind != JOB_REDRIVE || !needs_check(c))
        return true;
    if (job->to.n > 0 && !require_mask_kept(c, job->queue, job->to))
        return false;
    if (!check->has_begun)
        *check = (struct redrive_check){.has_begun = true,
                                        .letters = {.state = STATE_DEAD,
                                                    .with_moved = true,
                                                    .fence = engine_fence(call_engine(c))}};
    uint64_t ids[STEP_MESSAGES];
    size_t count = 0;
    check->letters.limit = STEP_MESSAGES;
    struct list rest = check->letters;
    bool is_last =
        engine_list_some(call_engine(c), job->queue, &rest, ids, &count) && count < STEP_MESSAGES;
    c->comes_again = !engine_prefetch(call_engine(c), ids, count, PREFETCH_VIEW);
    if (c->comes_again)
        return false;
    check->letters = rest;
    for (size_t i = 0; i < count; i++)
        if (!require_destination(c, job->queue, ids[i], job->to, job->topic, job->home))
            return false;
    if (!job->has_fence || job->fence > check->letters.fence)
        job->fence = check->letters.fence;
    job->has_fence = true;
    c->comes_again = !is_last;
    return is_last;
}
