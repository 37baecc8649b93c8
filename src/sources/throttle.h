/* The waits that servers have asked of a source. All its handles share them, so neither a new connection nor another thread
 * repeats a request early. A wait covers one action, because servers have a quota for each. Any thread. */
#pragma once

#include "sources/connector.h"

struct source_throttle *source_throttle_new(void);
void source_throttle_free(struct source_throttle *t); /* accepts NULL */

/* Starts or extends the wait of an action, such as "Publish". `answer` is the server's error. */
void source_throttle_start(const struct source_context *context, const char *action,
                           int64_t wait_ms, const char *answer);
/* During the action's wait, calls source_fail() with the answer. */
bool source_throttle_check(struct source_context *context, const char *action);
