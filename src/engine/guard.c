#include "engine/guard.h"

#include "base/glob.h"
#include "base/mem.h"
#include "model/policy/push_policy.h"

#include <assert.h>
#include <sys/param.h>

#define MILLION 1000000
#define BUDGET_WINDOW_MS 60000
#define BUDGET_CLAIMS_MIN 20 /* fewer claims in the window say nothing */
#define OPEN_MS_DEFAULT 30000
#define RATE_BURST_MS 1000   /* what the rate gives in so long may go at once */
#define PROBE_CANDIDATES 256 /* ready messages compared to select one probe */

#define BACKOFF_MS_MIN 100
#define BACKOFF_MS_MAX 60000
#define THROTTLE_GRACE_MS 3600000 /* throttling that lasts longer is treated as failure */
#define THROTTLE_GAP_MS                                                                            \
    900000 /* longer than any call: after such a break, throttling starts anew */

/* The part of the ready set that probes are taken from. A round is one half-open period. */
struct probe_search {
    uint64_t failed_rounds; /* since the breaker was last closed */
    unsigned next_line;     /* round-robin cursor over the lines (lane and priority) */
    unsigned line;          /* this round searches backwards from (line, arrival) */
    uint64_t arrival;
};

/* A consumer's request to slow down. A round is one wait and the deliveries that follow it. */
struct throttle {
    int64_t until;      /* 0 = messages may be delivered */
    int64_t since;      /* the first pushback after the last success; 0 = none */
    int64_t last_until; /* the end of the last wait */
    int64_t resent_at;  /* the last time that a former dead letter failed for the first time here */
    int64_t backoff_ms; /* the last wait that the consumer did not specify */
    bool is_requested;  /* the consumer specified this wait, so a success does not end it */
    bool is_stalled;    /* a whole round had no success */
    bool has_tried_new; /* a message had its first delivery since the last wait ended */
    char cause[THROTTLE_CAUSE_MAX];
    uint8_t cause_bytes;
};

