/* Message sessions: a receiver that holds the lock on one key of its queue (engine/key_locks.h). Loop thread. */
#pragma once

#include "engine/key_locks.h"
#include "servicebus/link.h"

#define SB_SESSION_FILTER "com.microsoft:session-filter"

/* Locks the session that the filter's value names, or the next free one if that is null. The attach is answered once the
 * lock is held; until then the link gets no messages. */
bool sb_session_attach(struct sb_link *l, const struct amqp1_attach *attach,
                       const struct amqp1_value *filter, struct sb_error *error) MUST_CHECK;
/* Returns the link's unsettled messages. That counts as a failure only if the connection broke or the lock expired. */
void sb_session_release(struct sb_link *l);

/* The `locked` callback of receivers: answers the attach. */
void sb_session_on_locked(struct consumer *c, struct span key);

/* The lock that a receiver of the connection of `node` holds on this session of its entity. Else NULL, with an error. */
struct key_lock *sb_session_find(const struct sb_link *node, struct span id,
                                 struct sb_error *error);

/* Ends expired locks and waits. */
void sb_sessions_review(struct servicebus *sb);
