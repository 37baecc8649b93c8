/* Quoting for the commands that Nixie suggests. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Appends the text as one argument of a POSIX shell, in quotes if it needs them. */
void shell_put_argument(struct buf *out, struct span text);
