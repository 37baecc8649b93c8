/* Settles deliveries by ack id, for unary calls and for streams. Loop thread. */
#pragma once

#include "protocols/pubsub/subscription.h"

struct ack_request {
    const ProtobufCBinaryData *ids;
    size_t count;
    const int32_t *deadlines; /* in seconds, where 0 is a nack; NULL acknowledges */
    bool is_one_deadline;     /* deadlines[0] applies to all ids */
};

/* Filled only with exactly-once delivery, in the call's memory. */
struct ack_outcome {
    ProtobufCBinaryData *done, *invalid;
    size_t done_count, invalid_count;
};

/* False: the request was postponed. `offset` is the number of ids in the request's earlier parts. */
bool acks_prefetch(struct rpc *c, const struct ack_request *r, size_t offset) MUST_CHECK;
/* False: the call has ended with an error. */
bool acks_apply(struct rpc *c, const struct pubsub_subscription *s, const struct ack_request *r,
                struct ack_outcome *ret) MUST_CHECK;
