/* Decides whether a failure is free, and how long its retry is suspended (P1 to P3 of protection.h). */
#include "protection/protection_internal.h"

#include "base/clock.h"
#include "model/policy/probe_schedule.h"

#include <sys/param.h>

enum {
    RECOVERED_MS = 60 * 1000, /* without a failure, before a last delivery is a probe */
    PROBE_SPREAD = 8, /* a last probe waits so many times as long as the failures have lasted */
};

/* -- the judgement of a message (P1, P3) ------------------------------------------------------ */

/* A queue that fills with suspended messages would refuse the healthy ones. */
static uint32_t share_of(const struct retry_facts *m) {
    return m->is_queue_filling ? PPM : m->policy->outage_share_ppm;
}

static bool is_outage(const struct protection *p, const struct retry_facts *m) {
    const struct streak *s = &p->queue.streak;
    const bool is_high =
        m->is_queue_filling ? counts_reach(p->outcomes.total, PPM) : reaches_share(p, m->policy);
    return is_high || (s->failures > 0 && s->failures >= s->unusual);
}

bool protection_key_is_failing(const struct protection *p, uint32_t key) {
    const struct failure_scope *s = key_scope_find(p, key);
    return s != NULL && s->streak.failures >= SEVERAL_MESSAGES;
}

/* Many queues have only one kind of task, whose outage is that of the queue. */
bool protection_holds_by_key(const struct protection *p, const struct retry_facts *m) {
    const uint32_t key = m->delivery->key;
    return protection_key_is_failing(p, key) && !(key_is_task(key) && is_outage(p, m));
}

static bool queue_works(const struct protection *p, const struct retry_facts *m) {
    if (is_outage(p, m) || (protection_key_is_failing(p, m->delivery->key) && !m->is_queue_filling))
        return false;
    if (m->first_failed_at == 0)
        return true;
    const struct counts since = {(uint32_t)(p->events - m->delivery->events_before),
                                 (uint32_t)(p->failures - m->delivery->failures_before)};
    /* When an outage begins, the recent outcomes are still mostly successes. */
    const bool is_beginning =
        since.events < p->outcomes.total.events && counts_reach(since, share_of(m));
    return p->queue.proven_at >= m->first_failed_at && !is_beginning &&
           since.events - since.marked >= successes_needed(share_of(m));
}

static bool is_last_delivery(const struct retry_facts *m) {
    return m->deliveries_left <= 1;
}

static bool is_waiting_harmful(const struct retry_facts *m) {
    return m->blocks_key || m->delivery->is_lost;
}

/* How many messages must be failing, including this one, before it waits. */
static uint64_t failing_needed(const struct retry_facts *m) {
    if (is_waiting_harmful(m) || m->delivery->is_defect || m->has_own_limit)
        return SEVERAL_MESSAGES;
    return is_last_delivery(m) ? 2 : 0;
}

/* They may be dead already, and the successes of other keys end the queue's streak. */
static uint32_t recent_key_failures(const struct protection *p, const struct retry_facts *m) {
    const struct failure_scope *key = key_scope_find(p, m->delivery->key);
    return key != NULL ? streak_recent_failures(&key->streak, m->now) : 0;
}

/* The messages of an ordered key fail one after another, without a chance for a success in between. So they count only under a delivery
 * limit, which is used up at once; if another key can end the wait with a success; and for as long as one message may block its key. */
static uint32_t failures_in_a_row(const struct protection *p, const struct retry_facts *m) {
    const struct streak *s = &p->queue.streak;
    if (!m->blocks_key)
        return MAX(s->failures, recent_key_failures(p, m));
    const bool is_new =
        m->now - s->since < suspension_max_ms(m->policy->outage_ms, TIME_NEVER, true);
    const bool has_limit = effective_delivery_limit(m->policy, false) != UNLIMITED;
    return has_limit && m->has_other_work && is_new ? s->failures : 0;
}

static uint64_t count_failing(const struct protection *p, const struct retry_facts *m) {
    return MAX(m->retrying, failures_in_a_row(p, m)) + (m->first_failed_at == 0);
}

bool protection_is_lone(const struct protection *p, const struct retry_facts *m) {
    return count_failing(p, m) < SEVERAL_MESSAGES;
}

int64_t protection_deadline(const struct retry_facts *m) {
    const int64_t start = m->first_failed_at != 0 ? m->first_failed_at : m->now;
    const int64_t life_ms = m->expires_at != 0 ? m->expires_at - start : TIME_NEVER;
    return start + suspension_max_ms(m->policy->outage_ms, life_ms, is_waiting_harmful(m));
}

/* In place of a breaker, the protection also meets ordinary bugs. It then holds back only a last attempt, and no ordered key. */
static bool may_wait(const struct protection *p, const struct retry_facts *m) {
    const bool is_last = m->is_last_attempt || is_last_delivery(m);
    if (!m->policy->protects && (!is_last || is_waiting_harmful(m)))
        return false;
    return m->now < protection_deadline(m) && count_failing(p, m) >= failing_needed(m);
}

static bool has_free_failures(const struct retry_facts *m) {
    return m->delivery->free_failures < free_failures_max(m->policy->outage_ms);
}

