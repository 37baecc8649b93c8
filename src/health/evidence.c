#include "health/evidence.h"

#include "base/hash.h"
#include "base/mem.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    OUTCOMES_PER_HARM = 100,
    OUTCOMES_PER_SLOW_HARM = 50, /* ten events are a small sample */
    TRAIL_MS = 3600 * 1000,
    FEW_DEATHS = HEALTH_MANY / 2,
    FEW_DEATHS_SUCCESSES_MAX = 100,
    LOOP_FAILURES = 11,
    SUSPECT_FAILURES = 8,
    TOTAL_FAILURES_MAX = 128,
    SUSPECT_FACTOR = 5,          /* times the others' share of failures */
    DELIVERIES_PER_FAILURE = 20, /* a suspect with more is none */
    HALF_LIFE_MS = 60 * 1000,
    LUCKY_RUN_ODDS = 1000, /* against a run of successes that ends a verdict during a steady bug */
    RECOVERY_FACTOR = 3,   /* by which the share of deaths must fall */
    BLAME_ODDS = 1000000,  /* against blaming an ordinary host; every failure repeats the test */
};

void evidence_release(struct health_evidence *ev) {
    free(ev->suspects);
    *ev = (struct health_evidence){0};
}

void evidence_declare_dead_share(struct health_evidence *ev) {
    if (ev->has_dead_share)
        return;
    ev->has_dead_share = true;
    ev->harm = (struct health_signal){0};
    ev->streak.has_harm = false;
}

/* -- the window -------------------------------------------------------------------------------- */

static void advance(struct health_evidence *ev, struct health_moment at) {
    const int64_t steps =
        at.now < ev->bucket_at ? HEALTH_BUCKETS : (at.now - ev->bucket_at) / HEALTH_BUCKET_MS;
    for (int64_t i = 0; i < MIN(steps, HEALTH_BUCKETS); i++) {
        ev->newest = (ev->newest + 1) % HEALTH_BUCKETS;
        ev->buckets[ev->newest] = (struct outcome_counts){0};
    }
    ev->bucket_at = at.now - at.now % HEALTH_BUCKET_MS;
    ev->has_dead_share = objective_replaces_rules(at.objectives, OBJECTIVE_DEAD_SHARE);
}

static struct outcome_counts *current(struct health_evidence *ev, struct health_moment at) {
    if ((uint64_t)(at.now - ev->bucket_at) >= HEALTH_BUCKET_MS)
        advance(ev, at);
    return &ev->buckets[ev->newest];
}

/* The number of buckets that are still in the window. */
static int live_buckets(const struct health_evidence *ev, int64_t now) {
    const int64_t steps = (now - ev->bucket_at) / HEALTH_BUCKET_MS;
    return steps < 0 || steps >= HEALTH_BUCKETS ? 0 : HEALTH_BUCKETS - (int)steps;
}

static const struct outcome_counts *bucket_back(const struct health_evidence *ev, int age) {
    return &ev->buckets[(ev->newest + HEALTH_BUCKETS - (unsigned)age) % HEALTH_BUCKETS];
}

struct outcome_counts evidence_counts(const struct health_evidence *ev, int64_t now) {
    struct outcome_counts sum = {0};
    for (int age = live_buckets(ev, now); age-- > 0;) {
        const struct outcome_counts *c = bucket_back(ev, age);
        sum.succeeded += c->succeeded;
        sum.failed += c->failed;
        sum.harmed += c->harmed;
        sum.died += c->died;
        sum.recovered += c->recovered;
    }
    return sum;
}

int64_t evidence_active_at(const struct health_evidence *ev) {
    return MAX(ev->delivered_at, MAX(ev->succeeded_at, ev->failed_at));
}

/* -- signals ----------------------------------------------------------------------------------- */

/* `since` applies only if the signal is new or has lapsed. */
static void confirm(struct health_signal *s, bool is_on, int64_t since, int64_t now) {
    if (s->since == 0 || (!is_on && (uint64_t)(now - s->confirmed_at) >= HEALTH_LINGER_MS))
        *s = (struct health_signal){.since = since};
    s->confirmed_at = now;
    if (s->due_at == 0 && now - s->since >= HEALTH_HOLD_MS)
        s->due_at = now;
}

