#include "engine/admin/schedules/faults.h"

#include "base/json_member.h"
#include "engine/admin/health.h"
#include "engine/admin/schedules/scheduler.h"
#include "engine/inspect/objective_facts.h"
#include "engine/schedules.h"
#include "engine/store/cause_status.h"

#include <sys/param.h>

enum {
    ENQUEUE_DELAY_MS = 60 * 1000
}; /* by which a run's message may be younger than its due time */

static uint64_t cause_of_message(const struct engine *e, uint64_t id) {
    const struct engine_state *st = &e->st;
    const uint32_t slot = slot_find(st, id);
    if (slot == 0)
        return 0;
    const struct letter *letter = slot_letter(st, slot_at(st, slot));
    if (letter != NULL && letter->group != 0)
        return group_at(st, letter->group)->image.key;
    const struct retry_cause *cause = slot_retry_cause(st, slot_at(st, slot));
    return cause != NULL && !health_is_downtime_cause(e, cause) ? cause->image.key : 0;
}

static const struct json *entry_of(const struct queue *q, const struct schedule *s) {
    return schedules_find(queue_schedules(q), s->image.name);
}

static struct schedule_fault zone_fault(const struct queue *q, const struct schedule *s) {
    return (struct schedule_fault){.kind = SCHEDULE_LACKS_ZONE,
                                   .name = s->image.name,
                                   .zone = member_text(entry_of(q, s), "time_zone"),
                                   .since = s->lacks_zone_since};
}

static struct schedule_fault run_fault(const struct engine *e, const struct schedule *s,
                                       const struct schedule_run *run) {
    return (struct schedule_fault){.kind = run->state == RUN_FAILING ? SCHEDULE_RUN_FAILS
                                                                     : SCHEDULE_RUN_DIED,
                                   .name = s->image.name,
                                   .since = run->failed_at,
                                   .message_id = run->id,
                                   .cause = cause_of_message(e, run->id)};
}

/* The first due time after `after`, or TIME_NEVER. */
static int64_t next_due_time(const struct engine *e, const struct queue *q,
                             const struct schedule *s, int64_t after) {
    const struct json *entry = entry_of(q, s);
    if (entry == NULL)
        return TIME_NEVER;
    const struct schedule_definition definition = schedule_read(entry);
    const struct calendar calendar = schedule_calendar(e, &definition);
    return definition.is_paused || calendar.zone == NULL ? TIME_NEVER
                                                         : calendar_next(&calendar, after);
}

/* The first due time that no success has followed, or 0 if there is none by `until`. A skipped time always follows an unfinished run, a
 * missed one precedes it, and a refused one follows the last time that was handled. */
static int64_t first_unmet_time(const struct engine *e, const struct queue *q,
                                const struct schedule *s, int64_t until) {
    const struct schedule_run *run = runs_first_unfinished(&s->image.runs);
    if (run == NULL && s->refusal == OK)
        return 0;
    const struct schedule_cursor *cursor = &s->image.cursor;
    const int64_t after =
        MAX(run != NULL ? cursor_before_missed(cursor, run->due_at) : cursor_last_handled(cursor),
            s->succeeded_at);
    const int64_t due_at = after < until ? next_due_time(e, q, s, after) : TIME_NEVER;
    return due_at <= until ? due_at : 0;
}

static struct schedule_fault overdue_fault(const struct engine *e, const struct queue *q,
                                           const struct schedule *s, int64_t now) {
    const int64_t finish_ms = queue_objectives(e, q).finish_ms;
    const int64_t due_at = finish_ms != 0 ? first_unmet_time(e, q, s, now - finish_ms) : 0;
    if (due_at == 0)
        return (struct schedule_fault){0};
    const struct schedule_run *run = runs_first_unfinished(&s->image.runs);
    const uint32_t slot = run != NULL ? slot_find(&e->st, run->id) : 0;
    const int64_t message_due_at = slot != 0 && slot_at(&e->st, slot)->queue == q->place
                                       ? slot_due_at(&e->st, slot_at(&e->st, slot))
                                       : 0;
    return (struct schedule_fault){.kind = SCHEDULE_OVERDUE,
                                   .name = s->image.name,
                                   .since = due_at + finish_ms,
                                   .message_id = run != NULL ? run->id : 0,
                                   .cause = run != NULL ? cause_of_message(e, run->id) : 0,
                                   .finish_ms = finish_ms,
                                   .overdue_ms = now - due_at,
                                   .is_late_message = message_due_at != 0 &&
                                                      message_due_at <= due_at + ENQUEUE_DELAY_MS};
}

