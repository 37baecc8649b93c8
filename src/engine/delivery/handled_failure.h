/* A failure that its consumer has handled: it acknowledges the message after reporting an error or republishing it. Nothing is left to
 * decide, but the breaker and the protection learn from it. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Returns false for an ordinary success. Call it before the message is settled. */
bool note_handled_failure(struct engine *e, const struct slot *s, int64_t now);
