/* The workers, incidents and operator of delivery_world.h. A step is one incident, and usually the recovery from it. */
#include "sim/delivery_world.h"

#include "engine/probe_wait.h"
#include "engine/topology.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define LEASE_MS (30 * SECOND_MS)
#define LONG_JOB_MS (100 * SECOND_MS)
#define POLL_MS (20 * SECOND_MS)
#define CALM_MS (2 * MINUTE_MS)
#define RECOVERY_MS (20 * MINUTE_MS) /* D7 */
#define PICK(w, ...) pick(w, (int[]){__VA_ARGS__}, sizeof((int[]){__VA_ARGS__}) / sizeof(int))
enum { CAPACITY_MAX = 4, BACKLOG_MAX = 200, BURST = 40, TICKS_MAX = 1000 };
enum { OWN_LIMITS_FIRST_SEED = 10000 }; /* the recorded seeds below it depend on their course */
enum { SATURATING = -1 };               /* traffic that keeps new messages waiting */

enum incident { CALM, OUTAGE, PARTIAL_OUTAGE, FLAKY, BUG, BAD_HOST, BAD_VERSION, BAD_KEY };
static const char *const INCIDENTS[] = {"calm", "outage",   "partial outage", "flaky",
                                        "bug",  "bad host", "bad version",    "bad key"};

/* One world runs in a process. */
static struct delivery_ledger ledger;
static struct {
    struct fleet_worker workers[FLEET_MAX];
    unsigned size;
    uint32_t last_pid;
    enum incident incident;
    enum job_ending symptom;
    unsigned percent; /* of the messages that a partial outage, flakiness or bug affects */
    int per_minute;   /* new messages, or SATURATING */
    bool has_priorities, has_ttls, has_long_jobs;
} fleet;

static const struct act OPERATOR = {0};

static unsigned below(struct world *w, int64_t n) {
    return (unsigned)rng_below(&w->rng, (uint64_t)n);
}

static bool one_in(struct world *w, unsigned n) {
    return below(w, n) == 0;
}

static int pick(struct world *w, const int *values, size_t count) {
    return values[rng_below(&w->rng, count)];
}

/* -- producers and workers ------------------------------------------------------------------- */

/* The next message's own max_retries, or 0. Every fifth message has one, from 1 to 4. */
static uint8_t next_own_limit(const struct world *w) {
    const bool has_own_limits =
        w->seed >= OWN_LIMITS_FIRST_SEED || w->control == CONTROL_OWN_LIMIT_OMITTED;
    return (uint8_t)(has_own_limits && ledger.accepted % 5 == 0 ? 1 + ledger.accepted / 5 % 4 : 0);
}

static void enqueue(struct world *w, unsigned key, bool has_priority, int64_t ttl_ms) {
    const bool is_bad = fleet.incident == BUG && below(w, 100) < fleet.percent;
    const uint8_t priority = (uint8_t)(has_priority ? below(w, 3) : 0);
    const char name = (char)('a' + key);
    const uint8_t own_limit = next_own_limit(w);
    const bool omits_limit =
        w->control == CONTROL_OWN_LIMIT_OMITTED && own_limit == ledger.policy.max_retries;
    const struct message_new m = {.payload = span_str("payload"),
                                  .key =
                                      span_of(&name, key != 0 && w->control != CONTROL_KEY_OMITTED),
                                  .priority = w->control == CONTROL_PRIORITY_OMITTED ? 0 : priority,
                                  .max_retries = omits_limit ? 0 : own_limit,
                                  .delay_ms = -1,
                                  .ttl_ms = ttl_ms};
    struct enqueued done;
    world_expect_ok(w, "enqueue", engine_enqueue(w->engine, w->now, DELIVERY_QUEUE, &m, 1, &done));
    ledger.accepted++;
    ledger.jobs[ledger.count++] =
        (struct fleet_job){.id = done.id,
                           .key = key,
                           .priority = priority,
                           .max_retries = own_limit ? own_limit : ledger.policy.max_retries,
                           .has_own_limit = own_limit != 0,
                           .nature = is_bad ? fleet.symptom : JOB_SUCCEEDS,
                           .expires_at = ttl_ms ? w->now + ttl_ms : 0};
}

