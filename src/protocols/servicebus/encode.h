/* Stored messages as Service Bus presents them, and their lock tokens. Loop thread. */
#pragma once

#include "protocols/servicebus/state.h"

/* A lock is the engine's lease, so it outlives links, connections and restarts. */
struct sb_lock {
    uint64_t id;
    uint32_t lease;
    struct lease_origin origin;
};

/* A delivery tag is the lock token as a .NET GUID. Everywhere else the token is an AMQP UUID, in which the first
 * three groups are reversed. */
enum sb_token_form { SB_TOKEN_TAG, SB_TOKEN_UUID };
void sb_lock_write(const struct sb_lock *lock, enum sb_token_form form,
                   uint8_t ret[static AMQP1_UUID_BYTES]);
/* Any 16 bytes give a lock; the engine finds an invented one stale. */
struct sb_lock sb_lock_read(const uint8_t *token, enum sb_token_form form);

/* Appends the message with the broker's annotations. `lock` is NULL for a peek and for receive-and-delete.
 * A plain consumer drops expired messages itself, so it is not given a TTL that no longer applies. */
void sb_message_encode(struct servicebus *sb, const struct message_view *m,
                       const struct sb_lock *lock, bool is_plain_consumer, struct buf *out);

/* True if the message was never delivered and is not due yet, even if its key is parked. */
bool sb_is_scheduled(const struct message_view *m, int64_t now);
