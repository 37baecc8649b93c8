/* Holds a message that becomes pending while an operator has parked its key (delivery/park.h). */
#pragma once

#include "engine/store/context.h"

/* Holds a pending message under this key's hash, or releases it if that is 0. A released message is ready or waiting, as before. */
void slot_set_parked(struct engine *e, uint32_t i, uint64_t key);

/* The hash of the message's key if an operator parked it, or else 0. May read the log. */
uint64_t parked_key_of(struct engine *e, const struct slot *s);
/* Holds a message (a slot) that is pending in a queue without order when its key is parked, which is read. True when it
 * did. */
bool park_if_parked(struct engine *e, uint32_t i);
