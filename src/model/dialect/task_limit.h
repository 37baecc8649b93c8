/* The members of a task that make its framework give up, and that a resend therefore removes
 * (src/engine/redrive/README.md#task-deadlines). Messages are untrusted. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

enum task_limit {
    TASK_DEADLINE = 1, /* Celery's `expires`, Laravel's `retryUntil`, Rebus's time to be received */
    TASK_RETRY_COUNT = 2, /* Dramatiq's `options.retries` */
    TASK_ANY_LIMIT = TASK_DEADLINE | TASK_RETRY_COUNT
};

enum task_part { TASK_PART_NONE, TASK_PART_HEADERS, TASK_PART_PAYLOAD };

/* If the message is a task with such a limit, appends the part that holds it to `out`, without the limit. `headers` is a
 * JSON object or empty. */
enum task_part task_limit_remove(enum task_limit limit, struct span headers, struct span payload,
                                 struct buf *out);
bool task_limit_is_set(enum task_limit limit, struct span headers, struct span payload);

#define TASK_PREFIX_BYTES 1024
/* False if a payload that begins with these bytes is not one of the frameworks' tasks. */
bool task_limit_may_follow(struct span prefix);
