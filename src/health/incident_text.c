#include "health/incident_text.h"

#include "base/duration.h"
#include "base/shell.h"
#include "diagnosis/fingerprint/fingerprint.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

static const char *const kind_names[INCIDENT_KIND_COUNT] = {[INCIDENT_LATE] = "late",
                                                            [INCIDENT_DYING] = "dying",
                                                            [INCIDENT_SILENT] = "silent",
                                                            [INCIDENT_SCHEDULE] = "schedule",
                                                            [INCIDENT_UNATTENDED] = "unattended"};

const char *incident_kind_name(enum incident_kind kind) {
    return kind_names[kind];
}

int incident_kind_parse(struct span name) {
    for (int kind = 0; kind < INCIDENT_KIND_COUNT; kind++)
        if (span_equal_str(name, kind_names[kind]))
            return kind;
    return -1;
}

enum incident_kind incident_shown_kind(const struct objective_incident *incident) {
    return incident->letters > 0 ? incident->kind : incident_first_kind(incident);
}

const char *incident_objective_name(const struct incident_view *v) {
    switch (v->declared.triage_ms != 0 ? incident_shown_kind(v->incident)
                                       : incident_first_kind(v->incident)) {
    case INCIDENT_UNATTENDED:
        return "triage_seconds";
    case INCIDENT_LATE:
        return "finish_seconds";
    case INCIDENT_DYING:
        return v->limit.is_hourly ? "dead_per_hour" : "dead_share";
    case INCIDENT_SILENT:
        return "success_seconds";
    case INCIDENT_SCHEDULE:
        break;
    }
    return v->incident->harm.last_at != 0 ? "finish_seconds" : NULL;
}

enum health_state incident_kind_state(enum incident_kind kind) {
    return kind == INCIDENT_DYING                                     ? HEALTH_FAILING
           : kind == INCIDENT_SCHEDULE || kind == INCIDENT_UNATTENDED ? HEALTH_DEGRADED
                                                                      : HEALTH_STALLED;
}

/* -- the figures ------------------------------------------------------------------------------- */

static void describe_age(int64_t age_ms, int64_t finish_ms, struct buf *out) {
    buf_add_str(out, "a message has been due for ");
    text_add_duration(age_ms / 1000 * 1000, out);
    buf_add_str(out, " (objective: ");
    text_add_duration(finish_ms, out);
    if (age_ms < finish_ms)
        buf_add_str(out, "; the stall ends at half of that");
    buf_add_str(out, "), and ");
}

static const char *late_reason_text(enum late_reason reason) {
    static const char *const reasons[] = {
        [LATE_PAUSED] = "the queue is paused",
        [LATE_NO_WORKER] = "no worker asks for work",
        [LATE_LIMITED] = "max_rate or max_processing holds messages back",
        [LATE_BACKLOG] = "the workers have not caught up with the backlog",
        [LATE_BLOCKED] = "its key is parked or blocked by an earlier message",
        [LATE_RUNNING] = "its worker has not finished it",
        [LATE_RETRYING] = "it is still being retried",
        [LATE_POSTPONED] = "it keeps being postponed",
        [LATE_FAILING] = "most attempts are failing",
        [LATE_DOWNTIME] = "it became late while the server was not running",
        [LATE_NO_SUCCESS] = "the workers finish nothing"};
    return reasons[reason];
}

void describe_lateness(int64_t age_ms, int64_t finish_ms, enum late_reason reason,
                       struct buf *out) {
    describe_age(age_ms, finish_ms, out);
    buf_add_str(out, late_reason_text(reason));
}

void describe_late_drops(const struct drop_facts *drops, int64_t finish_ms, enum late_reason reason,
                         struct buf *out) {
    drops_describe(drops, out);
    buf_add_str(out, "; that has continued for ");
    text_add_duration((drops->last_at - drops->since) / 1000 * 1000, out);
    buf_add_str(out, " without a success (objective: ");
    text_add_duration(finish_ms, out);
    buf_printf(out, "), and %s", late_reason_text(reason));
}

void describe_deaths(struct death_limit limit, uint64_t deaths, struct finish_counts counts,
                     struct buf *out) {
    if (death_limit_is_share(limit) && counts.finished > 0) {
        buf_printf(out, "%" PRIu64 " of %" PRIu64 " messages have died (%.3g%%; objective: %g%%)",
                   counts.died, counts.finished,
                   100 * (double)counts.died / (double)counts.finished, 100 * limit.allowed);
        return;
    }
    buf_printf(out, "%" PRIu64 " %s died (objective: ", deaths,
               deaths == 1 ? "message has" : "messages have");
    if (limit.is_hourly)
        buf_printf(out, "%g per hour)", limit.allowed);
    else
        buf_printf(out, "%g%%)", 100 * limit.allowed);
}

