/* The filter queue:"NAME" of a name that may hold anything, such as a newline. Any thread. */
#pragma once

#include "model/filter/filter.h"

/* Appends it as text, escaped. */
void filter_add_queue(struct span name, struct buf *out);
/* The same for any filter word that takes text. */
void filter_add_term(const char *word, struct span value, struct buf *out);
