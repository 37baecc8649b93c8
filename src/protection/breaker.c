#include "protection/breaker.h"

#include <sys/param.h>

enum { LONG_BACKLOG_ROUNDS = 5 }; /* B3 */

/* The success that closes the breaker shows that its worker and key work. */
static struct outcome_runs only_success(const struct outcome_runs *runs) {
    const struct outcome_run *last = &runs->items[runs->last];
    struct outcome_runs kept = {0};
    if (last->is_success)
        kept.items[0] = *last;
    return kept;
}

void breaker_follow(struct breaker *b, enum breaker_state state, int64_t changed_at) {
    static const enum gate_state states[] = {[BREAKER_CLOSED] = GATE_FLOWING,
                                             [BREAKER_OPEN] = GATE_STOPPED,
                                             [BREAKER_HALF_OPEN] = GATE_PROBING};
    if (b->gate.state == states[state] && b->gate.generation == changed_at)
        return;
    gate_change(&b->gate, states[state], changed_at);
    if (state != BREAKER_CLOSED)
        return;
    const struct outcome_runs by_worker = only_success(&b->seen.by_worker),
                              by_key = only_success(&b->seen.by_key);
    b->seen = (struct breaker_evidence){.by_worker = by_worker, .by_key = by_key};
    b->wants_new_probe = false;
}

/* A `pause` rule opens the breaker of a queue that has no settings for it. */
static uint32_t probes_wanted(const struct breaker_policy *p) {
    return p->is_on ? p->probes : 1;
}

size_t breaker_room(const struct breaker *b, const struct breaker_policy *p, uint64_t in_flight,
                    size_t wanted) {
    if (b->gate.state != GATE_PROBING)
        return b->gate.state == GATE_FLOWING ? wanted : 0;
    const uint64_t out = MIN(b->gate.probes_out, in_flight); /* a purged probe has no outcome */
    return out < probes_wanted(p) ? MIN(wanted, probes_wanted(p) - out) : 0;
}

/* -- one worker or key (B2) ------------------------------------------------------------------- */

/* `since` is the start of the window. */
static uint64_t run_weight(const struct outcome_run *r, int64_t since) {
    return r->at > since ? r->count : 0;
}

static void runs_add(struct outcome_runs *r, int64_t since, struct outcome_run run) {
    struct outcome_run *last = &r->items[r->last];
    if (last->scope == run.scope && last->is_success == run.is_success)
        run.count += (uint32_t)MIN(run_weight(last, since), UINT32_MAX - 1);
    else
        r->last = (r->last + 1) % BREAKER_RUNS;
    r->items[r->last] = run;
}

/* The only scope that can have more than half of the failures, by Boyer and Moore's majority vote. */
static uint32_t leading_scope(const struct outcome_runs *runs, int64_t since) {
    uint32_t leader = 0;
    int64_t lead = 0;
    for (const struct outcome_run *r = runs->items; r < runs->items + BREAKER_RUNS; r++) {
        const int64_t votes = r->is_success ? 0 : (int64_t)run_weight(r, since);
        lead += r->scope == leader ? votes : -votes;
        if (lead < 0) {
            leader = r->scope;
            lead = -lead;
        }
    }
    return leader;
}

static bool is_local(const struct outcome_runs *runs, int64_t since, uint32_t share_ppm) {
    const uint32_t leader = leading_scope(runs, since);
    uint64_t own_failures = 0;
    struct counts others = {0};
    for (const struct outcome_run *r = runs->items; r < runs->items + BREAKER_RUNS; r++) {
        const uint64_t weight = run_weight(r, since), failures = r->is_success ? 0 : weight;
        own_failures += r->scope == leader ? failures : 0;
        others.marked += r->scope != leader ? failures : 0;
        others.events += r->scope != leader ? weight : 0;
    }
    return leader != 0 && own_failures > others.marked && !counts_reach(others, share_ppm);
}

/* True if one worker or key has most of the failures. The protection then stands in. */
static bool yields(struct breaker *b, const struct breaker_policy *p, int64_t now) {
    const int64_t since = now - p->window_ms;
    if (!is_local(&b->seen.by_worker, since, p->share_ppm) &&
        !is_local(&b->seen.by_key, since, p->share_ppm))
        return false;
    b->stands_in_until = now + p->window_ms;
    return true;
}

/* -- outcomes --------------------------------------------------------------------------------- */

static bool reaches_share(const struct breaker_policy *p, struct counts outcomes) {
    return outcomes.events >= p->outcomes_min && counts_reach(outcomes, p->share_ppm);
}

static void count(struct breaker *b, const struct breaker_policy *p,
                  const struct delivery_end *end) {
    struct breaker_evidence *seen = &b->seen;
    const bool is_failure = end->result == DELIVERY_FAILED;
    window_add(&seen->outcomes, end->now, p->window_ms, is_failure);
    window_add(&seen->all_outcomes, end->now, p->window_ms, is_failure);
    seen->failures_in_row = is_failure ? seen->failures_in_row + 1 : 0;
    seen->new_failures_in_row = is_failure ? seen->new_failures_in_row + !end->repeated_since : 0;
    if (!end->delivery->is_known) /* its key is known only if it has failed */
        return;
    struct outcome_run run = {end->delivery->worker, 1, !is_failure, end->now};
    runs_add(&seen->by_worker, end->now - p->window_ms, run);
    run.scope = key_is_task(end->delivery->key) ? 0 : end->delivery->key;
    runs_add(&seen->by_key, end->now - p->window_ms, run);
}

