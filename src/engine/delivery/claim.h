/* The steps of a claim that other operations share. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* Records one delivery of a pending message. */
void hand_out(struct engine *e, struct slot *s, int64_t now, int64_t lease_ms,
              const struct claim *claim, bool in_company);

/* True if the queue's delivery limit allows the message no further delivery. */
bool message_is_at_delivery_limit(const struct engine *e, const struct queue *q,
                                  const struct slot *s);
