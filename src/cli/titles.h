/* Fits the errors or titles of causes in one table column to its width, and keeps the words that tell them apart. For display only.
 * The texts are the work of text_escape. Any thread. */
#pragma once

#include "base/bytes.h"

/* Starts zeroed. */
struct titles {
    struct title *items;
    size_t count;
};

/* Copies the text. */
void titles_add(struct titles *t, struct span text);
/* Appends the title at `index` in at most `columns` (at least 1). One that is too long loses its packages, and then the words that
 * are not needed to tell it from the others. */
void titles_write(const struct titles *t, size_t index, size_t columns, struct buf *out);
void titles_release(struct titles *t);