static struct schedule_fault judge(const struct engine *e, const struct queue *q,
                                   const struct schedule *s, const struct schedule_run *broken,
                                   int64_t now) {
    return s->lacks_zone_since != 0 ? zone_fault(q, s)
           : broken != NULL         ? run_fault(e, s, broken)
                                    : overdue_fault(e, q, s, now);
}

struct schedule_fault schedule_fault_of(const struct engine *e, const struct queue *q,
                                        const struct schedule *s, int64_t now) {
    return judge(e, q, s, runs_broken(&s->image.runs, now), now);
}

struct schedule_fault schedule_miss_of(const struct engine *e, const struct queue *q,
                                       const struct schedule *s, int64_t now) {
    return judge(e, q, s, runs_last_dead(&s->image.runs), now);
}

/* A dead run stays acknowledged when its cause is resolved or the acknowledgement ends. */
static bool is_acknowledged(const struct engine *e, const struct schedule_fault *miss,
                            const struct group *cause, int64_t now) {
    if (cause_excuses_late_messages(&e->st, cause, now))
        return true;
    return cause != NULL && cause_has_letters(&e->st, miss->cause) &&
           miss->kind == SCHEDULE_RUN_DIED && !cause->image.rules.is_muted &&
           cause->image.last_seen <= cause_attended_until(&e->st, cause);
}

struct schedule_facts schedule_facts_of(const struct engine *e, const struct queue *q,
                                        const struct schedule *s, int64_t now) {
    struct schedule_fault miss = schedule_miss_of(e, q, s, now);
    const struct group *cause = miss.cause != 0 ? cause_primary(&e->st, miss.cause) : NULL;
    if (cause != NULL && cause->image.rules.is_muted)
        miss = (struct schedule_fault){0};
    /* Until its first step, a refusal and a missing zone are unknown. */
    const bool is_unknown = !q->are_schedules_planned || s->step_at == INT64_MIN;
    const bool is_paused = s->step_at == TIME_NEVER;
    const struct schedule_run *dead =
        miss.kind == SCHEDULE_RUN_DIED ? runs_last_dead(&s->image.runs) : NULL;
    return (struct schedule_facts){
        .schedule = schedule_name_hash(s->image.name),
        .is_unknown = is_unknown,
        .is_dead = miss.kind == SCHEDULE_RUN_DIED || miss.kind == SCHEDULE_LACKS_ZONE,
        .dead_due_at = dead != NULL ? dead->due_at : 0,
        .next_due_at = dead != NULL ? next_due_time(e, q, s, dead->due_at) : 0,
        .overdue = miss.kind == SCHEDULE_OVERDUE ? miss.since - miss.finish_ms : 0,
        .has_unfinished_run = !is_paused && runs_first_unfinished(&s->image.runs) != NULL,
        .is_acknowledged = is_acknowledged(e, &miss, cause, now),
        .succeeded_at = s->succeeded_at};
}

void engine_schedule_faults(const struct engine *e, int64_t now, struct span queue,
                            void (*f)(void *ctx, const struct schedule_fault *fault), void *ctx) {
    const struct queue *q = queue_in_use(&e->st, queue);
    for (const struct schedule *s = q != NULL ? q->schedules : NULL; s != NULL; s = s->next) {
        const struct schedule_fault fault = schedule_fault_of(e, q, s, now);
        if (fault.kind != SCHEDULE_WORKS)
            f(ctx, &fault);
    }
}
