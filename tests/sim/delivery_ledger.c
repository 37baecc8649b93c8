/* Checks the promises of delivery_world.h, through the engine's public interface. */
#include "sim/delivery_world.h"

#include "model/policy/probe_schedule.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#define PROVEN_IDLE_MS_MAX (2 * SECOND_MS)
#define IDLE_MS_MAX MINUTE_MS

static void remove_job(struct delivery_ledger *l, struct fleet_job *job) {
    l->count--;
    memmove(job, job + 1, (size_t)(l->jobs + l->count - job) * sizeof *job);
}

static bool has_ended(struct world *w, const struct fleet_job *job) {
    enum state state;
    return engine_message_state(w->engine, DELIVERY_QUEUE, job->id, &state) != OK ||
           (state != STATE_PENDING && state != STATE_PROCESSING);
}

/* -- the end of a delivery ------------------------------------------------------------------- */

static bool has_exact_retries(const struct fleet_job *job) {
    return job->has_own_limit || job->max_retries == 1;
}

static bool has_exact_limit(const struct delivery_ledger *l, const struct fleet_job *job) {
    return has_exact_retries(job) || l->policy.deliveries_max == 1;
}

/* The message has survived a failure. */
static void check_exact_limit(struct world *w, const struct delivery_ledger *l,
                              const struct fleet_job *job) {
    if (l->policy.deliveries_max == 1)
        world_fail(w, "D11: message %" PRIu64 " survived a failure under a delivery limit of 1",
                   job->id);
    if (has_exact_retries(job) && job->retry_count != job->failures)
        world_fail(w,
                   "D11: message %" PRIu64 " has used %u of exactly %u attempts after %u failures",
                   job->id, job->retry_count, job->max_retries, job->failures);
}

static void end_delivery(struct delivery_ledger *l, struct fleet_job *job, bool is_exempt) {
    job->is_in_flight = false;
    job->worker->busy -= job->worker->pid == job->pid;
    job->limited_deliveries += !is_exempt && l->policy.deliveries_max > 0;
    l->in_flight--;
}

static void check_failure(struct world *w, struct delivery_ledger *l, struct fleet_job *job,
                          bool is_exempt, bool is_reported) {
    l->host_failed_at[job->worker->host] = w->now;
    job->failures++;
    if (has_ended(w, job))
        return;
    const unsigned count = engine_message_retries(w->engine, DELIVERY_QUEUE, job->id);
    const bool has_counted = count == job->retry_count + 1U;
    if (count >= job->max_retries || (!has_counted && count != job->retry_count))
        world_fail(w, "D2: message %" PRIu64 " went from %u to %u of %u failures", job->id,
                   job->retry_count, count, job->max_retries);
    job->retry_count = (uint8_t)count;
    check_exact_limit(w, l, job);
    if (has_counted || (is_reported && !is_exempt))
        job->due_at = w->now + backoff_delay_ms(&l->policy.backoff, MAX(count, 1), 0);
    if (!has_counted && job->expires_at != 0 && job->due_at >= job->expires_at)
        job->due_at = 0;
    const bool may_protect = l->protects || l->policy.breaker.is_on;
    if (is_reported && !is_exempt && !has_counted &&
        ++job->free_failures > (may_protect ? free_failures_max(l->outage_ms) : 0))
        world_fail(w, "D3: message %" PRIu64 " has had %u free failures", job->id,
                   job->free_failures);
}

static void check_death(struct world *w, const struct delivery_ledger *l,
                        const struct fleet_job *job) {
    struct message_view m;
    if (engine_message(w->engine, DELIVERY_QUEUE, job->id, &m) != OK || m.state != STATE_DEAD)
        world_fail(w, "D9: message %" PRIu64 " has vanished", job->id);
    world_note(w, "%" PRIu64 " died: %s", job->id, reason_name(m.reason));
    if (m.reason == REASON_MAX_RETRIES || m.reason == REASON_LEASE_EXPIRED) {
        if (m.retry_count != job->max_retries || m.retry_count != job->retry_count + 1)
            world_fail(w, "D2: message %" PRIu64 " died after %u, then %u of %u failures", job->id,
                       job->retry_count, m.retry_count, job->max_retries);
        return;
    }
    const uint32_t limit = l->policy.deliveries_max;
    if (!(m.reason == REASON_EXPIRED && job->expires_at && job->expires_at <= w->now) &&
        !(m.reason == REASON_DELIVERY_LIMIT && limit && job->deliveries >= limit))
        world_fail(w, "D9: message %" PRIu64 " died early: %s", job->id, reason_name(m.reason));
}

