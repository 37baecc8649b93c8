/* Prints how the messages of a cause differ from those of a baseline. */
#pragma once

#include "base/json.h"

/* `comparison` is the reply of GET /groups/{key}/differences, or NULL. `has_retries`: the cause has retrying messages. */
void comparison_print(const struct json *comparison, bool has_retries);