/* Saturating traffic has the lowest priority, because a higher one may starve the rest. */
static void produce(struct world *w, int64_t elapsed_ms) {
    const bool saturates = fleet.per_minute == SATURATING;
    int64_t n = saturates ? FLEET_MAX * CAPACITY_MAX - ledger_ready_new_jobs(&ledger)
                          : (fleet.per_minute * elapsed_ms + below(w, MINUTE_MS)) / MINUTE_MS;
    for (; n > 0 && ledger.count < (fleet.incident == CALM ? FLEET_JOBS_MAX : BACKLOG_MAX); n--) {
        /* Blocked keys must leave room for other traffic. */
        const bool is_crowded = ledger.policy.order != ORDER_NONE && ledger.count >= BACKLOG_MAX;
        enqueue(w, is_crowded ? 0 : below(w, KEY_COUNT + 1), fleet.has_priorities && !saturates,
                fleet.has_ttls && one_in(w, 4) ? 1 + below(w, 5 * MINUTE_MS) : 0);
    }
}

static enum job_ending result_of(struct world *w, const struct fleet_job *job) {
    const bool is_affected[] = {
        [CALM] = false,
        [OUTAGE] = true,
        [PARTIAL_OUTAGE] = job->id * 37 % 100 < fleet.percent,
        [FLAKY] = below(w, 100) < fleet.percent,
        [BUG] = false,
        [BAD_HOST] = job->worker->host == 0,
        [BAD_VERSION] = job->worker->version == 0,
        [BAD_KEY] = job->key == 1,
    };
    if (fleet.incident != CALM && one_in(w, 100))
        return JOB_IS_RELEASED;
    return is_affected[fleet.incident] ? fleet.symptom : job->nature;
}

static void restart_worker(struct world *w, struct fleet_worker *worker) {
    world_note(w, "worker %u on host %u becomes %u", worker->pid, worker->host, fleet.last_pid + 1);
    *worker = (struct fleet_worker){.host = worker->host,
                                    .version = one_in(w, 4) ? below(w, 2) : worker->version,
                                    .capacity = 2 + below(w, CAPACITY_MAX - 1),
                                    .pid = ++fleet.last_pid};
    snprintf(worker->name, sizeof worker->name, "host-%u:%u", worker->host, worker->pid);
}

static unsigned query_holder(void *ctx, uint32_t pid, uint64_t id, int64_t since) {
    (void)ctx, (void)id, (void)since;
    for (unsigned i = 0; i < fleet.size; i++)
        if (fleet.workers[i].pid == pid)
            return 0;
    return HOLDER_IS_LOST | (pid % 2 ? HOLDER_HAD_OTHERS : 0);
}

static size_t claim(struct world *w, struct fleet_worker *worker, uint64_t *ret_ids) {
    char address[16];
    snprintf(address, sizeof address, "192.0.2.%u", worker->host + 1);
    bool is_held_back = false;
    const struct claim c = {.count = 1 + below(w, worker->capacity - worker->busy),
                            .bytes_max = SIZE_MAX,
                            .worker = span_str(worker->name),
                            .worker_version = span_str(worker->version ? "1.0" : "1.1"),
                            .worker_address = span_str(address),
                            .worker_id = worker->pid,
                            .host_id = worker->host + 1,
                            .holder = worker->pid,
                            .is_one_per_key = true,
                            .is_held_back = &is_held_back};
    size_t n;
    struct queue *q = w->watched;
    const bool is_omitted = w->now < worker->probe_at && worker->probe_epoch != 0 &&
                            worker->probe_epoch == engine_probe_epoch(w->engine, q, w->now);
    world_expect_ok(w, "claim", engine_claim(w->engine, w->now, DELIVERY_QUEUE, &c, ret_ids, &n));
    if (is_omitted && n > 0)
        world_fail(w, "%s got a message from a claim that the server would omit", worker->name);
    if (!is_omitted) {
        worker->probe_at = is_held_back ? engine_probe_wait_until(q, w->now, &c) : 0;
        worker->probe_epoch = is_held_back ? engine_probe_epoch(w->engine, q, w->now) : 0;
    }
    worker->waiting_until = n == 0 && !is_held_back ? w->now + POLL_MS : 0;
    return n;
}

