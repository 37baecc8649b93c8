/* Makes a dead letter of a message. A death is one frame: the cause group if it is new or changes, the message, and its move to
 * the queue's dead-letter target. */
#pragma once

#include "engine/delivery/dead_letters/target.h"
#include "engine/inspect/causes/groups.h"
#include "engine/store/append.h"

/* A pending message whose time to live is over, or that was delivered too often: dead. */
void expire_message(struct engine *e, struct slot *s, int64_t now);
void die_of_deliveries(struct engine *e, struct slot *s, int64_t now);
void die_of_length(struct engine *e, struct slot *s, int64_t now);
/* A rejected message whose retries are cut short, because its queue is being deleted. */
void die_of_rejection(struct engine *e, struct slot *s, int64_t now);

/* A message that arrives at a full queue whose policy accepts it as dead of max_length. It goes where the queue's dead letters go. */
struct arrival {
    struct target target;
    struct group_choice choice;
    bool is_final; /* its target does not return it */
    size_t bytes;  /* of the frame */
};
/* Makes `m` dead. `room`: for its going on; where that is not enough, it stays. */
void arrival_plan(struct engine *e, int64_t now, const struct queue *q, struct record_message *m,
                  size_t room, struct arrival *ret);
void arrival_append(struct engine *e, int64_t now, const struct record_message *m,
                    struct arrival *a);

/* Makes a dead letter of a message that a routing rule or forwarding could not handle, in an open frame with UNROUTABLE_ROOM.
 * `error` has at most 512 bytes. With `may_move`, it goes to the queue's dead-letter target in a later step. */
void append_unroutable(struct engine *e, uint32_t slot, int64_t now, struct span error_class,
                       struct span error, bool may_move);
#define UNROUTABLE_ROOM (log_record_bytes(GROUP_ROOM, 0) + LOG_STATE_ROOM)
#define MISSING_KEY_CLASS "Session ID is null." /* as Service Bus reports it */

/* Completes the change `r` of the message in `slot` to a death, and writes it. `is_at_limit`: a limit of the queue ends the message,
 * and no consumer reported a new error. A letter in a dead-letter queue then keeps its reason, cause and version. */
void emit_death(struct engine *e, struct record_state *r, uint32_t slot, int64_t now,
                const struct failure_facts *reported, bool is_at_limit);
