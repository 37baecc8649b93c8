#include "engine/admin/schedules/scheduler.h"

#include "base/mem.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/length.h"
#include "engine/memory.h"
#include "engine/publish.h"
#include "engine/schedules.h"
#include "engine/store/append.h"
#include "engine/store/schedule_records.h"
#include "engine/transaction.h"
#include "model/policy/policy_extensions.h"

#include <stdlib.h>
#include <sys/param.h>

enum { REFUSAL_RETRY_MS = 1000, ZONE_RETRY_MS = 10 * 1000 };

void engine_set_time_zones(struct engine *e, const struct time_zone *(*find)(const char *name)) {
    e->find_time_zone = find;
}

const struct json *queue_schedules(const struct queue *q) {
    return policy_extension(q->extensions, "schedules");
}

struct calendar schedule_calendar(const struct engine *e, const struct schedule_definition *d) {
    return (struct calendar){
        d->cron, e->find_time_zone != NULL ? e->find_time_zone((const char *)d->zone.p) : NULL};
}

/* -- changes of the policy --------------------------------------------------------------------- */

static bool start_if_changed(struct engine *e, const struct queue *q, int64_t now,
                             const struct schedule_definition *d) {
    const struct schedule *s = schedule_by_name(q, d->name);
    const uint64_t timing_hash = schedule_timing_hash(d);
    if (s != NULL && s->image.timing_hash == timing_hash)
        return true;
    struct record_schedule r = {.queue = q->number, .name = d->name};
    if (s != NULL)
        r = s->image;
    r.timing_hash = timing_hash;
    cursor_start(&r.cursor, now);
    return emit_schedule(e, &r) == OK;
}

static size_t count_stored(const struct queue *q) {
    size_t count = 0;
    for (const struct schedule *s = q->schedules; s != NULL; s = s->next)
        count++;
    return count;
}

bool schedules_follow_policy(struct engine *e, struct queue *q, int64_t now) {
    const struct json *list = queue_schedules(q);
    for (size_t i = 0; i < json_count(list); i++) {
        const struct schedule_definition d = schedule_read(json_at(list, i));
        if (!start_if_changed(e, q, now, &d))
            return false;
    }
    if (count_stored(q) == json_count(list))
        return true;
    for (const struct schedule *s = q->schedules, *next; s != NULL; s = next) {
        next = s->next;
        const struct record_schedule removal = {
            .queue = q->number, .name = s->image.name, .is_removed = true};
        if (schedules_find(list, removal.name) == NULL && emit_schedule(e, &removal) != OK)
            return false;
    }
    return true;
}

/* -- runs -------------------------------------------------------------------------------------- */

/* A message outlives its TTL during a hold on retention, and until its timer is handled. It is not delivered meanwhile. */
static bool can_still_run(const struct engine_state *st, uint64_t id, int64_t now) {
    const uint32_t slot = slot_find(st, id);
    if (slot == 0) /* a salvage has lost it */
        return false;
    const struct slot *s = slot_at(st, slot);
    const int64_t expires_at = slot_extra(st, s)->expires_at;
    return s->state != STATE_PENDING || expires_at == 0 || now < expires_at;
}

bool schedule_must_skip(const struct engine *e, int64_t now, const struct schedule_definition *d,
                        const struct schedule_runs *runs) {
    for (size_t i = 0; d->skips_if_unfinished && i < runs->count; i++)
        if (run_is_unfinished(&runs->items[i]) && can_still_run(&e->st, runs->items[i].id, now))
            return true;
    return false;
}

static void emit_progress(struct engine *e, struct run_request *run, uint64_t id) {
    runs_add(&run->progress.runs, id, run->due_at);
    log_frame_begin(e->log, SCHEDULE_ROOM + (run->audit != NULL ? audit_bytes(run->audit) : 0));
    append_record(e, &(struct any_record){RECORD_SCHEDULE, .schedule = run->progress});
    if (run->audit != NULL)
        append_audit(e, run->audit);
    log_frame_end(e->log);
}

