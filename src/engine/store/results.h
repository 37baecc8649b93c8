/* The result of a success. It is part of the success's event in the attempt history, so whatever copies the history keeps it. Internal to
 * src/engine/. */
#pragma once

#include "engine/store/context.h"

/* ERR_TOO_LARGE, also if compaction could not copy the result together with its message. */
enum err result_check(const struct engine *e, const struct slot *s,
                      struct job_result result) MUST_CHECK;
/* The result as it can be stored now. A success must not wait for disk space, so the text may give way. */
struct job_result result_fit(const struct engine *e, struct job_result result);
/* Stores the result ahead of a success that is still provisional (delivery/rewind.h), as an event that the history does not show. */
void emit_early_result(struct engine *e, const struct slot *s, int64_t now,
                       struct job_result result);

/* RESULT_NONE unless the message has succeeded. The text points into `into`. */
struct job_result read_result(struct engine *e, const struct slot *s, struct buf *into);