/* What is allocated where a queue's guard points: what is counted lies behind it. */
struct guard_and_tally {
    struct guard guard;
    struct queue_tally tally;
    struct probe_search probe_search;
    struct throttle throttle;
    int64_t succeeded_at, retry_timed_out_at; /* the last such calls of a push queue */
    bool is_front_failing; /* the breaker reopened without a success after its probes */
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

static struct guard *guard_of(struct queue *q) {
    return &both_of(q)->guard;
}

static const struct throttle *throttle_of(const struct queue *q) {
    static const struct throttle none;
    return q->guard ? &((const struct guard_and_tally *)q->guard)->throttle : &none;
}

/* The place in a ring of time for `now`, cleared when it last stood for another time. */
static unsigned bucket(int64_t now, int64_t window_ms, int64_t at[static GUARD_BUCKETS],
                       uint32_t *a, uint32_t *b) {
    int64_t width = window_ms / GUARD_BUCKETS > 0 ? window_ms / GUARD_BUCKETS : 1;
    int64_t number = now / width;
    unsigned i = (unsigned)(number % GUARD_BUCKETS);
    if (at[i] != number) {
        at[i] = number;
        a[i] = b[i] = 0;
    }
    return i;
}

static void sum(int64_t now, int64_t window_ms, const int64_t at[static GUARD_BUCKETS],
                const uint32_t *a, const uint32_t *b, uint64_t *ret_a, uint64_t *ret_b) {
    int64_t width = window_ms / GUARD_BUCKETS > 0 ? window_ms / GUARD_BUCKETS : 1;
    int64_t number = now / width;
    *ret_a = *ret_b = 0;
    for (int i = 0; i < GUARD_BUCKETS; i++)
        if (at[i] > number - GUARD_BUCKETS && at[i] <= number) {
            *ret_a += a[i];
            *ret_b += b[i];
        }
}

/* -- probes ---------------------------------------------------------------------------------- */

/* Bad messages tend to be adjacent, or to share a priority or a tenant. Rounds therefore alternate
 * between the newest messages of each line in turn and a random position in the ready set. */
static void begin_probe_round(struct engine *e, struct queue *q) {
    const struct engine_state *st = &e->st;
    struct probe_search *p = &both_of(q)->probe_search;
    if (q->ready == 0)
        return;
    if (p->failed_rounds % 2) {
        uint32_t i = set_after(st, q, SET_READY, p->next_line, 0);
        p->next_line = slot_line(slot_at(st, i ? i : set_first(st, q, SET_READY))) + 1;
        p->line = p->next_line;
        p->arrival = 0;
    } else {
        const struct slot *s = slot_at(st, set_sample(st, q, SET_READY, rng_u64(&e->rng)));
        p->line = slot_line(s);
        p->arrival = slot_arrival(st, s) + 1;
    }
}

/* Wraps around from the first ready message to the last. */
static uint32_t previous_ready(const struct engine_state *st, const struct queue *q, unsigned line,
                               uint64_t arrival) {
    uint32_t i = set_before(st, q, SET_READY, line, arrival);
    return i ? i : set_before(st, q, SET_READY, LINES, 0);
}

/* Prefers a message that was never a probe, then the one that has waited longest since it was. */
uint32_t breaker_select_probe(const struct engine *e, struct queue *q, uint32_t head) {
    const struct engine_state *st = &e->st;
    const struct probe_search *p = &both_of(q)->probe_search;
    if (p->failed_rounds == 0 && slot_at(st, head)->untried == 0)
        return head;
    uint32_t i = previous_ready(st, q, p->line, p->arrival), best = i;
    for (uint64_t n = 0; n < q->ready && n < PROBE_CANDIDATES; n++) {
        const struct slot *s = slot_at(st, i);
        if (s->untried == 0)
            return i;
        if (s->updated_at < slot_at(st, best)->updated_at)
            best = i;
        i = previous_ready(st, q, slot_line(s), slot_arrival(st, s));
    }
    return best;
}

/* -- throttling ------------------------------------------------------------------------------ */

static void throttle_lift(struct engine *e, struct queue *q) {
    struct throttle *t = &both_of(q)->throttle;
    t->until = 0;
    t->is_requested = t->has_tried_new = false;
    if (q->ready > 0)
        queue_wake(&e->st, q);
}

/* After a round without a success, the messages at the front may be the cause, so the next round probes others. */
static void throttle_due(struct engine *e, struct queue *q, int64_t now) {
    const struct throttle *t = throttle_of(q);
    if (!t->until || t->until > now)
        return;
    throttle_lift(e, q);
    if (t->is_stalled && q->breaker == BREAKER_CLOSED) {
        both_of(q)->probe_search.failed_rounds++;
        begin_probe_round(e, q);
    }
}

static void throttle_note_success(struct engine *e, struct queue *q) {
    struct guard_and_tally *both = both_of(q);
    struct throttle *t = &both->throttle;
    t->since = t->backoff_ms = 0;
    t->is_stalled = false;
    if (q->breaker == BREAKER_CLOSED)
        both->probe_search.failed_rounds = 0;
    if (t->until && !t->is_requested)
        throttle_lift(e, q);
}

void engine_queue_unthrottle(struct engine *e, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    if (q && (throttle_of(q)->until || throttle_of(q)->since)) {
        throttle_lift(e, q);
        throttle_note_success(e, q);
    }
}

/* The start of the current period of throttling, or 0. A queue that had nothing to deliver was not throttled. */
static int64_t throttled_since(const struct throttle *t, int64_t now) {
    return now - t->last_until <= THROTTLE_GAP_MS ? t->since : 0;
}

/* With a `wait_ms` of 0 it backs off. The failures of concurrent deliveries double the backoff only once. */
static void throttle(struct engine *e, struct queue *q, int64_t now, int64_t wait_ms,
                     struct span cause) {
    throttle_due(e, q, now);
    struct guard_and_tally *both = both_of(q);
    struct throttle *t = &both->throttle;
    t->since = throttled_since(t, now);
    if (!t->until) {
        t->is_stalled = t->since != 0;
        t->backoff_ms = MIN(MAX(2 * t->backoff_ms, BACKOFF_MS_MIN), BACKOFF_MS_MAX);
        t->until = now + (wait_ms > 0 ? wait_ms : t->backoff_ms);
        both->tally.throttles++;
    }
    t->until = t->last_until = MAX(t->until, now + wait_ms);
    t->is_requested |= wait_ms > 0;
    t->since = t->since ? t->since : now;
    cause = span_cut_utf8(cause, sizeof t->cause);
    t->cause_bytes = (uint8_t)cause.n;
    if (cause.n > 0)
        memcpy(t->cause, cause.p, cause.n);
    both->guard.token_due = t->until;
    queue_plan_upkeep(&e->st, q);
}

/* Repeated failures of the same messages say nothing about a new one, so one may interrupt the backoff. */
static bool throttle_blocks(const struct queue *q) {
    const struct throttle *t = throttle_of(q);
    return t->until && (t->is_requested || t->has_tried_new || q->ready_in[LANE_NEW] == 0);
}

uint32_t push_select_message(const struct engine *e, struct queue *q, uint32_t head) {
    const struct engine_state *st = &e->st;
    const struct throttle *t = throttle_of(q);
    const uint32_t first_new =
        q->ready_in[LANE_NEW] > 0 ? set_after(st, q, SET_READY, LANE_NEW * LANE_LINES, 0) : 0;
    if (t->until && first_new)
        return first_new;
    if (t->is_stalled || q->breaker == BREAKER_HALF_OPEN)
        return breaker_select_probe(e, q, head);
    if (first_new && both_of(q)->is_front_failing) /* the newest of that priority */
        return set_before(st, q, SET_READY, slot_line(slot_at(st, first_new)) + 1, 0);
    const struct slot *s = slot_at(st, head);
    if (!first_new || !s->returned || !slot_extra(st, s)->first_failed_at)
        return head;
    /* A failed message goes behind the new ones that were already waiting when it failed, or when a retry timed out. */
    const struct slot *other = slot_at(st, first_new);
    const int64_t cutoff = MAX((int64_t)s->updated_at, both_of(q)->retry_timed_out_at);
    return other->priority >= s->priority && (int64_t)other->updated_at <= cutoff ? first_new
                                                                                  : head;
}

bool push_note_failure(const struct engine *e, const struct slot *s, int64_t now,
                       struct span error_class) {
    struct queue *q = queue_at(&e->st, s->queue);
    const struct extra *x = slot_extra(&e->st, s);
    if (!q->effective.is_push || x->retry_count == 0)
        return false;
    struct guard_and_tally *both = both_of(q);
    if (span_equal_str(error_class, "Timeout"))
        both->retry_timed_out_at = now;
    return q->breaker == BREAKER_CLOSED && both->succeeded_at > x->first_failed_at &&
           now - both->succeeded_at < q->effective.base.breaker.window_ms;
}

struct throttle_view throttle_view_of(const struct queue *q) {
    const struct throttle *t = throttle_of(q);
    return (struct throttle_view){t->until, t->since, span_of(t->cause, t->cause_bytes)};
}

/* The start of a failing message's grace period. `first_failed_at` outlasts a redrive and a move to a dead-letter queue, and
 * a message has no room for a second time, so the former dead letters of a queue share one. */
static int64_t note_failure(const struct engine *e, const struct slot *s, int64_t now) {
    const struct letter *l = slot_letter(&e->st, s);
    if (l == NULL)
        return slot_extra(&e->st, s)->first_failed_at;
    struct throttle *t = &both_of(queue_at(&e->st, s->queue))->throttle;
    if (!t->resent_at || s->deliveries == l->deliveries_before + 1)
        t->resent_at = now;
    return t->resent_at;
}

bool pushback_excuses(const struct engine *e, const struct slot *s, int64_t now,
                      enum pushback pushback) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const int64_t message_since = q->effective.is_push ? note_failure(e, s, now) : 0;
    if (pushback == PUSHBACK_GONE) /* a sample that bypassed the pause would be repeated at once */
        return !q->paused_at || (int64_t)s->updated_at <= q->paused_at;
    if (pushback != PUSHBACK_THROTTLED)
        return false;
    const int64_t queue_since = throttled_since(throttle_of(q), now);
    return (!queue_since || now - queue_since <= THROTTLE_GRACE_MS) &&
           (!message_since || now - message_since <= THROTTLE_GRACE_MS);
}

