/* Transactions (src/engine/publish/README.md#transactions). A client declares and discharges them over a coordinator link. They
 * belong to its connection, and buffer their operations until the commit. Loop thread. */
#pragma once

#include "protocols/servicebus/send.h"
#include "protocols/servicebus/settle.h"

extern const struct sb_link_type sb_coordinator;

/* These add an operation on the link's entity to the transaction `id`. If one fails, so does the commit. */
bool sb_transaction_send(struct sb_link *l, const struct amqp1_delivery *d,
                         struct sb_error *error) MUST_CHECK;
bool sb_transaction_settle(struct sb_link *l, struct span id, const struct sb_lock *lock,
                           const struct sb_settlement *s, struct sb_error *error) MUST_CHECK;
/* After sb_transaction_settle has failed, keeps the message locked until the transaction ends, and then abandons it. If it
 * returned earlier, the client would receive it again and again in the same transaction. False if `id` is unknown. */
bool sb_transaction_hold(struct sb_link *l, struct span id, const struct sb_lock *lock) MUST_CHECK;
/* `state` NULL removes it. */
bool sb_transaction_set_state(struct sb_link *l, struct span id, struct span session,
                              const struct span *state, struct sb_error *error) MUST_CHECK;

/* None of the connection's open transactions can commit afterwards. */
void sb_transactions_fail(const struct sb_connection *c);
/* Rolls back the transactions whose time is up. */
void sb_transactions_expire(struct servicebus *sb);
