#include "sim/liveness.h"

#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/lineage.h"
#include "sim/purge.h"
#include "sim/ratio.h"
#include "sim/steps_int.h"

#include <stdio.h>
#include <string.h>

#define SEGMENT LOG_SEGMENT_BYTES_MIN
#define ROUNDS_MAX 3000 /* for each goal */
#define OUTAGE_ROUNDS_MAX 150
#define BATCH 200
#define POISON_MESSAGES 30
#define HEALTHY_MESSAGES 20
#define HOUR_MS INT64_C(3600000)

/* In a vhost of their own, so that no policy of the run matches them. */
#define BACKLOG span_str("//liveness/backlog")
#define TARGET span_str("//liveness/target")
#define SIBLING span_str("//liveness/sibling")
#define TOPIC span_str("//liveness/topic")
#define GUARDED span_str("//liveness/guarded")

enum remedy {
    CONSUME,
    CANCEL,
    DISCARD,
    PURGE_LETTERS,
    PURGE_QUEUE,
    DELETE,
    CONSUME_TARGET,
    REDRIVE_FROM_TARGET,
    REMEDY_COUNT
};

struct server {
    struct world *world;
    struct crash_io *disk;
    struct log *log;
    struct engine *engine;
    int64_t now;
    bool has_begun;
    bool has_rival; /* another program takes every byte that the log releases */
    enum remedy remedy;
    bool has_sibling;     /* the backlog shares its payloads with another queue */
    bool has_died;        /* all of the backlog has */
    size_t payload_bytes; /* of the backlog's messages */
    uint64_t last_poison; /* id */
};

static const struct act OPERATOR = {0};
/* Closer to half a segment, moves to a dead-letter target may wait (docs/operations/capacity.md#deferred-moves). */
static char filler[SEGMENT / 2 - 1024];

/* -- the server ------------------------------------------------------------------------------- */

static void start(struct server *s) {
    const struct log_config config = {
        .io = &crash_io_table, .io_ctx = s->disk, .segment_bytes = SEGMENT};
    struct log_findings found;
    struct log_trouble error = {{0}};
    s->engine = engine_new(rng_u64(&s->world->rng));
    struct log_reader reader = engine_reader(s->engine);
    if (log_open(&config, &reader, &s->log, &found, &error) != OK)
        world_fail(s->world, "liveness: cannot open the log: %s", error.text);
    engine_attach(s->engine, s->log);
    engine_keep_succeeded(s->engine, 10);
    engine_set_compaction_ratio(s->engine, sim_compaction_ratio);
    s->engine->shared_payload_bytes_min = 512;
    s->has_begun = false;
}

static void stop(struct server *s) {
    char text[256];
    if (!engine_verify(s->engine, text, sizeof text))
        world_fail(s->world, "liveness: %s", text);
    engine_free(s->engine);
    log_free(s->log);
}

static void commit(struct server *s) {
    log_look_for_room(s->log);
    if (!log_batch_take(s->log) || log_batch_write(s->log) != OK)
        world_fail(s->world, "liveness: an admitted write does not fit the disk");
    log_batch_done(s->log);
    while (log_between_batches(s->log))
        ;
}

static void lose_power(struct server *s) {
    (void)engine_clean(s->engine);
    crash_io_die_in(s->disk, 1 + (unsigned)dice(s->world, 10));
    if (log_batch_take(s->log) && log_batch_write(s->log) == OK)
        log_batch_done(s->log);
    stop(s);
    crash_io_restart(s->disk, true);
    start(s);
}

/* Recovery must arrive at the state that compaction on the full disk has left. */
static void restart(struct server *s) {
    commit(s);
    uint64_t checksum = engine_checksum(s->engine);
    stop(s);
    crash_io_restart(s->disk, true);
    start(s);
    if (engine_checksum(s->engine) != checksum)
        world_fail(s->world, "liveness: the state differs after a restart");
}