struct judgement protection_judge(const struct protection *p, const struct retry_facts *m) {
    const struct tracked_delivery *d = m->delivery;
    const bool is_first = m->first_failed_at == 0, lacks_evidence = !queue_works(p, m);
    const bool is_alone_slowed =
        is_slowed(scope_find(&p->workers, d->worker)) && !is_slowed(&p->queue);
    struct judgement v = {0};
    if (has_free_failures(m) && lacks_evidence && may_wait(p, m))
        v.excuse = EXCUSE_OUTAGE;
    else if (has_free_failures(m) && !d->is_defect &&
             (is_alone_slowed || d->is_misplaced || (is_first_loss(d) && m->had_neighbors)))
        v.excuse = EXCUSE_WORKER;
    /* Others may have failed too by the time that a last delivery is due. */
    const bool precedes_last = m->policy->protects && m->deliveries_left == 1;
    v.may_wait = (is_first || lacks_evidence) && (precedes_last || may_wait(p, m)) &&
                 !never_waits(d, m->policy, m->is_ordered);
    return v;
}

/* -- suspended retries (P2) ------------------------------------------------------------------- */

bool protection_suspends(const struct protection *p, const struct retry_facts *m) {
    return m->failed_at >= p->reset_at && may_wait(p, m) && !queue_works(p, m);
}

/* The failures of one key do not count as the queue's while other keys succeed. */
static int64_t last_failure_at(const struct protection *p, const struct retry_facts *m) {
    const struct failure_scope *key = key_scope_find(p, m->delivery->key);
    return MAX(p->failed_at, key != NULL ? key->streak.last_at : 0);
}

/* A last delivery that fails is a dead letter, so it is a rare probe. But if all keys are blocked, nothing else can show a recovery, and
 * healthy messages wait too. The stall then grows with the outage. */
static int64_t last_probe_wait_ms(const struct protection *p, const struct retry_facts *m) {
    const struct streak *s = &p->queue.streak;
    const int64_t outage_ms = p->failed_at - (s->failures > 0 ? s->since : m->first_failed_at);
    return m->blocks_key ? MIN(MAX(outage_ms, RECOVERED_MS), PROBE_WAIT_MAX_MS) : PROBE_WAIT_MAX_MS;
}

/* Blocked keys supply no new messages, so their probes must last for the whole outage, also if the keys failed one after another. */
static int64_t probing_since(const struct protection *p, const struct retry_facts *m) {
    const struct streak *s = &p->queue.streak;
    return m->blocks_key && s->failures > 0 ? MIN(s->since, m->first_failed_at)
                                            : m->first_failed_at;
}

/* A few keys with one probe each would otherwise use them up in the first seconds, and leave only last deliveries. */
static int64_t spread_min_ms(const struct retry_facts *m) {
    return m->blocks_key && m->deliveries_left == 2 ? SEVERAL_MESSAGES * RECOVERED_MS : 0;
}

/* The earliest probe of a message. Several messages share its wait, so that they do not all sit it out together. The fewer deliveries a
 * limit leaves, the further they are spread. A last one is a probe once the failures have stopped, or else when nothing has shown
 * anything for a long time. */
static int64_t probe_at(const struct protection *p, const struct retry_facts *m) {
    const int64_t wait_ms = probe_wait_ms(m->delivery->free_failures);
    const int64_t messages = MAX((int64_t)m->retrying - (int64_t)m->blocked, 1);
    const bool has_recovered = p->queue.streak.failures == 0 && p->succeeded_at >= p->failed_at;
    int64_t at;
    if (is_last_delivery(m)) {
        at = has_recovered
                 ? last_failure_at(p, m) + RECOVERED_MS
                 : MAX(last_failure_at(p, m), p->last_probe_at) + last_probe_wait_ms(p, m);
    } else {
        const int64_t age_ms = has_recovered ? 0 : MAX(p->last_probe_at - probing_since(p, m), 0);
        const int64_t spread_ms =
            (int64_t)((uint64_t)(PROBE_SPREAD * age_ms) / (m->deliveries_left - 1));
        const int64_t shared_ms =
            MAX(MAX(wait_ms, spread_ms), has_recovered ? 0 : spread_min_ms(m));
        at = p->last_probe_at + MIN(shared_ms / messages, last_probe_wait_ms(p, m));
    }
    return MAX(at, m->failed_at + wait_ms);
}

int64_t protection_resume(struct protection *p, const struct retry_facts *m, bool may_probe) {
    if (!protection_suspends(p, m))
        return m->now;
    if (!has_free_failures(m) || m->is_blocked)
        return TIME_NEVER;
    const bool is_risky = is_last_delivery(m) && p->queue.streak.failures > 0;
    if (p->credit > 0 && !is_risky && !protection_key_is_failing(p, m->delivery->key)) {
        p->credit--;
        return m->now;
    }
    if (!may_probe)
        return TIME_NEVER;
    if (p->probes.state == GATE_FLOWING)
        gate_change(&p->probes, GATE_PROBING, m->now);
    const int64_t at = MAX(gate_probe_at(&p->probes), probe_at(p, m));
    if (at > m->now)
        return at;
    gate_note_probe(&p->probes, m->now);
    p->last_probe_at = m->now;
    return m->now;
}
