/* Whether Nixie sees the failures of a queue's messages, and so whether its successes are real (health/unseen_failures.h). Durable.
 * Loop thread.
 *
 * U1 Failures are unseen once a consumer that hides them is attached, or such consumers have fetched a few single messages or one job
 *    of Laravel.
 * U2 They are seen again when no such consumer has been there for a while, and another one has taken over.
 * U3 The announcement outlasts the notice by a week, so that workers which come and go do not repeat it. A dismissal never expires. */
#pragma once

#include "engine/engine.h"
#include "health/unseen_failures.h"

struct queue;

/* It has a reason only for a work queue that is not temporary. A dismissal does not hide that. Does not invalidate views. */
struct unseen_failures engine_unseen_failures(const struct engine *e, struct span queue);

/* Counts the consumers of a watched queue. `change` is 1 or -1. These two write no record, and so do not invalidate views. */
void engine_count_feedback(struct engine *e, int64_t now, struct queue *q, enum feedback feedback,
                           int change);
/* A consumer that hides its failures has fetched one message, without attaching. */
void engine_note_unseen_fetch(struct engine *e, int64_t now, struct span queue,
                              enum feedback feedback);

/* Both return ERR_NO_QUEUE or ERR_DISK_FULL. */
enum err engine_set_unseen_announced(struct engine *e, struct span queue,
                                     bool is_announced) MUST_CHECK;
enum err engine_set_unseen_dismissed(struct engine *e, int64_t now, struct span queue,
                                     bool is_dismissed, const struct act *act) MUST_CHECK;