/* One iteration of the server's loop. */
static void run(struct server *s) {
    if (!s->has_begun)
        s->has_begun = !engine_begin(s->engine, s->now);
    if (s->world->control != CONTROL_TIMERS_STOP)
        (void)engine_tick(s->engine, s->now);
    (void)engine_trim(s->engine, s->now);
    if (s->world->control != CONTROL_COMPACTION_STOPS)
        (void)engine_clean(s->engine);
    commit(s);
    if (s->has_rival) {
        crash_io_capacity(s->disk, crash_io_counts(s->disk).bytes);
        commit(s);
    }
}

/* Repeats `round` until it returns true. Time passes ever faster, so that long delays end too. */
static void reach(struct server *s, const char *goal, bool (*round)(struct server *s)) {
    for (int64_t n = 0; !round(s); n++) {
        const struct log_space space = log_space(s->log);
        if (n == ROUNDS_MAX)
            world_fail(s->world,
                       "liveness: never reached: %s (remedy %d, %lld bytes free, debt %lld)", goal,
                       (int)s->remedy, (long long)space.free, (long long)space.debt);
        s->now += 100 + 10 * n * n;
        run(s);
    }
}

/* -- clients ---------------------------------------------------------------------------------- */

static struct queue *queue_of(const struct server *s, struct span name) {
    return queue_by_name(&s->engine->st, name);
}

static uint64_t deliverable(const struct queue *q) {
    return q->count[STATE_PENDING] + q->count[STATE_PROCESSING] - q->unrouted;
}

static bool enqueue(struct server *s, struct span queue, size_t count, size_t bytes) {
    struct message_new items[BATCH];
    struct enqueued results[BATCH];
    for (size_t i = 0; i < count; i++)
        items[i] = (struct message_new){
            .payload = span_of(filler, bytes), .max_retries = 250, .delay_ms = -1, .ttl_ms = -1};
    if (s->has_sibling && span_equal(queue, BACKLOG) && queue_of(s, BACKLOG))
        return engine_publish(s->engine, s->now,
                              &(struct publish){.topic = TOPIC, .messages = items, .count = count},
                              results) == OK;
    return engine_enqueue(s->engine, s->now, queue, items, count, results) == OK;
}

static size_t claim(struct server *s, struct span queue, size_t count, uint64_t *ret_ids) {
    const struct claim request = {.count = count, .lease_ms = 1000, .bytes_max = SIZE_MAX};
    size_t n;
    return engine_claim(s->engine, s->now, queue, &request, ret_ids, &n) == OK ? n : 0;
}

/* A delivery reserves the space for its outcome, so only the padding of large messages can delay it. */
static void settle(struct server *s, struct span queue, const uint64_t *ids, size_t n,
                   struct settle outcome) {
    struct settle items[BATCH];
    enum err results[BATCH];
    for (size_t i = 0; i < n; i++) {
        items[i] = outcome;
        items[i].id = ids[i];
    }
    for (int round = 0; n > 0 && engine_settle(s->engine, s->now, queue, items, n, results) != OK;
         round++) {
        if (s->payload_bytes <= SEGMENT / 4 || round == ROUNDS_MAX)
            world_fail(s->world, "liveness: no room for the outcomes of %zu deliveries", n);
        run(s);
    }
}

static void consume(struct server *s, struct span queue) {
    uint64_t ids[BATCH];
    size_t n = claim(s, queue, BATCH, ids);
    settle(s, queue, ids, n, (struct settle){.action = SETTLE_SUCCEED});
}

static void fail_backlog(struct server *s, bool permanent) {
    uint64_t ids[BATCH];
    char cause[24];
    snprintf(cause, sizeof cause, "%llu", (unsigned long long)dice(s->world, 1000));
    size_t detail_bytes = (size_t)LIMIT_DETAIL >> dice(s->world, 12);
    settle(s, BACKLOG, ids, claim(s, BACKLOG, BATCH, ids),
           (struct settle){.action = SETTLE_FAIL,
                           .permanent = permanent,
                           .delay_ms = (int64_t)dice(s->world, 2) * 60000,
                           .fingerprint = span_str(cause),
                           .detail = span_of(filler, detail_bytes)});
}