static void renew(struct health_signal *s, int64_t stopped_at, int64_t now) {
    if (signal_is_on(s, stopped_at))
        s->confirmed_at = now;
}

void evidence_resume(struct health_evidence *ev, int64_t now) {
    if (!ev->stored.has_failures)
        return;
    renew(&ev->loop.signal, ev->stored.active_at, now);
    for (size_t i = 0; ev->suspects != NULL && i <= HEALTH_SUSPECTS; i++) {
        struct health_suspect *s = &ev->suspects[i];
        renew(&s->signal, ev->stored.active_at, now);
        s->asked_at = now;
        ev->has_unproven_suspect |= s->is_unproven;
    }
}

/* -- harm -------------------------------------------------------------------------------------- */

bool evidence_shows_harm(const struct health_evidence *ev, int64_t now) {
    return signal_is_on(&ev->harm, now) ||
           (signal_is_due(&ev->harm, now) && ev->successes < ev->harm_end &&
            now - ev->harm.confirmed_at <
                (ev->lacks_successes ? HEALTH_SILENCE_MS : HEALTH_KEPT_MS));
}

/* The successes that come with HEALTH_MANY harmed messages. A rate from fewer messages is uncertain, and needs a longer run: after n
 * of them with s successes, r further successes in a row have a probability of about (1 + r / s) ^ -n. */
static uint64_t recovery_run(uint64_t harmed, uint64_t successes) {
    const double n = (double)MAX(harmed, FEW_DEATHS);
    const double factor = MAX(HEALTH_MANY / n, pow(LUCKY_RUN_ODDS, 1 / n) - 1);
    return MAX((uint64_t)(factor * (double)successes), HEALTH_SEVERAL);
}

/* `harmed` and `successes` are the outcomes that confirm it. The last few deaths may be closer together than usual, so the rate of the
 * whole incident counts too. */
static void confirm_harm(struct health_evidence *ev, int64_t since, int64_t now, uint64_t harmed,
                         uint64_t successes) {
    struct harm_rate *rate = &ev->harm_rate;
    const bool is_on = evidence_shows_harm(ev, now);
    if (is_on) {
        rate->harmed += ev->harmed - rate->harmed_mark;
        rate->successes += ev->successes - rate->successes_mark;
    } else {
        *rate = (struct harm_rate){.harmed = harmed, .successes = successes};
    }
    rate->harmed_mark = ev->harmed;
    rate->successes_mark = ev->successes;
    confirm(&ev->harm, is_on, since, now);
    ev->harm_end = ev->successes + MAX(HEALTH_MANY * successes / harmed,
                                       recovery_run(rate->harmed, rate->successes));
}

/* A death that reaches no threshold still sets the recovery back. */
static void delay_recovery(struct health_evidence *ev, int64_t now) {
    const struct harm_rate *rate = &ev->harm_rate;
    if (!evidence_shows_harm(ev, now) || rate->harmed == 0)
        return;
    const uint64_t delayed = ev->harm_end + RECOVERY_FACTOR * rate->successes / rate->harmed;
    const uint64_t restarted = ev->successes + recovery_run(rate->harmed, rate->successes);
    ev->harm_end = MAX(ev->harm_end, MIN(delayed, restarted));
}

/* The time by which a quarter of the window's harm was done, so that an earlier bad message does not date the incident. */
static int64_t harm_began_at(const struct health_evidence *ev, int64_t now, uint32_t harmed) {
    int age = HEALTH_BUCKETS - 1;
    for (uint64_t sum = 0; age > 0; age--) {
        sum += bucket_back(ev, age)->harmed;
        if (4 * sum > harmed)
            break;
    }
    const int64_t at = MIN(now, ev->bucket_at - (int64_t)(age - 1) * HEALTH_BUCKET_MS);
    return ev->streak.since != 0 ? MIN(at, ev->streak.since) : at;
}

