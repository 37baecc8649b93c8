/* The policy `rewind`, for queues with `order: batch`: the messages of a key succeed in their order, and a
 * failure brings back every later one (src/engine/delivery/README.md#rewind). Internal to src/engine/.
 *
 * R1 A success is provisional while the previous message of its key is in processing. The message stays
 *    in processing with an excused lease, so a restart, which forgets the success, costs it no attempt.
 * R2 The expiry of that lease renews it or makes the success final. So a provisional success ends even if
 *    the previous message is removed without being settled.
 * R3 A rewound delivery counts against a delivery limit. With such a limit, no message is therefore delivered behind one that has
 *    failed, and none has one of its last three deliveries behind another, except its first of several. */
#pragma once

#include "engine/store/context.h"

/* The slot of the next message of the key, if it is in processing and the queue rewinds; else 0. */
uint32_t rewind_successor(const struct engine *e, const struct slot *s);
/* R3: true if the message that was just delivered is the last of its key in the claim. */
bool rewind_ends_batch(const struct engine *e, uint32_t slot);
bool rewind_is_provisional(const struct engine *e, const struct slot *s);

/* Records a success as provisional if it has to be. Otherwise returns false and does nothing. */
bool rewind_defer_success(struct engine *e, const struct slot *s, int64_t now);
/* Call these after a message left processing, with its former rewind_successor. The first finalizes
 * provisional successes; the second releases the later messages without a failure. */
void rewind_after_success(struct engine *e, uint32_t successor, int64_t now);
void rewind_after_failure(struct engine *e, uint32_t successor, int64_t now);