/* A refusal is not an error here or below: the next round tries again. */
static void start_job(struct server *s, struct span queue, enum job_kind kind) {
    const struct job_new job = {.kind = kind, .queue = queue, .why = DISCARD_OBSOLETE};
    uint32_t number;
    if (s->engine->st.jobs_active == 0)
        (void)!engine_job_start(s->engine, s->now, &job, &number);
}

/* -- faults ----------------------------------------------------------------------------------- */

/* A pattern policy left by the run must not expire or drop the messages of this check. */
static void override_pattern_policies(struct server *s) {
    const struct pattern_policy empty = {.vhost = span_str("/"),
                                         .name = span_str("liveness"),
                                         .pattern = span_str("^liveness"),
                                         .priority = INT32_MAX,
                                         .definition = span_str("{}")};
    if (s->engine->st.topology.pattern_count > 0 &&
        engine_pattern_policy_put(s->engine, s->now, &empty, &OPERATOR) != OK)
        world_fail(s->world, "liveness: cannot override the pattern policies");
}

static void fill_guarded_queue(struct server *s) {
    struct policy policy = policy_default();
    policy.breaker.is_on = true;
    policy.breaker.share_ppm = 500000;
    policy.breaker.outcomes_min = 5;
    policy.breaker.probes = 1 + (uint32_t)dice(s->world, 3);
    policy.breaker.window_ms = HOUR_MS;
    policy.breaker.open_ms = 1000;
    bool created;
    s->last_poison = s->engine->st.next_id + POISON_MESSAGES - 1;
    if (engine_queue_put(s->engine, s->now, GUARDED, &policy, &(struct policy_texts){0}, &OPERATOR,
                         &created) != OK ||
        !enqueue(s, GUARDED, POISON_MESSAGES + HEALTHY_MESSAGES, 10))
        world_fail(s->world, "liveness: cannot set up the queue with a circuit breaker");
}

static void set_dead_target(struct server *s) {
    struct policy policy = policy_default();
    bool created;
    enum err err = engine_queue_put(s->engine, s->now, TARGET, &policy, &(struct policy_texts){0},
                                    &OPERATOR, &created);
    policy.target_reasons = 1U << REASON_PERMANENT;
    if (err != OK ||
        engine_queue_put(s->engine, s->now, BACKLOG, &policy,
                         &(struct policy_texts){.target = TARGET}, &OPERATOR, &created) != OK)
        world_fail(s->world, "liveness: cannot set up the dead-letter target");
}

static void add_sibling(struct server *s) {
    const struct span queues[] = {BACKLOG, SIBLING};
    const struct exchange_new topic = {.name = TOPIC, .type = EXCHANGE_FANOUT, .durable = true};
    bool ok = engine_vhost_put(s->engine, s->now, span_str("liveness"), &(struct vhost_settings){0},
                               &OPERATOR) == OK &&
              engine_exchange_declare(s->engine, s->now, &topic) == OK;
    for (size_t i = 0; ok && i < 2; i++)
        ok = enqueue(s, queues[i], 1, 10) &&
             engine_bind(s->engine, s->now,
                         &(struct binding_new){.source = TOPIC, .destination = queues[i]}) == OK;
    if (!ok)
        world_fail(s->world, "liveness: cannot set up the topic");
    s->has_sibling = true;
}

static void fill_disk(struct server *s) {
    size_t bytes = dice(s->world, sizeof filler >> dice(s->world, 14));
    s->payload_bytes = bytes;
    size_t count = 1 + dice(s->world, 1 + (BATCH - 1) * 256 / (256 + bytes));
    while (enqueue(s, BACKLOG, count, bytes))
        commit(s);
    if (!queue_of(s, BACKLOG))
        world_fail(s->world, "liveness: cannot set up the backlog");
}

