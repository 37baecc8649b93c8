/* Keeps a message from expiring during a hold on retention (engine/clock_guard.h). */
#pragma once

#include "engine/store/context.h"

/* For a pending message whose TTL is over. If a hold covers it, makes it unclaimable and returns true. */
bool withhold_if_held(struct engine *e, uint32_t slot);