/* Returns true if it confirms the harm. Half the numbers keep a verdict, so that it does not flap. */
static bool judge_window(struct health_evidence *ev, int64_t now, struct outcome_counts all,
                         uint64_t count) {
    const uint64_t weight = evidence_shows_harm(ev, now) ? 2 * count : count;
    if (weight < HEALTH_MANY || weight * OUTCOMES_PER_HARM < (uint64_t)all.succeeded + all.failed)
        return false;
    confirm_harm(ev, harm_began_at(ev, now, all.harmed), now, count, all.succeeded);
    return true;
}

/* Adds an event. The events of an incident that has ended do not count for the next. */
static void extend_trail(struct health_evidence *ev, struct event_trail *t, int64_t now) {
    if (signal_is_due(&ev->harm, now) && !evidence_shows_harm(ev, now)) {
        ev->harm = (struct health_signal){0};
        ev->deaths = ev->repeats = (struct event_trail){0};
    }
    t->marks[t->oldest] =
        (struct event_mark){now, (uint32_t)ev->successes, (uint32_t)ev->recoveries};
    t->oldest = (t->oldest + 1) % HEALTH_MANY;
}

/* The same judgement for the time since `first`, if that is longer than the window. */
static void judge_trail(struct health_evidence *ev, const struct event_mark *first, int64_t now) {
    const uint32_t successes = (uint32_t)ev->successes - first->successes;
    const uint32_t weight = evidence_shows_harm(ev, now) ? 2 * HEALTH_MANY : HEALTH_MANY;
    const int64_t age = first->at != 0 ? now - first->at : INT64_MAX;
    if (age >= HEALTH_WINDOW_MS - HEALTH_BUCKET_MS && age <= TRAIL_MS &&
        weight * OUTCOMES_PER_SLOW_HARM >= successes)
        confirm_harm(ev, first->at, now, HEALTH_MANY, successes);
}

/* Half as many deaths suffice on a small queue. The window's successes excuse a few bad rows at the end of a large batch. */
static bool judge_last_deaths(struct health_evidence *ev, int64_t now, struct outcome_counts all) {
    const struct event_mark *first =
        &ev->deaths.marks[(ev->deaths.oldest + FEW_DEATHS) % HEALTH_MANY];
    const uint32_t successes = MAX((uint32_t)ev->successes - first->successes, all.succeeded);
    if (ev->lacks_successes || first->at == 0 || now - first->at > TRAIL_MS ||
        successes > FEW_DEATHS_SUCCESSES_MAX)
        return false;
    confirm_harm(ev, first->at, now, FEW_DEATHS, successes);
    return true;
}

static uint32_t attempts_of(const struct health_failure *f) {
    return f->is_free ? 0 : f->number - f->excused;
}

/* -- the streak -------------------------------------------------------------------------------- */

static void extend_streak(struct health_evidence *ev, struct health_moment at,
                          const struct health_failure *f) {
    struct failure_streak *s = &ev->streak;
    if (!streak_is_current(s, at.now) ||
        (s->is_interrupted && at.now - ev->succeeded_at >= HEALTH_HOLD_MS)) {
        *s = (struct failure_streak){0};
        if (f->number > 1) /* others have succeeded since its first failure */
            return;
        s->since = at.now;
        s->successes_before = evidence_counts(ev, at.now).succeeded;
    }
    s->last_at = at.now;
    s->is_interrupted = false;
    s->has_harm |= f->number > 1;
    if (f->number == 1) {
        s->messages++;
        s->last_new_at = at.now;
    } else if (attempts_of(f) >= HEALTH_SEVERAL) {
        s->stuck_id = f->id;
    }
}

void evidence_note_stored_harm(struct health_evidence *ev, struct health_moment at) {
    current(ev, at)->harmed++;
}

void evidence_note_stored(struct health_evidence *ev, int64_t now, uint64_t id) {
    struct failure_streak *s = &ev->streak;
    if (ev->succeeded_at != 0 || ev->failed_at != 0)
        return;
    s->since = s->since != 0 ? s->since : now;
    s->last_at = s->last_new_at = s->since;
    s->messages++;
    s->has_harm = true;
    s->stuck_id = id;
}