static void take_jobs(struct world *w, struct fleet_worker *worker) {
    static const char *const RESULTS[] = {"succeed", "fail", "be released", "crash"};
    uint64_t ids[CAPACITY_MAX];
    if (engine_woken(w->engine) != NULL)
        for (unsigned i = 0; i < fleet.size; i++)
            fleet.workers[i].waiting_until = 0;
    if (worker->busy == worker->capacity)
        return;
    const bool asks = worker->waiting_until <= w->now;
    const size_t n = asks ? claim(w, worker, ids) : 0;
    for (size_t i = 0; i < n; i++) {
        struct fleet_job *job = ledger_note_delivery(w, &ledger, worker, ids[i]);
        job->result = result_of(w, job);
        job->ends_at = w->now + below(w, fleet.has_long_jobs && one_in(w, 60) ? LONG_JOB_MS : 500);
        if (w->trace)
            world_note(w, "%" PRId64 ": worker %u takes %" PRIu64 " (key %u, delivery %u), to %s",
                       w->now % 100000000, worker->pid, job->id, job->key, job->deliveries,
                       RESULTS[job->result]);
    }
    if (asks)
        ledger_observe(w, &ledger, AFTER_TRAFFIC);
    if (n == 0)
        ledger_note_idle(w, &ledger, worker);
    for (unsigned i = 0; n > 0 && i < fleet.size; i++) /* a host's workers may share its probes */
        if (fleet.workers[i].host == worker->host)
            fleet.workers[i].idle_since = 0;
}

static void settle(struct world *w, const struct fleet_job *job, enum settle_action action) {
    const int64_t delay_ms = w->control == CONTROL_BACKOFF_SKIPPED   ? 0
                             : w->control == CONTROL_RETRY_POSTPONED ? 1000 * MINUTE_MS
                                                                     : -1;
    const struct settle item = {.action = action,
                                .id = job->id,
                                .lease = job->deliveries,
                                .delay_ms = delay_ms,
                                .error_class = span_str("Timeout"),
                                .error = span_str("the database did not answer")};
    enum err result;
    world_expect_ok(w, "settle",
                    engine_settle(w->engine, w->now, DELIVERY_QUEUE, &item, 1, &result));
    world_expect_ok(w, "settle", result);
}

static void finish_jobs(struct world *w) {
    static const enum settle_action ACTIONS[] = {SETTLE_SUCCEED, SETTLE_FAIL, SETTLE_RELEASE};
    for (size_t i = ledger.count; i-- > 0;) {
        struct fleet_job *job = &ledger.jobs[i];
        if (i >= ledger.count || !job->is_in_flight || job->worker->pid != job->pid)
            continue;
        if (job->ends_at > w->now) {
            if (w->now - job->extended_at < LEASE_MS / 3)
                continue;
            settle(w, job, SETTLE_EXTEND);
            job->extended_at = w->now;
        } else if (job->result == JOB_CRASHES) {
            restart_worker(w, job->worker);
        } else {
            if (w->trace)
                world_note(w, "%" PRId64 ": %" PRIu64 " is settled", w->now % 100000000, job->id);
            settle(w, job, ACTIONS[job->result]);
            ledger_note_result(w, &ledger, job);
        }
    }
}

static void advance(struct world *w) {
    const int64_t elapsed_ms = 1 + below(w, SECOND_MS);
    w->now += elapsed_ms;
    for (int ticks = 0; engine_tick(w->engine, w->now) <= w->now; ticks++)
        if (ticks == TICKS_MAX)
            world_fail(w, "the timers never come to rest");
    ledger_observe(w, &ledger, AFTER_TRAFFIC);
    finish_jobs(w);
    produce(w, elapsed_ms);
    for (unsigned i = 0, first = below(w, fleet.size); i < fleet.size; i++)
        take_jobs(w, &fleet.workers[(first + i) % fleet.size]);
    if (!world_has_room(w))
        world_fail(w, "the disk is full");
    if (one_in(w, 50))
        world_clean(w);
}

