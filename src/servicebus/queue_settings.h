/* Creating and updating a queue from its Service Bus settings. Loop thread. */
#pragma once

#include "model/policy/servicebus_settings.h"
#include "model/triage.h"
#include "servicebus/errors.h"

struct engine;

/* Updates the queue whose name matches without case, or creates it. The rest of its policy, such as a backoff, stays.
 * RequiresSession, RequiresDuplicateDetection and EnablePartitioning cannot change once a queue has these settings. */
bool sb_queue_put(struct engine *e, int64_t now, struct span name,
                  const struct servicebus_settings *s, const struct act *act,
                  struct sb_error *error, bool *ret_created) MUST_CHECK;
