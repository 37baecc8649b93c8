#include "health/health.h"

#include <sys/param.h>

enum {
    STREAK_SPREAD_MS = 30 * 1000,
    SUCCESSES_PER_STREAK = 10,
    FAILURES_PER_RECOVERY = 4,
};

static struct health verdict(enum health_state state, enum health_rule rule, int64_t since,
                             uint64_t messages) {
    return (struct health){.state = state, .rule = rule, .since = since, .messages = messages};
}

/* -- failures ---------------------------------------------------------------------------------- */

static bool is_silent(const struct health_facts *f, int64_t duration_ms) {
    const struct health_evidence *ev = f->evidence;
    return f->retrying == 0 && f->now - MAX(ev->failed_at, ev->died_at) >= duration_ms;
}

/* Without successes, failures are over only when an operator has removed all that they left. */
static bool is_cleared(const struct health_facts *f) {
    return !f->has_letters && is_silent(f, HEALTH_LINGER_MS);
}

static bool has_streak(const struct health_facts *f) {
    return streak_is_current(&f->evidence->streak, f->now) && !is_cleared(f);
}

static bool streak_has_lasted(const struct health_facts *f) {
    const struct failure_streak *s = &f->evidence->streak;
    /* With a `dead_share`, deaths make a streak harmful only if the excess cannot report them, because it was open before. */
    const int64_t excess_since = f->objectives.excess.failing_since;
    const bool follows_excess = excess_since != 0 && s->since >= excess_since;
    const bool is_harmful = s->has_harm || (follows_excess && f->evidence->died_at >= s->since);
    return has_streak(f) && is_harmful && !s->is_interrupted && f->now - s->since >= HEALTH_HOLD_MS;
}

/* A few bad messages at the end of a large batch are followed by no success either. */
static bool has_no_success(const struct health_facts *f) {
    const struct failure_streak *s = &f->evidence->streak;
    if (objective_replaces_rules(&f->objectives.declared, OBJECTIVE_DEAD_SHARE) &&
        s->messages < HEALTH_MANY)
        return false;
    return streak_has_lasted(f) && (s->last_new_at - s->since >= STREAK_SPREAD_MS ||
                                    (s->messages >= HEALTH_SEVERAL &&
                                     s->messages >= s->successes_before / SUCCESSES_PER_STREAK));
}

static bool has_harm(const struct health_facts *f) {
    return evidence_shows_harm(f->evidence, f->now) && !is_cleared(f);
}

static bool has_surge(const struct health_facts *f) {
    const struct failure_surge *s = &f->evidence->surge;
    return surge_counts(s, f->now) && f->unrecovered >= HEALTH_MANY &&
           beyond_dead_share(&f->objectives.declared, s->failed, s->succeeded) >= HEALTH_MANY;
}

/* A version explains its workers, and a worker its host. NULL if there is none. */
static const struct health_suspect *find_suspect(const struct health_facts *f) {
    const struct health_suspect *all = f->evidence->suspects, *found = NULL;
    for (int i = 0; all != NULL && i <= HEALTH_SUSPECTS; i++)
        if (suspect_is_on(&all[i], f->now) && (found == NULL || all[i].kind > found->kind))
            found = &all[i];
    return found;
}

static struct health judge_failing(const struct health_facts *f) {
    struct health h = {0};
    if (is_silent(f, HEALTH_SILENCE_MS))
        return h;
    const struct health_evidence *ev = f->evidence;
    const struct outcome_counts counts = evidence_counts(ev, f->now);
    if (has_no_success(f))
        h = verdict(HEALTH_FAILING, HEALTH_RULE_NO_SUCCESS, ev->streak.since, ev->streak.messages);
    else if (has_harm(f))
        h = verdict(HEALTH_FAILING, HEALTH_RULE_HARM, ev->harm.since,
                    MAX(counts.harmed, f->unrecovered + counts.died));
    else if (has_surge(f))
        h = verdict(HEALTH_FAILING, HEALTH_RULE_SURGE, ev->surge.since, f->unrecovered);
    if (has_harm(f))
        h.since = MIN(h.since, ev->harm.since);
    h.died = counts.died;
    return h;
}

static bool loop_blocks_queue(const struct health_facts *f) {
    const struct failure_loop *loop = &f->evidence->loop;
    return f->ready > 0 && loop->blocking_since > f->evidence->succeeded_at &&
           loop->signal.confirmed_at - loop->blocking_since >= HEALTH_HOLD_MS;
}

