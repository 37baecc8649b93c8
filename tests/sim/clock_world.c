/* The system clock jumps in both directions, while the server runs and while it is down. A ledger in true time checks:
 *
 * K1 Nothing that is older than a jump is removed within the grace period, nor anything restored before its release.
 * K2 Nothing is removed before its true age allows it, unless a wrong clock has outlasted the grace period.
 * K3 No message is delivered after its TTL.
 * K4 A jump that is undone within the grace period is followed back without a command.
 * K5 Once the clock is right, no timestamp is in the future, withheld messages return, and all timers run. */
#include "sim/clock_world.h"

#include "engine/admin/review.h"
#include "engine/clock_guard.h"
#include "engine/lineage.h"
#include "engine/store/context.h"

#include <inttypes.h>
#include <sys/param.h>

#define MINUTE_MS INT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)
#define GRACE_MS (30 * MINUTE_MS)
#define KEEP_MS (20 * MINUTE_MS) /* every retention period, TTL and idempotency window */
#define ITEMS_MAX 48
#define TICKS_MAX 10000
#define ACTIVE_STEP_SHARE 8 /* the other steps only advance checkpoints */

/* Each kind of item has a queue of its own. */
enum kind { DEAD, SUCCEEDED, DISCARDED, EXPIRING, ORDERED, DELAYED, LEASED, KIND_COUNT };
static const char *const QUEUES[KIND_COUNT] = {"dead",    "succeeded", "discarded", "expiring",
                                               "ordered", "delayed",   "leased"};

struct item {
    uint64_t id;
    enum kind kind;
    int64_t due_at;     /* K2, in true time */
    int64_t held_until; /* K1, in true time */
    bool is_restored;
};

/* One world runs in a process. */
static struct {
    int64_t true_ms, offset_ms; /* the system clock is their sum */
    int64_t lead_ms;            /* server time minus true time, at the last reading */
    int64_t grace_until;        /* in true time */
    struct steady_clock steady;
    struct item items[ITEMS_MAX];
    size_t count;
} machine;

static const struct act OPERATOR = {0};

static int64_t system_ms(void) {
    return machine.true_ms + machine.offset_ms;
}

static int64_t random_ms(struct world *w, int64_t max_ms) {
    return (int64_t)rng_below(&w->rng, (uint64_t)max_ms);
}

static int64_t keep_ms(enum kind kind) {
    return kind == DISCARDED ? LIMIT_UNDISCARD_MS : KEEP_MS;
}

/* -- the ledger ------------------------------------------------------------------------------ */

static void note_time(struct world *w, int64_t now) {
    const int64_t lead_ms = now - machine.true_ms;
    const bool has_jumped = lead_ms - machine.lead_ms >= DAY_MS / 2;
    if (has_jumped)
        machine.grace_until = machine.true_ms + GRACE_MS;
    for (struct item *i = machine.items; i < machine.items + machine.count; i++) {
        if (has_jumped)
            i->held_until = machine.grace_until;
        if (now < w->now) { /* the jump is over, and timestamps are now at most this */
            i->held_until = 0;
            i->due_at = MIN(i->due_at, now + keep_ms(i->kind));
        }
        if (lead_ms > 0 && machine.true_ms >= machine.grace_until)
            i->due_at = 0;
    }
    if (has_jumped || now < w->now)
        world_note(w, "server time leads by %" PRId64 " s", lead_ms / 1000);
    machine.lead_ms = lead_ms;
    w->now = now;
    world_commit_safely(w);
}

static bool is_removed(struct world *w, const struct item *i) {
    struct message_view m;
    if (engine_message(w->engine, span_str(QUEUES[i->kind]), i->id, &m) != OK)
        return true;
    return (i->kind == EXPIRING || i->kind == ORDERED) && m.state == STATE_DEAD;
}

static void check_ledger(struct world *w) {
    for (size_t k = machine.count; k-- > 0;) {
        const struct item *i = &machine.items[k];
        if (!is_removed(w, i))
            continue;
        if (i->is_restored || machine.true_ms < i->held_until)
            world_fail(w, "K1: %s %" PRIu64 " was removed during a hold", QUEUES[i->kind], i->id);
        if (machine.true_ms < i->due_at)
            world_fail(w, "K2: %s %" PRIu64 " was removed early", QUEUES[i->kind], i->id);
        machine.items[k] = machine.items[--machine.count];
    }
}

/* -- the server ------------------------------------------------------------------------------ */

static void read_clock(struct world *w) {
    machine.true_ms++;
    note_time(w,
              engine_clock_read(w->engine, &machine.steady, system_ms(), machine.true_ms * 1000));
}

void clock_world_run_timers(struct world *w) {
    if (w->control == CONTROL_REVIEW_SKIPPED)
        w->engine->clock->review.phase = 0;
    for (int ticks = 0; engine_tick(w->engine, w->now) <= w->now; ticks++) {
        if (ticks == TICKS_MAX)
            world_fail(w, "K5: the timers never come to rest");
        world_commit_safely(w);
    }
    world_commit_safely(w);
    check_ledger(w);
}

