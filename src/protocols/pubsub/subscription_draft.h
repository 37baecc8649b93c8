/* Translates the fields of a Pub/Sub subscription into a queue's settings. A field with an equivalent in the policy is stored
 * there, and the others in `protocols.pubsub`. Settings that no given field maps to stay unchanged. A function that returns false
 * has ended the call. Loop thread. */
#pragma once

#include "protocols/pubsub/subscription.h"

struct subscription_draft {
    struct rpc *call;
    struct span queue;
    const struct queue_view *current; /* NULL for a new subscription */
    struct policy policy;
    struct policy_texts texts;
    struct buf extensions,
        settings; /* JSON objects: the policy's extensions, and protocols.pubsub */
    struct buf value, protocols;
    struct span stored_protocols;
};

/* Borrows `queue` and `current`. */
void draft_init(struct subscription_draft *d, struct rpc *c, struct span queue,
                const struct queue_view *current);
void draft_release(struct subscription_draft *d);

/* Validates, authorizes and applies the masked fields. A NULL mask selects all, including those that can never change. */
bool draft_apply(struct subscription_draft *d, const Ps__Subscription *s,
                 const Ps__FieldMask *mask) MUST_CHECK;
bool draft_check_mask(struct rpc *c, const Ps__FieldMask *mask) MUST_CHECK;
/* Replaces a member of the Pub/Sub settings with a JSON value, or removes it if `value` is empty. */
void draft_set(struct subscription_draft *d, const char *setting, struct span value);

/* `ret` borrows from the draft. */
bool draft_finish(struct subscription_draft *d, struct queue_config *ret) MUST_CHECK;
