/* Writes checkpoints in tiny steps between the other operations of a simulation. */
#pragma once

#include "base/rng.h"
#include "engine/checkpoint.h"
#include "sim/crash_io.h"

#define CHECKPOINT_STEP_OBJECTS_MAX 24

/* One turn of the checkpointer. A new checkpoint starts in one of `one_in` idle turns. */
static inline void checkpoint_turn(struct checkpointer *c, struct rng *rng, unsigned one_in) {
    if (rng_below(rng, one_in) == 0)
        checkpointer_force(c, 1 + (unsigned)rng_below(rng, CHECKPOINT_STEP_OBJECTS_MAX));
    if (checkpointer_turn(c, 0) == CHECKPOINTER_WORK)
        checkpointer_work(c);
}

/* Frees it as a process that is killed would: an unfinished file usually stays. Restart the disk afterwards. */
static inline void checkpoint_kill(struct checkpointer *c, struct crash_io *disk) {
    crash_io_die_in(disk, 1);
    checkpointer_free(c);
}
