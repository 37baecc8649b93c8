#include "model/protection/protection.h"

#include "base/hash.h"
#include "base/hash_table.h"
#include "base/mem.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

enum {
    SUSPECT_FAILURES = 4, /* P2 */
    SLOWED_FAILURES = 12, /* P3 */
    SEVERAL_MESSAGES = 3, /* P1, P3, P6 */
    UNUSUAL_FACTOR = 6,   /* P3: times the usual number of failing messages between two successes */
    UNUSUAL_MS = 120 * 1000,
    USUAL_RUN_MAX = 32,
    USUAL_SCALE = 256,
    SLOWED_AFTER_MS = 12 * 1000,
    SLOWED_KEPT_MS = 3 * 60 * 1000, /* without a further failure */
    PROBE_INTERVAL_MIN_MS = 1000,
    PROBE_INTERVAL_MAX_MS = 10 * 1000,
    ACTIVE_PERIOD_MS = 30 * 1000, /* P4 */
    BACKOFF_MIN_MS = 4000,        /* P5 */
    BACKOFF_MAX_MS = 120 * 1000,
    LAST_DELAY_MS = 1000,                  /* before a message expires */
    EXPIRY_MARGIN_MS = 2 * BACKOFF_MAX_MS, /* B4 */
    FORGOTTEN_MS = 60 * 60 * 1000,         /* a worker or key without an outcome */
    COSTLY_FREE_MS = 15 * 60 * 1000,       /* P6, B4 */
    SCOPES_MAX = 1024, /* of each kind; the least recently used one is replaced */
    TEXT_MAX = 64,
    WORKER_MARKS = 64 - VERSION_MARKS,
    RUNS = 32,               /* B2 */
    LONG_BACKLOG_ROUNDS = 5, /* B3 */
    MILLION = 1000000,
};

#define WORKER_BITS ((UINT64_C(1) << WORKER_MARKS) - 1)
#define VERSION_BITS (~WORKER_BITS)

struct text {
    uint8_t bytes;
    char chars[TEXT_MAX];
};

/* The failures since the last success. */
struct streak {
    uint32_t failures, messages;
    uint32_t keys[SEVERAL_MESSAGES - 1]; /* of the first ordered messages */
    int64_t since, last_at;
    int64_t attempt_ms; /* how long they take */
    bool is_slowed;
    bool wants_random;  /* P2 */
    bool may_interrupt; /* the last probe was a retry for lack of a new message */
    int64_t probe_at, interval_ms;
    uint32_t open_probes; /* delivered since the last failure */
    int64_t open_since;
};

/* A worker, a key or the whole queue. */
struct scope {
    struct hash_link link; /* first */
    TAILQ_ENTRY(scope) in_order;
    int64_t succeeded_at;
    uint64_t success_tick;
    uint64_t proof_tick; /* the latest claim that has succeeded */
    struct streak streak;
    struct text name, address, error;
    uint16_t port;
};

struct scopes {
    struct hash_table table;
    TAILQ_HEAD(scope_tailq, scope) in_order; /* the least recently used first */
};

/* The latest outcomes. Equal consecutive ones share an entry, so a fast failure cannot displace the others. */
struct runs {
    struct run {
        uint32_t scope;
        uint32_t count;
        bool is_success;
        int64_t at;
    } items[RUNS];
    unsigned last;
};

struct protection {
    struct scope all;
    struct scopes workers, keys;
    uint64_t active, active_before; /* the marks of those that asked for work, in two periods */
    int64_t active_period;
    int64_t yield_before; /* P5 */
    int64_t review_at;    /* 0 = nothing is slowed */
    uint64_t tick;
    uint32_t usual_run;     /* that number, as a moving average, times USUAL_SCALE */
    uint32_t lost_messages; /* since the last success */
    struct runs by_worker, by_key;
    int64_t stands_in_until; /* B2 */
    bool is_front_failing;   /* B3 */
};