static struct health judge_loop(const struct health_facts *f) {
    const struct health_evidence *ev = f->evidence;
    struct health h = {0};
    if (f->is_loop_alive && signal_is_on(&ev->loop.signal, f->now)) {
        h = verdict(loop_blocks_queue(f) ? HEALTH_FAILING : HEALTH_DEGRADED, HEALTH_RULE_LOOP,
                    ev->loop.signal.since, 1);
        h.message_id = ev->loop.id;
        h.is_crash = ev->loop.is_crash;
    } else if (streak_has_lasted(f) && ev->streak.stuck_id != 0 && f->unrecovered > 0 &&
               ev->streak.successes_before < HEALTH_MANY) {
        /* On a quiet queue, this may be all that an outage shows. */
        h = verdict(HEALTH_DEGRADED, HEALTH_RULE_LOOP, ev->streak.since, f->unrecovered);
        h.message_id = ev->streak.stuck_id;
        h.is_crash = ev->loop.id == h.message_id && ev->loop.is_crash;
    } else if (f->blocked_since != 0 && f->now - f->blocked_since >= HEALTH_WINDOW_MS) {
        h = verdict(HEALTH_DEGRADED, HEALTH_RULE_LOOP, f->blocked_since, 1);
        h.message_id = ev->blocker_id;
    }
    if (objective_replaces_rules(&f->objectives.declared, OBJECTIVE_DEAD_SHARE) && !h.is_crash &&
        h.state != HEALTH_FAILING)
        return (struct health){0};
    return h;
}

static struct health judge_evidence(const struct health_facts *f) {
    if (f->is_muted)
        return (struct health){0};
    struct health h = judge_failing(f);
    if (f->breaker_since != 0 && f->now - f->breaker_since >= HEALTH_HOLD_MS &&
        f->ready + f->retrying > 0)
        return verdict(HEALTH_FAILING, HEALTH_RULE_BREAKER,
                       h.since != 0 ? MIN(h.since, f->breaker_since) : f->breaker_since,
                       MAX(f->ready, f->retrying));
    const struct health_suspect *suspect =
        h.rule != HEALTH_RULE_NO_SUCCESS ? find_suspect(f) : NULL;
    if (suspect == NULL)
        return h.rule != HEALTH_RULE_NONE ? h : judge_loop(f);
    if (h.rule == HEALTH_RULE_NONE)
        h = verdict(HEALTH_DEGRADED, HEALTH_RULE_SUSPECT, suspect->signal.since, f->retrying);
    h.has_suspect = true;
    h.suspect_kind = suspect->kind;
    h.suspect = suspect->name;
    h.suspect_cause = suspect->kind != SUSPECT_KEY ? suspect->cause : 0;
    return h;
}

/* An outage explains the deaths, and so comes first. */
static struct health judge_failures(const struct health_facts *f) {
    const int64_t since = f->objectives.excess.failing_since;
    struct health h = judge_evidence(f);
    if (since == 0)
        return h;
    if (h.state == HEALTH_FAILING) {
        h.since = MIN(h.since, since);
        return h;
    }
    /* A bad host keeps its place in the reason. */
    h.state = HEALTH_FAILING;
    h.rule = HEALTH_RULE_DEAD_SHARE;
    h.since = since;
    h.messages = f->objectives.excess.total.died;
    h.message_id = 0;
    return h;
}

/* A burst is none, because the bad rows of a batch fail last. */
static int64_t outage_since(const struct health_facts *f, enum health_rule rule) {
    const struct failure_streak *s = &f->evidence->streak;
    if (rule == HEALTH_RULE_NO_SUCCESS && s->messages > HEALTH_MANY &&
        s->last_at - s->since >= HEALTH_WINDOW_MS)
        return s->since;
    return rule == HEALTH_RULE_BREAKER ? f->breaker_since : 0;
}

static bool has_late_retries(const struct health_facts *f) {
    return f->objectives.late_since != 0 && f->objectives.stage == DUE_RETRYING &&
           !f->objectives.is_postponed;
}

/* A message that kept failing or waiting has died, which ends its rule, but nothing has succeeded. */
static bool has_ended_in_death(const struct health_facts *f) {
    return evidence_ends_in_death(f->evidence, f->now) && !f->is_muted && !is_cleared(f);
}

bool health_may_fail(const struct health_facts *f) {
    struct health_facts worst = *f;
    worst.unrecovered = f->retrying;
    worst.is_muted = false;
    return has_late_retries(f) || judge_failures(&worst).rule != HEALTH_RULE_NONE;
}

/* -- stalls ------------------------------------------------------------------------------------ */