/* -- hosts and versions ------------------------------------------------------------------------ */

static uint32_t version_id(struct span version) {
    return version.n > 0 ? (uint32_t)hash64(version, 0) | 1 : 0;
}

/* A worker that the protection slows is known by its host. */
static bool is_suspect(const struct health_suspect *s, uint32_t host, uint32_t version) {
    return s->id == (s->kind == SUSPECT_VERSION ? version : host);
}

/* It has left once it has not asked for work during a run of other deliveries that its share makes too unlikely. */
static void follow_unproven(struct health_suspect *s, int64_t now, bool is_own, uint32_t count) {
    const struct suspect_counts *c = &s->total;
    const double share = c->all_failures == 0 ? 1
                                              : (double)MAX(c->deliveries, c->failures) /
                                                    (double)MAX(c->all_deliveries, c->all_failures);
    s->other_deliveries = is_own ? 0 : s->other_deliveries + count;
    s->is_unproven =
        suspect_is_on(s, now) && pow(1 - MIN(share, 0.5), s->other_deliveries) * BLAME_ODDS >= 1;
    s->asked_at = is_own ? now : s->asked_at;
}

void evidence_note_worker_success(struct health_evidence *ev, const struct worker_identity *w) {
    const uint32_t version = version_id(w->version);
    ev->has_unproven_suspect = false;
    for (struct health_suspect *s = ev->suspects; s <= ev->suspects + HEALTH_SUSPECTS; s++) {
        s->is_unproven &= !is_suspect(s, w->host, version);
        ev->has_unproven_suspect |= s->is_unproven;
    }
}

void evidence_note_deliveries(struct health_evidence *ev, int64_t now, uint32_t host,
                              struct span version, uint32_t count) {
    ev->delivered_at = count > 0 ? now : ev->delivered_at;
    if (ev->suspects == NULL ||
        (now - ev->failed_at >= HEALTH_LINGER_MS && !ev->has_unproven_suspect))
        return;
    const uint32_t id = version_id(version);
    for (struct health_suspect *s = ev->suspects; s <= ev->suspects + HEALTH_SUSPECTS; s++) {
        const bool is_own = is_suspect(s, host, id);
        s->recent.all_deliveries += count;
        s->recent.deliveries += is_own ? count : 0;
        s->total.all_deliveries += count;
        s->total.deliveries += is_own ? count : 0;
        if (s->is_unproven)
            follow_unproven(s, now, is_own, count);
    }
}

static void hold_suspect(struct health_evidence *ev, struct health_suspect *s, int64_t now) {
    s->is_unproven = ev->has_unproven_suspect = true;
    s->asked_at = now;
    s->other_deliveries = 0;
}

static uint32_t recent_failures(const struct health_suspect *s, int64_t now) {
    if (s->is_unproven && suspect_is_on(s, now))
        return MAX(s->recent.failures, 1);
    return now - s->failed_at < HEALTH_LINGER_MS ? s->recent.failures : 0;
}

/* Its entry, or else the one with the fewest failures. */
static struct health_suspect *find_suspect(struct health_evidence *ev, enum suspect_kind kind,
                                           uint32_t id, int64_t now) {
    struct health_suspect *least = ev->suspects;
    for (struct health_suspect *s = ev->suspects; s < ev->suspects + HEALTH_SUSPECTS; s++) {
        if (s->kind == kind && s->id == id)
            return s;
        least = recent_failures(s, now) < recent_failures(least, now) ? s : least;
    }
    *least = (struct health_suspect){0};
    return least;
}

/* True if its share of failures is above `factor` times that of the others, who count as having at least `failures_min`. */
static bool fails_more_often(const struct suspect_counts *c, uint64_t factor,
                             uint64_t failures_min) {
    const uint64_t other_failures = MAX(c->all_failures - c->failures, failures_min);
    const uint64_t other_deliveries = c->all_deliveries - c->deliveries;
    return c->failures * other_deliveries >
           factor * other_failures * MAX(c->deliveries, c->failures);
}

