/* Names the hook for a worker that reports no errors. The arguments are replies of the server, or NULL. */
#pragma once

#include "base/json.h"

/* True if a worker has failed the message, and has reported no error. */
bool hook_is_missing(const struct json *message);
/* `source` is the one that has collected the message. */
void hook_print_advice(const struct json *message, const struct json *source);
