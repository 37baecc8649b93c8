/* The policy member `group_by`: a field of the message names its cause. */
#pragma once

#include "engine/store/context.h"

/* Applies the owner's `group_by`, or else adds the handler and candidates of a parked or collected letter.
 * Overwrites e->message; the result points into e->grouping. */
struct failure_facts error_group_by(struct engine *e, const struct slot *s,
                                    struct failure_facts facts);
/* The same for a message that is not stored yet. Overwrites the payload and headers of `m`. */
struct failure_facts error_group_by_content(struct engine *e, struct message_view *m,
                                            struct failure_facts facts);
