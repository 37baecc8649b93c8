/* The recent observations behind a queue's delivery controller, retry budget, rate limit, health and doctor. Not durable. Loop thread. */
#pragma once

#include "health/health.h"
#include "protection/throttle.h"
#include "protection/window.h"

#define REVIEW_AT_ONCE 1 /* a time in the past */

/* Finds the retries of a webhook's outage (delivery/recovery.h). */
struct recovery {
    int64_t succeeded_at;
    int64_t first_failure_at, last_failure_at; /* since then */
    uint64_t failures;
    /* Of retries a minute or more after a first failure. The success is the last that has ended an outage. */
    int64_t late_failure_at, late_success_at;
    /* The outage whose retries are being made due: */
    int64_t from, until; /* until: 0 = none */
    bool is_evident;
    bool has_retry_succeeded; /* and not only a new message */
    uint64_t cursor;          /* an arrival */
    /* The retry that was made due as a probe, and the time of its next attempt: */
    uint64_t probe_id;
    int64_t attempt_at;
};

/* The verdict on a queue's failures, with the sums over its causes (inspect/causes/failing.h). */
struct queue_failures {
    int64_t at;
    uint64_t log_end, unsorted; /* with `at`, the state that it describes */
    uint64_t unrecovered;
    bool is_muted;
    enum health_rule rule; /* regardless of `is_muted` */
    int64_t since;
    uint64_t top_cause, top_rank; /* of the leading cause */
    uint64_t top_weight;
    uint64_t own_cause; /* of the suspect or the message that the verdict names, or 0 */
};

struct guard {
    struct breaker *breaker;       /* owned; may be NULL */
    struct protection *protection; /* the same */
    struct throttle throttle;
    struct recovery recovery;
    struct health_evidence health;
    struct finish_window finishes;
    int64_t limited_at; /* when max_rate or max_processing last held a ready message back */
    struct queue_failures failures; /* a cache */
    uint64_t unacked_retries; /* were published, and their originals are still in processing */
    uint64_t unacked_parked;  /* the same for copies in an error queue */
    uint64_t adopted_letters; /* were parked here without an origin */
    uint64_t lent_successes;  /* `health.successes` when its consumer last parked such a letter */
    int64_t lost_at;          /* of the last final failure without a dead letter */
    int64_t copy_failed_at;   /* when a republished retry last failed */
    int64_t review_at;        /* of the suspended retries and the recovery; 0 = never */
    int64_t slow_retry_at;    /* when a webhook's retry last timed out */
    int64_t poison_at; /* when a message was last lost with its worker twice in a row; 0 = never */
    /* A message was retried after a rejection without requeue, since the start. */
    bool has_retried_rejection;
    /* The last rejection of a Dramatiq message with a reported error neither asked for a retry nor was marked as final. */
    bool has_old_dramatiq_hook;
    struct sliding_window claims; /* for the retry budget */
    uint64_t durations[32];       /* of attempts: 2^n milliseconds, since the start */
    int64_t usual_attempt_ms;     /* see struct longest_attempt */
    uint64_t timed_successes;
    /* the rate: millionths of a message that could go at that time (0 = none went yet) */
    int64_t tokens, tokens_at;
    int64_t token_due; /* when the next one may go that had to wait, 0 = none did */
};
