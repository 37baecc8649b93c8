/* Arguments and settings as RabbitMQ's import takes them: it ends at the first that it does not know or
 * cannot read. Pure functions; any thread. */
#pragma once

#include "model/rabbitmq/exchange.h"

enum narrow_to {
    NARROW_VALUES, /* any names, but no null, and bytes only where they are text */
    NARROW_CLASSIC,
    NARROW_QUORUM, /* arguments of a queue of that type */
    NARROW_POLICY, /* settings of a policy */
};
/* Appends what it takes of the JSON object `text` (empty: {}) as another. False when something is left
 * out. */
bool narrow(struct span text, enum narrow_to to, struct buf *out);
