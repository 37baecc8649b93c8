/* Enqueues the runs of a queue's schedules. Internal to src/engine/. */
#pragma once

#include "base/time_budget.h"
#include "engine/store/context.h"
#include "model/schedule/definition.h"

/* The list in the queue's policy, or NULL. */
const struct json *queue_schedules(const struct queue *q);
/* Its zone is NULL if this server lacks it. */
struct calendar schedule_calendar(const struct engine *e, const struct schedule_definition *d);

/* Starts the cursors of new and changed schedules, and removes those that the policy no longer has. False if the disk is full. The
 * first step after a change or a start begins with it, so it also completes a change that a crash has interrupted. */
bool schedules_follow_policy(struct engine *e, struct queue *q, int64_t now);
/* Handles the due times, and sets the queue's `schedules_due_at`. */
void schedules_step(struct engine *e, struct queue *q, int64_t now, struct time_budget *budget);

/* True if `skip_if_unfinished` forbids a run now. */
bool schedule_must_skip(const struct engine *e, int64_t now, const struct schedule_definition *d,
                        const struct schedule_runs *runs);

struct run_request {
    const struct schedule_definition *definition;
    int64_t due_at;
    struct record_schedule progress; /* to which the run is added */
    const struct audit_entry *audit; /* or NULL */
};
/* Writes the message, the progress and the audit entry as one frame. ERR_QUEUE_FULL, ERR_DISK_FULL, ERR_MEMORY_FULL. */
enum err schedule_enqueue(struct engine *e, const struct queue *q, int64_t now,
                          struct run_request *run) MUST_CHECK;
