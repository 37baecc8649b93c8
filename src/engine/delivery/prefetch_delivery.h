/* Predicts the data that claims, settlements and deaths read. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* True if slot `next`, and the other messages that a claim of this size may take, can be read now. Reads ahead after a miss. */
bool prefetch_claim(struct engine *e, const struct queue *q, const struct claim *claim,
                    uint32_t next);
/* True if a pending message can die without waiting for the disk. */
bool prefetch_death(struct engine *e, const struct slot *s, enum reason reason);
