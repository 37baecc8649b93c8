/* A queue that deletes itself discards its unfinished messages. Without `protect`, the rejected ones would already be dead letters, which
 * survive that. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Notes how a consumer has failed a message that its queue retries. */
void last_retries_note_failure(struct engine *e, const struct slot *s, bool is_requeue);

/* One step of making dead letters of the retries of an AMQP queue under `protect`, before its deletion. ERR_DISK_FULL. */
enum err last_retries_end(struct engine *e, const struct queue *q, int64_t now,
                          struct time_budget *budget, bool *ret_is_done) MUST_CHECK;
