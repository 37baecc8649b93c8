/* The stored messages that a policy change removes (src/engine/delivery/dead_letters/README.md#policy-changes). Any thread. */
#pragma once

#include "base/bytes.h"

/* Precedes the count in the result of an audit entry. A follower saves an undo point before such an entry. */
#define AUDIT_REMOVES "; removes "

/* The actor and the texts of the history entry with which a policy change discards a message. They are stored: do not reword them. */
#define POLICY_DISCARD_ACTOR "policy"
#define POLICY_DISCARD_RETENTION "the retention was shortened"
#define POLICY_DISCARD_LENGTH "the queue exceeded a new length limit"

enum removal_kind {
    REMOVAL_DEAD,      /* retention.dead_seconds, expire_moved */
    REMOVAL_OVERFLOW,  /* a length limit that drops */
    REMOVAL_SUCCEEDED, /* retention.succeeded_seconds, retention.succeeded_max */
    REMOVAL_SENT,      /* keep_sent_seconds */
    REMOVAL_EXPIRED,   /* an archive's retention or expiry */
    REMOVAL_IDLE,      /* the queue is deleted if it stays unused */
    REMOVAL_KIND_COUNT,
};

struct removal_count {
    uint64_t at_once;
    uint64_t within_day; /* further messages, which the previous policy would have kept longer */
    bool is_lower_bound;
    bool is_restorable;
};

/* Of one queue. */
struct policy_removals {
    struct removal_count of[REMOVAL_KIND_COUNT];
};