/* -- the server and its operator ------------------------------------------------------------- */

static void start(struct world *w, uint64_t end) {
    (void)end;
    engine_came_back(w->engine, w->now, 0);
    engine_follow_claims(w->engine, (struct holders){.query = query_holder});
    world_expect_ok(w, "watch", engine_watch(w->engine, w->now, DELIVERY_QUEUE, &w->watched));
    for (unsigned i = 0; i < fleet.size; i++)
        fleet.workers[i].probe_at = 0;
    for (size_t i = 0; i < ledger.count; i++)
        ledger.jobs[i].free_failures = 0;
    for (unsigned i = 0; i < fleet.size; i++)
        fleet.workers[i].waiting_until = fleet.workers[i].idle_since = fleet.workers[i].proven_at =
            0;
}

/* The other worlds lose unacknowledged writes. */
static void restart_server(struct world *w) {
    world_commit_safely(w);
    w->now += below(w, 10 * SECOND_MS);
    world_crash(w, one_in(w, 2));
}

static void put_policy(struct world *w, int outage_percent) {
    struct policy p = ledger.policy;
    p.deliveries_max += p.deliveries_max > 1 && w->control == CONTROL_DELIVERY_ADDED;
    p.deliveries_max += p.deliveries_max == 1 && w->control == CONTROL_SINGLE_DELIVERY_DOUBLED;
    p.max_retries =
        (uint8_t)(p.max_retries + (p.max_retries > 1 && w->control == CONTROL_ATTEMPT_ADDED));
    p.processing_max = w->control == CONTROL_WORKERS_IDLE;
    p.breaker.probes -= p.breaker.probes > 1 && w->control == CONTROL_PROBE_OMITTED;
    char extensions[96];
    snprintf(extensions, sizeof extensions,
             "{\"protect\":%s,\"outage_share\":%g,\"outage_seconds\":%" PRId64 "}",
             ledger.protects ? "true" : "false", outage_percent / 100.0,
             w->control == CONTROL_OUTAGE_PROLONGED ? 3600 : ledger.outage_ms / SECOND_MS);
    world_note(w, "%s, retries %u, deliveries %u, order %d, fair %d, probes %u", extensions,
               p.max_retries, p.deliveries_max, p.order, p.is_fair, p.breaker.probes);
    const struct policy_texts texts = {.extensions = span_str(extensions)};
    bool is_new;
    world_expect_ok(
        w, "policy",
        engine_queue_put(w->engine, w->now, DELIVERY_QUEUE, &p, &texts, &OPERATOR, &is_new));
    ledger_observe(w, &ledger, p.breaker.is_on ? AFTER_TRAFFIC : AFTER_OPERATOR);
}

static void change_policy(struct world *w) {
    struct policy *p = &ledger.policy;
    p->max_retries = (uint8_t)PICK(w, 1, 2, 3, 5);
    p->deliveries_max = (uint32_t)PICK(w, 0, 0, 0, 0, 1, 3, 6);
    p->backoff.base_ms = PICK(w, 100, 1000, 4000);
    p->is_fair = one_in(w, 4);
    p->breaker = (struct breaker_policy){0};
    if (one_in(w, 2))
        p->breaker = (struct breaker_policy){.is_on = true,
                                             .share_ppm = (uint32_t)PICK(w, 200000, 500000),
                                             .outcomes_min = (uint32_t)PICK(w, 3, 8, 20),
                                             .probes = (uint32_t)PICK(w, 1, 1, 3),
                                             .window_ms = PICK(w, 10, 60) * SECOND_MS,
                                             .open_ms = PICK(w, 2, 10, 30) * SECOND_MS};
    ledger.protects = p->breaker.is_on ? one_in(w, 3) : !one_in(w, 8);
    ledger.outage_ms = PICK(w, 10, 120, 600, 3600) * SECOND_MS;
    /* Without either, the engine does not follow the deliveries. */
    for (size_t i = 0; !ledger.protects && !p->breaker.is_on && i < ledger.count; i++)
        ledger.jobs[i].free_failures = 0;
    put_policy(w, PICK(w, 5, 50, 50, 100));
}

