/* Puts masked values back into an edited text. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Appends `edited`, a changed copy of `shown`, with each placeholder replaced by the value that it hides
 * in `original`. False if a placeholder is not where `shown` has one: values never move, because
 * another position might not be masked. */
bool mask_restore(struct span edited, struct span shown, struct span original,
                  struct buf *out) MUST_CHECK;