static void text_set(struct text *t, struct span s) {
    s = span_cut_utf8(s, TEXT_MAX);
    t->bytes = (uint8_t)s.n;
    if (s.n > 0)
        memcpy(t->chars, s.p, s.n);
}

static struct span text_span(const struct text *t) {
    return span_of(t->chars, t->bytes);
}

/* -- scopes ----------------------------------------------------------------------------------- */

static struct scope *scope_find(const struct scopes *all, uint32_t id) {
    return (struct scope *)hash_table_first(&all->table, id);
}

static void scope_free(struct scopes *all, struct scope *s) {
    TAILQ_REMOVE(&all->in_order, s, in_order);
    hash_table_remove(&all->table, &s->link);
    free(s);
}

static bool is_forgotten(const struct scope *s, int64_t now) {
    return now - MAX(s->succeeded_at, s->streak.last_at) >= FORGOTTEN_MS;
}

/* Finds or adds a scope that is about to get an outcome. */
static struct scope *scope_use(struct scopes *all, uint32_t id, int64_t now) {
    struct scope *s = scope_find(all, id);
    if (s != NULL) {
        TAILQ_REMOVE(&all->in_order, s, in_order);
    } else {
        struct scope *oldest = TAILQ_FIRST(&all->in_order);
        if (oldest != NULL && (all->table.count == SCOPES_MAX || is_forgotten(oldest, now)))
            scope_free(all, oldest);
        s = mem_alloc(sizeof *s);
        hash_table_add(&all->table, &s->link, id);
    }
    TAILQ_INSERT_TAIL(&all->in_order, s, in_order);
    return s;
}

static void scopes_clear(struct scopes *all) {
    for (struct scope *s = TAILQ_FIRST(&all->in_order), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_order);
        scope_free(all, s);
    }
}

/* P7 */
static const struct scope *worker_of(const struct protection *p, uint32_t worker) {
    const struct scope *s = scope_find(&p->workers, worker);
    return s != NULL ? s : &p->all;
}

static bool is_suspect(const struct scope *s) {
    return s->streak.failures >= SUSPECT_FAILURES;
}

static bool fails_several(const struct scope *s) {
    return s->streak.messages >= SEVERAL_MESSAGES;
}

static bool is_key_cleared(const struct protection *p, const struct tracked_delivery *d) {
    const struct scope *key = scope_find(&p->keys, d->key);
    return key == NULL || !fails_several(key) ||
           (d->counted_tick != 0 ? key->proof_tick > d->counted_tick : !key->streak.is_slowed);
}

struct protection *protection_new(void) {
    struct protection *p = mem_alloc(sizeof *p);
    TAILQ_INIT(&p->workers.in_order);
    TAILQ_INIT(&p->keys.in_order);
    return p;
}

void protection_reset(struct protection *p) {
    scopes_clear(&p->workers);
    scopes_clear(&p->keys);
    p->all = (struct scope){0};
    p->lost_messages = 0;
    p->yield_before = p->review_at = p->stands_in_until = 0;
    protection_breaker_forget(p);
}

void protection_free(struct protection *p) {
    if (p == NULL)
        return;
    protection_reset(p);
    hash_table_release(&p->workers.table);
    hash_table_release(&p->keys.table);
    free(p);
}

/* -- other workers and versions (P4) ---------------------------------------------------------- */

static uint64_t marks_of(uint32_t worker, uint8_t version) {
    return UINT64_C(1) << worker % WORKER_MARKS |
           (version != 0 ? UINT64_C(1) << (WORKER_MARKS + version - 1) : 0);
}

static uint64_t active_marks(const struct protection *p, int64_t now) {
    const int64_t periods = now / ACTIVE_PERIOD_MS - p->active_period;
    return periods == 0 ? p->active | p->active_before : periods == 1 ? p->active : 0;
}