static void resume(struct world *w) {
    world_note(w, "resumed");
    world_expect_ok(w, "resume",
                    engine_queue_pause(w->engine, w->now, DELIVERY_QUEUE, false, &OPERATOR));
    ledger_observe(w, &ledger, AFTER_OPERATOR);
}

static void hurry(struct world *w) {
    struct fleet_job *job = &ledger.jobs[below(w, (int64_t)MAX(ledger.count, 1))];
    if (ledger.count == 0 || job->is_in_flight)
        return;
    world_note(w, "hurried %" PRIu64, job->id);
    world_expect_ok(w, "hurry",
                    engine_hurry(w->engine, w->now, DELIVERY_QUEUE, job->id, &OPERATOR));
    job->due_at = 0;
}

static void purge(struct world *w) {
    struct purge p = {.scope = one_in(w, 2) ? PURGE_READY : PURGE_ALL};
    world_note(w, "purged");
    while (!p.is_over)
        world_expect_ok(w, "purge",
                        engine_queue_purge_some(w->engine, w->now, DELIVERY_QUEUE, &OPERATOR, &p));
    ledger_observe(w, &ledger, w->control == CONTROL_PURGE_UNNOTICED ? AFTER_TRAFFIC : AFTER_PURGE);
}

static void restart_any_worker(struct world *w) {
    restart_worker(w, &fleet.workers[below(w, fleet.size)]);
}

static void checkpoint(struct world *w) {
    world_commit_safely(w);
    for (int turn = 0; turn < 20; turn++)
        world_checkpoint(w);
}

static void disturb(struct world *w) {
    static void (*const EVENTS[])(struct world *) = {restart_any_worker,
                                                     restart_any_worker,
                                                     restart_any_worker,
                                                     restart_server,
                                                     change_policy,
                                                     change_policy,
                                                     resume,
                                                     hurry,
                                                     hurry,
                                                     purge,
                                                     checkpoint,
                                                     world_verify};
    EVENTS[below(w, sizeof EVENTS / sizeof *EVENTS)](w);
}

/* -- incidents and recovery ------------------------------------------------------------------ */

static void run_incident(struct world *w) {
    fleet.incident = (enum incident)(1 + below(w, BAD_KEY));
    fleet.symptom = one_in(w, 6) ? JOB_CRASHES : JOB_FAILS;
    fleet.percent = (unsigned)PICK(w, 3, 30, 60, 90);
    if (fleet.incident == BUG && fleet.symptom == JOB_CRASHES)
        fleet.percent = 3;
    fleet.per_minute = PICK(w, 3, 30, 120, 240);
    fleet.has_priorities = one_in(w, 3);
    fleet.has_ttls = one_in(w, 3);
    fleet.has_long_jobs = one_in(w, 2);
    const int64_t until = w->now + PICK(w, 15, 60, 150, 400) * SECOND_MS;
    const unsigned disturbance_odds = (unsigned)PICK(w, 20, 100, 100000);
    world_note(w, "%s (%u%%, symptom %d), %d messages a minute", INCIDENTS[fleet.incident],
               fleet.percent, fleet.symptom, fleet.per_minute);
    while (w->now < until) {
        advance(w);
        if (one_in(w, disturbance_odds))
            disturb(w);
    }
}