void pushback_apply(struct engine *e, struct queue *q, int64_t now, const struct failure *f,
                    bool has_rule) {
    const struct act act = {.actor = span_str("nixie"), .reason = span_str(PUSH_GONE_REASON)};
    if (f->pushback == PUSHBACK_THROTTLED || (f->pushback == PUSHBACK_BACK_OFF && !has_rule))
        throttle(e, q, now, f->delay_min_ms, f->error_class);
    else if (f->pushback == PUSHBACK_GONE && !has_rule && !q->paused_at &&
             engine_queue_pause(e, now, span_of(q->name, q->name_bytes), true, &act) != OK)
        throttle(e, q, now, BACKOFF_MS_MAX, f->error_class);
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
        begin_probe_round(e, q);
    if (q->breaker != BREAKER_CLOSED)
        return;
    both_of(q)->probe_search = (struct probe_search){0};
    for (int i = 0; i < GUARD_BUCKETS; i++)
        g->succeeded[i] = g->failed[i] = 0;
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
        both_of(q)->probe_search.failed_rounds++;
    if (q->breaker != BREAKER_OPEN)
        turn(e, q, now, BREAKER_OPEN, now + open_ms(q), cause);
}

static uint32_t probes_wanted(const struct queue *q) {
    return q->effective.base.breaker.is_on ? q->effective.base.breaker.probes : 1;
}