enum err schedule_enqueue(struct engine *e, const struct queue *q, int64_t now,
                          struct run_request *run) {
    /* A run also waits for a queue that would turn it into a dead letter. */
    if (intake_of(q, 1, run->definition->payload.n) != INTAKE_TAKES)
        return ERR_QUEUE_FULL;
    if (engine_memory_is_full(e))
        return ERR_MEMORY_FULL;
    struct buf headers = {.max = SIZE_MAX};
    const struct message_new m = schedule_message(run->definition, run->due_at, &headers);
    const size_t bytes = LOG_STATE_ROOM + m.payload.n + m.headers.n + m.key.n + SCHEDULE_ROOM +
                         (run->audit != NULL ? audit_bytes(run->audit) : 0);
    struct enqueued result;
    enum err err = engine_transaction_begin(e, bytes, true);
    e->is_committing = true; /* a length limit must not fill the frame with other messages */
    if (err == OK)
        err = engine_enqueue(e, now, span_of(q->name, q->name_bytes), &m, 1, &result);
    if (err == OK)
        emit_progress(e, run, result.id);
    e->is_committing = false;
    engine_transaction_end(e);
    (void)relieve(e, now);
    buf_release(&headers);
    return err;
}

static enum err run_or_skip(struct engine *e, const struct queue *q, int64_t now,
                            struct run_request *run) {
    cursor_mark_handled(&run->progress.cursor, run->due_at);
    if (!schedule_must_skip(e, now, run->definition, &run->progress.runs))
        return schedule_enqueue(e, q, now, run);
    run->progress.skipped++;
    return emit_schedule(e, &run->progress);
}

/* Returns when the schedule needs its next step. */
static int64_t step_schedule(struct engine *e, const struct queue *q, struct schedule *s,
                             int64_t now, const struct schedule_definition *d,
                             struct time_budget *budget) {
    const struct calendar calendar = schedule_calendar(e, d);
    s->refusal = OK;
    if (calendar.zone == NULL && !d->is_paused) {
        s->lacks_zone_since = s->lacks_zone_since != 0 ? s->lacks_zone_since : MAX(now, 1);
        return now + ZONE_RETRY_MS;
    }
    s->lacks_zone_since = 0;
    if (d->is_paused)
        return TIME_NEVER;
    do {
        struct run_request run = {.definition = d, .progress = s->image};
        const enum cursor_step step =
            cursor_advance(&run.progress.cursor, &calendar, now, &run.due_at);
        if (step == CURSOR_WAITS)
            return cursor_next(&s->image.cursor, &calendar, now);
        s->refusal =
            step == CURSOR_DUE ? run_or_skip(e, q, now, &run) : emit_schedule(e, &run.progress);
        if (s->refusal != OK)
            return now + REFUSAL_RETRY_MS;
    } while (budget_take(budget, COST_READ));
    return now;
}

/* Makes every schedule due for a step. False if the disk is full. */
static bool plan_all(struct engine *e, struct queue *q, int64_t now) {
    if (!schedules_follow_policy(e, q, now))
        return false;
    const struct json *list = queue_schedules(q);
    for (size_t i = 0; i < json_count(list); i++) {
        struct schedule *s = schedule_by_name(q, schedule_read(json_at(list, i)).name);
        s->index = i;
        s->step_at = INT64_MIN;
    }
    return true;
}

void schedules_step(struct engine *e, struct queue *q, int64_t now, struct time_budget *budget) {
    if (q->schedules_due_at == INT64_MIN || !q->are_schedules_planned)
        q->are_schedules_planned = plan_all(e, q, now);
    if (!q->are_schedules_planned) {
        q->schedules_due_at = now + REFUSAL_RETRY_MS;
        return;
    }
    const struct json *list = queue_schedules(q);
    struct schedule **in_order = mem_alloc(json_count(list) * sizeof(void *));
    for (struct schedule *s = q->schedules; s != NULL; s = s->next)
        in_order[s->index] = s;
    int64_t next = TIME_NEVER;
    for (size_t i = 0; i < json_count(list) && next > now; i++) {
        struct schedule *s = in_order[i];
        if (s->step_at <= now || now < s->image.cursor.position || s->refusal != OK) {
            const struct schedule_definition d = schedule_read(json_at(list, i));
            s->step_at = step_schedule(e, q, s, now, &d, budget);
            budget_charge(budget, COST_CHANGE);
        }
        next = MIN(next, s->step_at);
    }
    free(in_order);
    q->schedules_due_at = next;
}