/* D7. Without new traffic, a bad message looks like an outage: it waits for outage_seconds, as does each one behind it in its key. */
static void finish_backlog(struct world *w, int per_minute) {
    int64_t bad = 0;
    for (size_t i = 0; i < ledger.count; i++)
        bad += ledger.jobs[i].nature != JOB_SUCCEEDS;
    const bool is_ordered = ledger.policy.order != ORDER_NONE;
    if (per_minute == 0 && bad > 0 && (ledger.policy.breaker.is_on || (is_ordered && bad > 3)))
        per_minute = 60; /* a breaker would stay open, and a key would take hours */
    const int64_t waits = per_minute != 0 ? 0 : is_ordered ? bad : MIN(bad, 1);
    const int64_t bound_ms = RECOVERY_MS + waits * ledger.outage_ms + bad * MINUTE_MS;
    const int64_t began_at = w->now;
    const uint64_t last = ledger.count > 0 ? ledger.jobs[ledger.count - 1].id : 0;
    world_note(w, "calm with %zu messages, %" PRId64 " of them bad, and %d more a minute",
               ledger.count, bad, per_minute);
    fleet.incident = CALM;
    fleet.per_minute = per_minute;
    fleet.has_long_jobs = false;
    while (ledger.count > 0 && ledger.jobs[0].id <= last) {
        if (w->now - began_at > bound_ms)
            world_fail(w, "D7: message %" PRIu64 " is still there after %" PRId64 " s",
                       ledger.jobs[0].id, bound_ms / SECOND_MS);
        advance(w);
    }
}

static bool is_running(struct span worker_name) {
    for (unsigned i = 0; i < fleet.size; i++)
        if (span_equal_str(worker_name, fleet.workers[i].name))
            return true;
    return false;
}

/* D6. A worker that has gone cannot succeed any more, and is reported for a while longer. */
static void check_no_slowdown(struct world *w) {
    for (const int64_t until = w->now + CALM_MS;; advance(w)) {
        struct queue_view v;
        world_expect_ok(w, "queue", engine_queue(w->engine, DELIVERY_QUEUE, &v));
        if (v.suspended > 0)
            world_fail(w, "D6: %" PRIu64 " messages are still suspended", v.suspended);
        if (v.slowdown.kind == SLOWDOWN_NONE)
            return;
        if (v.slowdown.kind != SLOWDOWN_WORKER || is_running(v.slowdown.name) || w->now > until)
            world_fail(w, "D6: the queue still reports \"%s\"",
                       slowdown_kind_name(v.slowdown.kind));
    }
}

static void recover(struct world *w) {
    finish_backlog(w, PICK(w, 0, 60, 120, SATURATING));
    fleet.per_minute = 45;
    for (const int64_t until = w->now + CALM_MS; w->now < until;)
        advance(w);
    finish_backlog(w, 0);
    check_no_slowdown(w);
    for (int i = 0; i < BURST; i++) /* with `order: batch`, turns replace the priorities */
        enqueue(w, 0, ledger.policy.order != ORDER_BATCH, 0);
    ledger.expects_order = true;
    finish_backlog(w, 0);
    ledger.expects_order = false;
    world_verify(w);
}

static void step(struct world *w) {
    if (one_in(w, 2))
        change_policy(w);
    run_incident(w);
    if (one_in(w, 4))
        change_policy(w);
    if (!one_in(w, 3))
        recover(w);
    world_commit_safely(w);
}

static void begin(struct world *w) {
    world_commit_safely(w);
    log_look_for_room(w->log);
    world_commit_safely(w);
    ledger.policy = policy_default();
    ledger.policy.lease_ms = LEASE_MS;
    ledger.policy.backoff.jitter = JITTER_NONE;
    ledger.policy.backoff.cap_ms = 20 * SECOND_MS;
    ledger.policy.keep_succeeded_ms = ledger.policy.keep_dead_ms = 30 * SECOND_MS;
    ledger.policy.order = (enum order)PICK(w, ORDER_NONE, ORDER_NONE, ORDER_NONE, ORDER_NONE,
                                           ORDER_BLOCK, ORDER_BATCH);
    change_policy(w);
    fleet.size = 2 + below(w, FLEET_MAX - 1);
    for (unsigned i = 0; i < fleet.size; i++) {
        fleet.workers[i] = (struct fleet_worker){.host = i % HOST_COUNT, .version = i % 2};
        restart_worker(w, &fleet.workers[i]);
    }
    start(w, 0);
    world_commit_safely(w);
}

static void end(struct world *w) {
    (void)w;
}

const struct world_kind world_of_delivery = {
    .name = "delivery",
    .stride = 2000,
    .begin = begin,
    .release = end,
    .survive = start,
    .step = step,
    .settle_all = recover,
};
