/* Carries the changes that a person made to a displayed text over to the original. The display may be
 * reformatted and masked, but has the original's structure. Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* Appends `edited`, a changed copy of the JSON text `shown`. Unchanged parts and placeholders get their bytes
 * from `original`, with its spaces and escapes. False if a placeholder is not where `shown` has one: values
 * never move, because another position might not be masked. */
bool restore_json(const struct json *edited, struct span shown, struct span original,
                  struct buf *out) MUST_CHECK;
/* True if a replacement refers to the original: it is unchanged or has a placeholder. */
bool restore_is_needed(struct span edited, struct span shown);
/* For a replacement of any format, which is appended as it is unless it refers to the original. */
bool mask_restore(struct span edited, struct span shown, struct span original,
                  struct buf *out) MUST_CHECK;