static bool stands_out(const struct health_suspect *s, int64_t now) {
    const struct suspect_counts *c = &s->recent;
    return c->failures >= (signal_is_on(&s->signal, now) ? HEALTH_SEVERAL : SUSPECT_FAILURES) &&
           c->all_deliveries - c->deliveries >= HEALTH_MANY &&
           fails_more_often(c, SUSPECT_FACTOR, 1);
}

static double x_log_x(double x) {
    return x > 0 ? x * log(x) : 0;
}

/* Of these outcomes, if the chance of a failure is their own share. */
static double log_likelihood(double failures, double deliveries) {
    return x_log_x(failures) + x_log_x(deliveries - failures) - x_log_x(deliveries);
}

/* The likelihood-ratio test for two binomial shares. */
static bool is_beyond_chance(const struct suspect_counts *s) {
    const double failures = s->failures, deliveries = MAX(s->deliveries, s->failures);
    const double other_failures = s->all_failures - s->failures;
    const double other_deliveries = MAX(s->all_deliveries - s->deliveries, other_failures);
    const double if_different =
        log_likelihood(failures, deliveries) + log_likelihood(other_failures, other_deliveries);
    const double if_equal =
        log_likelihood(failures + other_failures, deliveries + other_deliveries);
    return if_different - if_equal >= log(BLAME_ODDS);
}

static void halve(struct suspect_counts *c) {
    c->failures /= 2;
    c->deliveries /= 2;
    c->all_failures /= 2;
    c->all_deliveries /= 2;
}

/* The recent counts of a small queue are too few to rule out chance. */
static void add_total_failure(struct health_suspect *s, int64_t now) {
    struct suspect_counts *c = &s->total;
    c->failures++;
    const bool is_ordinary = c->all_failures > c->failures && !fails_more_often(c, 2, 0);
    if (is_ordinary || now - s->failed_at > TRAIL_MS)
        *c = (struct suspect_counts){.failures = 1, .all_failures = 1};
    if (c->failures >= TOTAL_FAILURES_MAX)
        halve(c);
}

static void blame(struct health_evidence *ev, enum suspect_kind kind, uint32_t id, struct span name,
                  uint64_t message, int64_t now) {
    if (id == 0)
        return;
    struct health_suspect *s = find_suspect(ev, kind, id, now);
    const bool stays_suspect = s->is_unproven && suspect_is_on(s, now);
    add_total_failure(s, now);
    if (recent_failures(s, now) == 0 ||
        s->recent.deliveries / DELIVERIES_PER_FAILURE > s->recent.failures + 1) {
        *s = (struct health_suspect){.kind = kind,
                                     .id = id,
                                     .signal = s->signal,
                                     .since = now,
                                     .halved_at = now,
                                     .recent.all_failures = 1,
                                     .total = s->total};
        scope_text_set(&s->name, name);
    }
    s->recent.failures++;
    s->failed_at = now;
    s->failed_id = message;
    if (stays_suspect ||
        (stands_out(s, now) && (signal_is_on(&s->signal, now) || is_beyond_chance(&s->recent) ||
                                is_beyond_chance(&s->total)))) {
        confirm(&s->signal, stays_suspect, MAX(s->since, now - HEALTH_WINDOW_MS), now);
        if (signal_is_due(&s->signal, now))
            hold_suspect(ev, s, now);
    }
    if (now - s->halved_at < HALF_LIFE_MS ||
        (s->recent.failures < SUSPECT_FAILURES && now - s->halved_at < HEALTH_WINDOW_MS))
        return;
    s->halved_at = now;
    halve(&s->recent);
}

/* Only first failures count, because the retries of a bad message say nothing about its workers. */
static void note_worker(struct health_evidence *ev, int64_t now, const struct health_failure *f) {
    const struct worker_identity *w = &f->worker;
    for (struct health_suspect *s = ev->suspects; s < ev->suspects + HEALTH_SUSPECTS; s++) {
        s->recent.all_failures++;
        s->total.all_failures++;
    }
    blame(ev, SUSPECT_HOST, w->host, w->host_name, f->id, now);
    blame(ev, SUSPECT_VERSION, version_id(w->version), w->version, f->id, now);
}