/* Long jobs finish too rarely to show a rate within minutes. Their backlog counts once it has grown over a longer time. */
bool health_falls_behind(const struct health_facts *f) {
    const struct backlog_sample current = {f->now, f->ready, f->deliveries};
    const bool has_long_jobs = evidence_counts(f->evidence, f->now).succeeded < HEALTH_MANY;
    const struct backlog_trend *trend = has_long_jobs ? &f->long_trend : &f->trend;
    if (f->waiting_since == 0 || f->is_limited || !trend_is_known(trend))
        return false;
    if (trend_catches_up(trend, current, HEALTH_STALL_MS))
        return false;
    return !has_long_jobs || f->has_fallen_behind || f->ready > trend->older.ready;
}

enum late_reason health_late_reason(const struct health_facts *f, enum due_stage stage) {
    if (f->paused_at != 0)
        return LATE_PAUSED;
    if (f->absent_since != 0)
        return LATE_NO_WORKER;
    switch (stage) {
    case DUE_BLOCKED:
        return LATE_BLOCKED;
    case DUE_RUNNING:
        return LATE_RUNNING;
    case DUE_RETRYING:
        return f->objectives.is_postponed ? LATE_POSTPONED : LATE_RETRYING;
    case DUE_READY:
        break;
    }
    return f->has_outage ? LATE_FAILING : f->is_limited ? LATE_LIMITED : LATE_BACKLOG;
}

enum late_reason drops_late_reason(const struct drop_facts *f, bool is_paused) {
    return is_paused ? LATE_PAUSED : f->lacks_workers ? LATE_NO_WORKER : LATE_NO_SUCCESS;
}

/* A stall from before a restart lasts until a worker takes a message or, if the workers hung, finishes one. */
static struct health judge_stored_stall(const struct health_facts *f) {
    const struct health_evidence *ev = f->evidence;
    const struct stored_verdict *s = &ev->stored;
    if (f->waiting_since <= s->absent_since && evidence_active_at(ev) <= s->active_at)
        return verdict(HEALTH_STALLED, HEALTH_RULE_ABSENT, s->absent_since, f->ready);
    if (f->waiting_since <= s->hung_since && MAX(ev->succeeded_at, ev->failed_at) <= s->active_at)
        return verdict(HEALTH_STALLED, HEALTH_RULE_HUNG, s->hung_since, f->ready);
    return (struct health){0};
}

static struct health judge_stall(const struct health_facts *f) {
    if (f->objectives.late_since != 0)
        return verdict(HEALTH_STALLED, HEALTH_RULE_LATE, f->objectives.late_since, f->ready);
    if (f->objectives.drops.late_since != 0)
        return verdict(HEALTH_STALLED, HEALTH_RULE_DROPS, f->objectives.drops.late_since, f->ready);
    if (f->waiting_since == 0)
        return (struct health){0};
    if (f->absent_since != 0 && f->now - f->absent_since >= HEALTH_STALL_MS)
        return verdict(HEALTH_STALLED, HEALTH_RULE_ABSENT, f->absent_since, f->ready);
    const struct health_evidence *ev = f->evidence;
    const int64_t active_at = evidence_active_at(ev);
    /* The times of the claims from before a restart are known once their leases have been extended. */
    const bool is_known = active_at != 0 && f->now - f->started_at >= HEALTH_WINDOW_MS;
    const int64_t progress_at = MAX(is_known ? active_at : f->started_at, f->waiting_since);
    if (f->processing > 0 && f->now - progress_at >= MAX(HEALTH_STALL_MS, f->attempt_ms))
        return verdict(HEALTH_STALLED, HEALTH_RULE_HUNG, progress_at, f->ready);
    const struct health stored = judge_stored_stall(f);
    if (stored.rule == HEALTH_RULE_NONE && health_falls_behind(f))
        return verdict(HEALTH_STALLED, HEALTH_RULE_SLOW, f->waiting_since, f->ready);
    return stored;
}

/* True if the stalled queue's workers have been absent for so long that earlier failures no longer explain it. */
static bool is_unattended(const struct health_facts *f, const struct health *stall) {
    if (stall->rule == HEALTH_RULE_LATE)
        return f->absent_since != 0 && f->now - f->absent_since >= HEALTH_STALL_MS;
    if (stall->rule == HEALTH_RULE_DROPS)
        return f->objectives.drops.lacks_workers;
    return stall->rule == HEALTH_RULE_ABSENT;
}

