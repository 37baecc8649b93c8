/* The warnings of a plan about the exchange and routing key that an AMQP consumer will see. Internal to src/engine/. */
#pragma once

#include "engine/letters.h"
#include "engine/store/context.h"

/* The number of the first destination of each kind, or 0. Starts zeroed. */
struct address_changes {
    uint64_t lost; /* a parked letter arrives by the queue's name instead of its original address */
    uint64_t foreign; /* a letter keeps an address that does not lead to this queue */
};

/* Adds a letter that the plan sends to `to`. `is_chosen`: the operator has named that queue. It may read the letter's record. */
void address_changes_add(struct engine *e, struct address_changes *c, const struct slot *s,
                         const struct queue *to, bool is_chosen);
/* The names point into the state. */
void address_changes_view(const struct engine *e, const struct address_changes *c,
                          struct job_warnings *ret);
