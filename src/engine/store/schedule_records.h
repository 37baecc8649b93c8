/* Writes the progress of schedules, and the outcomes of runs that the records of their messages do not show. */
#pragma once

#include "engine/store/context.h"

#define SCHEDULE_ROOM 640 /* for one record */

/* One frame. ERR_DISK_FULL. */
enum err emit_schedule(struct engine *e, const struct record_schedule *r) MUST_CHECK;

bool message_is_scheduled_run(const struct engine *e, uint64_t id);
/* The message of the run in `q` that the headers of a copy name, or 0. */
uint64_t scheduled_run_named_by(const struct queue *q, struct span headers);

/* These do nothing unless `id` is the message of a run. */

/* The run continues as a copy that was just appended, or as `id` itself. That message's own death or redrive overrules an
 * unfinished `state`. Needs SCHEDULE_ROOM in the open frame. */
void schedule_append_successor(struct engine *e, int64_t now, uint64_t id, uint64_t successor,
                               enum run_state state);
/* Its consumer has failed it in a way that the message does not record. */
void schedule_note_failure(struct engine *e, int64_t now, uint64_t id, enum run_state state);
