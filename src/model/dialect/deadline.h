/* Deadlines after which a framework refuses to run a task: Celery's `expires`, Laravel's `retryUntil` and Rebus's time to be received
 * (docs/design/redrive.md#task-deadlines), and Dramatiq's count of retries, after which it gives up. Messages are untrusted. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

enum deadline_place { DEADLINE_NONE, DEADLINE_IN_HEADERS, DEADLINE_IN_PAYLOAD };

/* If the message is a task with a deadline, appends the part that holds it to `out`, without the deadline. `headers` is a
 * JSON object or empty. */
enum deadline_place deadline_remove(struct span headers, struct span payload, struct buf *out);
bool deadline_is_set(struct span headers, struct span payload);

/* If the payload is a Dramatiq message that counts retries, appends it to `out` without that count. */
bool retry_count_remove(struct span payload, struct buf *out);
bool retry_count_is_set(struct span payload);

#define DEADLINE_PREFIX_BYTES 1024
/* False if a payload that begins with these bytes is not one of the frameworks' tasks. */
bool deadline_may_follow(struct span prefix);