/* Of the workers or the versions, as `kind` selects: the message has failed on that of `marks`, but not on another active one. */
static bool has_untried(const struct protection *p, const struct tracked_delivery *d,
                        uint64_t marks, uint64_t kind, int64_t now) {
    return (d->failed_on & marks & kind) != 0 && (active_marks(p, now) & ~d->failed_on & kind) != 0;
}

/* Two workers suffice: in a large fleet, a bad message would need many attempts to reach them all. */
static bool lacks_second_opinion(const struct protection *p, const struct tracked_delivery *d,
                                 int64_t now) {
    const uint64_t marks = marks_of(d->worker, d->version);
    const bool has_one_worker = (d->failed_on & ~marks & WORKER_BITS) == 0;
    return has_untried(p, d, marks, VERSION_BITS, now) ||
           (has_one_worker && has_untried(p, d, marks, WORKER_BITS, now));
}

void protection_note_request(struct protection *p, const struct work_request *r) {
    const int64_t period = r->now / ACTIVE_PERIOD_MS;
    if (period != p->active_period) {
        p->active_before = period == p->active_period + 1 ? p->active : 0;
        p->active = 0;
        p->active_period = period;
    }
    struct scope *s = scope_find(&p->workers, r->worker);
    if (s == NULL || !is_suspect(s)) {
        p->active |= marks_of(r->worker, r->version);
    } else {
        text_set(&s->name, r->name);
        text_set(&s->address, r->address);
        s->port = r->port;
    }
}

bool protection_avoids(const struct protection *p, const struct work_request *r,
                       const struct tracked_delivery *d) {
    if (!r->protects)
        return false;
    const uint64_t marks = marks_of(r->worker, r->version);
    return has_untried(p, d, marks, WORKER_BITS, r->now) ||
           has_untried(p, d, marks, VERSION_BITS, r->now) || !is_key_cleared(p, d);
}

/* -- claims ----------------------------------------------------------------------------------- */

static bool is_probe_due(const struct streak *s, int64_t now) {
    if (now >= s->probe_at)
        return true;
    const int64_t doublings = (now - s->open_since) / (2 * s->attempt_ms + PROBE_INTERVAL_MIN_MS);
    return s->open_probes > 0 && s->open_probes < UINT64_C(1) << MAX(0, MIN(doublings, 32));
}

enum message_pick protection_pick(const struct protection *p, const struct work_request *r,
                                  bool hides_new) {
    const struct scope *w = worker_of(p, r->worker);
    if (!r->protects || !is_suspect(w))
        return p->is_front_failing ? PICK_NEWEST : PICK_NEXT;
    const struct streak *s = &w->streak;
    /* No probe passes a new message of a higher priority, so those are tried at full speed. */
    const bool may_try_new = s->may_interrupt || (hides_new && p->all.streak.is_slowed);
    if (s->is_slowed && !is_probe_due(s, r->now))
        return may_try_new ? PICK_ONLY_NEW : PICK_NONE;
    if (s->wants_random)
        return PICK_RANDOM;
    return s->is_slowed ? PICK_PROBE : PICK_UNTRIED;
}

uint64_t protection_random(const struct protection *p) {
    return hash64(span_of(&p->tick, sizeof p->tick), 0);
}

bool protection_yields(const struct protection *p, bool is_push, int64_t failed_at,
                       int64_t new_at) {
    return new_at <= p->yield_before || (is_push && new_at <= failed_at);
}

bool protection_has_keys(const struct protection *p) {
    return p->keys.table.count > 0;
}

static void note_probe(struct streak *s, int64_t now) {
    s->interval_ms = MIN(MAX(s->interval_ms * 3 / 2, PROBE_INTERVAL_MIN_MS), PROBE_INTERVAL_MAX_MS);
    s->probe_at = now + s->interval_ms;
    if (s->open_probes++ == 0)
        s->open_since = now;
}

