/* Message sessions: a receiver that holds the lock on one key of its queue (engine/key_locks.h). Loop thread. */
#pragma once

#include "engine/key_locks.h"
#include "protocols/servicebus/link.h"

#define SB_SESSION_FILTER "com.microsoft:session-filter"

/* Locks the session that the filter's value names, or the next free one if that is null. The attach is answered once the
 * lock is held; until then the link gets no messages. */
bool sb_session_attach(struct sb_link *l, const struct amqp1_attach *attach,
                       const struct amqp1_value *filter, struct sb_error *error) MUST_CHECK;
/* Returns the link's unsettled messages. That counts as a failure only if the connection broke or the lock expired. */
void sb_session_release(struct sb_link *l);

/* The `locked` callback of receivers: answers the attach. */
void sb_session_on_locked(struct consumer *c, struct span key);

/* The session of the entity of `node`, if a receiver of the same connection holds its lock. Else NULL, with an error. */
struct sb_session *sb_session_find(const struct sb_link *node, struct span id,
                                   struct sb_error *error);
/* The same for the session of the receiver with this name. */
struct sb_session *sb_session_find_by_link(const struct sb_link *node, struct span link_name,
                                           struct sb_error *error);
const struct key_lock *sb_session_lock(const struct sb_session *s);
/* Extends the lock, and the leases of all messages that the session holds. The errors are those of engine_key_renew. */
enum err sb_session_renew(struct sb_session *s) MUST_CHECK;
/* Deferred messages that were just claimed with its lock are renewed and returned with the session from now on. */
void sb_session_add_deferred(struct sb_session *s, const uint64_t *ids, size_t n);

/* Ends expired locks and waits. */
void sb_sessions_review(struct servicebus *sb);
