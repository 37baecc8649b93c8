#include "engine/delivery/guard.h"

#include "base/glob.h"
#include "base/mem.h"
#include "engine/delivery/selection.h"
#include "engine/delivery/throttle.h"
#include "engine/delivery/tracking.h"
#include "engine/queues.h"
#include "engine/store/append.h"
#include "model/content/quotes.h"
#include "model/mask.h"
#include "model/policy/policy_extensions.h"

#include <assert.h>
#include <sys/param.h>

#define MILLION 1000000
#define BUDGET_WINDOW_MS 60000
#define BUDGET_CLAIMS_MIN 20 /* fewer claims in the window say nothing */
#define OPEN_MS_DEFAULT 30000
#define RATE_BURST_MS 1000 /* what the rate gives in so long may go at once */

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
    }
    return (struct guard_and_tally *)q->guard;
}

struct guard *guard_of(struct queue *q) {
    return &both_of(q)->guard;
}

static int64_t bucket_number(int64_t now, int64_t window_ms) {
    return now / MAX(window_ms / GUARD_BUCKETS, 1);
}

static void window_add(struct sliding_window *w, int64_t now, int64_t window_ms, bool is_marked) {
    const int64_t number = bucket_number(now, window_ms);
    struct window_bucket *b = &w->buckets[number % GUARD_BUCKETS];
    if (b->number != number)
        *b = (struct window_bucket){.number = number};
    b->events++;
    b->marked += is_marked;
}

struct window_totals {
    uint64_t events, marked;
};

static struct window_totals window_sum(const struct sliding_window *w, int64_t now,
                                       int64_t window_ms) {
    const int64_t number = bucket_number(now, window_ms);
    struct window_totals totals = {0};
    for (const struct window_bucket *b = w->buckets; b < w->buckets + GUARD_BUCKETS; b++) {
        if (b->number > number - GUARD_BUCKETS && b->number <= number) {
            totals.events += b->events;
            totals.marked += b->marked;
        }
    }
    return totals;
}

/* -- the breaker ----------------------------------------------------------------------------- */

void breaker_exempt_delivery(const struct queue *q, struct record_state *r) {
    if (q->breaker != BREAKER_CLOSED && r->image.untried < UINT16_MAX)
        r->image.untried++;
}

void breaker_state_changed(struct engine *e, struct queue *q) {
    struct guard *g = guard_of(q);
    g->probes_out = g->probes_good = 0;
    e->turned[e->turned_count++ % BREAKERS_TURNED] = q->number;
    if (q->breaker == BREAKER_HALF_OPEN)
        probe_round_begin(e, q);
    if (q->breaker != BREAKER_CLOSED) {
        g->opened_at = g->opened_at ? g->opened_at : q->breaker_at;
        return;
    }
    g->opened_at = 0;
    g->probe_search = (struct probe_search){0};
    protection_breaker_forget(protection_of(q));
    g->outcomes = g->all_outcomes = (struct sliding_window){0};
}

static void turn(struct engine *e, struct queue *q, int64_t now, enum breaker_state state,
                 int64_t until, struct span cause) {
    struct record_queue r = queue_image(q);
    r.breaker = state;
    r.breaker_at = now;
    r.breaker_until = until;
    r.breaker_opened += state == BREAKER_OPEN;
    if (state == BREAKER_OPEN)
        r.breaker_cause = span_cut_utf8(cause, LIMIT_ERROR_CLASS);
    emit_queue(e, &r);
    breaker_state_changed(e, q);
}

bool breaker_sees(const struct queue *q, struct span error_class) {
    if (q->effective.texts.breaker_error.n > 0)
        return glob_match(q->effective.texts.breaker_error, error_class);
    /* These statuses reject one payload, and come from an endpoint that is working. */
    return !q->effective.is_push ||
           !(span_equal_str(error_class, "Http413") || span_equal_str(error_class, "Http422"));
}

static int64_t open_ms(const struct queue *q) {
    return q->effective.base.breaker.is_on ? q->effective.base.breaker.open_ms : OPEN_MS_DEFAULT;
}

void breaker_open(struct engine *e, struct queue *q, int64_t now, struct span cause) {
    if (q->breaker == BREAKER_HALF_OPEN)
        guard_of(q)->probe_search.failed_rounds++;
    if (q->breaker != BREAKER_OPEN)
        turn(e, q, now, BREAKER_OPEN, now + open_ms(q), cause);
    guard_of(q)->is_tripped = false;
}

static uint32_t probes_wanted(const struct queue *q) {
    return q->effective.base.breaker.is_on ? q->effective.base.breaker.probes : 1;
}