void protection_note_delivery(struct protection *p, const struct work_request *r, bool is_new,
                              struct tracked_delivery *d) {
    d->worker = r->worker;
    d->version = r->version;
    d->keeps_order = r->keeps_order;
    d->claimed_at = r->now;
    d->claim_tick = ++p->tick;
    struct scope *w = scope_find(&p->workers, r->worker);
    w = w != NULL ? w : &p->all;
    if (!is_suspect(w))
        return;
    w->streak.may_interrupt = !is_new && !w->streak.wants_random;
    w->streak.wants_random = is_new && !w->streak.wants_random;
    if (w->streak.is_slowed)
        note_probe(&w->streak, r->now);
}

/* -- outcomes --------------------------------------------------------------------------------- */

static void scope_note_success(const struct protection *p, struct scope *s,
                               const struct tracked_delivery *d, int64_t now) {
    s->succeeded_at = now;
    s->success_tick = p->tick;
    s->proof_tick = MAX(s->proof_tick, d->claim_tick);
    if (s->streak.failures > 0)
        s->streak = (struct streak){0};
}

/* The average falls more slowly than it rises, because successes come in bursts. */
static void note_run(struct protection *p, uint32_t messages) {
    const uint32_t run = MIN(messages, USUAL_RUN_MAX) * USUAL_SCALE;
    const uint32_t weight = run > p->usual_run ? 4 : 16;
    p->usual_run = ((weight - 1) * p->usual_run + run) / weight;
}

bool protection_note_success(struct protection *p, const struct tracked_delivery *d, int64_t now) {
    const bool was_slowed =
        p->review_at != 0 && (p->all.streak.is_slowed || worker_of(p, d->worker)->streak.is_slowed);
    p->lost_messages = 0;
    scope_note_success(p, &p->all, d, now);
    if (d->worker != 0) {
        struct scope *w = scope_use(&p->workers, d->worker, now);
        if (!w->streak.is_slowed)
            note_run(p, w->streak.messages);
        scope_note_success(p, w, d, now);
    }
    if (d->key != 0 && scope_find(&p->keys, d->key) != NULL)
        scope_note_success(p, scope_use(&p->keys, d->key, now), d, now);
    return was_slowed;
}

/* The messages of an ordered key fail one after another, without a chance for a success in between, so they count as one. */
static void count_message(struct streak *s, uint32_t ordered_key) {
    for (size_t i = 0; ordered_key != 0 && i < SEVERAL_MESSAGES - 1; i++) {
        if (s->keys[i] == ordered_key)
            return;
    }
    if (s->messages < SEVERAL_MESSAGES - 1)
        s->keys[s->messages] = ordered_key;
    s->messages++;
}

/* `is_first_here`: the message has not failed in this scope before. */
static void scope_note_failure(struct protection *p, struct scope *scope,
                               const struct tracked_delivery *d, const struct failed_attempt *a,
                               bool is_first_here) {
    struct streak *s = &scope->streak;
    if (d->claim_tick < scope->proof_tick) /* a later attempt has succeeded */
        return;
    if (s->failures == 0 || a->now - s->last_at >= FORGOTTEN_MS)
        *s = (struct streak){.since = a->now};
    s->failures++;
    if (is_first_here || d->failure_tick <= scope->success_tick)
        count_message(s, a->is_ordered ? d->key : 0);
    s->last_at = a->now;
    s->attempt_ms = MAX(a->now - d->claimed_at, s->attempt_ms / 2);
    s->open_probes = 0;
    const bool is_unusual = s->messages >= UNUSUAL_FACTOR * p->usual_run / USUAL_SCALE ||
                            a->now - s->since >= UNUSUAL_MS;
    s->is_slowed = s->failures >= SLOWED_FAILURES && fails_several(scope) && is_unusual &&
                   a->now - s->since >= SLOWED_AFTER_MS;
    if (!s->is_slowed)
        return;
    text_set(&scope->error, a->error);
    if (p->review_at == 0)
        p->review_at = a->now + SLOWED_KEPT_MS;
}

