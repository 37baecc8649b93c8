/* What a failure means, as the model has it: in this order permanent, the queue's rules, its breaker,
 * the limits of retries and deliveries. */
#include "sim/model_int.h"

/* -- what is made of it ---------------------------------------------------------------------------- */

struct meaning {
    enum { COUNTS, DIES, FREE } what; /* FREE: it costs no attempt */
    uint8_t max_retries;
    struct backoff backoff;
    int64_t delay_ms; /* -1 = the backoff */
    bool is_seen;     /* by the breaker */
    bool opens;       /* the breaker, whatever that has seen */
    bool is_probe;    /* it gets no backoff */
};

/* `of_rule` is 0 if no rule has a limit. */
static uint8_t retry_limit(const struct model_message *x, uint8_t of_rule) {
    return of_rule == 0 || (x->has_own_max_retries && x->max_retries < of_rule) ? x->max_retries
                                                                                : of_rule;
}

static bool has_exact_limit(const struct model *m, const struct model_message *x,
                            const struct meaning *v) {
    return x->has_own_max_retries || v->max_retries == 1 ||
           m->queues[x->queue].policy.deliveries_max == 1;
}

static bool breaker_counts(const struct model_queue *q, uint32_t tag) {
    return pattern_takes(q->texts.breaker_error, tag) ||
           (tag == MODEL_LEASE_TAG && q->breaker != BREAKER_CLOSED);
}

bool is_doubtful(const struct model *m, const struct model_message *x, uint32_t tag) {
    const struct model_queue *q = &m->queues[x->queue];
    struct rule rule;
    if (rule_for(q->texts.rules, tag, &rule) && rule.action != RULE_RETRY)
        return false;
    return (q->policy.breaker.is_on || q->breaker != BREAKER_CLOSED) && breaker_counts(q, tag);
}

/* In a tick the engine chose in which order leases ended, and so which of them ended before the breaker
 * opened. */
static bool costs_nothing(struct run *r, const struct model_message *x) {
    bool is_free = r->m->queues[x->queue].breaker != BREAKER_CLOSED;
    if (!r->tick)
        return is_free;
    if (is_free != r->tick->costs_nothing && !r->op->is_rest)
        object(r, "message %llu: its lease should %shave cost an attempt",
               (unsigned long long)x->id, is_free ? "not " : "");
    return r->tick->costs_nothing;
}

static struct meaning judge(struct run *r, const struct model_message *x, uint32_t tag,
                            bool permanent, int64_t delay_ms) {
    const struct model_queue *q = &r->m->queues[x->queue];
    struct meaning v = {.max_retries = x->max_retries,
                        .backoff = q->policy.backoff,
                        .delay_ms = delay_ms,
                        .is_probe = q->breaker == BREAKER_HALF_OPEN};
    struct rule rule = {.action = RULE_RETRY};
    if (!permanent)
        (void)rule_for(q->texts.rules, tag, &rule);
    if (permanent || rule.action == RULE_DEAD) {
        v.what = DIES;
    } else if (rule.action == RULE_RELEASE) {
        v.what = FREE;
        v.delay_ms = rule.delay_ms;
        v.is_probe = false;
    } else if (rule.action == RULE_PAUSE) {
        v.what = FREE;
        v.delay_ms = -1;
        v.is_seen = v.opens = true;
    } else {
        v.is_seen = breaker_counts(q, tag);
        v.max_retries = retry_limit(x, rule.max_retries);
        if (rule.has_backoff)
            v.backoff = rule.backoff;
        if (v.is_seen && !has_exact_limit(r->m, x, &v) && costs_nothing(r, x)) {
            v.what = FREE;
            v.delay_ms = 0;
        }
    }
    return v;
}

/* -- how long it waits ----------------------------------------------------------------------------- */

/* The wait chosen by the engine. */
static int64_t wait_of(struct run *r, const struct model_message *x, enum event event) {
    struct looked l = {0};
    if (r->look)
        l = look_inside(r->look, x->id, x->deliveries, event);
    if (r->look && !l.failed_next_at && !retention_is_over(r, x))
        object(r, "message %llu should not have died", (unsigned long long)x->id);
    return (int64_t)remember(r, (uint64_t)(l.failed_next_at - r->op->now));
}