/* Finds the expired leases and the messages that have ended. */
static void reconcile(struct world *w, struct delivery_ledger *l, enum ledger_cause cause,
                      bool is_exempt) {
    for (size_t i = l->count; i-- > 0;) {
        struct fleet_job *job = &l->jobs[i];
        enum state state = STATE_DISCARDED;
        const bool exists = engine_message_state(w->engine, DELIVERY_QUEUE, job->id, &state) == OK;
        if (job->is_in_flight && state != STATE_PROCESSING) {
            if (cause != AFTER_PURGE && job->worker->pid == job->pid)
                world_fail(w, "D9: message %" PRIu64 " was taken from its worker", job->id);
            world_note(w, "%" PRIu64 " lost its lease", job->id);
            end_delivery(l, job, is_exempt && !has_exact_limit(l, job));
            check_failure(w, l, job, is_exempt, false);
        }
        if (exists && (state == STATE_PENDING || state == STATE_PROCESSING))
            continue;
        if (cause != AFTER_PURGE)
            check_death(w, l, job);
        remove_job(l, job);
    }
}

/* -- the breaker ----------------------------------------------------------------------------- */

static bool may_close_breaker(const struct delivery_ledger *l, const struct fleet_job *job) {
    if (job == NULL || job->result != JOB_SUCCEEDS)
        return false;
    return !l->breaker.was_half_open || (job->breaker_turn == l->breaker.turn &&
                                         l->breaker.good_probes >= l->policy.breaker.probes);
}

/* `job` was just settled, or is NULL. */
static void observe_breaker(struct world *w, struct delivery_ledger *l, const struct queue_view *v,
                            enum ledger_cause cause, const struct fleet_job *job) {
    if (v->breaker == l->breaker.state && v->breaker_opened == l->breaker.opened)
        return;
    static const char *const STATES[] = {
        [BREAKER_CLOSED] = "closed", [BREAKER_OPEN] = "open", [BREAKER_HALF_OPEN] = "half open"};
    world_note(w, "the breaker is %s", STATES[v->breaker]);
    if (v->breaker == BREAKER_CLOSED && cause != AFTER_OPERATOR && !may_close_breaker(l, job))
        world_fail(w, "D10: the breaker closed after %u of %u probes", l->breaker.good_probes,
                   l->policy.breaker.probes);
    if (v->breaker != BREAKER_OPEN)
        l->breaker.was_half_open = v->breaker == BREAKER_HALF_OPEN;
    l->breaker.state = v->breaker;
    l->breaker.opened = v->breaker_opened;
    l->breaker.good_probes = 0;
    l->breaker.turn++;
}

/* -- events ---------------------------------------------------------------------------------- */

static void observe(struct world *w, struct delivery_ledger *l, enum ledger_cause cause,
                    const struct fleet_job *settled) {
    struct queue_view v;
    if (engine_queue_brief(w->engine, DELIVERY_QUEUE, &v) != OK)
        world_fail(w, "D9: the queue has vanished");
    /* Leases that end in one tick may do so before or after the breaker opens. */
    const bool is_exempt = l->breaker.state != BREAKER_CLOSED || v.breaker != BREAKER_CLOSED;
    const uint64_t unfinished = v.count[STATE_PENDING] + v.count[STATE_PROCESSING];
    if (unfinished != l->count || v.count[STATE_PROCESSING] != l->in_flight)
        reconcile(w, l, cause, is_exempt);
    if (unfinished != l->count || v.count[STATE_PROCESSING] != l->in_flight ||
        v.ledger.accepted != l->accepted || v.ledger.succeeded != l->succeeded ||
        !queue_view_holds(&v))
        world_fail(w, "D9: the queue's totals differ from the ledger");
    observe_breaker(w, l, &v, cause, settled);
}

