#include "api/queues/dry_run.h"

#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"
#include "base/mem.h"
#include "engine/retention.h"

#include <stdlib.h>

struct dry_run {
    struct work work; /* first */
    const char *action;
    struct kept queue;
    struct retention_count discards;
    bool lists_removals;
    struct policy_removals removals;
};

void dry_run_put_removals(struct json_writer *w, struct span queue,
                          const struct policy_removals *removals) {
    static const char *const kinds[REMOVAL_KIND_COUNT] = {
        [REMOVAL_DEAD] = "dead", [REMOVAL_OVERFLOW] = "overflow", [REMOVAL_SUCCEEDED] = "succeeded",
        [REMOVAL_SENT] = "sent", [REMOVAL_EXPIRED] = "expired",   [REMOVAL_IDLE] = "idle"};
    for (size_t kind = 0; kind < REMOVAL_KIND_COUNT; kind++) {
        const struct removal_count *n = &removals->of[kind];
        if (n->at_once + n->within_day == 0)
            continue;
        json_begin(w, '{');
        json_name(w, "queue");
        json_put_string(w, queue);
        view_str(w, "kind", kinds[kind]);
        view_number(w, "at_once", n->at_once);
        view_number(w, "within_day", n->within_day);
        view_flag(w, "lower_bound", n->is_lower_bound);
        view_flag(w, "restorable", n->is_restorable);
        json_end(w, '}');
    }
}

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
    if (d->lists_removals) {
        struct removal_count *dead = &d->removals.of[REMOVAL_DEAD];
        if (dead->is_lower_bound)
            dead->at_once = d->discards.count;
        json_name(&w, "removals");
        json_begin(&w, '[');
        dry_run_put_removals(&w, kept(&d->queue), &d->removals);
        json_end(&w, ']');
    }
    json_end(&w, '}');
    return true;
}

static void release(struct work *work) {
    free(work);
}

void dry_run_reply(struct call *c, const struct queue_plan *plan, int64_t keep_dead_ms,
                   bool expires_moved, bool lists_removals) {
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
    d->lists_removals = lists_removals;
    d->removals = plan->removals;
    work_begin(c, &d->work);
}