/* It must lie within what the backoff's jitter allows. */
static int64_t backoff(struct run *r, const struct model_message *x, enum event event,
                       const struct meaning *v) {
    struct backoff b = v->backoff;
    b.jitter = JITTER_NONE;
    unsigned failures = v->what == FREE || !x->retry_count ? 1 : x->retry_count;
    int64_t most = backoff_delay_ms(&b, failures, 0), least = most;
    if (v->backoff.jitter == JITTER_NONE)
        return most;
    least = v->backoff.jitter == JITTER_FULL ? 0 : most / 2;
    int64_t wait = wait_of(r, x, event);
    if ((wait < least || wait > most) && !retention_is_over(r, x))
        object(r, "message %llu waits %lld ms, which is not in %lld..%lld",
               (unsigned long long)x->id, (long long)wait, (long long)least, (long long)most);
    return wait;
}

/* Which lease was the probe's is the engine's choice as well. */
static int64_t wait_in_tick(struct run *r, const struct model_message *x, enum event event,
                            const struct meaning *v) {
    int64_t wait = wait_of(r, x, event);
    struct backoff b = v->backoff;
    b.jitter = JITTER_NONE;
    int64_t most = v->opens ? backoff_delay_ms(&b, 1, 0) : 0;
    if (wait > most)
        object(r, "message %llu waits %lld ms", (unsigned long long)x->id, (long long)wait);
    return wait;
}

static int64_t wait_for(struct run *r, const struct model_message *x, enum event event,
                        const struct meaning *v) {
    if (v->what == FREE && v->is_seen && r->tick)
        return wait_in_tick(r, x, event, v);
    if (v->what == FREE && v->is_probe)
        return 0;
    return v->delay_ms >= 0 ? v->delay_ms : backoff(r, x, event, v);
}

/* -- failing --------------------------------------------------------------------------------------- */

static uint64_t deliveries_left(const struct model *m, const struct model_message *x) {
    uint64_t most = m->queues[x->queue].policy.deliveries_max;
    uint64_t used = x->deliveries - x->deliveries_before - x->exempt_deliveries;
    return !most ? UINT64_MAX : used < most ? most - used : 0;
}

bool is_at_delivery_limit(const struct model *m, const struct model_message *x) {
    return deliveries_left(m, x) == 0;
}

/* It costs an attempt: for what it dies then, REASON_NONE when it does not. */
static enum reason count_failure(const struct model *m, struct model_message *x,
                                 const struct meaning *v, bool is_expiry, bool was_in_company) {
    bool is_spent = is_at_delivery_limit(m, x),
         is_spared = is_expiry && was_in_company && !has_exact_limit(m, x, v);
    bool is_last = x->retry_count + 1 >= v->max_retries || is_spent;
    /* Whoever was claimed with others does not die of a lease that ran out: it goes once more, alone, if it may. */
    if (is_last && is_spared && !is_spent) {
        x->retry_count = (uint8_t)(x->retry_count + (x->retry_count + 1 < v->max_retries));
        x->is_alone = true;
        return REASON_NONE;
    }
    x->retry_count++;
    if (x->retry_count >= v->max_retries && !is_spared)
        return is_expiry ? REASON_LEASE_EXPIRED : REASON_MAX_RETRIES;
    if (is_last)
        return REASON_DELIVERY_LIMIT;
    x->is_alone = is_expiry && (x->retry_count + 1 >= v->max_retries || deliveries_left(m, x) <= 1);
    return REASON_NONE;
}

/* The limit and the backoff that apply if the lease expires and uses an attempt. */
static struct meaning meaning_of_expiry(const struct model *m, const struct model_message *x) {
    const struct model_queue *q = &m->queues[x->queue];
    struct meaning v = {.max_retries = x->max_retries, .backoff = q->policy.backoff};
    struct rule rule;
    if (rule_for(q->texts.rules, MODEL_LEASE_TAG, &rule)) {
        v.max_retries = retry_limit(x, rule.max_retries);
        v.backoff = rule.has_backoff ? rule.backoff : v.backoff;
    }
    return v;
}

bool lease_has_exact_limit(const struct model *m, const struct model_message *x) {
    const struct meaning v = meaning_of_expiry(m, x);
    return has_exact_limit(m, x, &v);
}

bool is_sure_not_to_go_at_once(const struct model *m, const struct model_message *x) {
    struct meaning v = meaning_of_expiry(m, x);
    struct model_message then = *x;
    if (count_failure(m, &then, &v, true, x->in_company) != REASON_NONE)
        return true;
    if (v.backoff.jitter == JITTER_FULL)
        return false;
    v.backoff.jitter = JITTER_NONE; /* of the other kind half of it at least */
    return backoff_delay_ms(&v.backoff, then.retry_count ? then.retry_count : 1, 0) > 1;
}

static void go_back(struct run *r, struct model_message *x, enum event event,
                    const struct meaning *v) {
    x->next_at = r->op->now + wait_for(r, x, event, v);
    x->state = STATE_PENDING;
    x->is_retry = true;
}