void ledger_observe(struct world *w, struct delivery_ledger *l, enum ledger_cause cause) {
    observe(w, l, cause, NULL);
}

static void check_order(struct world *w, const struct delivery_ledger *l,
                        const struct fleet_job *job) {
    const bool is_ordered = l->policy.order != ORDER_NONE && job->key != 0;
    for (const struct fleet_job *other = l->jobs; other < l->jobs + l->count; other++) {
        if (is_ordered && other < job && other->key == job->key && !has_ended(w, other))
            world_fail(w, "D5: message %" PRIu64 " overtook %" PRIu64, job->id, other->id);
        const bool is_ahead =
            other->priority != job->priority ? other->priority > job->priority : other < job;
        if (l->expects_order && other->deliveries == 0 && is_ahead)
            world_fail(w, "D6: message %" PRIu64 " overtook %" PRIu64, job->id, other->id);
    }
}

struct fleet_job *ledger_note_delivery(struct world *w, struct delivery_ledger *l,
                                       struct fleet_worker *worker, uint64_t id) {
    struct fleet_job *job = l->jobs;
    while (job < l->jobs + l->count && job->id != id)
        job++;
    if (job == l->jobs + l->count || job->is_in_flight)
        world_fail(w, "D9: message %" PRIu64 " was not pending", id);
    if (l->policy.deliveries_max && job->limited_deliveries >= l->policy.deliveries_max)
        world_fail(w, "D1: message %" PRIu64 " got delivery %u of %u", id,
                   job->limited_deliveries + 1, l->policy.deliveries_max);
    if (w->now < job->due_at)
        world_fail(w, "D4: message %" PRIu64 " came %" PRId64 " ms early", id,
                   job->due_at - w->now);
    check_order(w, l, job);
    job->deliveries++;
    job->is_in_flight = true;
    job->worker = worker;
    job->pid = worker->pid;
    job->began_at = job->extended_at = w->now;
    job->breaker_turn = l->breaker.turn;
    l->in_flight++;
    worker->busy++;
    return job;
}

void ledger_note_result(struct world *w, struct delivery_ledger *l, struct fleet_job *job) {
    const struct fleet_job settled = *job;
    const bool is_exempt = l->breaker.state != BREAKER_CLOSED;
    end_delivery(l, job, is_exempt && !(job->result == JOB_FAILS && has_exact_limit(l, job)));
    if (job->result == JOB_FAILS)
        check_failure(w, l, job, is_exempt, true);
    if (job->result == JOB_SUCCEEDS) {
        job->worker->proven_at = MAX(job->worker->proven_at, job->began_at);
        l->breaker.good_probes += job->breaker_turn == l->breaker.turn;
        l->succeeded++;
        remove_job(l, job);
    }
    observe(w, l, AFTER_TRAFFIC, &settled);
}

int ledger_ready_new_jobs(const struct delivery_ledger *l) {
    int count = 0;
    for (const struct fleet_job *job = l->jobs; job < l->jobs + l->count; job++)
        count += job->deliveries == 0 && (job->key == 0 || l->policy.order == ORDER_NONE);
    return count;
}

void ledger_note_idle(struct world *w, struct delivery_ledger *l, struct fleet_worker *worker) {
    if (l->breaker.state != BREAKER_CLOSED || ledger_ready_new_jobs(l) == 0) {
        worker->idle_since = 0;
        return;
    }
    worker->idle_since = worker->idle_since ? worker->idle_since : w->now;
    const bool is_proven = worker->proven_at > l->host_failed_at[worker->host];
    if (w->now - worker->idle_since > (is_proven ? PROVEN_IDLE_MS_MAX : IDLE_MS_MAX))
        world_fail(w, "D8: %s worker %u has idled for %" PRId64 " ms beside a new message",
                   is_proven ? "healthy" : "doubtful", worker->pid, w->now - worker->idle_since);
}
