/* Restores a trace that a logger has wrapped. Private to model/stacktrace. Pure functions; any thread.
 *
 * Each function appends the restored text and returns true, or returns false if the text does not have its
 * wrapping. `out` is then unspecified. */
#pragma once

#include "base/bytes.h"

/* All of the following, and colors, escaped line breaks and Monolog's line format. */
bool unwrap_log(struct span text, struct buf *out);

/* A prefix on every line, such as a time or the name of a container. */
bool unwrap_line_prefix(struct span text, struct buf *out);

/* JSON log records. */
bool unwrap_json(struct span text, struct buf *out);
