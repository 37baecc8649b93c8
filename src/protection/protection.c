/* Collects the evidence from requests and outcomes, and places deliveries by it (P4 to P7). */
#include "protection/protection_internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    FAILING_MESSAGES = 4,     /* in a row, after which a worker is failing; P4 */
    SLOWED_MESSAGES_MIN = 12, /* bounds of an unusual run of failures */
    SLOWED_MESSAGES_MAX = 200,
    UNUSUAL_FACTOR = 10,      /* times the usual number of failures for each success */
    ACTIVE_MS = 60 * 1000,    /* P5: after a request for work */
    BAD_VERSION_FAILURES = 5, /* the least evidence against a version */
    BAD_VERSION_FACTOR = 5,   /* times the failure rate of the other versions */
    VERSION_BUCKET_MIN = 8,   /* outcomes in each bucket of a version's window */
};

static void init(struct protection *p) {
    scopes_init(&p->workers);
    scopes_init(&p->hosts);
    scopes_init(&p->keys);
    scopes_init(&p->tasks);
}

static void release(struct protection *p) {
    scopes_release(&p->workers);
    scopes_release(&p->hosts);
    scopes_release(&p->keys);
    scopes_release(&p->tasks);
}

struct protection *protection_new(void) {
    struct protection *p = mem_alloc(sizeof *p);
    init(p);
    return p;
}

void protection_free(struct protection *p) {
    if (p != NULL)
        release(p);
    free(p);
}

static size_t scopes_bytes(const struct scopes *all) {
    return all->table.count * sizeof(struct failure_scope) +
           all->table.bucket_count * sizeof(void *);
}

size_t protection_bytes(const struct protection *p) {
    return sizeof *p + scopes_bytes(&p->workers) + scopes_bytes(&p->hosts) +
           scopes_bytes(&p->keys) + scopes_bytes(&p->tasks);
}

void protection_reset(struct protection *p, int64_t now) {
    const uint64_t epoch = protection_epoch(p);
    release(p);
    *p = (struct protection){.reset_at = now,
                             .shortened_waits = epoch + 1,
                             .events = p->events,
                             .failures = p->failures};
    init(p);
}

/* -- other workers and versions (P5) ---------------------------------------------------------- */

static void note_requester(struct requesters *all, uint32_t id, int64_t now) {
    if (all->last.id != id)
        all->previous = all->last;
    all->last = (struct requester){id, now};
}

static bool has_other(const struct requesters *all, uint32_t id, int64_t now) {
    const struct requester *other = all->last.id != id ? &all->last : &all->previous;
    return other->id != 0 && now - other->at < ACTIVE_MS;
}

/* Returns its index plus 1. The version that has been away for longest makes room. */
static uint8_t note_version(struct protection *p, struct span name, int64_t now) {
    const uint32_t id = (uint32_t)hash64(name, 0) | 1;
    struct version *v = p->versions;
    for (struct version *each = v; v->id != id && each < p->versions + VERSIONS_MAX; each++)
        v = each->id == id || each->requested_at < v->requested_at ? each : v;
    if (v->id != id)
        *v = (struct version){.id = id};
    v->requested_at = now;
    return (uint8_t)(v - p->versions + 1);
}

/* `has_failed_it`: the message has failed on this version alone. */
static bool is_wrong_version(const struct protection *p, const struct work_request *r,
                             bool has_failed_it) {
    const struct version *own = &p->versions[r->version_number - 1];
    struct counts others = {0};
    bool has_others = false;
    for (const struct version *v = p->versions; v < p->versions + VERSIONS_MAX; v++) {
        if (v == own || v->id == 0 || r->now - v->requested_at >= ACTIVE_MS)
            continue;
        has_others = true;
        others.events += v->outcomes.total.events;
        others.marked += v->outcomes.total.marked;
    }
    const struct counts c = own->outcomes.total;
    const bool is_bad = c.marked >= BAD_VERSION_FAILURES &&
                        c.marked * others.events > BAD_VERSION_FACTOR * others.marked * c.events;
    return has_others && (has_failed_it || is_bad);
}

static bool is_misplaced(const struct protection *p, const struct work_request *r,
                         const struct tracked_delivery *d) {
    if (!d->had_second_worker && d->worker == r->worker &&
        has_other(&p->active_workers, r->worker, r->now))
        return true;
    if (!d->had_second_host && d->host == r->host && has_other(&p->active_hosts, r->host, r->now))
        return true;
    return r->version_number != 0 &&
           is_wrong_version(p, r, !d->had_second_version && d->version == r->version_number);
}

