/* The world of a wrong system clock. */
#pragma once

#include "sim/world.h"

extern const struct world_kind world_of_clock;

/* Ticks until nothing is due, and checks the removals. */
void clock_world_run_timers(struct world *w);
