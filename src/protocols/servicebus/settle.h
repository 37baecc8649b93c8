/* Settling locked messages, by a disposition or by their lock token. Loop thread. */
#pragma once

#include "protocols/servicebus/encode.h"
#include "protocols/servicebus/link.h"

enum sb_action { SB_COMPLETE, SB_ABANDON, SB_DEFER, SB_DEAD_LETTER, SB_RELEASE };

struct sb_settlement {
    enum sb_action action;
    struct span reason, description; /* of SB_DEAD_LETTER; may be empty */
    struct amqp1_value properties;   /* a map to merge into the application properties, or null */
    enum requeue requeue;            /* of a plain link's outcome */
    int64_t due_at;     /* the time that a plain link wants for the next delivery, or 0 */
    bool is_presettled; /* the client has forgotten the delivery, and cannot settle it again */
};

/* The completion of a locked message. */
struct settle sb_settle_item(const struct sb_lock *lock);
/* Translates a settlement for the engine. If it changes properties, ret->amendment is `amendment`, whose spans
 * point into sb->converter. */
bool sb_settle_prepare(struct servicebus *sb, const struct sb_entity *entity,
                       const struct sb_lock *lock, const struct sb_settlement *s,
                       struct amendment *amendment, struct settle *ret,
                       struct sb_error *error) MUST_CHECK;
bool sb_settle(struct servicebus *sb, const struct sb_entity *entity, const struct sb_lock *lock,
               const struct sb_settlement *s, struct sb_error *error) MUST_CHECK;

/* The `outcome` hook of receivers. */
void sb_settle_outcome(struct sb_link *l, const struct amqp1_outcome *o);
/* Completes a message without an answer, no later than the next settler_flush. */
void sb_complete_later(struct sb_link *l, const struct sb_lock *lock);

/* True if the settlement or outcome can be applied without waiting for the disk. */
bool sb_settle_prefetch(struct servicebus *sb, const struct sb_lock *lock,
                        const struct sb_settlement *s);
bool sb_outcome_prefetch(const struct sb_link *l, const struct amqp1_outcome *o);