static bool has_just_closed(const struct breaker *b, const struct breaker_policy *p, int64_t now) {
    return b->succeeded_at >= b->gate.generation && now - b->gate.generation < p->window_ms;
}

bool breaker_prefers_newest(const struct breaker *b, const struct breaker_policy *p, int64_t now) {
    return b->is_front_failing && p->is_on &&
           (b->gate.state != GATE_FLOWING || has_just_closed(b, p, now));
}

/* B1 */
static bool is_known_bad(const struct breaker *b, const struct breaker_facts *f,
                         const struct delivery_end *end) {
    const int64_t since = end->is_ordered || !end->delivery->is_known ? 0 : end->repeated_since;
    if (since == 0 || b->succeeded_at <= since || b->proven_at < since)
        return false;
    return b->gate.state == GATE_PROBING
               ? f->has_new
               : end->now - b->succeeded_at < f->policy->base.breaker.window_ms;
}

/* B4. An endpoint that rejects many events has long runs of failures, so a run counts by the successes that it would usually contain. */
static bool is_endpoint_down(const struct breaker_evidence *seen, const struct breaker_policy *p,
                             struct counts window) {
    const uint64_t successes = window.events - window.marked;
    if (successes == 0)
        return MAX(window.events, seen->new_failures_in_row) >= p->outcomes_min;
    const uint64_t run = MIN(window.marked, seen->failures_in_row);
    return run * successes >= p->outcomes_min * (window.events - run) && reaches_share(p, window);
}

static enum breaker_change note_failure(struct breaker *b, const struct breaker_facts *f,
                                        const struct delivery_end *end) {
    const struct breaker_policy *p = &f->policy->base.breaker;
    if (is_known_bad(b, f, end)) {
        window_add(&b->seen.all_outcomes, end->now, p->window_ms, true);
        if (reaches_share(p, window_sum(&b->seen.all_outcomes, end->now, p->window_ms)))
            b->stands_in_until = end->now + p->window_ms;
        return BREAKER_STAYS;
    }
    count(b, p, end);
    const struct counts window = window_sum(&b->seen.outcomes, end->now, p->window_ms);
    const bool trips = f->policy->has_webhook_breaker
                           ? is_endpoint_down(&b->seen, p, window)
                           : reaches_share(p, window) && !yields(b, p, end->now);
    if (!trips)
        return BREAKER_STAYS;
    /* Workers expect the order of arrival, so they get past a short backlog by the breaker's own rounds. */
    const bool is_long =
        f->policy->is_push || f->ready >= (uint64_t)LONG_BACKLOG_ROUNDS * p->outcomes_min;
    b->is_front_failing = has_just_closed(b, p, end->now) &&
                          (b->is_front_failing || (is_long && window.marked == window.events));
    b->seen.tripped_at = end->now;
    return BREAKER_OPENS;
}

static enum breaker_change note_probe(struct breaker *b, const struct breaker_facts *f,
                                      const struct delivery_end *end, enum delivery_result result) {
    b->gate.probes_out -= b->gate.probes_out > 0;
    if (result == DELIVERY_RETURNED)
        return BREAKER_STAYS;
    if (result == DELIVERY_SUCCEEDED && f->policy->base.breaker.is_on)
        count(b, &f->policy->base.breaker, end);
    if (result == DELIVERY_SUCCEEDED)
        return ++b->gate.probes_passed < probes_wanted(&f->policy->base.breaker) ? BREAKER_STAYS
                                                                                 : BREAKER_CLOSES;
    b->wants_new_probe = end->repeated_since != 0;
    return is_known_bad(b, f, end) ? BREAKER_STAYS : BREAKER_OPENS;
}

/* B2. The window can fill with the fast failures of one worker or key before another one has finished its first message. */
static bool has_tripped_wrongly(struct breaker *b, const struct breaker_facts *f,
                                const struct delivery_end *success) {
    const struct breaker_policy *p = &f->policy->base.breaker;
    if (!p->is_on || f->policy->has_webhook_breaker || b->seen.tripped_at != b->gate.generation)
        return false;
    count(b, p, success);
    return yields(b, p, success->now);
}

enum breaker_change breaker_note_end(struct breaker *b, const struct breaker_facts *f,
                                     const struct delivery_end *end) {
    const bool is_excluded = end->result == DELIVERY_FAILED && !end->is_for_breaker;
    const enum delivery_result result = is_excluded ? DELIVERY_RETURNED : end->result;
    if (result == DELIVERY_SUCCEEDED) {
        b->succeeded_at = end->now;
        b->proven_at = MAX(b->proven_at, end->delivery->claimed_at);
    }
    if (b->gate.state == GATE_STOPPED)
        return result == DELIVERY_SUCCEEDED && has_tripped_wrongly(b, f, end) ? BREAKER_CLOSES
                                                                              : BREAKER_STAYS;
    if (!gate_is_current(&b->gate, end->delivery->claimed_at))
        return BREAKER_STAYS;
    if (b->gate.state == GATE_PROBING)
        return note_probe(b, f, end, result);
    if (result == DELIVERY_RETURNED || !f->policy->base.breaker.is_on)
        return BREAKER_STAYS;
    if (result == DELIVERY_FAILED)
        return note_failure(b, f, end);
    count(b, &f->policy->base.breaker, end);
    return BREAKER_STAYS;
}