void describe_unattended(uint64_t letters, struct buf *out) {
    buf_printf(out, "%" PRIu64 " dead %s unattended", letters,
               letters == 1 ? "letter is" : "letters are");
}

void describe_silence(int64_t age_ms, int64_t success_ms, struct buf *out) {
    buf_add_str(out, "no message has succeeded for ");
    text_add_duration(age_ms / 1000 * 1000, out);
    buf_add_str(out, " (objective: ");
    text_add_duration(success_ms, out);
    buf_add_byte(out, ')');
}

static void describe_message(const struct incident_view *v, struct buf *out) {
    describe_age(v->age_ms, v->declared.finish_ms, out);
    if (v->late_reason == LATE_BLOCKED)
        buf_printf(out, "its key is blocked by message %" PRIu64, v->message_id);
    else if (v->worker.bytes > 0)
        buf_printf(out, "worker \"%.*s\" has not finished message %" PRIu64, v->worker.bytes,
                   v->worker.chars, v->message_id);
    else
        buf_printf(out, "its worker has not finished message %" PRIu64, v->message_id);
}

static void describe_late(const struct incident_view *v, struct buf *out) {
    if (v->age_ms == 0 && v->drops.late_since != 0) {
        describe_late_drops(&v->drops, v->declared.finish_ms, v->late_reason, out);
        return;
    }
    if (v->drops.since != 0) {
        drops_describe(&v->drops, out);
        buf_add_str(out, "; ");
    }
    if (v->age_ms == 0) {
        buf_add_str(out, "messages were due for longer than the objective of ");
        text_add_duration(v->declared.finish_ms, out);
    } else if (v->message_id == 0) {
        describe_lateness(v->age_ms, v->declared.finish_ms, v->late_reason, out);
    } else if (v->late_reason == LATE_POSTPONED) { /* which has moved its due time */
        buf_printf(out, "message %" PRIu64 " keeps being postponed, and is late", v->message_id);
    } else {
        describe_message(v, out);
    }
}

static void describe_dying(const struct incident_view *v, struct buf *out) {
    const struct objective_incident *incident = v->incident;
    const struct harm *harm = &incident->harm;
    const uint64_t unresolved = MAX(incident->letters + harm->lost, 1);
    describe_deaths(v->limit, v->limit.allowed == 0 ? unresolved : harm->deaths, incident->counts,
                    out);
    if (error_id_is_mixed(harm->error) && incident->is_active)
        buf_add_str(out, ", and this incident includes all further errors");
    else if (death_limit_is_share(v->limit) && harm->deaths < incident->counts.died)
        buf_printf(out, ", %" PRIu64 " of them with this error", harm->deaths);
}

static void describe_kept_page(const struct incident_view *v, struct buf *out) {
    if (v->incident->letters == 0) {
        buf_add_str(out, v->error.is_acknowledged
                             ? "its cause is acknowledged"
                             : "its acknowledgement has run out, and its dead letters remain");
        return;
    }
    describe_unattended(v->incident->letters, out);
    if (v->incident->first_kind != INCIDENT_UNATTENDED)
        return;
    if (v->lacks_later_success) {
        buf_add_str(out, ", and no message has succeeded since the last death");
        return;
    }
    buf_add_str(out, " (objective: ");
    text_add_duration(v->declared.triage_ms, out);
    buf_add_byte(out, ')');
}

void incident_describe(const struct incident_view *v, struct buf *out) {
    switch (v->incident->kind) {
    case INCIDENT_LATE:
        describe_late(v, out);
        return;
    case INCIDENT_DYING:
        describe_dying(v, out);
        return;
    case INCIDENT_UNATTENDED:
        describe_kept_page(v, out);
        return;
    case INCIDENT_SILENT:
        if (v->age_ms > 0)
            describe_silence(v->age_ms, v->declared.success_ms, out);
        else
            buf_add_str(out, "a message has succeeded again, so the incident ends within a minute");
        return;
    case INCIDENT_SCHEDULE:
        if (v->schedule.kind != SCHEDULE_WORKS)
            schedule_fault_describe(&v->schedule, out);
        else
            buf_printf(out,
                       "schedule \"%.*s\" has missed a due time, and no run has succeeded since",
                       (int)v->schedule.name.n, (const char *)v->schedule.name.p);
        return;
    }
}

/* -- the next step ----------------------------------------------------------------------------- */

static void add_command(const char *name, struct span argument, const char *rest, struct buf *out) {
    buf_printf(out, "`nixie %s ", name);
    shell_put_argument(out, argument);
    buf_printf(out, "%s`", rest);
}

static void add_fix(const struct incident_view *v, const char *key, struct buf *out) {
    buf_add_str(out, v->cause != 0 ? "fix the error, which " : "fix the errors, which ");
    add_command(v->cause != 0 ? "group" : "groups", v->cause != 0 ? span_str(key) : v->queue, "",
                out);
    buf_add_str(out, " shows");
}

