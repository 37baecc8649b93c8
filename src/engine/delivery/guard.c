#include "engine/delivery/guard.h"

#include "base/mem.h"
#include "engine/delivery/selection.h"

#include <assert.h>
#include <sys/param.h>

#define MILLION 1000000
#define BUDGET_WINDOW_MS 60000
#define BUDGET_CLAIMS_MIN 20 /* fewer claims in the window say nothing */
#define RATE_BURST_MS 1000   /* what the rate gives in so long may go at once */

/* What is allocated where a queue's guard points: what is counted lies behind it. */
struct guard_and_tally {
    struct guard guard;
    struct queue_tally tally;
    /* The message that has been failing for longest, as far as that is known; it may have ended. */
    uint64_t failing;
    int64_t failing_since;
};

static struct guard_and_tally *both_of(struct queue *q) {
    if (!q->guard) {
        struct guard_and_tally *both = mem_alloc(sizeof *both);
        q->guard = &both->guard;
        queue_memory_update(q);
    }
    return (struct guard_and_tally *)q->guard;
}

struct guard *guard_of(struct queue *q) {
    return &both_of(q)->guard;
}

void guard_plan_review(struct engine *e, struct queue *q, int64_t at) {
    struct guard *g = guard_of(q);
    if (g->review_at != 0 && g->review_at <= at)
        return;
    g->review_at = at;
    queue_plan_upkeep(&e->st, q);
}

/* -- the retry budget ------------------------------------------------------------------------ */

bool budget_is_spent(const struct queue *q, int64_t now) {
    const struct guard *g = q->guard;
    if (!q->effective.base.retry_budget_ppm || !g)
        return false;
    const struct counts claims = window_sum(&g->claims, now, BUDGET_WINDOW_MS);
    return claims.events >= BUDGET_CLAIMS_MIN &&
           (claims.marked + 1) * MILLION >
               (uint64_t)q->effective.base.retry_budget_ppm * (claims.events + 1);
}

void budget_note(struct queue *q, int64_t now, bool is_retry) {
    if (!q->effective.base.retry_budget_ppm)
        return;
    window_add(&guard_of(q)->claims, now, BUDGET_WINDOW_MS, is_retry);
}

/* -- the limits ------------------------------------------------------------------------------ */

/* A bucket of tokens, in millionths of a message: the rate, in thousandths of a message a second, adds
 * that many in each millisecond. It holds one message at least, and is full at first. What was left of a
 * message when somebody last asked has its place beside that: who asks now and then gets the whole rate. */
static int64_t tokens_of(const struct queue *q, int64_t now) {
    const struct guard *g = q->guard;
    int64_t rate = q->effective.base.rate_milli;
    int64_t most = rate * RATE_BURST_MS > MILLION ? rate * RATE_BURST_MS : MILLION;
    if (!g || !g->tokens_at || now < g->tokens_at || now - g->tokens_at >= MILLION)
        return most; /* the slowest rate fills it in a million milliseconds */
    int64_t tokens = g->tokens + (now - g->tokens_at) * rate;
    most += MAX(g->tokens, 0) % MILLION;
    return tokens < most ? tokens : most;
}

size_t limits_allow(const struct queue *q, int64_t now, size_t wanted) {
    uint64_t left =
        q->effective.is_push && q->guard && throttle_blocks(&q->guard->throttle, queue_has_new(q))
            ? 0
            : wanted;
    if (q->effective.base.processing_max) {
        uint64_t most = q->effective.base.processing_max, taken = q->count[STATE_PROCESSING];
        uint64_t free_places = taken < most ? most - taken : 0;
        left = free_places < left ? free_places : left;
    }
    if (q->effective.base.rate_milli) {
        uint64_t due = (uint64_t)(MAX(tokens_of(q, now), 0) / MILLION);
        left = due < left ? due : left;
    }
    return left;
}

/* An empty bucket alone proves nothing, because at a low rate every delivery empties it. */
static bool is_at_limit(const struct queue *q, int64_t now, bool has_demand) {
    const struct policy *p = &q->effective.base;
    if (p->processing_max != 0 && q->count[STATE_PROCESSING] >= p->processing_max)
        return true;
    return p->rate_milli != 0 && has_demand && tokens_of(q, now) < MILLION;
}

void limits_note_holding(struct queue *q, int64_t now, bool has_demand) {
    if (q->ready > 0 && is_at_limit(q, now, has_demand))
        guard_of(q)->limited_at = now;
}

