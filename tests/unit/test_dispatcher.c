/* The dispatcher on a simulated disk. */
#include "engine_rig.h"

#include "base/rng.h"
#include "engine/topology.h"
#include "service/consumers/consumer.h"
#include "service/dispatcher.h"
#include "service/service.h"

enum { SINKS = 3, HELD_MAX = 5000, HOUR_MS = 3600000 };

static struct rig rig;
static struct service service;
static struct sink {
    struct dispatch_target *target;
    struct dispatch *held[HELD_MAX];
    unsigned count, flushes;
} sinks[SINKS];
static const char *const names[SINKS] = {"a", "b", "c"};
static const struct act act;

static void on_send(void *ctx, int64_t now, struct dispatch *d, const struct message_view *m) {
    struct sink *k = ctx;
    CHECK(now == rig.now && m->id == dispatch_message_id(d) && m->payload.n == 10);
    k->held[k->count++] = d;
}

static void on_flush(void *ctx) {
    ((struct sink *)ctx)->flushes++;
}

static void start(uint32_t messages, size_t bytes, struct dispatch_pool *pool) {
    service = (struct service){.engine = rig.engine, .log = rig.log, .has_now = true};
    barrier_init(&service.barrier);
    workers_init(&service.workers, rig.engine);
    while (engine_begin(rig.engine, rig.now))
        rig_commit(&rig);
    service.consumers = consumers_new(&service);
    service.dispatcher = dispatcher_new(&service);
    for (int i = 0; i < SINKS; i++) {
        const struct dispatch_config config = {.queue = span_str(names[i]),
                                               .protocol = "test",
                                               .window = {messages, bytes},
                                               .pool = pool,
                                               .send = on_send,
                                               .flush = on_flush,
                                               .ctx = &sinks[i]};
        sinks[i] = (struct sink){.target = dispatch_open(service.dispatcher, &config)};
    }
}

static void stop(void) {
    uint64_t position = log_end(rig.log);
    for (int i = 0; i < SINKS; i++)
        dispatch_close(sinks[i].target);
    dispatcher_free(service.dispatcher);
    consumers_free(service.consumers);
    CHECK(log_end(rig.log) == position);
    workers_release(&service.workers);
}

static void begin(uint32_t messages, size_t bytes, struct dispatch_pool *pool) {
    rig_begin(&rig);
    start(messages, bytes, pool);
}

static void end(void) {
    stop();
    rig_end(&rig);
}

static void enqueue(int sink, unsigned count) {
    const struct message_new item = {
        .payload = span_str("0123456789"), .delay_ms = -1, .ttl_ms = -1};
    struct enqueued ignored;
    while (count-- > 0)
        CHECK(engine_enqueue(rig.engine, rig.now, span_str(names[sink]), &item, 1, &ignored) == OK);
}

static bool turn(void) {
    (void)engine_tick(rig.engine, rig.now);
    service.now = rig.now;
    consumers_serve(service.consumers);
    return dispatcher_turn(service.dispatcher, rig.now) <= rig.now ||
           consumers_due_at(service.consumers, rig.now) <= rig.now;
}

static void run_after(int64_t ms) {
    rig.now += ms;
    do {
        rig_commit(&rig);
        barrier_release(&service.barrier, log_durable(rig.log));
    } while (turn());
}

static void complete(int sink, enum dispatch_result result, int64_t delay_ms) {
    const struct dispatch_outcome outcome = {
        .result = result, .delay_ms = delay_ms, .error = span_str("down")};
    dispatch_complete(sinks[sink].held[--sinks[sink].count], &outcome);
}

static struct queue_view queue(int sink) {
    struct queue_view q = {0};
    CHECK(engine_queue_brief(rig.engine, span_str(names[sink]), &q) == OK);
    return q;
}

static void sends_in_order_and_in_batches_once_the_claim_is_durable(void) {
    begin(HELD_MAX, SIZE_MAX, NULL);
    enqueue(0, HELD_MAX + 1);
    while (turn())
        CHECK(!barrier_is_empty(&service.barrier));
    CHECK_EQ(sinks[0].count, 0);
    run_after(0);
    CHECK_EQ(sinks[0].count, HELD_MAX);
    CHECK_EQ(sinks[0].flushes, 3);
    for (unsigned i = 1; i < HELD_MAX; i++)
        CHECK(dispatch_message_id(sinks[0].held[i]) > dispatch_message_id(sinks[0].held[i - 1]));
    CHECK_EQ(engine_stats(rig.engine).queues, 1);
    end();
}

static void a_full_window_stops_only_its_own_target(void) {
    begin(100, 30, NULL);
    enqueue(0, 9);
    enqueue(1, 9);
    for (run_after(0); sinks[1].count > 0; run_after(0))
        complete(1, DISPATCH_SUCCEEDED, 0);
    CHECK_EQ(queue(1).ledger.succeeded, 9);
    CHECK_EQ(queue(0).count[STATE_PROCESSING], 3);
    end();
}