/* Letters without an error may have expired, for example. */
static void add_fix_for_deaths(const struct incident_view *v, const char *key, struct buf *out) {
    if (v->cause != 0 && v->error.is_placeholder) {
        buf_add_str(out, "find out why they died with ");
        add_command("group", span_str(key), "", out);
    } else {
        add_fix(v, key, out);
    }
}

static void add_inspection(const char *what, struct span queue, uint64_t message, struct buf *out) {
    char id[24];
    snprintf(id, sizeof id, " %" PRIu64, message);
    buf_printf(out, "inspect %s with ", what);
    add_command("show", queue, id, out);
}

static void add_message_step(const struct incident_view *v, struct buf *out) {
    add_inspection("that message", v->queue, v->message_id, out);
    buf_add_str(out, v->late_reason == LATE_BLOCKED ? ", and redrive or discard it"
                                                    : ", and cancel it if it waits in vain");
}

static void add_late_step(const struct incident_view *v, const char *key, struct buf *out) {
    static const char *const steps[] = {
        [LATE_PAUSED] = "resume the queue with ",
        [LATE_NO_WORKER] = "start the queue's workers",
        [LATE_LIMITED] = "raise max_rate or max_processing",
        [LATE_BACKLOG] = "add workers, because there are too few for this load",
        [LATE_BLOCKED] = "unpark the key",
        [LATE_RUNNING] = "check that worker, and restart it if it hangs",
        [LATE_POSTPONED] = "check why the handler postpones its jobs",
        [LATE_DOWNTIME] = "check that the workers have reconnected and are catching up",
        [LATE_NO_SUCCESS] = "check whether the workers hang or fail"};
    const bool has_reason = v->age_ms > 0 || v->drops.since != 0;
    if (!has_reason)
        buf_add_str(out, "check that the workers can finish a message");
    else if (v->late_reason == LATE_RETRYING || v->late_reason == LATE_FAILING)
        add_fix(v, key, out);
    else if (v->message_id != 0 && v->late_reason != LATE_RUNNING)
        add_message_step(v, out);
    else if (v->late_reason == LATE_BACKLOG && v->is_push)
        buf_add_str(
            out,
            "check whether the endpoint is slow or throttles, and that the setting push is on; then raise max_processing");
    else
        buf_add_str(out, steps[v->late_reason]);
    if (has_reason && v->late_reason == LATE_PAUSED)
        add_command("resume", v->queue, "", out);
}

/* A subscription for each instance of an application outlives that instance while its topic has traffic. */
static void add_deletion_step(const struct incident_view *v, struct buf *out) {
    buf_add_str(
        out, "; AutoDeleteOnIdle deletes only an empty queue, so if they are gone for good, run ");
    add_command("queues", v->queue, " --delete --discard", out);
}

static void add_redrive(const struct incident_view *v, const char *key, struct buf *out) {
    char filter[sizeof " group:" + GROUP_KEY_SIZE];
    snprintf(filter, sizeof filter, " group:%s", key);
    buf_add_str(out, ", and redrive the letters with ");
    add_command("redrive", v->queue, filter, out);
}

static void add_acknowledgement(const struct incident_view *v, const char *key, struct buf *out) {
    buf_add_str(out, "; acknowledge it with ");
    add_command("group", span_str(key), " --ack", out);
    buf_add_str(out, v->error.is_placeholder
                         ? " to be paged only for a surge or an outage until this burst ends"
                         : " to be paged only for a surge or an outage in the next day");
}

static void add_mute(const char *key, struct buf *out) {
    buf_add_str(out, "; if such failures are expected, mute it with ");
    add_command("group", span_str(key), " --mute", out);
}

static void add_dying_step(const struct incident_view *v, const char *key, struct buf *out) {
    add_fix_for_deaths(v, key, out);
    if (v->incident->letters > 0 && v->cause != 0)
        add_redrive(v, key, out);
    else if (v->incident->letters > 0)
        buf_add_str(out, ", and redrive the letters");
    if (v->cause != 0 && !v->error.is_acknowledged && v->incident->is_active &&
        !error_id_is_mixed(v->incident->harm.error))
        add_acknowledgement(v, key, out);
}

static void add_unattended_step(const struct incident_view *v, const char *key, struct buf *out) {
    add_fix_for_deaths(v, key, out);
    if (v->cause == 0)
        return;
    if (v->incident->letters == 0) {
        buf_add_str(out, "; then redrive its letters, or resolve it with ");
        add_command("group", span_str(key), " --resolve", out);
        return;
    }
    add_redrive(v, key, out);
    add_acknowledgement(v, key, out);
    add_mute(key, out);
}