static struct breaker_facts facts_of(const struct queue *q, int64_t now) {
    return (struct breaker_facts){.now = now,
                                  .state = q->breaker,
                                  .changed_at = q->breaker_at,
                                  .window_ms = q->effective.base.breaker.window_ms,
                                  .share_ppm = q->effective.base.breaker.share_ppm,
                                  .outcomes_min = q->effective.base.breaker.outcomes_min,
                                  .is_push = q->effective.is_push};
}

/* Accepts NULL. */
static void note_source(struct queue *q, int64_t now, const struct tracked_delivery *d,
                        bool is_success) {
    const struct breaker_facts facts = facts_of(q, now);
    if (d != NULL && q->effective.base.breaker.is_on)
        protection_breaker_note(protection_of(q), &facts, d, is_success);
}

static bool reaches_share(const struct breaker_policy *p, struct window_totals outcomes) {
    return outcomes.events >= p->outcomes_min &&
           outcomes.marked * MILLION >= p->share_ppm * outcomes.events;
}

static void count_outcome(struct queue *q, int64_t now, bool is_failure) {
    struct guard *g = guard_of(q);
    window_add(&g->outcomes, now, q->effective.base.breaker.window_ms, is_failure);
    window_add(&g->all_outcomes, now, q->effective.base.breaker.window_ms, is_failure);
}

/* B2: the breaker stays closed, so without the protection these retries would use up their attempts. The attempts that the protection
 * adds do not prolong it. */
static void count_ignored_retry(struct queue *q, const struct breaker_facts *facts) {
    struct sliding_window *all = &guard_of(q)->all_outcomes;
    window_add(all, facts->now, facts->window_ms, true);
    if (reaches_share(&q->effective.base.breaker, window_sum(all, facts->now, facts->window_ms)))
        protection_stand_in(protection_of(q), facts);
}

/* The window can fill with the fast failures of one worker or key before another one has finished its first message. */
static bool has_tripped_wrongly(struct queue *q, int64_t now) {
    const struct breaker_facts facts = facts_of(q, now);
    return guard_of(q)->is_tripped && protection_breaker_yields(protection_of(q), &facts);
}

void breaker_note_success(struct engine *e, struct queue *q, int64_t now,
                          const struct tracked_delivery *d) {
    if (q->effective.is_push)
        throttle_note_success(e, q);
    note_source(q, now, d, true);
    if (q->breaker == BREAKER_CLOSED) {
        if (q->effective.base.breaker.is_on)
            count_outcome(q, now, false);
        return;
    }
    breaker_probe_back(e, q); /* a waiting consumer may have the next one */
    if (q->breaker == BREAKER_OPEN ? has_tripped_wrongly(q, now)
                                   : ++q->guard->probes_good >= probes_wanted(q)) {
        turn(e, q, now, BREAKER_CLOSED, 0, (struct span){0});
        note_source(q, now, d, true);
    }
}

bool breaker_predates(const struct queue *q, struct failure_source source) {
    return source.delivery != NULL && source.delivery->claimed_at < q->breaker_at;
}

/* B1. The protection cannot spare the retries of an ordered key, so they count like first attempts. */
static bool breaker_ignores(struct queue *q, const struct breaker_facts *facts,
                            struct failure_source source) {
    const int64_t repeated_since = source.is_ordered ? 0 : source.repeated_since;
    return source.delivery != NULL &&
           protection_breaker_ignores(protection_of(q), facts, source.delivery, repeated_since,
                                      queue_has_new(q));
}

void breaker_note_failure(struct engine *e, struct queue *q, int64_t now,
                          struct failure_source source, struct span cause) {
    const struct breaker_policy *p = &q->effective.base.breaker;
    const struct breaker_facts facts = facts_of(q, now);
    if (q->breaker == BREAKER_OPEN || (q->breaker == BREAKER_CLOSED && !p->is_on))
        return;
    struct guard *g = guard_of(q);
    if (source.repeated_since == 0)
        g->new_message_failed_at = now;
    if (q->breaker == BREAKER_HALF_OPEN && !breaker_predates(q, source))
        g->probe_search.wants_new = source.repeated_since != 0;
    if (breaker_ignores(q, &facts, source)) {
        if (q->breaker == BREAKER_CLOSED && !breaker_predates(q, source) &&
            !source.is_added_attempt)
            count_ignored_retry(q, &facts);
        breaker_probe_back(e, q);
        return;
    }
    if (q->breaker == BREAKER_HALF_OPEN) {
        breaker_open(e, q, now, cause);
        return;
    }
    count_outcome(q, now, true);
    note_source(q, now, source.delivery, false);
    const struct window_totals outcomes = window_sum(&g->outcomes, now, p->window_ms);
    if (!reaches_share(p, outcomes) || protection_breaker_yields(protection_of(q), &facts))
        return;
    protection_breaker_trips(protection_of(q), &facts, outcomes.events - outcomes.marked, q->ready);
    breaker_open(e, q, now, cause);
    g->is_tripped = true;
}