/* The negative control: writes that ignore the floors leave compaction nothing to work with. */
static void spend_reserve(struct server *s) {
    while (log_has_room(s->log, LOG_USE_CLEAN, STATE_RECORD_BYTES))
        emit_engine(s->engine);
}

static void outage(struct server *s) {
    uint64_t ids[BATCH];
    for (uint64_t n = dice(s->world, OUTAGE_ROUNDS_MAX); n > 0; n--) {
        if (dice(s->world, 5) == 0)
            (void)claim(s, BACKLOG, BATCH, ids); /* the worker dies */
        else
            fail_backlog(s, false);
        s->now += 500;
        if (dice(s->world, 40) == 0)
            lose_power(s);
        else if (dice(s->world, 3) > 0)
            run(s);
    }
}

/* -- goals ------------------------------------------------------------------------------------ */

static bool cancel_jobs(struct server *s) {
    const struct engine_state *st = &s->engine->st;
    const struct job_change change = {.has_state = true, .state = JOB_CANCELLED};
    for (uint32_t i = 0; i < st->job_count; i++)
        (void)!engine_job_change(s->engine, s->now, st->jobs[i]->number, &change, &OPERATOR);
    return st->jobs_active == 0;
}

/* Undoes the decisions of operators, and removes dead letters that block their keys. */
static void release_holds(struct server *s, const struct queue *q, struct span name) {
    if (q->paused_at)
        (void)!engine_queue_pause(s->engine, s->now, name, false, &OPERATOR);
    for (uint32_t i = 0; q->hand && i < q->hand->count; i++) {
        const struct parked_key *parked = &q->hand->keys[i];
        char key[LIMIT_KEY];
        if (!parked->texts)
            continue;
        memcpy(key, parked->image.key.p, parked->image.key.n);
        (void)!engine_key_park(s->engine, s->now, name, span_of(key, parked->image.key.n), false,
                               &OPERATOR);
    }
    if (q->parked_keys > 0)
        start_job(s, name, JOB_PURGE);
}

static bool drain_original_queues(struct server *s) {
    const struct engine_state *st = &s->engine->st;
    bool is_done = true;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        const struct queue *q = queue_at(st, i);
        struct span name = span_of(q->name, q->name_bytes);
        if (q->dropping || deliverable(q) == 0 || span_equal(name, BACKLOG) ||
            span_equal(name, GUARDED))
            continue;
        is_done = false;
        release_holds(s, q, name);
        consume(s, name);
    }
    return is_done;
}

/* The poison messages at the head of the queue fail until all healthy ones have completed. */
static bool drain_guarded_queue(struct server *s) {
    struct queue *q = queue_of(s, GUARDED);
    if (s->world->control == CONTROL_BREAKER_STAYS_OPEN && q->breaker == BREAKER_OPEN)
        q->breaker_until = s->now + 100 * HOUR_MS;
    for (uint64_t id; claim(s, GUARDED, 1, &id) > 0;) {
        bool fails = id <= s->last_poison && q->ledger.succeeded < HEALTHY_MESSAGES;
        settle(s, GUARDED, &id, 1,
               (struct settle){.action = fails ? SETTLE_FAIL : SETTLE_SUCCEED, .delay_ms = -1});
    }
    return q->breaker_opened > 0 && q->breaker == BREAKER_CLOSED && deliverable(q) == 0;
}

/* All messages die and move to the target, which has no consumers. They succeed when they are back. */
static bool redrive_backlog(struct server *s, const struct queue *q) {
    s->has_died |= deliverable(q) == 0;
    if (!s->has_died) {
        fail_backlog(s, true);
        return false;
    }
    if (q->count[STATE_DEAD] + deliverable(q) + deliverable(queue_of(s, TARGET)) == 0)
        return true;
    start_job(s, BACKLOG, JOB_REDRIVE);
    consume(s, BACKLOG);
    return false;
}