/* The protection excuses the failures of the worker that it slows, which tells its host. */
static void note_slowed_worker(struct health_evidence *ev, int64_t now,
                               const struct health_failure *f) {
    struct health_suspect *slowed = &ev->suspects[HEALTH_SUSPECTS];
    slowed->failed_id = f->is_of_slowed_worker ? f->id : 0;
    if (slowed->kind != SUSPECT_WORKER || !suspect_is_on(slowed, now) || f->worker.host == 0 ||
        (slowed->is_unproven ? slowed->id != f->worker.host : !f->is_free))
        return;
    slowed->id = f->worker.host;
    confirm(&slowed->signal, true, now, now);
    hold_suspect(ev, slowed, now);
}

/* A majority vote, because a suspect also has the queue's ordinary failures. */
void evidence_note_cause(struct health_evidence *ev, uint64_t id, uint64_t cause) {
    for (size_t i = 0; ev->suspects != NULL && i <= HEALTH_SUSPECTS; i++) {
        struct health_suspect *s = &ev->suspects[i];
        if (s->failed_id != id)
            continue;
        s->cause = s->cause_lead == 0 ? cause : s->cause;
        s->cause_lead =
            s->cause == cause ? MIN(s->cause_lead + 1, HEALTH_SEVERAL) : s->cause_lead - 1;
    }
}

void evidence_note_slowdown(struct health_evidence *ev, int64_t now, const struct slowdown *s) {
    struct health_suspect *slowed = &ev->suspects[HEALTH_SUSPECTS];
    if ((s->kind != SLOWDOWN_WORKER && s->kind != SLOWDOWN_KEY) || s->is_only_worker) {
        if (s->kind != SLOWDOWN_NONE)
            confirm_harm(ev, s->since != 0 ? s->since : now, now, HEALTH_MANY, 0);
        return;
    }
    slowed->kind = s->kind == SLOWDOWN_KEY ? SUSPECT_KEY : SUSPECT_WORKER;
    slowed->is_unproven &= slowed->kind == SUSPECT_WORKER;
    confirm(&slowed->signal, suspect_is_on(slowed, now), s->since, now);
    struct buf name = {.max = SIZE_MAX};
    if (s->kind == SLOWDOWN_WORKER)
        buf_add_span(&name, s->name.n > 0 ? s->name : s->address);
    if (s->kind == SLOWDOWN_WORKER && s->name.n == 0 && s->port != 0)
        buf_printf(&name, ":%u", (unsigned)s->port);
    scope_text_set(&slowed->name, buf_span(&name));
    buf_release(&name);
}

/* -- outcomes ---------------------------------------------------------------------------------- */

void evidence_note_success(struct health_evidence *ev, struct health_moment at, int64_t began_at,
                           uint32_t failures) {
    struct outcome_counts *c = current(ev, at);
    c->succeeded++;
    c->recovered += failures > 1;
    ev->successes++;
    ev->recoveries += failures > 1;
    ev->surge.succeeded++;
    ev->succeeded_at = at.now;
    if (failures > 0)
        ev->retry_succeeded_at = at.now;
    struct failure_streak *s = &ev->streak;
    /* A long job that began before the failures proves nothing. */
    if (s->since == 0 || (began_at < s->since && at.now - began_at >= HEALTH_BUCKET_MS))
        return;
    s->is_interrupted = true;
    if (++s->successes == HEALTH_SEVERAL || at.now - s->since < HEALTH_HOLD_MS || !s->has_harm)
        s->since = 0;
}