static void targets_share_a_pool(void) {
    struct dispatch_pool pool = {.max = {8, 1000}};
    begin(100, SIZE_MAX, &pool);
    for (int i = 0; i < SINKS; i++)
        enqueue(i, 20);
    run_after(0);
    CHECK(sinks[0].count == 4 && sinks[1].count == 2 && sinks[2].count == 1);
    stop();
    rig_restart(&rig);
    pool.max.messages = 1;
    start(100, SIZE_MAX, &pool);
    for (int i = 0; i < 2 * SINKS; i++) {
        run_after(0);
        CHECK_EQ(sinks[i % SINKS].count, 1);
        complete(i % SINKS, DISPATCH_SUCCEEDED, 0);
    }
    end();
}

static void a_failure_waits_for_the_longer_of_backoff_and_delay(void) {
    begin(3, SIZE_MAX, NULL);
    enqueue(0, 3);
    run_after(0);
    complete(0, DISPATCH_FAILED, 1);
    complete(0, DISPATCH_FAILED, HOUR_MS);
    complete(0, DISPATCH_REJECTED, 0);
    run_after(0);
    run_after(1);
    CHECK(sinks[0].count == 0 && queue(0).count[STATE_DEAD] == 1);
    run_after(HOUR_MS - 2);
    CHECK_EQ(sinks[0].count, 1);
    run_after(1);
    CHECK_EQ(sinks[0].count, 2);
    end();
}

static void a_shutdown_releases_unsent_messages(void) {
    begin(2, SIZE_MAX, NULL);
    enqueue(0, 2);
    CHECK(turn() && !dispatcher_is_idle(service.dispatcher));
    service.draining = true;
    run_after(0);
    CHECK(sinks[0].count == 0 && queue(0).ready == 2 && queue(0).failures == 0);
    CHECK(dispatcher_is_idle(service.dispatcher));
    end();
}

static void follows_a_queue_that_is_deleted_and_created_again(void) {
    begin(2, SIZE_MAX, NULL);
    enqueue(0, 1);
    run_after(0);
    enqueue(0, 1);
    CHECK(turn());
    CHECK(engine_queue_delete(rig.engine, rig.now, span_str("a"), true, &act) == OK);
    run_after(0);
    CHECK_EQ(sinks[0].count, 1);
    complete(0, DISPATCH_REJECTED, 0);
    run_after(0);
    enqueue(0, 1);
    run_after(1000);
    CHECK(sinks[0].count == 1 && queue(0).deaths == 0);
    end();
}

static void random_step(struct rng *rng, struct dispatch_pool *pool) {
    int sink = (int)(rng_u64(rng) % SINKS);
    uint64_t choice = rng_u64(rng) % 100, value = rng_u64(rng) % 4;
    if (choice < 2) {
        stop();
        rig_close(&rig);
        crash_io_restart(rig.disk, true);
        rig_open(&rig);
        start(4, SIZE_MAX, pool);
    } else if (choice < 6) {
        service.is_outbound_off = value == 0;
    } else if (choice < 35) {
        run_after(500);
    } else if (choice < 50 || sinks[sink].count == 0) {
        (void)turn();
    } else {
        complete(sink, (enum dispatch_result)value, 0);
    }
    CHECK(sinks[sink].count <= 4 && pool->used.messages <= pool->max.messages);
}

static void every_message_ends_after_random_outcomes_and_power_losses(void) {
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        struct dispatch_pool pool = {.max = {(uint32_t)seed, 1000}};
        begin(4, SIZE_MAX, &pool);
        for (int i = 0; i < SINKS; i++)
            enqueue(i, 50);
        rig_commit(&rig);
        for (int step = 0; step < 500; step++)
            random_step(&rng, &pool);
        service.is_outbound_off = false;
        for (int step = 0; step < 500; step++) {
            if (sinks[step % SINKS].count > 0)
                complete(step % SINKS, DISPATCH_SUCCEEDED, 0);
            run_after(1000);
        }
        for (int i = 0; i < SINKS; i++)
            CHECK_EQ(queue(i).ledger.succeeded + queue(i).count[STATE_DEAD], 50);
        end();
    }
}

int main(void) {
    RUN(sends_in_order_and_in_batches_once_the_claim_is_durable);
    RUN(a_full_window_stops_only_its_own_target);
    RUN(targets_share_a_pool);
    RUN(a_failure_waits_for_the_longer_of_backoff_and_delay);
    RUN(a_shutdown_releases_unsent_messages);
    RUN(follows_a_queue_that_is_deleted_and_created_again);
    RUN(every_message_ends_after_random_outcomes_and_power_losses);
    return check_done();
}
