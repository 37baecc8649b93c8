/* The optional lines that a client library puts before a trace, in this order:
 *
 *     nixie-task NAME
 *     nixie-application PATH
 *     nixie-host HOST
 *
 * PATH is where the application is installed: a folder with a final separator, or one file. HOST is that of a failed request whose error
 * does not name it. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define PREAMBLE_HOST_BYTES_MAX 255

/* A value is empty if its line is missing. */
struct preamble {
    struct span application, host;
    struct span rest; /* the text after these lines */
};

struct preamble preamble_read(struct span text);

/* Appends `masked`, which is `original` with some values hidden, and puts back the first word of each of these lines. Those words are
 * fixed, so they reveal nothing. The values stay masked. */
void preamble_restore_labels(struct span original, struct span masked, struct buf *out);
