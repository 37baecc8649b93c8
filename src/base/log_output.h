/* How a line of the server's own log gets out: with its time, unless the journal gives one, to standard error.
 * Internal to logging.c and crash.c. Any thread. It must stay safe in a signal handler, so it uses no stdio. */
#pragma once

#include "base/log_line.h"

/* Sets the line's time. */
void log_output(struct log_line *line);
