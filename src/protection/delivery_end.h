/* The one event from which the circuit breaker, the throttle and the protection learn. Plain data. */
#pragma once

#include "base/bytes.h"
#include "model/excuse.h"
#include "model/pushback.h"
#include "protection/scopes.h"

#include <stdint.h>

/* A message's latest delivery, and the facts about its failures that are not durable. It starts with zeros. */
struct tracked_delivery {
    int64_t claimed_at;
    uint32_t worker, host, key; /* hashes; 0 = unknown or none */
    /* The queue's totals of new messages at its first failure, modulo 2^32. */
    uint32_t events_before, failures_before;
    uint32_t
        free_failures : 11; /* that the protection has granted; enough for OUTAGE_SECONDS_MAX */
    uint32_t version : 4;   /* 1 to VERSIONS_MAX, or 0 */
    /* Of the delivery: */
    bool is_known : 1;     /* its claim was tracked */
    bool keeps_order : 1;  /* its consumer was promised the queue's order */
    bool is_misplaced : 1; /* another worker or version should have had it */
    /* Of the message: */
    bool has_failed : 1, was_lost : 1, was_suspended : 1;
    bool had_second_worker : 1, had_second_host : 1, had_second_version : 1;
    bool was_retried_early : 1; /* engine/delivery/recovery.h */
    bool is_only_requeued : 1;  /* engine/delivery/dead_letters/last_retries.h */
    uint32_t returns : 4;       /* engine/delivery/repeated_returns.h */
    /* Of its latest failure: */
    bool is_lost : 1;
    bool was_requeued_in_group : 1; /* by a consumer that went on */
    bool is_defect : 1; /* model/stacktrace/defect.h; known only if few messages were failing */
    bool is_unprotected : 1; /* its retry is not suspended */
    bool has_own_wait : 1;   /* a rule has set the wait for its retry, or the consumer a long one */
};

/* A message without a key has the name of its task instead, if that is known. This bit of `key` tells them apart. */
#define KEY_TASK_BIT (UINT32_C(1) << 31)

static inline uint32_t key_of_hash(uint64_t hash, bool is_task) {
    return is_task ? (uint32_t)hash | KEY_TASK_BIT : ((uint32_t)hash | 1) & ~KEY_TASK_BIT;
}

static inline bool key_is_task(uint32_t key) {
    return key & KEY_TASK_BIT;
}

enum delivery_result {
    DELIVERY_RETURNED, /* which says nothing about the consumer */
    DELIVERY_SUCCEEDED,
    DELIVERY_FAILED,
};

struct delivery_end {
    enum delivery_result result;
    int64_t now;
    struct tracked_delivery *delivery; /* NULL if the queue tracks none */
    int64_t repeated_since;            /* the first failure of a retry or resent letter, or 0 */
    bool is_ordered; /* its key has one message, or one batch, in flight at a time */
    /* Of a failure: */
    bool is_for_breaker, is_for_protection; /* a rule or the kind of failure can exclude it */
    bool is_lost;                           /* its worker may have died */
    bool had_neighbors;                     /* with other messages */
    bool is_retry_copy;                     /* its consumer had republished it as a retry */
    bool may_be_poll;                       /* it was republished without an error */
    bool has_rule;
    enum excuse excuse;
    enum pushback pushback;
    int64_t wait_ms;       /* that the consumer has asked for */
    struct span cause;     /* the masked error class */
    struct scope_text key; /* a copy, because the message may be gone */
};