static void note_streaks(struct protection *p, const struct tracked_delivery *d,
                         const struct failed_attempt *a) {
    scope_note_failure(p, &p->all, d, a, false);
    if (d->worker != 0)
        scope_note_failure(p, scope_use(&p->workers, d->worker, a->now), d, a,
                           !(d->failed_on & marks_of(d->worker, 0)));
    if (d->key != 0 && !a->is_ordered) {
        struct scope *key = scope_use(&p->keys, d->key, a->now);
        scope_note_failure(p, key, d, a, false);
        text_set(&key->name, a->key);
    }
}

static bool is_worker_cleared(const struct protection *p, const struct scope *w,
                              const struct tracked_delivery *d, const struct failed_attempt *a) {
    if (a->blocks_key && !fails_several(w) && !fails_several(&p->all))
        return true;
    if (a->is_lost && p->lost_messages < SEVERAL_MESSAGES && !fails_several(&p->all))
        return true;
    return !w->streak.is_slowed && w->proof_tick > d->counted_tick;
}

static bool is_waiting_costly(const struct failed_attempt *a) {
    return a->blocks_key || a->is_lost;
}

static int64_t failing_ms(const struct failed_attempt *a) {
    return a->first_failed_at != 0 ? a->now - a->first_failed_at : 0;
}

static bool may_expire(const struct failed_attempt *a) {
    const int64_t margin_ms =
        a->ttl_ms > 0 ? MIN(a->ttl_ms / 2, EXPIRY_MARGIN_MS) : EXPIRY_MARGIN_MS;
    return a->expires_at != 0 && a->expires_at - a->now < margin_ms;
}

/* B4. It outlasts the window: the messages that it has spared are all at their last attempt, and would die together in a short lull. */
static bool keeps_last_attempt(const struct protection *p, const struct tracked_delivery *d,
                               const struct failed_attempt *a) {
    return (d->keeps_attempt || a->now < p->stands_in_until) && a->matches_breaker &&
           !is_waiting_costly(a) && !may_expire(a) && !a->is_queue_filling &&
           failing_ms(a) < COSTLY_FREE_MS;
}

/* `w` is the worker as it was known before this failure. */
static enum blame assign_blame(const struct protection *p, const struct scope *w,
                               const struct tracked_delivery *d, const struct failed_attempt *a) {
    if (a->is_resent || failing_ms(a) >= (is_waiting_costly(a) ? COSTLY_FREE_MS : FREE_FAILURES_MS))
        return w->streak.is_slowed && !p->all.streak.is_slowed ? BLAME_NONE : BLAME_MESSAGE;
    if (!is_worker_cleared(p, w, d, a) || !is_key_cleared(p, d) ||
        lacks_second_opinion(p, d, a->now))
        return BLAME_NONE;
    return d->failure_tick == 0 || d->keeps_attempt ? BLAME_LIKELY : BLAME_MESSAGE;
}

enum blame protection_note_failure(struct protection *p, struct tracked_delivery *d,
                                   const struct failed_attempt *a) {
    struct scope *w = scope_find(&p->workers, d->worker);
    if (!a->is_lost && !a->is_resent)
        note_streaks(p, d, a);
    else if (w != NULL)
        w->streak.open_probes = 0;
    p->lost_messages += a->is_lost && d->failure_tick <= p->all.success_tick;
    d->keeps_attempt = keeps_last_attempt(p, d, a);
    const enum blame blame = assign_blame(p, w != NULL ? w : &p->all, d, a);
    if (blame != BLAME_MESSAGE && d->failure_tick != 0)
        p->yield_before = a->now;
    d->failed_on |= marks_of(d->worker, d->version);
    d->failure_tick = ++p->tick;
    if (blame != BLAME_NONE || d->counted_tick == 0)
        d->counted_tick = p->tick;
    d->free_failures = blame == BLAME_MESSAGE ? 0 : (uint8_t)MIN(d->free_failures + 1, UINT8_MAX);
    return blame;
}

