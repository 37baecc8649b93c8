/* The world of a wrong system clock, with a schedule. */
#pragma once

#include "sim/world.h"

extern const struct world_kind world_of_schedules;
