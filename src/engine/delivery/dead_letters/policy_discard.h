/* Messages that a policy change removes are discarded instead, so that they can be restored for a day
 * (src/engine/delivery/dead_letters/README.md#policy-changes). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

struct failure_facts;

/* False on a full disk, where the space matters more than the undo. */
bool policy_discard_has_room(const struct engine *e);

/* Both write one frame. They return false if the removal is routine or the disk is full; the caller then removes the message.
 * `q` is the queue whose retention has ended for the letter. */
bool policy_discard_expired(struct engine *e, const struct queue *q, const struct slot *s,
                            int64_t now);
/* `facts` choose the cause of a message that is no dead letter yet. */
bool policy_discard_overflow(struct engine *e, const struct slot *s, int64_t now,
                             const struct failure_facts *facts);

/* True if one of them has discarded the message. Reads its history into e->story. */
bool is_discarded_by_policy(struct engine *e, const struct slot *s);
