/* Writes the progress of schedules, and the outcomes of runs that the records of their messages do not show. */
#pragma once

#include "engine/store/context.h"

#define SCHEDULE_ROOM 640 /* for one record */

/* One frame. ERR_DISK_FULL. */
enum err emit_schedule(struct engine *e, const struct record_schedule *r) MUST_CHECK;

bool message_is_scheduled_run(const struct engine *e, uint64_t id);

/* These do nothing unless `id` is the message of a run. */

/* The run continues as a copy that was just appended. `is_retry`: its consumer has failed it. Needs SCHEDULE_ROOM in the open frame. */
void schedule_append_successor(struct engine *e, int64_t now, uint64_t id, uint64_t successor,
                               bool is_retry);
/* Its consumer has failed it in a way that the message does not record. */
void schedule_note_failure(struct engine *e, int64_t now, uint64_t id, enum run_state state);
