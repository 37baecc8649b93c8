/* Idempotency keys of the form `nixie-retry:SECONDS:UNIQUE`, which only cover the retries of one call. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* The window of a key in a queue or topic whose own is `window_ms`. Only a retry key has a shorter one. */
int64_t retry_key_window_ms(struct span key, int64_t window_ms);
