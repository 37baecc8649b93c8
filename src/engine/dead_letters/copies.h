/* The copies of a dead letter in other queues (engine/state/letter_copies.h). Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* Makes ordinary messages of a dead letter's spare copies, so that none takes over. Call it before the letter is resent or
 * discarded. It writes frames of its own: after a crash between them, the failure is still one letter. `then_bytes` is the
 * room that the caller needs next. ERR_DISK_FULL: nothing was written. */
enum err copies_release(struct engine *e, const struct slot *s, int64_t now, enum log_use use,
                        size_t then_bytes) MUST_CHECK;

/* The part of a failure report that further copies store. */
struct record_event copy_report(struct record_event report);
/* Beside a copy's message: its cause, and that report. */
#define COPY_ROOM (GROUP_ROOM + LOG_STATE_ROOM + LIMIT_ERROR)

/* Gives `to` the reason, time and counters of the death in `from`, but no cause group. */
void copy_death(const struct message_image *from, struct message_image *to);
/* Gives a copy the original's webhook-id for its redrive, unless their creation times, and so their ids, differ anyway. */
void copy_failed_id(const struct engine *e, const struct record_message *from,
                    struct record_message *to);

/* A dead letter that is forwarded, or restored by a seek, becomes a new message `m` that carries the same death. The first
 * function changes `m`. Both write to the open frame, together at most COPY_ROOM, and do nothing if `s` carries no death. */
struct carried_death {
    bool has_report;
    struct record_event report;
};
struct carried_death carried_death_begin(struct engine *e, const struct slot *s, int64_t now,
                                         struct record_message *m);
/* Call it after `m` was appended. */
void carried_death_end(struct engine *e, const struct carried_death *d, uint64_t id);