static bool empty_backlog(struct server *s) {
    const struct queue *q = queue_of(s, BACKLOG);
    uint64_t purged;
    if (s->remedy == CONSUME_TARGET && deliverable(q) == 0) {
        consume(s, TARGET);
        return q->count[STATE_DEAD] + deliverable(queue_of(s, TARGET)) == 0;
    }
    if (s->remedy == REDRIVE_FROM_TARGET)
        return redrive_backlog(s, q);
    if (!q || deliverable(q) + q->count[STATE_DEAD] == 0)
        return true;
    if (s->remedy == CONSUME)
        consume(s, BACKLOG);
    else if (s->remedy == CANCEL && q->count[STATE_PROCESSING] == 0)
        start_job(s, BACKLOG, JOB_CANCEL);
    else if (s->remedy == PURGE_QUEUE)
        (void)!purge_all(s->engine, s->now, BACKLOG, &purged);
    else if (s->remedy == DELETE)
        (void)!engine_queue_delete(s->engine, s->now, BACKLOG, true, &OPERATOR);
    else if (s->remedy != CANCEL && deliverable(q) > 0)
        fail_backlog(s, true);
    else if (s->remedy != CANCEL)
        start_job(s, BACKLOG, s->remedy == DISCARD ? JOB_DISCARD : JOB_PURGE);
    return false;
}

static bool accepts_messages(struct server *s) {
    return enqueue(s, BACKLOG, 1, 10);
}

static bool delete_all_queues(struct server *s) {
    const struct engine_state *st = &s->engine->st;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        const struct queue *q = queue_at(st, i);
        if (!q->dropping)
            (void)!engine_queue_delete(s->engine, s->now, span_of(q->name, q->name_bytes), true,
                                       &OPERATOR);
    }
    return st->messages == 0 &&
           log_bytes(s->log) <= sim_compaction_ratio * st->live_bytes + 2 * SEGMENT;
}

void liveness_check(struct world *w) {
    struct server s = {.world = w,
                       .disk = crash_io_copy(w->disk),
                       .now = w->now,
                       .remedy = (enum remedy)dice(w, REMEDY_COUNT)};
    memset(filler, 'x', sizeof filler);
    crash_io_capacity(s.disk, 0);
    start(&s);
    override_pattern_policies(&s);
    fill_guarded_queue(&s);
    if (s.remedy == CONSUME_TARGET || s.remedy == REDRIVE_FROM_TARGET)
        set_dead_target(&s);
    if (dice(w, 2))
        add_sibling(&s);
    commit(&s);
    int64_t bytes = crash_io_counts(s.disk).bytes;
    crash_io_capacity(s.disk, (bytes > 4 * SEGMENT ? bytes : 4 * SEGMENT) +
                                  (2 + (int64_t)dice(w, 8)) * SEGMENT);
    commit(&s);
    fill_disk(&s);
    s.has_rival = dice(w, 2);
    if (w->control == CONTROL_RESERVE_SPENT)
        spend_reserve(&s);
    uint64_t accepted = deliverable(queue_of(&s, BACKLOG));
    outage(&s);
    restart(&s);
    if (deliverable(queue_of(&s, BACKLOG)) != accepted)
        world_fail(w, "liveness: messages were lost during the outage");

    reach(&s, "all jobs are cancelled", cancel_jobs);
    reach(&s, "the circuit breaker closes", drain_guarded_queue);
    if (s.payload_bytes > SEGMENT / 4) /* expired messages may have to wait for room to move */
        reach(&s, "the backlog is empty", empty_backlog);
    reach(&s, "the run's messages complete", drain_original_queues);
    reach(&s, "the backlog is empty", empty_backlog);
    reach(&s, "new messages are accepted", accepts_messages);
    restart(&s);
    reach(&s, "the log shrinks", delete_all_queues);
    stop(&s);
    crash_io_free(s.disk);
}
