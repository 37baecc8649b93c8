/* The evidence that protection.c collects, and that protection_retries.c and protection_report.c read. */
#pragma once

#include "protection/protection.h"
#include "protection/scopes.h"
#include "protection/window.h"

enum {
    SEVERAL_MESSAGES = 3,           /* that fail in a key or a queue; P3 */
    SLOWED_AFTER_MS = 12 * 1000,    /* the shortest incident that is slowed or reported */
    STREAK_KEPT_MS = 3 * 60 * 1000, /* a worker without a further failure is no longer held back */
    VERSIONS_MAX = 8,
};

/* The last two workers or hosts that have asked for work without failing. */
struct requesters {
    struct requester {
        uint32_t id;
        int64_t at;
    } last, previous;
};

struct version {
    uint32_t id;
    int64_t requested_at;
    struct recent_counts outcomes;
};

struct protection {
    struct failure_scope queue;
    struct scopes workers, hosts, keys, tasks;
    struct recent_counts outcomes;
    uint32_t events, failures; /* totals, modulo 2^32 */
    uint64_t possible_polls;   /* P6: new messages whose outcome has not been counted */
    int64_t succeeded_at, failed_at, task_failed_at;
    int64_t outage_since; /* 0 = the failures are below the share */
    int64_t reset_at;
    uint64_t shortened_waits; /* counts the events that may let a slowed worker go on sooner */

    struct gate probes; /* of the suspended messages */
    int64_t last_probe_at;
    uint32_t credit; /* messages to resume without a probe */

    struct requesters active_workers, active_hosts;
    struct version versions[VERSIONS_MAX];

    int64_t reviewed_at;
    int64_t suspension_since; /* 0 = none is reported */
    bool has_slowed;
};

static inline bool is_slowed(const struct failure_scope *s) {
    return s != NULL && s->streak.gate.state == GATE_PROBING;
}

/* May be NULL. */
static inline const struct failure_scope *key_scope_find(const struct protection *p, uint32_t key) {
    return scope_find(key_is_task(key) ? &p->tasks : &p->keys, key);
}

static inline uint32_t streak_recent_failures(const struct streak *s, int64_t now) {
    return now - s->last_at < STREAK_KEPT_MS ? s->recent_failures : 0;
}

/* P3 */
static inline bool is_first_loss(const struct tracked_delivery *d) {
    return d->is_lost && !d->was_lost;
}

/* P3. In an ordered queue with a delivery limit, those retries would use up all probes at once. */
static inline bool never_waits(const struct tracked_delivery *d,
                               const struct effective_policy *policy, bool is_ordered) {
    return is_first_loss(d) && !(is_ordered && effective_delivery_limit(policy, true) != UNLIMITED);
}

static inline uint32_t successes_needed(uint32_t share_ppm) {
    return (PPM + share_ppm - 1) / share_ppm;
}

/* In place of a breaker, a short dip would cost all suspended messages their last attempt, so an outage ends only well below the share. */
static inline bool reaches_share(const struct protection *p,
                                 const struct effective_policy *policy) {
    const uint32_t share_ppm = policy->outage_share_ppm;
    const bool is_lowered = !policy->protects && p->outage_since != 0;
    return counts_reach(p->outcomes.total, is_lowered ? share_ppm / 4 * 3 : share_ppm);
}
