/* The one gate for everything that time removes (engine/clock_guard.h has the rules). Internal to src/engine/.
 *
 * A held message keeps its timer at TIME_NEVER, and a held queue leaves the held work out of its timer. The review
 * that follows a hold (engine/admin/review.h) sets both again. */
#pragma once

#include "engine/state/state.h"

/* Time may not remove data with an earlier timestamp. 0 = there is no hold. */
static inline int64_t retention_held_before(const struct engine_state *st) {
    const struct clock_state *c = &st->identity.clock;
    return c->grace_since > c->restored_before ? c->grace_since : c->restored_before;
}

static inline bool retention_is_held(const struct engine_state *st, int64_t stamped_at) {
    return retention_held_before(st) > 0 && stamped_at < retention_held_before(st);
}

/* For data without a timestamp of its own, which only a grace period holds. */
static inline bool grace_is_active(const struct engine_state *st) {
    return st->identity.clock.grace_since != 0;
}
