/* Messages of a quarter to a half of a segment on a full disk, where padding takes much of the space. */
#define RIG_SEGMENT_BYTES (256 * 1024)

#include "engine/store/context.h"
#include "engine_rig.h"

#define SEGMENT RIG_SEGMENT_BYTES
#define DISK_BYTES (12 * SEGMENT)
#define ROUNDS_MAX 2000
#define SUCCEEDED_PERCENT_DEFAULT 10 /* of a server; an engine starts with 100 */
#define QUEUE span_str("q")
#define TARGET span_str("dlq")

/* Among them are sizes at which a failure leaves room for one message less in a segment. */
static const size_t SIZES[] = {SEGMENT / 4 - 200,  SEGMENT / 3 - 200, 100000,
                               SEGMENT / 2 - 2000, SEGMENT / 2 - 500, SEGMENT / 2 - 300,
                               SEGMENT / 2 - 200,  SEGMENT / 2};
static const size_t DETAILS[] = {0, 1000, 5000, 30000};
static const struct act OPERATOR = {0};
static char filler[SEGMENT / 2];
static struct rig rig;
static size_t detail_bytes;
static uint64_t accepted;

static void turn(void) {
    rig.now += 100;
    (void)engine_tick(rig.engine, rig.now);
    (void)engine_clean(rig.engine);
    log_look_for_room(rig.log);
    rig_commit(&rig);
    while (log_between_batches(rig.log))
        ;
}

static bool reaches(bool (*goal)(void)) {
    for (int i = 0; i < ROUNDS_MAX; i++, turn())
        if (goal())
            return true;
    return false;
}

static bool enqueue(size_t bytes) {
    const struct message_new m = {
        .payload = span_of(filler, bytes), .max_retries = 2, .delay_ms = -1, .ttl_ms = -1};
    struct enqueued done;
    return engine_enqueue(rig.engine, rig.now, QUEUE, &m, 1, &done) == OK;
}

static void fill(size_t bytes, bool has_target) {
    rig_begin(&rig);
    crash_io_capacity(rig.disk, DISK_BYTES);
    struct policy policy = policy_default();
    struct policy_texts texts = {.extensions =
                                     span_str("{\"objectives\":{\"finish_seconds\":3600}}")};
    bool created;
    CHECK(engine_queue_put(rig.engine, rig.now, TARGET, &policy, &texts, &OPERATOR, &created) ==
          OK);
    if (has_target) {
        policy.target_reasons = 1U << REASON_MAX_RETRIES;
        texts.target = TARGET;
    }
    CHECK(engine_queue_put(rig.engine, rig.now, QUEUE, &policy, &texts, &OPERATOR, &created) == OK);
    turn();
    for (accepted = 0; enqueue(bytes); accepted++)
        turn();
    CHECK(accepted >= 4);
}

/* Claims all that it can, and reports the outcomes while compaction runs. */
static void work(enum settle_action action) {
    const struct claim claim = {.count = 100, .lease_ms = 3600000, .bytes_max = SIZE_MAX};
    uint64_t ids[100];
    size_t n = 0;
    (void)!engine_claim(rig.engine, rig.now, QUEUE, &claim, ids, &n);
    while (n > 0) {
        const struct settle item = {
            .action = action, .id = ids[--n], .detail = span_of(filler, detail_bytes)};
        enum err result;
        for (int i = 0;
             i < ROUNDS_MAX && engine_settle(rig.engine, rig.now, QUEUE, &item, 1, &result) != OK;
             i++)
            turn();
        turn();
    }
}

static const struct queue *queue(struct span name) {
    return queue_by_name(&rig.engine->st, name);
}

static bool all_have_died(void) {
    work(SETTLE_FAIL);
    return queue(QUEUE)->count[STATE_DEAD] + queue(TARGET)->count[STATE_PENDING] == accepted;
}

static bool is_at_rest(void) {
    const uint64_t end = log_end(rig.log);
    for (int i = 0; i < 5; i++)
        turn();
    return log_end(rig.log) == end;
}

static bool redrive_starts(void) {
    const struct job_new job = {.kind = JOB_REDRIVE, .queue = QUEUE};
    uint32_t number;
    return engine_job_start(rig.engine, rig.now, &job, &number) == OK;
}

static bool all_have_succeeded(void) {
    work(SETTLE_SUCCEED);
    return queue(QUEUE)->ledger.succeeded == accepted;
}

static bool queue_is_deleted(void) {
    return engine_queue_delete(rig.engine, rig.now, QUEUE, true, &OPERATOR) == OK;
}

/* With a share of 100%, succeeded messages would take precedence over new ones. */
static bool accepts_messages(void) {
    engine_keep_succeeded(rig.engine, SUCCEEDED_PERCENT_DEFAULT);
    return enqueue(10);
}

static void empty_the_disk(bool has_target, bool (*first)(void), bool (*then)(void)) {
    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++)
        for (size_t k = 0; k < sizeof DETAILS / sizeof *DETAILS; k++) {
            detail_bytes = DETAILS[k];
            fill(SIZES[i], has_target);
            engine_keep_succeeded(rig.engine, (i + k) % 2 == 0 ? SUCCEEDED_PERCENT_DEFAULT : 100);
            const bool is_empty = reaches(all_have_died) && reaches(is_at_rest) && reaches(first) &&
                                  reaches(then) && reaches(accepts_messages);
            if (!is_empty)
                printf("# stuck with payloads of %zu bytes and details of %zu\n", SIZES[i],
                       DETAILS[k]);
            CHECK(is_empty);
            rig_end(&rig);
        }
}

static void all_outcomes_are_stored_and_the_queue_can_be_deleted(void) {
    empty_the_disk(false, queue_is_deleted, is_at_rest);
}

static void a_redrive_empties_the_dead_letter_queue(void) {
    empty_the_disk(true, redrive_starts, all_have_succeeded);
}

int main(void) {
    RUN(all_outcomes_are_stored_and_the_queue_can_be_deleted);
    RUN(a_redrive_empties_the_dead_letter_queue);
    return check_done();
}
