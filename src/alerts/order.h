/* Keeps an alert and its recovery in order across retries and restarts (src/alerts/README.md#order-of-alerts). It indexes the
 * undelivered messages of ALERTS_QUEUE. Internal to src/alerts/. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "base/hash_table.h"

struct engine;

/* The part that a message plays in the order. */
struct alert_position {
    uint64_t id;
    uint64_t
        subject; /* its page's key, or a hash of its receiver and its queue or problem; 0 if its order does not matter */
    bool is_recovery;
    uint64_t resolved_key; /* of a key's last recovery; otherwise 0 */
};

struct alert_order {
    struct engine *engine;
    struct hash_table by_subject;
    struct buf unread; /* the ids of messages from before the start */
};

struct alert_position alert_position_of(uint64_t id, struct span headers, struct span document);

void alert_order_init(struct alert_order *o, struct engine *e);
void alert_order_release(struct alert_order *o);
/* Reads some messages from before the start. Call it until it returns true, before any query. */
bool alert_order_load(struct alert_order *o);

/* Both are idempotent. */
void alert_order_add(struct alert_order *o, struct alert_position message);
void alert_order_remove(struct alert_order *o, struct alert_position message);

/* The undelivered messages of the same subject that report the opposite state. */
struct alert_opposites {
    int64_t wait_ms; /* until the earlier ones have had their next attempt; 0 if there is none */
    bool has_later;
};

/* Invalidates the engine's views. */
struct alert_opposites alert_order_opposites(struct alert_order *o, struct alert_position message,
                                             int64_t now);
