/* Makes dead letters of damaged messages (store/damage.h). */
#pragma once

#include "engine/store/context.h"

/* Makes a dead letter of a message, in a frame of its own. The caller has checked for LOG_DEATH_ROOM. */
void damage_set_aside(struct engine *e, uint32_t slot, int64_t now);
/* Finds the messages that newly reported damage affects, and sets suspects aside: a bounded step. Returns when to call it again. */
int64_t damage_step(struct engine *e, int64_t now);