static void pass_time(struct world *w, int64_t ms) {
    machine.true_ms += ms;
    read_clock(w);
    clock_world_run_timers(w);
}

static void start(struct world *w, uint64_t end) {
    (void)end;
    machine.true_ms++;
    engine_clock_set_grace(w->engine, w->control == CONTROL_GRACE_SKIPPED ? 0 : GRACE_MS);
    note_time(w,
              engine_clock_start(w->engine, &machine.steady, system_ms(), machine.true_ms * 1000));
    engine_came_back(w->engine, w->now, 0);
}

/* Returns 0 if the queue delivers nothing. */
static uint64_t claim(struct world *w, enum kind kind, int64_t now) {
    const struct claim one = {.count = 1, .bytes_max = SIZE_MAX};
    uint64_t id;
    size_t n;
    world_expect_ok(w, "claim",
                    engine_claim(w->engine, now, span_str(QUEUES[kind]), &one, &id, &n));
    return n > 0 ? id : 0;
}

static void settle(struct world *w, enum kind kind, uint64_t id, enum settle_action action) {
    const struct settle item = {.action = action, .id = id, .delay_ms = -1, .permanent = true};
    enum err result;
    world_expect_ok(w, "settle",
                    engine_settle(w->engine, w->now, span_str(QUEUES[kind]), &item, 1, &result));
    world_expect_ok(w, "settle", result);
}

/* -- steps ----------------------------------------------------------------------------------- */

static void add_item(struct world *w) {
    if (machine.count == ITEMS_MAX)
        return;
    const enum kind kind = (enum kind)rng_below(&w->rng, KIND_COUNT);
    const struct span queue = span_str(QUEUES[kind]);
    const uint64_t unique = rng_u64(&w->rng);
    const struct message_new m = {.payload = span_str("payload"),
                                  .key = span_str(unique % 2 ? "a" : "b"),
                                  .idempotency_key =
                                      span_of(&unique, kind == SUCCEEDED ? sizeof unique : 0),
                                  .max_retries = UINT8_MAX,
                                  .delay_ms = kind == DELAYED ? KEEP_MS : -1,
                                  .ttl_ms = kind == EXPIRING || kind == ORDERED ? KEEP_MS : -1};
    struct enqueued done;
    world_expect_ok(w, "enqueue", engine_enqueue(w->engine, w->now, queue, &m, 1, &done));
    if (kind <= DISCARDED)
        settle(w, kind, claim(w, kind, w->now), kind == SUCCEEDED ? SETTLE_SUCCEED : SETTLE_FAIL);
    if (kind == DISCARDED)
        world_expect_ok(w, "discard",
                        engine_discard(w->engine, w->now, queue, done.id, DISCARD_TEST, &OPERATOR));
    if (kind == LEASED)
        (void)claim(w, kind, w->now);
    world_note(w, "added %s %" PRIu64, QUEUES[kind], done.id);
    machine.items[machine.count++] = (struct item){
        .id = done.id, .kind = kind, .due_at = MIN(w->now, machine.true_ms) + keep_ms(kind)};
}

static void try_delivery(struct world *w) {
    const enum kind kind = rng_below(&w->rng, 2) ? EXPIRING : ORDERED;
    const uint64_t id =
        claim(w, kind, w->control == CONTROL_EXPIRED_DELIVERED ? machine.true_ms : w->now);
    struct message_view m;
    if (id == 0)
        return;
    world_expect_ok(w, "read", engine_message(w->engine, span_str(QUEUES[kind]), id, &m));
    if (m.expires_at <= w->now)
        world_fail(w, "K3: message %" PRIu64 " was delivered after its TTL", id);
    settle(w, kind, id, SETTLE_RELEASE);
}

static void set_clock(struct world *w) {
    static const int64_t days[] = {0, 0, 0, 0, 1, 2, 400, -1, -400};
    machine.offset_ms = days[rng_below(&w->rng, sizeof days / sizeof *days)] * DAY_MS;
    world_note(w, "the clock is off by %" PRId64 " days", machine.offset_ms / DAY_MS);
}

/* A claim may come before the first tick. */
static void jump(struct world *w) {
    set_clock(w);
    read_clock(w);
    try_delivery(w);
}

/* The tick before the crash may be lost. */
static void restart(struct world *w) {
    (void)engine_tick(w->engine, w->now);
    check_ledger(w);
    machine.true_ms += random_ms(w, rng_below(&w->rng, 4) ? MINUTE_MS : 3 * HOUR_MS);
    if (rng_below(&w->rng, 2))
        set_clock(w);
    world_crash(w, rng_below(&w->rng, 2));
}

static void jump_and_return(struct world *w) {
    if (machine.steady.ahead_ms > 0)
        return;
    world_note(w, "the clock is ahead for a moment");
    machine.offset_ms += 400 * DAY_MS;
    pass_time(w, 0);
    add_item(w);
    pass_time(w, random_ms(w, GRACE_MS));
    if (w->control == CONTROL_CORRECTION_IGNORED)
        w->engine->st.identity.clock.jump_ms = 0;
    machine.offset_ms -= 400 * DAY_MS;
    if (rng_below(&w->rng, 2) && w->control != CONTROL_CORRECTION_IGNORED)
        world_crash(w, true);
    read_clock(w);
    if (w->now != system_ms() && w->control != CONTROL_GRACE_SKIPPED)
        world_fail(w, "K4: server time is still %" PRId64 " ms ahead", w->now - system_ms());
}

