#include "api/queues/dry_run.h"

#include "api/kept.h"
#include "api/view.h"
#include "api/work.h"
#include "base/mem.h"
#include "engine/retention.h"

#include <stdlib.h>

struct dry_run {
    struct work work; /* first */
    const char *action;
    struct kept queue;
    struct retention_count discards;
};

static bool step(struct work *work) {
    struct dry_run *d = (struct dry_run *)work;
    if (!engine_retention_count(work->api->service->engine, kept(&d->queue), &d->discards))
        return false;
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    json_begin(&w, '{');
    view_flag(&w, "dry_run", true);
    view_str(&w, "action", d->action);
    if (d->discards.count > 0)
        view_number(&w, "discards", d->discards.count);
    json_end(&w, '}');
    return true;
}

static void release(struct work *work) {
    free(work);
}

void dry_run_reply(struct call *c, const struct queue_plan *plan, int64_t keep_dead_ms,
                   bool expires_moved) {
    static const char *const actions[] = {
        [QUEUE_UNCHANGED] = "none", [QUEUE_CREATED] = "create", [QUEUE_CHANGED] = "change"};
    struct dry_run *d = mem_alloc(sizeof *d);
    d->work.step = step;
    d->work.release = release;
    d->action = actions[plan->change];
    keep(&d->queue, c->queue);
    d->discards.died_until = keep_dead_ms ? c->now - keep_dead_ms : INT64_MIN;
    d->discards.start = plan->retention_start;
    d->discards.with_moved = expires_moved;
    work_begin(c, &d->work);
}