static void add_schedule_step(const struct incident_view *v, const char *key, struct buf *out) {
    const struct schedule_fault *fault = &v->schedule;
    if (fault->kind == SCHEDULE_LACKS_ZONE)
        buf_add_str(out, "install the time zone on the server");
    else if (v->cause != 0)
        add_fix(v, key, out);
    else if (fault->message_id != 0)
        add_inspection("the run", v->queue, fault->message_id, out);
    else if (fault->kind == SCHEDULE_OVERDUE)
        buf_add_str(out, "make room in the queue or on the server");
    else
        buf_add_str(out, "check that the workers take the next run");
    if (fault->kind == SCHEDULE_RUN_DIED)
        buf_add_str(out, ", and run the schedule again");
}

void incident_describe_next_step(const struct incident_view *v, struct buf *out) {
    char key[GROUP_KEY_SIZE];
    group_key_write(v->cause, key);
    switch (v->incident->kind) {
    case INCIDENT_LATE:
        if (v->seems_parking_lot) {
            buf_add_str(out, "if consumers put failed messages here, declare that with ");
            add_command("queues", v->queue, " --set error_queue=true --adopt", out);
            return;
        }
        add_late_step(v, key, out);
        if (v->has_auto_delete_on_idle && v->late_reason == LATE_NO_WORKER)
            add_deletion_step(v, out);
        return;
    case INCIDENT_DYING:
        add_dying_step(v, key, out);
        return;
    case INCIDENT_SILENT:
        buf_add_str(out, "check the queue's producers and workers");
        return;
    case INCIDENT_SCHEDULE:
        add_schedule_step(v, key, out);
        return;
    case INCIDENT_UNATTENDED:
        add_unattended_step(v, key, out);
        return;
    }
}

/* -- the end ----------------------------------------------------------------------------------- */

static void describe_late_end(const struct incident_view *v, struct buf *out) {
    if (v->age_ms == 0 && v->drops.since != 0) {
        buf_add_str(out, v->drops.lacks_workers ? "a message succeeds, or a worker returns"
                                                : "a message succeeds");
        return;
    }
    buf_add_str(out, "none of its messages has been due for more than ");
    text_add_duration(v->declared.finish_ms / 2, out);
    buf_add_str(out, " and one has succeeded, or its late messages are removed");
}

static void describe_dying_end(const struct incident_view *v, struct buf *out) {
    const bool has_loss = v->incident->harm.lost > 0, has_letters = v->incident->letters > 0;
    if (v->limit.allowed > 0 && v->error.is_acknowledged)
        buf_add_str(out, "its cause is resolved or its acknowledgement ends, and then ");
    if (v->limit.allowed > 0)
        buf_add_str(out, v->lacks_successes
                             ? "30 minutes pass without such a death, or "
                             : "the deaths are within the objective again, or 30 minutes and a "
                               "success pass without such a death, or ");
    if (has_letters || !has_loss)
        buf_add_str(out, "its dead letters are discarded or successfully redriven");
    if (v->incident->unproven > 0)
        buf_add_str(out, " (a redrive that has shown no success counts for a day)");
    if (has_loss)
        buf_printf(
            out,
            "%sa day has passed since its last death, because a failure has no dead letter here",
            has_letters ? ", and " : "");
}

static void describe_own_end(const struct incident_view *v, struct buf *out) {
    switch (v->incident->kind) {
    case INCIDENT_LATE:
        describe_late_end(v, out);
        return;
    case INCIDENT_DYING:
        describe_dying_end(v, out);
        return;
    case INCIDENT_UNATTENDED:
        buf_add_str(
            out,
            v->incident->letters > 0
                ? "its dead letters are discarded or successfully redriven, or its cause is resolved or muted"
                : "its cause is resolved or muted, or its last letter is discarded or redriven");
        return;
    case INCIDENT_SILENT:
        buf_add_str(out, "a message succeeds");
        return;
    case INCIDENT_SCHEDULE:
        buf_add_str(out, v->schedule.kind == SCHEDULE_LACKS_ZONE ? "the time zone is installed"
                         : v->schedule.kind == SCHEDULE_RUN_DIED
                             ? "a run succeeds, or the dead letter is discarded"
                             : "a run succeeds, or the schedule is paused");
        return;
    }
}

/* I9 */
void incident_describe_end(const struct incident_view *v, struct buf *out) {
    const enum incident_kind kind = v->incident->kind;
    describe_own_end(v, out);
    if (kind != INCIDENT_DYING && kind != INCIDENT_UNATTENDED && v->error.is_acknowledged)
        buf_add_str(out, "; the page then stays open while its cause is acknowledged");
    else if (kind != INCIDENT_UNATTENDED && v->error.has_unattended_letters &&
             (kind != INCIDENT_DYING || v->limit.allowed > 0))
        buf_add_str(out, "; the page then stays open while its cause has unattended letters");
}
