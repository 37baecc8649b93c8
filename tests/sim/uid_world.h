/* The world of uids and results. */
#pragma once

#include "sim/world.h"

extern const struct world_kind world_of_uids;