void protection_note_republish(struct protection *p, const struct tracked_delivery *d,
                               const struct failed_attempt *a) {
    const struct scope *w = scope_find(&p->workers, d->worker);
    const int64_t outcome_at = w != NULL ? MAX(w->succeeded_at, w->streak.last_at) : 0;
    if (d->worker != 0 && p->all.succeeded_at > outcome_at)
        scope_note_failure(p, scope_use(&p->workers, d->worker, a->now), d, a, true);
}

void protection_note_slow_retry(struct protection *p, int64_t now) {
    p->yield_before = now;
}

int64_t protection_backoff_ms(uint32_t failures, uint64_t random) {
    const int64_t max_ms =
        MIN((int64_t)BACKOFF_MIN_MS << MIN(MAX(failures, 1) - 1, 16), BACKOFF_MAX_MS);
    return max_ms - (int64_t)(random % (uint64_t)(max_ms / 2));
}

int64_t protection_limit_delay_ms(int64_t delay_ms, int64_t now, int64_t expires_at) {
    return expires_at != 0 ? MIN(delay_ms, MAX((expires_at - now) / 2, LAST_DELAY_MS)) : delay_ms;
}

int64_t protection_spread_ms(int64_t delay_ms, uint64_t random) {
    return delay_ms + (int64_t)(random % (uint64_t)(delay_ms + 1));
}

/* -- slowed scopes ---------------------------------------------------------------------------- */

static void review_scope(struct protection *p, struct scope *s, int64_t now) {
    const int64_t ends_at = s->streak.last_at + SLOWED_KEPT_MS;
    s->streak.is_slowed &= ends_at > now;
    if (s->streak.is_slowed && (p->review_at == 0 || ends_at < p->review_at))
        p->review_at = MAX(ends_at, now + PROBE_INTERVAL_MAX_MS);
}

void protection_review(struct protection *p, int64_t now) {
    if (p->review_at == 0 || p->review_at > now)
        return;
    p->review_at = 0;
    review_scope(p, &p->all, now);
    for (struct scope *s = TAILQ_FIRST(&p->workers.in_order); s != NULL;
         s = TAILQ_NEXT(s, in_order))
        review_scope(p, s, now);
    for (struct scope *s = TAILQ_FIRST(&p->keys.in_order); s != NULL; s = TAILQ_NEXT(s, in_order))
        review_scope(p, s, now);
}

int64_t protection_review_at(const struct protection *p) {
    return p->review_at;
}

/* Describes the scope that has been failing for longest. */
static void add_slowed(struct slowdown *out, enum slowdown_kind kind, const struct scope *s) {
    if (!s->streak.is_slowed)
        return;
    if (out->count++ > 0 && out->since <= s->streak.since)
        return;
    out->kind = kind;
    out->since = s->streak.since;
    out->name = text_span(&s->name);
    out->address = text_span(&s->address);
    out->port = s->port;
    out->error = text_span(&s->error);
}

struct slowdown protection_slowdown(const struct protection *p) {
    struct slowdown out = {0};
    if (p->review_at == 0)
        return out;
    const bool is_outage = p->all.streak.is_slowed;
    for (const struct scope *s = TAILQ_FIRST(&p->workers.in_order); s != NULL;
         s = TAILQ_NEXT(s, in_order))
        add_slowed(&out, SLOWDOWN_WORKER, s);
    if (is_outage && out.count != 1 && (out.count > 0 || p->all.streak.interval_ms > 0)) {
        out = (struct slowdown){0};
        add_slowed(&out, SLOWDOWN_OUTAGE, &p->all);
    }
    if (out.count > 0 || is_outage)
        return out;
    for (const struct scope *s = TAILQ_FIRST(&p->keys.in_order); s != NULL;
         s = TAILQ_NEXT(s, in_order))
        add_slowed(&out, SLOWDOWN_KEY, s);
    return out;
}

/* -- the circuit breaker ---------------------------------------------------------------------- */