void breaker_due(struct engine *e, struct queue *q, int64_t now) {
    if (q->effective.is_push)
        throttle_due(e, q, now);
    if (q->breaker == BREAKER_OPEN && q->breaker_until <= now)
        turn(e, q, now, BREAKER_HALF_OPEN, 0, (struct span){0});
}

size_t breaker_allows(const struct queue *q, size_t wanted) {
    if (q->breaker == BREAKER_CLOSED)
        return wanted;
    if (q->breaker == BREAKER_OPEN)
        return 0;
    uint32_t out = q->guard ? q->guard->probes_out : 0, most = probes_wanted(q);
    if (out > q->count[STATE_PROCESSING]) /* a purged probe never reports an outcome */
        out = (uint32_t)q->count[STATE_PROCESSING];
    size_t left = out < most ? most - out : 0;
    return wanted < left ? wanted : left;
}

void breaker_probe_sent(struct queue *q) {
    if (q->breaker == BREAKER_HALF_OPEN)
        guard_of(q)->probes_out++;
}

void breaker_probe_back(struct engine *e, struct queue *q) {
    if (q->breaker != BREAKER_HALF_OPEN)
        return;
    struct guard *g = guard_of(q);
    if (g->probes_out > 0)
        g->probes_out--;
    if (q->ready > 0)
        queue_wake(&e->st, q);
}

/* -- all reasons to hold work back ------------------------------------------------------------ */

static struct slowdown find_slowdown(const struct queue *q) {
    const struct guard *g = q->guard;
    if (q->breaker != BREAKER_CLOSED)
        return (struct slowdown){.kind = SLOWDOWN_BREAKER,
                                 .since = g && g->opened_at ? g->opened_at : q->breaker_at,
                                 .error = q->breaker_cause};
    const struct throttle_view t = throttle_view_of(q);
    if (t.until && t.since && g->throttle.is_stalled)
        return (struct slowdown){.kind = SLOWDOWN_THROTTLED, .since = t.since, .error = t.cause};
    if (g && g->protection && queue_may_protect(q))
        return protection_slowdown(g->protection);
    return (struct slowdown){0};
}

struct slowdown slowdown_of(const struct queue *q) {
    struct slowdown s = find_slowdown(q);
    if (s.kind == SLOWDOWN_WORKER && q->effective.is_push) /* the server is its only worker */
        s.kind = SLOWDOWN_OUTAGE;
    if (s.kind == SLOWDOWN_NONE || !policy_extension(q->extensions, "mask"))
        return s;
    /* A key may equal a masked field, and the error may predate the mask. */
    if (s.kind == SLOWDOWN_KEY)
        s.name = (struct span){0};
    if (s.error.n > 0 && !quotes_is_class_name(s.error))
        s.error = span_str(MASK_PLACEHOLDER);
    return s;
}

void engine_queue_unthrottle(struct engine *e, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    if (!q || !q->guard)
        return;
    throttle_cancel(e, q);
    if (!q->guard->protection)
        return;
    protection_reset(q->guard->protection);
    q->guard->review_at = 0;
    if (q->ready > 0)
        queue_wake(&e->st, q);
}

void engine_protect_by_default(struct engine *e, bool is_on) {
    struct engine_state *st = &e->st;
    st->protects_by_default = is_on;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        policy_protect_compile(queue_at(st, i)->extensions, is_on, &queue_at(st, i)->effective);
}

/* -- the retry budget ------------------------------------------------------------------------ */

bool budget_is_spent(const struct queue *q, int64_t now) {
    const struct guard *g = q->guard;
    if (!q->effective.base.retry_budget_ppm || !g)
        return false;
    const struct window_totals claims = window_sum(&g->claims, now, BUDGET_WINDOW_MS);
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
    uint64_t left = q->effective.is_push && throttle_blocks(q) ? 0 : wanted;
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
    g->token_due = MAX(now + (missing + rate - 1) / rate, g->throttle.until);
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
    if (q->effective.is_push)
        throttle_note_delivery(q, s);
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
