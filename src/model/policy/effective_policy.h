/* The effective policy of a queue: all settings that the engine's operations read, in protocol-neutral
 * terms. It is compiled from the queue's own policy (which includes SQS attributes), its declaration and
 * the matching pattern policy whenever one of them changes. Spans are borrowed from them. Any thread. */
#pragma once

#include "base/limits.h"
#include "model/message.h"
#include "model/policy/archive_policy.h"
#include "model/policy/objectives.h"
#include "model/policy/policy.h"
#include "model/policy/queue_role.h"
#include "model/policy/requeue_delay.h"

#include <stdbool.h>
#include <stdint.h>

struct policy_defaults;

#define UNLIMITED UINT64_MAX
#define ATTEMPT_GRACE_MS 2000 /* after the time limit, for the worker's own report */
#define OUTAGE_SECONDS_DEFAULT 3600
#define OUTAGE_SECONDS_MAX (7 * 86400)
#define OUTAGE_SHARE_PPM_DEFAULT 500000
#define KEEP_SENT_SECONDS_DEFAULT (7 * 86400)
#define RESOLVED_SETTINGS_MAX 32 /* rows of fields.c with an `effective` member */

/* The fate of a new message that would exceed a ready_limit. */
enum ready_overflow {
    READY_DROP_OLDEST,           /* accepted; the oldest ready message dies */
    READY_REJECT,                /* refused */
    READY_REJECT_AND_DEAD_LETTER /* refused, and published to the dead-letter topic */
};

/* A length limit that counts only messages that are ready for delivery. */
struct ready_limit {
    uint64_t messages, bytes; /* or UNLIMITED */
    enum ready_overflow overflow;
    bool drops_returned; /* READY_DROP_OLDEST also drops messages that a consumer returned */
    bool counts_delayed; /* messages that wait for another delivery count as ready */
    bool omits_retries;  /* ready retries do not count */
};

enum priority_levels {
    PRIORITY_AS_SENT,
    PRIORITY_CAPPED,    /* at priority_max */
    PRIORITY_TWO_LEVELS /* 0 and PRIORITY_HIGH; the lower level gets one delivery in three */
};
#define PRIORITY_HIGH 5

/* The topic that receives the queue's dead letters. It takes precedence over a target queue. */
struct dead_topic {
    bool is_set, has_key;
    /* From the member `dead_letter_topic`: `name` is scoped, and expired and dropped messages stay. */
    bool is_own;
    bool waits_for_route; /* an unroutable dead letter waits until a route exists */
    struct span name;     /* within the queue's vhost; empty is the default topic */
    struct span key;      /* replaces the message's routing key */
};

enum policy_origin {
    POLICY_FROM_DEFAULT,
    POLICY_FROM_QUEUE,
    POLICY_FROM_SQS,
    POLICY_FROM_PUBSUB,
    POLICY_FROM_AMQP,
    POLICY_FROM_PATTERN,
    POLICY_FROM_SERVER
};

enum compiled_setting {
    COMPILED_TTL,
    COMPILED_READY_MESSAGES,
    COMPILED_READY_BYTES,
    COMPILED_OVERFLOW,
    COMPILED_RETURNS,
    COMPILED_PRIORITY,
    COMPILED_DEAD_TOPIC,
    COMPILED_DEAD_KEY,
    COMPILED_DEAD_WAIT,
    COMPILED_DISCARDS,
    COMPILED_IDLE_EXPIRY,
    COMPILED_TRANSIENT,
    COMPILED_ERROR_QUEUE,
    COMPILED_REQUEUE_DELAY,
    COMPILED_COUNT
};

struct effective_policy {
    /* The queue's own policy, with the server's defaults. The other members constrain it further. */
    struct policy base;
    struct policy_texts texts;
    const struct policy_defaults *defaults; /* the server's, for display; NULL in a preview */
    bool is_push;                           /* the texts have the extension `push` */
    bool is_external;                       /* which has `external` */
    bool rewinds;                           /* they have `rewind`, and the order is ORDER_BATCH */