/* True if the worker has not proven itself since `since`, or has just failed a new message, and another one is active. A different name
 * is no proof: one broken process may appear as many workers. Without recent successes no worker could prove itself, so none is avoided. */
static bool is_unproven(const struct protection *p, const struct work_request *r, int64_t since) {
    const struct failure_scope *s = scope_find(&p->workers, r->worker);
    return (s == NULL || s->proven_at < since || r->now - s->new_failure_at < ACTIVE_MS) &&
           r->now - p->succeeded_at < OTHER_WORKER_WAIT_MS &&
           has_other(&p->active_workers, r->worker, r->now);
}

bool protection_avoids(const struct protection *p, const struct work_request *r,
                       const struct tracked_delivery *d, int64_t waited_ms, bool is_last_delivery) {
    if (!r->is_protected || !d->has_failed)
        return false;
    const bool has_better = r->is_failing && has_other(&p->active_workers, r->worker, r->now);
    if (waited_ms >= (is_last_delivery ? ACTIVE_MS : OTHER_WORKER_WAIT_MS))
        return has_better && r->is_slowed;
    return has_better || is_misplaced(p, r, d) ||
           (is_last_delivery && waited_ms < OTHER_WORKER_WAIT_MS &&
            is_unproven(p, r, d->claimed_at));
}

/* -- claims (P4) ------------------------------------------------------------------------------ */

static struct failure_scope *scope_of(struct protection *p, const struct work_request *r) {
    struct failure_scope *s = scope_find(&p->workers, r->worker);
    if (s != NULL)
        return s;
    s = scope_find(&p->hosts, r->host);
    return s != NULL ? s : &p->queue;
}

void protection_note_request(struct protection *p, struct work_request *r) {
    const struct failure_scope *scope = scope_of(p, r);
    const struct streak *s = &scope->streak;
    if (r->version_number == 0 && r->version.n > 0)
        r->version_number = note_version(p, r->version, r->now);
    r->is_slowed = s->gate.state == GATE_PROBING;
    r->is_failing = s->failures >= FAILING_MESSAGES && r->now - s->last_at < STREAK_KEPT_MS;
    r->must_wait = r->is_slowed && r->now < gate_probe_at(&s->gate);
    r->may_take_new = s->has_probed_retry;
    r->is_outage = is_slowed(&p->queue);
    r->turn = s->deliveries;
    if (r->is_failing)
        return;
    r->is_steady = scope->link.hash == r->worker && !r->is_slowed;
    note_requester(&p->active_workers, r->worker, r->now);
    note_requester(&p->active_hosts, r->host, r->now);
}

int64_t protection_wait_until(struct protection *p, const struct work_request *r) {
    const struct streak *s = &scope_of(p, r)->streak;
    if (s->gate.state != GATE_PROBING || s->has_probed_retry)
        return 0;
    /* Once it is no longer failing, its requests count as those of an active worker. */
    const int64_t until = MIN(gate_probe_at(&s->gate), s->last_at + STREAK_KEPT_MS);
    return until > r->now ? until : 0;
}

/* A new scope may replace the one by which a worker waits. */
uint64_t protection_epoch(const struct protection *p) {
    return p->shortened_waits + p->workers.additions + p->hosts.additions;
}

bool protection_has_keys(const struct protection *p) {
    return p->keys.table.count > 0;
}

bool protection_watches_tasks(struct protection *p, const struct effective_policy *policy,
                              int64_t now) {
    if (p->tasks.table.count > 0 && now - p->task_failed_at > policy->outage_ms) {
        scopes_release(&p->tasks);
        scopes_init(&p->tasks);
    }
    return p->tasks.table.count > 0;
}

/* Adds the scope if it is missing. */
static struct failure_scope *inherit(struct scopes *all, uint32_t id,
                                     const struct failure_scope *parent, int64_t now) {
    struct failure_scope *s = scope_find(all, id);
    if (s != NULL)
        return s;
    s = scope_use(all, id, now);
    if (is_slowed(parent)) {
        s->streak = parent->streak;
        s->error = parent->error;
    }
    return s;
}

