/* The views of schedules, and the actions of operators. */
#include "base/json_member.h"
#include "engine/admin/schedules/faults.h"
#include "engine/admin/schedules/scheduler.h"
#include "engine/schedules.h"
#include "engine/state/schedule_pauses.h"
#include "engine/store/audit.h"
#include "engine/store/queue_records.h"

#include <stdio.h>

/* -- views ------------------------------------------------------------------------------------- */

static struct schedule_view view_of(const struct engine *e, const struct queue *q,
                                    const struct json *entry, int64_t now) {
    struct schedule_view v = {.queue = span_of(q->name, q->name_bytes),
                              .definition = schedule_read(entry),
                              .is_paused_by_command =
                                  schedule_is_paused_by_command(entry, queue_pause_origins(q))};
    const struct schedule *s = schedule_by_name(q, v.definition.name);
    if (s == NULL) { /* its first record has not been written */
        v.refusal = ERR_DISK_FULL;
        return v;
    }
    const struct calendar calendar = schedule_calendar(e, &v.definition);
    v.zone = calendar.zone;
    for (int64_t at = now;
         v.zone != NULL && !v.definition.is_paused && v.next_count < SCHEDULE_NEXT_TIMES;) {
        at = cursor_next(&s->image.cursor, &calendar, at);
        if (at == TIME_NEVER)
            break;
        v.next[v.next_count++] = at;
    }
    const struct schedule_runs *runs = &s->image.runs;
    v.latest = runs->count > 0 ? &runs->items[runs->count - 1] : NULL;
    v.last_finished = runs_last_finished(runs);
    v.missed = s->image.cursor.missed;
    v.skipped = s->image.skipped;
    v.fault = schedule_fault_of(e, q, s, now);
    v.refusal = s->refusal;
    return v;
}

enum err engine_schedules(const struct engine *e, int64_t now, struct span queue,
                          void (*f)(void *ctx, const struct schedule_view *v), void *ctx) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    const struct json *list = queue_schedules(q);
    for (size_t i = 0; i < json_count(list); i++) {
        const struct schedule_view v = view_of(e, q, json_at(list, i), now);
        f(ctx, &v);
    }
    return OK;
}

static enum err find(const struct engine *e, struct span queue, struct span name,
                     struct queue **ret_queue, const struct json **ret_entry) {
    *ret_queue = queue_in_use(&e->st, queue);
    if (*ret_queue == NULL)
        return ERR_NO_QUEUE;
    *ret_entry = schedules_find(queue_schedules(*ret_queue), name);
    return *ret_entry != NULL ? OK : ERR_NO_POLICY;
}

enum err engine_schedule(const struct engine *e, int64_t now, struct span queue, struct span name,
                         struct schedule_view *ret) {
    struct queue *q;
    const struct json *entry;
    const enum err err = find(e, queue, name, &q, &entry);
    if (err == OK)
        *ret = view_of(e, q, entry, now);
    return err;
}

/* -- actions ----------------------------------------------------------------------------------- */

enum err engine_schedule_pause(struct engine *e, int64_t now, struct span queue, struct span name,
                               bool is_paused, const struct act *act) {
    struct queue *q;
    const struct json *entry;
    enum err err = find(e, queue, name, &q, &entry);
    if (err != OK)
        return err;
    const struct json *origins = queue_pause_origins(q);
    if (is_paused ? schedule_is_paused_by_command(entry, origins)
                  : !member_is_true(entry, "paused"))
        return OK;
    struct stored_pauses pauses = {.extensions.max = SIZE_MAX, .origins.max = SIZE_MAX};
    struct buf alert_state = {.max = SIZE_MAX};
    pauses_follow_command(q->extensions, origins, name, is_paused, &pauses);
    struct record_queue r = queue_image(q);
    char result[SCHEDULE_NAME_MAX + 32];
    snprintf(result, sizeof result, "schedule %.*s %s", (int)name.n, (const char *)name.p,
             is_paused ? "paused" : "resumed");
    err = schedule_pauses_set(&r, &pauses, &alert_state);
    if (err == OK)
        err = emit_queue_audited(e, &r, now, AUDIT_QUEUE_CHANGED, act, result);
    if (err == OK)
        (void)schedules_follow_policy(e, q, now);
    buf_release(&alert_state);
    buf_release(&pauses.extensions);
    buf_release(&pauses.origins);
    return err;
}

enum err engine_schedule_run(struct engine *e, int64_t now, struct span queue, struct span name,
                             const struct act *act) {
    struct queue *q;
    const struct json *entry;
    const enum err err = find(e, queue, name, &q, &entry);
    if (err != OK)
        return err;
    if (!schedules_follow_policy(e, q, now))
        return ERR_DISK_FULL;
    const struct schedule_definition d = schedule_read(entry);
    struct audit_entry audit = entry_about(q, now, AUDIT_SCHEDULE_RUN, e->st.next_id, act, "");
    audit.scope = name;
    struct run_request run = {.definition = &d,
                              .due_at = now,
                              .progress = schedule_by_name(q, name)->image,
                              .audit = &audit};
    return schedule_must_skip(e, now, &d, &run.progress.runs) ? ERR_WRONG_STATE
                                                              : schedule_enqueue(e, q, now, &run);
}
