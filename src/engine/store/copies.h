/* The copies of a dead letter in other queues (engine/state/letter_copies.h). Internal to src/engine/. */
#pragma once

#include "engine/store/append.h"

/* Makes ordinary messages of a dead letter's spare copies, so that none takes over. Call it before the letter is resent or
 * discarded. It writes frames of its own: after a crash between them, the failure is still one letter. `then_bytes` is the
 * room that the caller needs next. ERR_DISK_FULL: nothing was written. */
enum err copies_release(struct engine *e, const struct slot *s, int64_t now, enum log_use use,
                        size_t then_bytes) MUST_CHECK;

/* The part of a failure report that further copies store. */
struct record_event copy_report(struct record_event report);
/* Beside a copy's message: its cause, and that report. */
#define COPY_ROOM (GROUP_ROOM + LOG_STATE_ROOM + LIMIT_ERROR)
