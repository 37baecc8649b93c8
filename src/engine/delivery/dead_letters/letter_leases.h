/* Leases and settles stored dead letters (engine/letter_leases.h). */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* Leases a dead letter, and takes it out of the job that has selected it. Needs LOG_STATE_ROOM. */
void lease_letter(struct engine *e, uint32_t slot, int64_t until);
/* Applies a checked item to its leased dead letter. */
void settle_letter(struct engine *e, uint32_t slot, int64_t now, const struct settle *item);