void protection_note_delivery(struct protection *p, const struct work_request *r,
                              struct tracked_delivery *d) {
    if (d->has_failed) {
        d->is_misplaced = is_misplaced(p, r, d);
        d->had_second_worker |= d->worker != r->worker;
        d->had_second_host |= d->host != r->host;
        d->had_second_version |= d->version != r->version_number;
    }
    if (r->is_steady)
        return;
    struct failure_scope *s = scope_of(p, r);
    p->shortened_waits += r->must_wait && !r->may_take_new;
    s->streak.deliveries += r->is_failing;
    s->streak.has_probed_retry = r->is_slowed && d->has_failed;
    if (is_slowed(s))
        gate_note_probe(&s->streak.gate, r->now);
    s = inherit(&p->workers, r->worker, inherit(&p->hosts, r->host, &p->queue, r->now), r->now);
    scope_text_set(&s->name, r->name);
    scope_text_set(&s->address, r->address);
    s->port = r->port;
}

/* -- outcomes --------------------------------------------------------------------------------- */

/* A success that began before the failures, such as that of a long job, does not end them. */
static void scope_note_success(struct protection *p, struct failure_scope *s,
                               const struct delivery_end *end) {
    s->outcome_at = end->now;
    s->proven_at = MAX(s->proven_at, end->delivery->claimed_at);
    if (s->streak.failures > 0 && gate_is_current(&s->streak.gate, end->delivery->claimed_at)) {
        p->shortened_waits += is_slowed(s);
        s->streak = (struct streak){0};
    }
}

static struct failure_scope *key_scope_use(struct protection *p, uint32_t key, int64_t now) {
    return scope_use(key_is_task(key) ? &p->tasks : &p->keys, key, now);
}

static void note_success(struct protection *p, const struct delivery_end *end) {
    const struct tracked_delivery *d = end->delivery;
    if (d->worker != 0) {
        scope_note_success(p, scope_use(&p->workers, d->worker, end->now), end);
        scope_note_success(p, scope_use(&p->hosts, d->host, end->now), end);
    }
    if (d->key != 0 && key_scope_find(p, d->key) != NULL)
        scope_note_success(p, key_scope_use(p, d->key, end->now), end);
    if (d->was_suspended) {
        p->credit += 2;
        gate_change(&p->probes, GATE_FLOWING, end->now);
    }
}

/* Long runs of failures are common in a flood of bad messages. */
static uint32_t unusual_run(struct counts recent) {
    const uint64_t successes = recent.events - recent.marked;
    const uint64_t run = successes > 0 ? UNUSUAL_FACTOR * recent.marked / successes : 0;
    return (uint32_t)MIN(MAX(run, SLOWED_MESSAGES_MIN), SLOWED_MESSAGES_MAX);
}

/* P7 */
static bool is_retry_from_before_start(const struct protection *p, const struct delivery_end *end) {
    return p->succeeded_at == 0 && end->repeated_since != 0 && end->delivery->is_known &&
           !end->delivery->has_failed;
}

static void scope_note_failure(struct protection *p, struct failure_scope *scope,
                               const struct delivery_end *end, bool is_new) {
    struct streak *s = &scope->streak;
    const int64_t claimed_at = end->delivery->claimed_at;
    scope->outcome_at = end->now;
    if (is_new)
        scope->new_failure_at = end->now;
    if (claimed_at < scope->proven_at || (s->failures == 0 && !is_new))
        return;
    if (s->failures == 0) {
        *s = (struct streak){.since = end->now, .unusual = unusual_run(p->outcomes.total)};
        gate_change(&s->gate, GATE_FLOWING, claimed_at);
    }
    if (is_new && is_retry_from_before_start(p, end))
        s->since = MIN(s->since, end->repeated_since);
    s->failures += is_new;
    s->recent_failures = streak_recent_failures(s, end->now) + is_new;
    s->last_at = end->now;
    s->gate.probes_out = 0;
    gate_note_duration(&s->gate, end->now - claimed_at);
    scope_text_set(&scope->error, end->cause);
    const bool is_unusual = s->failures >= s->unusual && end->now - s->since >= SLOWED_AFTER_MS;
    if (is_unusual && !is_slowed(scope) && (is_new || !end->is_lost))
        gate_change(&s->gate, GATE_PROBING, s->gate.generation);
    p->has_slowed |= is_slowed(scope);
}