bool protection_breaker_ignores(const struct protection *p, const struct breaker_facts *b,
                                const struct tracked_delivery *d, int64_t repeated_since,
                                bool has_new) {
    if (d->claimed_at < b->changed_at)
        return true;
    if (repeated_since == 0 || p->all.succeeded_at <= repeated_since)
        return false;
    return b->state == BREAKER_HALF_OPEN ? has_new : b->now - p->all.succeeded_at < b->window_ms;
}

static uint64_t run_weight(const struct run *r, const struct breaker_facts *b) {
    return b->now - r->at < b->window_ms ? r->count : 0;
}

static void runs_add(struct runs *r, const struct breaker_facts *b, uint32_t scope,
                     bool is_success) {
    struct run *last = &r->items[r->last];
    if (last->scope != scope || last->is_success != is_success || run_weight(last, b) == 0) {
        r->last = (r->last + 1) % RUNS;
        last = &r->items[r->last];
        *last = (struct run){.scope = scope, .is_success = is_success};
    }
    last->count += last->count < UINT32_MAX;
    last->at = b->now;
}

static bool has_just_recovered(const struct protection *p, const struct breaker_facts *b) {
    return p->all.succeeded_at >= b->changed_at && b->now - b->changed_at < b->window_ms;
}

void protection_breaker_note(struct protection *p, const struct breaker_facts *b,
                             const struct tracked_delivery *d, bool is_success) {
    runs_add(&p->by_worker, b, d->worker, is_success);
    runs_add(&p->by_key, b, d->key, is_success);
    if (b->state == BREAKER_CLOSED)
        p->is_front_failing &= has_just_recovered(p, b);
}

/* The only scope that can have more than half of the failures, by Boyer and Moore's majority vote. */
static uint32_t leading_scope(const struct runs *runs, const struct breaker_facts *b) {
    uint32_t leader = 0;
    int64_t lead = 0;
    for (const struct run *r = runs->items; r < runs->items + RUNS; r++) {
        const int64_t votes = r->is_success ? 0 : (int64_t)run_weight(r, b);
        lead += r->scope == leader ? votes : -votes;
        if (lead < 0) {
            leader = r->scope;
            lead = -lead;
        }
    }
    return leader;
}

static bool is_local(const struct runs *runs, const struct breaker_facts *b) {
    const uint32_t leader = leading_scope(runs, b);
    uint64_t own_failures = 0, other_failures = 0, others = 0;
    for (const struct run *r = runs->items; r < runs->items + RUNS; r++) {
        const uint64_t weight = run_weight(r, b), failures = r->is_success ? 0 : weight;
        own_failures += r->scope == leader ? failures : 0;
        other_failures += r->scope != leader ? failures : 0;
        others += r->scope != leader ? weight : 0;
    }
    return leader != 0 && own_failures > other_failures &&
           other_failures * MILLION < b->share_ppm * others;
}

void protection_stand_in(struct protection *p, const struct breaker_facts *b) {
    p->stands_in_until = b->now + b->window_ms;
}

bool protection_breaker_yields(struct protection *p, const struct breaker_facts *b) {
    if (!is_local(&p->by_worker, b) && !is_local(&p->by_key, b))
        return false;
    protection_stand_in(p, b);
    return true;
}

bool protection_stands_in(const struct protection *p, int64_t now) {
    return now < p->stands_in_until || p->review_at != 0;
}

/* Workers expect the order of arrival, so they get past a short backlog by the breaker's own rounds. */
void protection_breaker_trips(struct protection *p, const struct breaker_facts *b,
                              uint64_t successes, uint64_t ready) {
    const bool is_long = b->is_push || ready >= (uint64_t)LONG_BACKLOG_ROUNDS * b->outcomes_min;
    p->is_front_failing |= successes == 0 && is_long && has_just_recovered(p, b);
}

void protection_breaker_forget(struct protection *p) {
    p->by_worker = p->by_key = (struct runs){0};
}
