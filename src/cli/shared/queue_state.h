/* What a queue object of the API says of the queue's work, in a word or two. Any thread. */
#pragma once

#include "base/json.h"

/* "paused", "breaker open", "half open", "throttled", "slowed", "no worker"; "-" when it runs. */
const char *queue_state(const struct json *queue);
