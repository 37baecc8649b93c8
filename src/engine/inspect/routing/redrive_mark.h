/* Moves before a message's last redrive do not count towards a dead-letter cycle. Its trail separates them from the later ones by an
 * entry with the reason `manual` (src/engine/redrive/README.md#life-cycle). */
#pragma once

#include "engine/inspect/mask_scope.h"

/* Returns the entries after the last mark, or the whole trail if it has none. */
static inline struct span trail_since_redrive(struct span trail) {
    for (size_t end = trail.n; end >= TRAIL_ENTRY_BYTES; end -= TRAIL_ENTRY_BYTES)
        if (trail.p[end - 1] == REASON_MANUAL &&
            !(trail_queue(trail, end / TRAIL_ENTRY_BYTES - 1) & MASK_ONLY))
            return span_of(trail.p + end, trail.n - end);
    return trail;
}