bool limits_hold_back(const struct queue *q, int64_t now) {
    if (is_at_limit(q, now, q->watchers > 0))
        return true;
    return q->guard != NULL && (uint64_t)(now - q->guard->limited_at) < HEALTH_WINDOW_MS;
}

bool limits_are_exceeded(const struct queue *q, int64_t now) {
    uint64_t processing_max = q->effective.base.processing_max;
    return (processing_max && q->count[STATE_PROCESSING] > processing_max) ||
           (q->effective.base.rate_milli && tokens_of(q, now) < 0);
}

void rate_note(struct queue *q, int64_t now) {
    if (!q->effective.base.rate_milli)
        return;
    struct guard *g = guard_of(q);
    g->tokens = tokens_of(q, now) - MILLION;
    g->tokens_at = now;
}

void rate_plan(struct engine *e, struct queue *q, int64_t now) {
    int64_t rate = q->effective.base.rate_milli;
    if (!rate || q->ready == 0)
        return;
    int64_t missing = MILLION - tokens_of(q, now);
    if (missing <= 0)
        return;
    struct guard *g = guard_of(q);
    g->tokens = MILLION - missing;
    g->tokens_at = now;
    g->token_due = MAX(now + (missing + rate - 1) / rate, g->throttle.gate.until);
    queue_plan_upkeep(&e->st, q);
}

void rate_due(struct engine *e, struct queue *q, int64_t now) {
    if (!q->guard || !q->guard->token_due || q->guard->token_due > now)
        return;
    q->guard->token_due = 0;
    if (q->ready > 0)
        queue_wake(&e->st, q);
}

/* -- counting -------------------------------------------------------------------------------- */

static const uint32_t buckets_most[DELIVERY_BUCKETS - 1] = {1, 2, 3, 5, 10, 20};

uint32_t delivery_bucket_most(unsigned number) {
    assert(number < DELIVERY_BUCKETS - 1);
    return buckets_most[number];
}

const struct queue_tally *tally_of(const struct queue *q) {
    return q->guard ? &((const struct guard_and_tally *)q->guard)->tally : NULL;
}

void claim_note(const struct engine_state *st, struct queue *q, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    struct queue_tally *t = &both_of(q)->tally;
    t->claims++;
    t->redeliveries += s->deliveries > 1;
    if (x->retry_count == 0)
        return;
    t->retries++;
    failing_note(st, q, s->id, x->first_failed_at);
}

void end_note(struct queue *q, bool is_good, uint32_t deliveries) {
    struct queue_tally *t = &both_of(q)->tally;
    struct deliveries_at_end *d = is_good ? &t->succeeded : &t->died;
    unsigned n = 0;
    while (n < DELIVERY_BUCKETS - 1 && buckets_most[n] < deliveries)
        n++;
    d->count[n]++;
    d->deliveries += deliveries;
}

void throttle_count(struct queue *q) {
    both_of(q)->tally.throttles++;
}

void redrive_note(struct queue *q, uint32_t redrive_count) {
    both_of(q)->tally.redriven_again += redrive_count > 1;
}

int64_t failing_since(const struct engine_state *st, const struct queue *q) {
    const struct guard_and_tally *both = (const struct guard_and_tally *)q->guard;
    uint32_t i = both && both->failing ? slot_find(st, both->failing) : 0;
    const struct slot *s = i ? slot_at(st, i) : NULL;
    bool is_over = !s || s->queue != q->place || slot_extra(st, s)->retry_count == 0 ||
                   (s->state != STATE_PENDING && s->state != STATE_PROCESSING);
    return is_over ? 0 : both->failing_since;
}

/* The oldest of all would need an order over all that failed. One is remembered: what failed before
 * it takes its place when it comes by, and each comes by within its backoff. */
void failing_note(const struct engine_state *st, struct queue *q, uint64_t id,
                  int64_t first_failed_at) {
    struct guard_and_tally *both = both_of(q);
    int64_t since = failing_since(st, q);
    if (since && since <= first_failed_at)
        return;
    both->failing = id;
    both->failing_since = first_failed_at;
}

void duration_note(struct queue *q, int64_t ms) {
    struct guard *g = guard_of(q);
    /* the first whose power of two is not below it */
    unsigned n = ms <= 1                 ? 0
                 : ms > INT64_C(1) << 30 ? 31
                                         : 64 - (unsigned)__builtin_clzll((uint64_t)ms - 1);
    g->durations[n]++;
}