/* With a `dead_share`, repeated failures count only as an outage: many messages at once, beyond those that may die. */
static void judge_repeats(struct health_evidence *ev, struct health_moment at, bool is_second) {
    const struct outcome_counts all = evidence_counts(ev, at.now);
    const uint32_t unrecovered = all.harmed / 2 > all.recovered ? all.harmed - all.recovered : 0;
    const uint64_t count = MAX(unrecovered, at.suspended);
    if (is_second)
        extend_trail(ev, &ev->repeats, at.now);
    if (objective_replaces_rules(at.objectives, OBJECTIVE_DEAD_SHARE)) {
        if (at.retrying >= HEALTH_MANY)
            (void)judge_window(ev, at.now, all,
                               beyond_dead_share(at.objectives, count, all.succeeded));
        return;
    }
    const struct event_mark *first = &ev->repeats.marks[ev->repeats.oldest];
    if (!judge_window(ev, at.now, all, count) && is_second &&
        (uint32_t)ev->recoveries - first->recoveries < HEALTH_SEVERAL)
        judge_trail(ev, first, at.now);
}

static void note_repeat(struct health_evidence *ev, struct health_moment at,
                        const struct health_failure *f) {
    judge_repeats(ev, at, f->number == 2);
    if (f->is_ordered && attempts_of(f) >= HEALTH_SEVERAL)
        ev->blocker_id = f->id;
    if (f->is_crash ? f->number < HEALTH_SEVERAL : attempts_of(f) < LOOP_FAILURES)
        return;
    confirm(&ev->loop.signal, false, at.now, at.now);
    if (!f->has_backlog || f->is_crash)
        ev->loop.blocking_since = 0;
    else if (ev->loop.blocking_since <= ev->succeeded_at ||
             ev->loop.blocking_since < ev->loop.signal.since)
        ev->loop.blocking_since = at.now;
    ev->loop.id = f->id;
    ev->loop.failures = f->number;
    ev->loop.is_crash = f->is_crash;
}

void evidence_note_other_successes(struct health_evidence *ev, struct health_moment at,
                                   uint64_t count, uint32_t recent) {
    current(ev, at)->succeeded += (uint32_t)MIN(count, recent);
    ev->successes += count;
}

void evidence_note_failure(struct health_evidence *ev, struct health_moment at,
                           const struct health_failure *f) {
    struct outcome_counts *c = current(ev, at);
    c->failed += f->number == 1;
    c->harmed += f->number == 2;
    ev->harmed += f->number == 2;
    if (ev->suspects == NULL)
        ev->suspects = mem_alloc((HEALTH_SUSPECTS + 1) * sizeof *ev->suspects);
    extend_streak(ev, at, f);
    note_slowed_worker(ev, at.now, f);
    ev->failed_at = at.now;
    if (f->number > 1) {
        for (struct health_suspect *s = ev->suspects; s < ev->suspects + HEALTH_SUSPECTS; s++)
            s->failed_id = s->failed_id != f->id ? s->failed_id : 0;
        note_repeat(ev, at, f);
        return;
    }
    struct failure_surge *s = &ev->surge;
    if (s->since == 0 || 7 * s->failed < s->succeeded || at.retrying == 0)
        *s = (struct failure_surge){.since = at.now};
    s->failed++;
    s->has_counted = surge_counts(s, at.now);
    note_worker(ev, at.now, f);
}

void evidence_note_death(struct health_evidence *ev, struct health_moment at, uint32_t failures) {
    struct outcome_counts *c = current(ev, at);
    c->died++;
    ev->died_at = at.now;
    if (objective_replaces_rules(at.objectives, OBJECTIVE_DEAD_SHARE))
        return;
    c->harmed += failures < 2;
    ev->harmed += failures < 2;
    ev->streak.has_harm |= failures > 0;
    delay_recovery(ev, at.now);
    extend_trail(ev, &ev->deaths, at.now);
    const struct outcome_counts all = evidence_counts(ev, at.now);
    if (!judge_window(ev, at.now, all, all.died) && !judge_last_deaths(ev, at.now, all)) {
        judge_trail(ev, &ev->deaths.marks[ev->deaths.oldest], at.now);
    } else if (ev->harm.due_at == 0) { /* no retry can undo a death */
        ev->harm.due_at = ev->harm.since + HEALTH_HOLD_MS;
    }
}
