/* The tick's part of the clock guard (engine/clock_guard.h). */
#pragma once

#include "engine/store/context.h"

/* The guard's part of engine_tick. Returns when to call it again. */
int64_t clock_guard_tick(struct engine *e, int64_t now);
