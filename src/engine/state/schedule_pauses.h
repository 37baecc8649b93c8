/* The origins of the pauses of a queue's schedules (model/schedule/pauses.h), which are a member of its record's `alert_state`. Internal
 * to src/engine/. */
#pragma once

#include "log/record.h"
#include "model/schedule/pauses.h"

#define SCHEDULE_PAUSES_MEMBER "schedule_pauses"

struct queue;

/* Derives q->schedule_pauses from the queue's new texts. */
void schedule_pauses_update(struct queue *q);
void schedule_pauses_release(struct queue *q);

/* NULL if there are none. */
const struct json *queue_pause_origins(const struct queue *q);
/* The texts of the policy as it was declared, which is how clients see it. */
const struct policy_texts *queue_declared_texts(const struct queue *q);

/* The record then borrows from `pauses`, and from the empty `storage`. ERR_TOO_LARGE. */
enum err schedule_pauses_set(struct record_queue *r, const struct stored_pauses *pauses,
                             struct buf *storage) MUST_CHECK;
