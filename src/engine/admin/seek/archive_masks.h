/* An archive inherits the mask of each queue that can receive the same messages, also through exchange-to-exchange bindings.
 * The entries are copied into its policy, where they outlast those queues. Internal to src/engine/. */
#pragma once

#include "base/err.h"

#include <stdint.h>

struct engine;
struct exchange;
struct queue;

/* Call it after `q` was bound to `topic`, with no topic after the policy of `q` changed, and with no queue after `topic` was
 * bound to another exchange. ERR_DISK_FULL, ERR_TOO_LARGE. */
enum err archives_inherit_masks(struct engine *e, int64_t now, const struct queue *q,
                                const struct exchange *topic) MUST_CHECK;
