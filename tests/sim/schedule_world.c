/* Adds a schedule to the jumps, crashes and compactions of clock_world.c, and checks the rules of schedule_ledger.h. */
#include "sim/schedule_world.h"

#include "base/time_zone.h"
#include "engine/schedules.h"
#include "engine/store/schedule_records.h"
#include "sim/clock_world.h"
#include "sim/schedule_ledger.h"

#define PERIOD_MINUTES 15
#define STEPS_PER_CHECK 16 /* so that a crash can come between a jump and its first tick */

static void declare(struct world *w) {
    if (schedule_ledger_declare(w->engine, w->now, PERIOD_MINUTES) != OK)
        world_fail(w, "the schedule was refused");
    world_commit_safely(w);
}

/* Writes a wrong cursor, as a faulty scheduler would. */
static void apply_control(struct world *w) {
    struct queue *q = queue_by_name(&w->engine->st, span_str(SCHEDULED_QUEUE));
    struct record_schedule r = q->schedules->image;
    if (w->control == CONTROL_POSITION_LOST) {
        r.cursor.span_count = 1;
        r.cursor.position = r.cursor.spans[0].last = r.cursor.spans[0].first;
    } else if (w->control == CONTROL_POSITION_AHEAD) {
        r.cursor.position = r.cursor.spans[r.cursor.span_count - 1].last += PERIOD_MINUTES * 60000;
    } else if (w->control == CONTROL_MISSED_UNCOUNTED) {
        r.cursor.missed = 0;
    } else {
        return;
    }
    if (emit_schedule(w->engine, &r) == OK)
        q->schedules_due_at = INT64_MIN;
    queue_plan_upkeep(&w->engine->st, q);
}

static void check(struct world *w) {
    apply_control(w);
    clock_world_run_timers(w);
    const char *broken = schedule_ledger_check(w->engine, w->now, PERIOD_MINUTES);
    if (broken != NULL)
        world_fail(w, "%s", broken);
}

static void begin(struct world *w) {
    world_of_clock.begin(w);
    engine_set_time_zones(w->engine, time_zone_load);
    declare(w);
}

static void survive(struct world *w, uint64_t end) {
    engine_set_time_zones(w->engine, time_zone_load);
    world_of_clock.survive(w, end);
}

static void step(struct world *w) {
    world_of_clock.step(w);
    if (rng_below(&w->rng, STEPS_PER_CHECK) != 0)
        return;
    declare(w);
    check(w);
}

static void settle_all(struct world *w) {
    world_of_clock.settle_all(w);
    check(w);
}

static void release(struct world *w) {
    world_of_clock.release(w);
}

const struct world_kind world_of_schedules = {
    .name = "schedules",
    .begin = begin,
    .release = release,
    .survive = survive,
    .step = step,
    .settle_all = settle_all,
};