static void note_key_failure(struct protection *p, const struct delivery_end *end, bool is_new) {
    if (end->delivery->key == 0 || end->is_ordered)
        return;
    struct failure_scope *key = key_scope_use(p, end->delivery->key, end->now);
    scope_note_failure(p, key, end, is_new);
    key->name = end->key;
    if (key_is_task(end->delivery->key))
        p->task_failed_at = end->now;
}

void protection_note_stored(struct protection *p, const struct delivery_end *failure) {
    note_key_failure(p, failure, true);
}

static void note_failure(struct protection *p, const struct delivery_end *end, bool is_new) {
    const struct tracked_delivery *d = end->delivery;
    if (d->claimed_at >= p->queue.proven_at)
        p->failed_at = end->now;
    const bool counts = is_new || is_retry_from_before_start(p, end);
    scope_note_failure(p, &p->queue, end, counts);
    if (d->worker != 0) {
        scope_note_failure(p, scope_use(&p->workers, d->worker, end->now), end, counts);
        scope_note_failure(p, scope_use(&p->hosts, d->host, end->now), end, counts);
    }
    note_key_failure(p, end, is_new);
    gate_note_duration(&p->probes, end->now - d->claimed_at);
    if (d->was_suspended)
        p->probes.probes_out = 0;
}

/* A rare task that always fails is no outage. Holding each of its messages would make the queue late, and page, again and again. */
static void forget_old_task_failures(struct protection *p, const struct effective_policy *policy,
                                     const struct delivery_end *end) {
    struct failure_scope *task = scope_find(&p->tasks, end->delivery->key);
    if (task != NULL && end->now - task->streak.last_at > policy->outage_ms / 2)
        task->streak = (struct streak){0};
}

/* P6 */
static void note_possible_poll(struct protection *p, const struct delivery_end *end) {
    struct failure_scope *worker = scope_find(&p->workers, end->delivery->worker);
    if (worker != NULL && p->succeeded_at > worker->outcome_at)
        scope_note_failure(p, worker, end, true);
}

static void count_new(struct protection *p, const struct effective_policy *policy,
                      const struct delivery_end *end) {
    const bool is_failure = end->result == DELIVERY_FAILED;
    p->events++;
    p->failures += is_failure;
    recent_add(&p->outcomes, end->now, successes_needed(policy->outage_share_ppm), is_failure);
    if (!reaches_share(p, policy))
        p->outage_since = 0;
    else if (p->outage_since == 0)
        p->outage_since = end->now;
    if (end->delivery->version != 0)
        recent_add(&p->versions[end->delivery->version - 1].outcomes, end->now, VERSION_BUCKET_MIN,
                   is_failure);
}

void protection_note_end(struct protection *p, const struct effective_policy *policy,
                         const struct delivery_end *end, bool is_active) {
    struct tracked_delivery *d = end->delivery;
    const bool is_new =
        d->is_known && !d->has_failed && end->repeated_since == 0 && !end->is_retry_copy;
    if (end->result == DELIVERY_SUCCEEDED) {
        p->succeeded_at = end->now;
        scope_note_success(p, &p->queue, end);
        if (is_active)
            note_success(p, end);
        if (is_new)
            count_new(p, policy, end);
    } else if (end->is_for_protection && end->may_be_poll) {
        p->possible_polls += is_new;
        if (is_active)
            note_possible_poll(p, end);
    } else if (end->is_for_protection) {
        const bool ends_poll = end->is_retry_copy && p->possible_polls > 0;
        p->possible_polls -= ends_poll;
        if (is_new && key_is_task(d->key))
            forget_old_task_failures(p, policy, end);
        if (is_active && d->is_known)
            note_failure(p, end, is_new || ends_poll);
        if (is_new || ends_poll)
            count_new(p, policy, end);
        if (!d->has_failed && end->repeated_since == 0) {
            d->events_before = p->events;
            d->failures_before = p->failures;
        }
        d->has_failed = true;
        d->free_failures += excuse_is_by_protection(end->excuse);
    }
    d->is_unprotected = !end->is_for_protection || end->excuse == EXCUSE_BREAKER ||
                        never_waits(d, policy, end->is_ordered);
    d->was_lost |= end->is_lost && end->is_for_protection;
}

bool protection_has_incident(const struct protection *p, const struct effective_policy *policy,
                             uint32_t outcomes_min) {
    return p->has_slowed || (p->outcomes.total.events >= outcomes_min && reaches_share(p, policy));
}
