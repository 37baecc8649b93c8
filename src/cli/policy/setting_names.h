/* The names that `nixie queues --set` accepts, such as backoff.kind. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* `name` is valid only during the call. */
void setting_names_each(void (*visit)(void *ctx, const char *name), void *ctx);

/* Appends the name that `typed` resembles. False if there is none, or if `typed` is a name. */
bool setting_name_suggest(const char *typed, struct buf *out);