/* It says who had it. */
static void die_of(struct run *r, struct model_message *x, enum reason reason, int to,
                   bool is_at_limit) {
    x->is_alone = false;
    x->error_worker = x->worker;
    x->error_version = x->version;
    if (is_at_limit && x->dead_seq)
        die_in_dlq(r, x, to < 0);
    else
        die(r, x, reason, x->version, to < 0);
}

static void note_outcome(struct run *r, int queue, const struct meaning *v, uint32_t tag,
                         bool was_closed, bool is_before_crash) {
    bool is_probe = r->m->queues[queue].breaker == BREAKER_HALF_OPEN;
    if (!v->is_seen || (!was_closed && !is_probe))
        model_breaker_probe_back(r->m, queue);
    else if (!is_before_crash)
        model_breaker_outcome(r, queue, false, tag);
}

static bool was_before_crash(const struct op *op, const struct model_message *x) {
    for (size_t i = 0; i < op->ended_count; i++)
        if (op->ended[i] == x->id)
            return true;
    return false;
}

/* It opens no breaker, but another lease of the same tick may do so before or after it. */
static bool is_outdated_pause_exempt(struct run *r, const struct model_message *x,
                                     bool was_closed) {
    if (!r->tick)
        return !was_closed;
    return remember(r, r->look && look_inside(r->look, x->id, 0, EVENT_NONE).exempt_deliveries >
                                      x->exempt_deliveries);
}

void fail(struct run *r, struct model_message *x, enum event event, uint32_t tag, bool permanent,
          int64_t delay_ms) {
    struct model *m = r->m;
    int64_t now = r->op->now;
    int queue = x->queue, to = -1;
    struct model_queue *q = &m->queues[queue];
    struct meaning v = judge(r, x, tag, permanent, delay_ms);
    bool was_closed = q->breaker == BREAKER_CLOSED, was_in_company = x->in_company;
    const bool is_outdated = model_breaker_ignores(m, x);
    if (v.opens && !is_outdated && q->breaker != BREAKER_OPEN &&
        !model_breaker_turn(r, queue, BREAKER_OPEN, tag))
        return;
    if (!next_frame(r))
        return;
    bool is_exempt = v.what == FREE && (v.is_seen || !was_closed);
    if (v.opens && is_outdated)
        is_exempt = is_outdated_pause_exempt(r, x, was_closed);
    x->exempt_deliveries += is_exempt;
    x->is_alone = x->is_alone && is_exempt;
    x->in_company = false;
    enum reason reason = REASON_NONE;
    if (v.what == COUNTS)
        reason = count_failure(m, x, &v, event == EVENT_LEASE_EXPIRED, was_in_company);
    else if (v.what == DIES)
        reason = REASON_PERMANENT;
    if (v.what == DIES)
        x->retry_count++;
    q->failures++;
    bool is_generic = event == EVENT_LEASE_EXPIRED || tag == 0;
    uint32_t shown =
        reason != REASON_NONE && is_generic && x->dead_seq && x->has_error ? x->error_tag : tag;
    if (reason != REASON_NONE || !x->dead_seq) { /* a letter keeps its error */
        x->has_error = true;
        x->error_tag = shown;
        x->error_at = now;
        x->error_worker = x->worker;
        x->error_version = x->version;
    }
    if (!x->first_failed_at)
        x->first_failed_at = now;
    bool is_before_crash = was_before_crash(r->op, x);
    if (reason != REASON_NONE) {
        to = target_with_room(r, x, reason);
        die_of(r, x, reason, to, is_generic && reason != REASON_PERMANENT);
    } else {
        go_back(r, x, event, &v);
    }
    tell(m, x, now,
         (struct model_line){.event = event,
                             .tag = shown,
                             /* the line of a death says it again, others leave it to the claim's */
                             .worker = reason != REASON_NONE ? x->error_worker : 0,
                             .version = reason != REASON_NONE ? x->error_version : 0});
    touch(x, now);
    if (to >= 0)
        dead_letter(r, x, to, reason);
    if (!is_outdated)
        note_outcome(r, queue, &v, tag, was_closed, is_before_crash);
}

void die_waiting(struct run *r, struct model_message *x, enum reason reason) {
    int to = target_with_room(r, x, reason);
    if (reason == REASON_EXPIRED && to >= 0 && end_delay(r, x, to))
        return;
    if (x->dead_seq)
        die_in_dlq(r, x, to < 0);
    else
        die(r, x, reason, x->has_error ? x->error_version : 0, to < 0);
    tell(r->m, x, r->op->now, (struct model_line){.event = EVENT_EXPIRED});
    touch(x, r->op->now);
    if (to >= 0)
        dead_letter(r, x, to, reason);
}