static void note_probe(struct engine *e, struct queue *q, int64_t now, bool is_good,
                       struct span cause) {
    if (!is_good) {
        breaker_open(e, q, now, cause);
        return;
    }
    breaker_probe_back(e, q); /* who waits may have the next one */
    if (++q->guard->probes_good >= probes_wanted(q))
        turn(e, q, now, BREAKER_CLOSED, 0, (struct span){0});
}

void breaker_note(struct engine *e, struct queue *q, int64_t now, bool is_good, struct span cause) {
    const struct breaker_policy *p = &q->effective.base.breaker;
    if (q->effective.is_push && is_good) {
        both_of(q)->succeeded_at = now;
        if (throttle_of(q)->since)
            throttle_note_success(e, q);
    }
    if (q->breaker == BREAKER_HALF_OPEN) {
        note_probe(e, q, now, is_good, cause);
        return;
    }
    if (!p->is_on || q->breaker == BREAKER_OPEN)
        return;
    struct guard *g = guard_of(q);
    unsigned i = bucket(now, p->window_ms, g->outcome_at, g->succeeded, g->failed);
    g->succeeded[i] += is_good;
    g->failed[i] += !is_good;
    const bool has_just_recovered =
        both_of(q)->succeeded_at >= q->breaker_at && now - q->breaker_at < p->window_ms;
    both_of(q)->is_front_failing &= has_just_recovered;
    if (is_good)
        return;
    uint64_t succeeded, failed;
    sum(now, p->window_ms, g->outcome_at, g->succeeded, g->failed, &succeeded, &failed);
    if (succeeded + failed >= p->outcomes_min &&
        failed * MILLION >= (uint64_t)p->share_ppm * (succeeded + failed)) {
        both_of(q)->is_front_failing |= has_just_recovered && succeeded == 0;
        breaker_open(e, q, now, cause);
    }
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

/* -- the retry budget ------------------------------------------------------------------------ */

bool budget_is_spent(const struct queue *q, int64_t now) {
    const struct guard *g = q->guard;
    if (!q->effective.base.retry_budget_ppm || !g)
        return false;
    uint64_t claims, retries;
    sum(now, BUDGET_WINDOW_MS, g->claim_at, g->claims, g->retries, &claims, &retries);
    return claims >= BUDGET_CLAIMS_MIN &&
           (retries + 1) * MILLION > (uint64_t)q->effective.base.retry_budget_ppm * (claims + 1);
}

void budget_note(struct queue *q, int64_t now, bool is_retry) {
    if (!q->effective.base.retry_budget_ppm)
        return;
    struct guard *g = guard_of(q);
    unsigned i = bucket(now, BUDGET_WINDOW_MS, g->claim_at, g->claims, g->retries);
    g->claims[i]++;
    g->retries[i] += is_retry;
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
    g->token_due = MAX(now + (missing + rate - 1) / rate, throttle_of(q)->until);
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
    if (q->effective.is_push && (s->deliveries == 1 || throttle_of(q)->until))
        both_of(q)->throttle.has_tried_new = true;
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