/* The worst state wins. A pause, and then the absence of workers, hide the inferred rules, but no objective. */
static struct health choose(const struct health_facts *f, const struct health *failures,
                            const struct health *stall) {
    if (f->refusal.since != 0)
        return verdict(HEALTH_FAILING, HEALTH_RULE_REFUSED, f->refusal.since, 0);
    if (f->is_endpoint_gone)
        return verdict(HEALTH_FAILING, HEALTH_RULE_GONE, f->paused_at, f->ready);
    if (f->objectives.excess.failing_since != 0)
        return *failures;
    if (f->paused_at != 0 && !rule_misses_finish_time(stall->rule))
        return verdict(HEALTH_PAUSED, HEALTH_RULE_PAUSE, f->paused_at, f->ready);
    /* Without workers, the failures are at least as old as the stall. */
    if (f->paused_at != 0 || is_unattended(f, stall))
        return *stall;
    return stall->state > failures->state ? *stall : *failures;
}

/* A schedule is declared, so no pause hides its fault, which also says more than the loop of its run. */
static bool yields_to_schedule(const struct health *h, const struct schedule_fault *fault) {
    const bool is_its_loop = h->rule == HEALTH_RULE_LOOP && h->message_id == fault->message_id;
    return h->state < HEALTH_DEGRADED || (h->state == HEALTH_DEGRADED && is_its_loop);
}

struct health health_judge(const struct health_facts *f) {
    const struct health failures = judge_failures(f), stall = judge_stall(f);
    struct health h = choose(f, &failures, &stall);
    if (f->schedules.count > 0 && yields_to_schedule(&h, &f->schedules.newest))
        h = verdict(HEALTH_DEGRADED, HEALTH_RULE_SCHEDULE, f->schedules.newest.since,
                    f->schedules.count);
    if (f->objectives.silent_since != 0 && h.state < HEALTH_STALLED)
        h = verdict(HEALTH_STALLED, HEALTH_RULE_SILENT, f->objectives.silent_since, 0);
    if (f->objectives.unattended.letters > 0 && h.state == HEALTH_HEALTHY)
        h = verdict(HEALTH_DEGRADED, HEALTH_RULE_UNATTENDED, f->objectives.unattended.since,
                    f->objectives.unattended.letters);
    h.schedules = f->schedules;
    h.all_fail = !failures.has_suspect &&
                 (failures.state == HEALTH_FAILING ||
                  (has_streak(f) && f->evidence->streak.messages >= HEALTH_SEVERAL));
    h.awaits_success = has_ended_in_death(f) || f->objectives.drops.since != 0 ||
                       (is_silent(f, HEALTH_SILENCE_MS) && (has_no_success(f) || has_harm(f)));
    h.is_muted = f->is_muted;
    h.succeeded_at = f->evidence->succeeded_at;
    h.failure_rule = failures.rule;
    h.failing_since = failures.since;
    h.outage_since = outage_since(f, failures.rule);
    if (failures.rule == HEALTH_RULE_NONE && has_late_retries(f)) {
        h.failure_rule = HEALTH_RULE_LATE;
        h.failing_since = stall.since;
    }
    h.stall_rule =
        f->paused_at == 0 || rule_misses_finish_time(stall.rule) ? stall.rule : HEALTH_RULE_NONE;
    h.is_unattended = h.stall_rule != HEALTH_RULE_NONE && is_unattended(f, &stall);
    h.waiting = f->ready;
    h.objectives = f->objectives;
    h.late_reason = stall.rule == HEALTH_RULE_DROPS
                        ? drops_late_reason(&f->objectives.drops, f->paused_at != 0)
                        : health_late_reason(f, f->objectives.stage);
    h.lacks_memory = f->refusal.lacks_memory;
    return h;
}

/* -- causes ------------------------------------------------------------------------------------ */

uint64_t cause_unrecovered(struct cause_counts c) {
    return c.retrying > FAILURES_PER_RECOVERY * c.recoveries ? c.retrying : 0;
}

uint64_t cause_weight(struct cause_counts c, enum health_rule rule) {
    const uint64_t failures = MAX(c.retrying, c.failures);
    if (rule == HEALTH_RULE_DEAD_SHARE)
        return c.died_in_excess;
    /* The failures of a bad host or version succeed elsewhere. */
    const uint64_t undone = rule == HEALTH_RULE_SUSPECT ? 0 : FAILURES_PER_RECOVERY * c.recoveries;
    return c.died + failures - MIN(failures, undone);
}

bool cause_is_significant(struct cause_counts c, enum health_rule rule, uint64_t top_weight) {
    const uint64_t weight = cause_weight(c, rule);
    if (rule == HEALTH_RULE_DEAD_SHARE)
        return c.is_dying || (weight > 0 && (c.allows_no_deaths || 4 * weight >= top_weight));
    return weight > 0 &&
           (c.is_dying || 4 * weight >= top_weight || c.died + cause_unrecovered(c) >= HEALTH_MANY);
}
