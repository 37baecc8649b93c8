/* The sample of a redrive with `bypass_pause` is delivered although its queue is paused. A job without a
 * sample counts as one if it has at most LIMIT_SAMPLE messages. Each such job lists the messages that it
 * sent, so that a claim need not search the backlog. The lists are derived from the images. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct engine_state;
struct queue;
struct record_job;

/* True if everything that the job has sent so far may bypass a pause. */
bool job_bypasses_pause(const struct record_job *r);
/* Called whenever a message whose outcome the job awaits is attached. */
void pause_bypass_track(struct engine_state *st, uint32_t job, uint64_t id);
/* The slot of a ready message that may bypass the queue's pause, or 0. */
uint32_t pause_bypass_next(const struct engine_state *st, const struct queue *q);