    struct ready_limit ready;
    int64_t ttl_max_ms;     /* upper bound on the TTL of every message; -1 = none */
    int64_t returns_max;    /* how often consumers may return a message; -1 = unlimited */
    int64_t idle_expiry_ms; /* the queue is deleted when unused for this long; -1 = never */
    int64_t keep_sent_ms;   /* how long a letter that was sent to a broker stays */
    int64_t attempt_max_ms; /* the time limit of an attempt; 0 = none */
    int64_t
        ack_timeout_ms;   /* the queue's own, after which a front end closes a channel; 0 = none */
    enum queue_role role; /* only if it is declared */
    enum priority_levels priority_levels;
    uint8_t priority_max;
    bool ignores_priority_hints; /* see effective_priority */
    bool declares_unlimited_returns;
    bool failures_are_returns; /* returns_max also limits failures and expired leases */
    bool
        retries_are_deliveries; /* max_retries also limits deliveries: Pub/Sub's max_delivery_attempts */
    bool
        is_cloud_queue; /* it has SQS or Pub/Sub settings, where the highest max_retries stands for no limit */
    int64_t outage_ms;         /* how long a message's retries may be suspended */
    uint32_t outage_share_ppm; /* of the new messages, from which their failures are an outage */
    bool protects;             /* protection/protection.h */
    bool has_webhook_breaker;  /* it pushes, and its breaker has the default settings */
    bool has_webhook_backoff;  /* the same for its backoff */
    bool retries_rejected;     /* every rejection is a failure that is retried */
    bool
        counts_requeues; /* a requeue, a republished retry and a hook's request for a retry are failures */
    bool discards_evicted;      /* expired and dropped messages leave no dead letter */
    bool is_transient;          /* the queue is deleted when the server starts */
    bool is_temporary;          /* it is deleted with its connection or its last consumer */
    bool holds_replies;         /* it is temporary and expires, so reading it is optional */
    bool ttl_starts_when_due;   /* a delay does not count against the TTL */
    bool is_error_queue;        /* engine/publish/error_queue.h */
    bool requires_key;          /* consumers lock a key first (engine/key_locks.h) */
    bool deduplicates_by_id;    /* for front ends: a sender's message id is the idempotency key */
    bool is_partitioned;        /* that key includes the message's partition key */
    uint32_t message_bytes_max; /* for front ends: the size limit of a message; 0 = none */
    bool refuses_sends, refuses_receives; /* for the Service Bus front end, rules and forwarding */
    bool ignores_rule_errors;             /* a routing rule that fails leaves no dead letter */
    struct span forward_to;               /* the scoped name of a queue or topic; empty = none */
    struct objectives objectives;
    struct requeue_delay requeue_delay;
    bool is_quorum; /* declared with that x-queue-type */
    struct dead_topic dead_topic;
    struct archive_policy archive;
    bool expires_only_if_empty; /* for idle_expiry_ms, a message that arrives or remains is a use */
    struct {
        bool is_exactly_once, is_detached, retains_acked;
    } pubsub;
    struct {
        int32_t message_bytes_max, wait_s;
        bool is_never_hidden; /* VisibilityTimeout is 0 */
    } sqs;
    uint8_t resolved_origins[RESOLVED_SETTINGS_MAX]; /* enum policy_origin; see resolve.h */
    /* Only for model/policy/policy_report.h: */
    uint8_t origins[COMPILED_COUNT]; /* enum policy_origin */
    uint16_t implied;                /* a bit for each setting that follows from the queue's type */
    struct span pattern;             /* the name of the matching pattern policy */
};

/* Resets everything except the queue's own policy. */
void effective_policy_reset(struct effective_policy *p);

/* Applies a cloud service's idle expiry, where 0 means never. An expiry from an AMQP declaration or a pattern takes precedence. */
void effective_policy_expire_if_empty(struct effective_policy *p, int64_t idle_ms,
                                      enum policy_origin origin);

/* The level at which a message is queued. `is_hint`: the priority comes from another queue, or from a
 * protocol whose queues opt in to priorities. */
static inline uint8_t effective_priority(const struct effective_policy *p, uint8_t priority,
                                         bool is_hint) {
    if (p->priority_levels == PRIORITY_AS_SENT)
        return is_hint && p->ignores_priority_hints ? 0 : priority;
    if (p->priority_levels == PRIORITY_TWO_LEVELS)
        return priority >= PRIORITY_HIGH ? PRIORITY_HIGH : 0;
    return priority < p->priority_max ? priority : p->priority_max;
}

/* The lowest declared limit on a message's deliveries, or UNLIMITED. The default of a quorum queue applies only if `is_return`. */
static inline uint64_t effective_delivery_limit(const struct effective_policy *p, bool is_return) {
    uint64_t limit = p->base.deliveries_max > 0 ? p->base.deliveries_max : UNLIMITED;
    if (p->retries_are_deliveries && p->base.max_retries < limit)
        limit = p->base.max_retries;
    if ((is_return || p->failures_are_returns) && p->returns_max >= 0 &&
        (uint64_t)p->returns_max < limit)
        limit = (uint64_t)p->returns_max + 1;
    return limit;
}

/* True if the queue is declared to hold dead letters. */
static inline bool effective_is_dlq(const struct effective_policy *p) {
    return p->is_error_queue || p->role == QUEUE_ROLE_DEAD_LETTERS;
}

/* True if no number of failures ends a message. */
static inline bool effective_retries_forever(const struct effective_policy *p) {
    return p->is_cloud_queue && p->base.max_retries == LIMIT_POLICY_RETRIES &&
           effective_delivery_limit(p, false) == UNLIMITED;
}

/* The time after a claim beyond which no lease lasts; 0 = none. A push delivery limits its call instead. */
static inline int64_t effective_lease_total_ms(const struct effective_policy *p, bool has_grace) {
    return p->attempt_max_ms > 0 && !p->is_push
               ? p->attempt_max_ms + (has_grace ? ATTEMPT_GRACE_MS : 0)
               : 0;
}

/* The limits of a queue or topic for its senders. Front ends and forwarding enforce all but the TTL. */
struct sender_limits {
    int64_t ttl_max_ms;         /* of a topic; 0 = none */
    uint32_t message_bytes_max; /* 0 = none */
    bool deduplicates_by_id, is_partitioned, refuses_sends;
};

static inline struct sender_limits effective_intake(const struct effective_policy *p) {
    return (struct sender_limits){.message_bytes_max = p->message_bytes_max,
                                  .deduplicates_by_id = p->deduplicates_by_id,
                                  .is_partitioned = p->is_partitioned,
                                  .refuses_sends = p->refuses_sends};
}

static inline bool dead_topic_takes(const struct effective_policy *p, enum reason reason) {
    bool is_eviction = reason == REASON_EXPIRED || reason == REASON_MAX_LENGTH;
    return p->dead_topic.is_set && !(p->dead_topic.is_own && is_eviction);
}

static inline bool ready_limit_allows(const struct ready_limit *l, uint64_t messages,
                                      uint64_t bytes) {
    return messages <= l->messages && bytes <= l->bytes;
}