static void restore(struct world *w) {
    const struct audit_entry entry = {.at = machine.true_ms, .action = AUDIT_RESTORE};
    world_note(w, "restored");
    engine_fork(w->engine, &entry,
                (struct fork_options){.backup_at = w->now,
                                      .holds_retention = w->control != CONTROL_RESTORE_UNHELD});
    for (size_t k = 0; k < machine.count; k++)
        machine.items[k].is_restored = true;
    world_commit_safely(w);
    world_crash(w, false);
}

static void release(struct world *w) {
    world_note(w, "released");
    engine_clock_release(w->engine, w->now, &OPERATOR);
    machine.grace_until = 0;
    for (struct item *i = machine.items; i < machine.items + machine.count; i++) {
        i->is_restored = false;
        i->held_until = 0;
    }
    read_clock(w);
}

/* -- liveness -------------------------------------------------------------------------------- */

static void check_corrected(struct world *w) {
    struct queue_view v;
    world_expect_ok(w, "queue", engine_queue(w->engine, span_str(QUEUES[EXPIRING]), &v));
    if (v.ready != v.count[STATE_PENDING])
        world_fail(w, "K5: messages are still withheld");
    for (const struct item *i = machine.items; i < machine.items + machine.count; i++) {
        struct message_view m;
        world_expect_ok(w, "read", engine_message(w->engine, span_str(QUEUES[i->kind]), i->id, &m));
        if (MAX(m.created_at, m.updated_at) > w->now)
            world_fail(w, "K5: %s %" PRIu64 " is from the future", QUEUES[i->kind], i->id);
    }
}

static void heal(struct world *w) {
    world_note(w, "the clock is corrected");
    machine.offset_ms = 0;
    read_clock(w);
    if (machine.steady.ahead_ms > 0)
        note_time(w, engine_clock_reset(w->engine, &machine.steady, &OPERATOR));
    if (engine_clock_status(w->engine).is_restored)
        release(w);
    clock_world_run_timers(w);
    if (engine_clock_status(w->engine).grace_since != 0)
        pass_time(w, GRACE_MS);
    check_corrected(w);

    pass_time(w, KEEP_MS);
    pass_time(w, HOUR_MS); /* for the backoff after an expired lease */
    for (enum kind kind = DELAYED; kind <= LEASED; kind++)
        for (uint64_t id; (id = claim(w, kind, w->now)) != 0;)
            settle(w, kind, id, SETTLE_SUCCEED);
    pass_time(w, LIMIT_UNDISCARD_MS);
    if (machine.count > 0)
        world_fail(w, "K5: %s %" PRIu64 " stays", QUEUES[machine.items->kind], machine.items->id);
    if (w->engine->st.by_key.count > 0 || engine_clock_status(w->engine).is_correcting)
        world_fail(w, "K5: idempotency keys stay, or the correction never ends");
    world_verify(w);
}

/* -- the world ------------------------------------------------------------------------------- */

static void wait_a_while(struct world *w) {
    pass_time(w, random_ms(w, 5 * MINUTE_MS));
}

static void step(struct world *w) {
    static const struct weighted_step steps[] = {
        {70, add_item},   {60, wait_a_while}, {20, try_delivery},   {16, jump},
        {8, world_clean}, {8, world_verify},  {6, jump_and_return}, {4, restart},
        {3, heal},        {1, restore},       {1, release}};
    const struct weighted_step *chosen =
        world_choose_step(w, steps, sizeof steps / sizeof *steps, ACTIVE_STEP_SHARE);
    if (chosen == NULL)
        return;
    chosen->run(w);
    world_commit_safely(w);
    check_ledger(w);
}

static void begin(struct world *w) {
    machine.true_ms = w->now;
    world_commit_safely(w);
    log_look_for_room(w->log);
    world_commit_safely(w);
    start(w, 0);
    for (enum kind kind = 0; kind < KIND_COUNT; kind++) {
        struct policy policy = policy_default();
        policy.keep_dead_ms = policy.keep_succeeded_ms = policy.idempotency_window_ms = KEEP_MS;
        if (kind == ORDERED)
            policy.order = rng_below(&w->rng, 2) ? ORDER_BATCH : ORDER_PARK;
        bool is_new;
        world_expect_ok(w, "create",
                        engine_queue_put(w->engine, w->now, span_str(QUEUES[kind]), &policy,
                                         &(struct policy_texts){0}, &OPERATOR, &is_new));
    }
    world_commit_safely(w);
}

static void ignore_commit(struct world *w, uint64_t durable) {
    (void)w;
    (void)durable;
}

static void end(struct world *w) {
    (void)w;
}

const struct world_kind world_of_clock = {
    .name = "clock",
    .begin = begin,
    .release = end,
    .certain = ignore_commit,
    .survive = start,
    .step = step,
    .settle_all = heal,
};
