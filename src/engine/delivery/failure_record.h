/* Records the decision about a delivery that did not succeed: its retry or its death, and what the queue's health learns from it. Internal
 * to src/engine/delivery/. */
#pragma once

#include "engine/delivery/attempt_facts.h"

/* The message may be gone afterwards. */
void failure_record(struct engine *e, struct slot *s, int64_t now, const struct attempt_facts *f,
                    const struct decision *d);
