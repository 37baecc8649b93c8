/* The optional lines that a client library puts before a trace, in this order:
 *
 *     nixie-task NAME
 *     nixie-application PATH
 *
 * PATH is where the application is installed: a folder with a final separator, or one file. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Returns PATH, or an empty span. */
struct span preamble_application(struct span text);

/* Appends `masked`, which is `original` with some values hidden, and puts back the first word of each of these lines. Those words are
 * fixed, so they reveal nothing. PATH stays masked, as it is in the frames. */
void preamble_restore_labels(struct span original, struct span masked, struct buf *out);
