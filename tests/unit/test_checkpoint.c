/* When checkpoints are written and given up, and state that the simulator's comparison does not reach. */
#define RIG_CHECKPOINTS 0
#define RIG_SEGMENT_BYTES LOG_SEGMENT_BYTES_MIN
#include "engine_rig.h"

#include "engine/admin/checkpoint/pass.h"
#include "engine/tokens.h"
#include "log/checkpoint_file.h"

#include <errno.h>

enum { SECOND = 1000, TURNS_MAX = 100000, MESSAGES = 100 };

static struct rig rig;
static int64_t clock_ms;
static char payload[1001];

static void begin(void) {
    memset(payload, 'x', sizeof payload - 1);
    rig_begin(&rig);
}

static void append(uint64_t bytes) {
    for (uint64_t end = log_end(rig.log) + bytes; log_end(rig.log) < end; rig_commit(&rig))
        rig_enqueue(&rig, &(struct rig_death){.queue = "q", .payload = payload}, MESSAGES);
}

/* Lets time pass, and runs the checkpointer until it waits. */
static void run_after(int64_t ms) {
    clock_ms += ms;
    enum checkpointer_next next = CHECKPOINTER_AGAIN;
    for (int i = 0; i < TURNS_MAX && next != CHECKPOINTER_WAIT; i++) {
        next = checkpointer_turn(rig.checkpointer, clock_ms);
        if (next == CHECKPOINTER_WORK)
            checkpointer_work(rig.checkpointer);
    }
    CHECK(next == CHECKPOINTER_WAIT);
}

static uint64_t written(void) {
    return checkpointer_stats(rig.checkpointer).written;
}

static int64_t file_bytes(const char *name) {
    int64_t bytes = 0;
    return crash_io_bytes(rig.disk, name, &bytes) ? bytes : 0;
}

static void force(void) {
    checkpointer_force(rig.checkpointer, 64);
    run_after(0);
}

static void a_small_log_has_none(void) {
    begin();
    for (int i = 0; i < 3; i++)
        run_after(SECOND);
    append(2 * RIG_SEGMENT_BYTES);
    run_after(SECOND);
    run_after(SECOND);
    CHECK_EQ(written(), 0);
    append(2 * RIG_SEGMENT_BYTES);
    run_after(SECOND);
    run_after(SECOND);
    CHECK_EQ(written(), 1);
    run_after(SECOND);
    CHECK_EQ(written(), 1);
    rig_end(&rig);
}

static void checkpoints_add_at_most_two_percent_and_a_pause_brings_a_fresh_one(void) {
    begin();
    run_after(SECOND);
    uint64_t bytes = 0;
    for (int i = 0; i < 16; i++) {
        uint64_t before = written();
        append(5 * RIG_SEGMENT_BYTES);
        run_after(SECOND);
        bytes += written() > before ? (uint64_t)file_bytes(CHECKPOINT_FILE) : 0;
    }
    uint64_t busy = written();
    append(5 * RIG_SEGMENT_BYTES);
    run_after(10 * SECOND);
    CHECK(busy > 1 && written() == busy + 1);
    CHECK((bytes + (uint64_t)file_bytes(CHECKPOINT_FILE)) * 50 <=
          log_bytes(rig.log) + log_stats(rig.log).syncs * 4096);
    uint64_t end = log_end(rig.log);
    rig_restart(&rig);
    CHECK_EQ(checkpoint_use(rig.engine).begin, end);
    rig_end(&rig);
}

/* 2% of such a log is less than the estimated size of its checkpoint. */
static void a_new_log_of_small_messages_gets_one_in_the_first_pause(void) {
    begin();
    run_after(SECOND);
    for (uint64_t expected = 0; expected <= 1; expected++) {
        for (uint64_t end = log_end(rig.log) + 5 * RIG_SEGMENT_BYTES; log_end(rig.log) < end;
             rig_commit(&rig))
            for (int i = 0; i < 8; i++)
                rig_enqueue(&rig, &(struct rig_death){.queue = "q", .payload = "x"}, MESSAGES);
        run_after(SECOND);
        CHECK_EQ(written(), expected);
        run_after(SECOND);
        CHECK_EQ(written(), 1);
    }
    rig_end(&rig);
}

static void a_log_that_turns_over_quickly_has_none(void) {
    begin();
    append(5 * RIG_SEGMENT_BYTES);
    run_after(SECOND);
    for (int i = 0; i < 5; i++) {
        for (uint64_t oldest = log_oldest(rig.log); log_oldest(rig.log) == oldest;) {
            const struct rig_death d = {.queue = "churn", .payload = payload};
            uint64_t ids[MESSAGES];
            rig_enqueue(&rig, &d, MESSAGES);
            rig_claim(&rig, &d, MESSAGES, ids);
            rig_settle(&rig, &d, SETTLE_SUCCEED, ids, MESSAGES);
            engine_keep_succeeded(rig.engine, 0);
            (void)engine_clean(rig.engine);
            rig_commit(&rig);
        }
        run_after(SECOND);
    }
    CHECK_EQ(written(), 0);
    run_after(SECOND);
    CHECK_EQ(written(), 1);
    rig_end(&rig);
}

static void it_is_published_only_when_the_log_is_durable(void) {
    begin();
    rig_enqueue(&rig, &(struct rig_death){.queue = "q"}, 1);
    force();
    CHECK(file_bytes(CHECKPOINT_FILE ".new") > 0 && file_bytes(CHECKPOINT_FILE) == 0);
    rig_commit(&rig);
    run_after(0);
    CHECK(file_bytes(CHECKPOINT_FILE ".new") == 0 && file_bytes(CHECKPOINT_FILE) > 0);
    rig_end(&rig);
}

/* Claims on both sides of a step must not share a run record. */
static void a_record_does_not_grow_past_a_block(void) {
    const struct rig_death d = {.queue = "q"};
    uint64_t id;
    begin();
    append(1);
    rig_claim(&rig, &d, 1, &id);
    force();
    rig_claim(&rig, &d, 1, &id);
    rig_commit(&rig);
    run_after(0);
    rig_restart(&rig);
    CHECK(checkpoint_use(rig.engine).begin > 0);
    rig_end(&rig);
}

static void a_failed_file_call_keeps_the_previous_checkpoint(void) {
    const unsigned calls[] = {CRASH_CREATE, CRASH_WRITE, CRASH_SYNC, CRASH_RENAME};
    begin();
    append(1);
    force();
    uint64_t end = log_end(rig.log);
    append(1);
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        crash_io_fail(rig.disk, calls[i], 0, 1, ENOSPC);
        force();
        const struct checkpointer_stats stats = checkpointer_stats(rig.checkpointer);
        CHECK(stats.failed == i + 1 && stats.error == ENOSPC && stats.written == 1);
        CHECK_EQ(file_bytes(CHECKPOINT_FILE ".new"), 0);
    }
    rig_restart(&rig);
    CHECK_EQ(checkpoint_use(rig.engine).begin, end);
    rig_end(&rig);
}

static void it_is_given_up_before_the_disk_is_full(void) {
    begin();
    log_limit(rig.log, 24 * RIG_SEGMENT_BYTES);
    bool had_one = false;
    while (log_bytes(rig.log) < 17 * RIG_SEGMENT_BYTES) {
        append(1);
        run_after(SECOND);
        had_one |= file_bytes(CHECKPOINT_FILE) > 0;
    }
    CHECK(had_one && file_bytes(CHECKPOINT_FILE) == 0 && !log_stats(rig.log).full);
    rig_end(&rig);
}

static void a_start_skips_the_old_segments_and_knows_their_padding(void) {
    begin();
    append(40 * RIG_SEGMENT_BYTES);
    force();
    uint64_t skipped = log_skipped(rig.log);
    rig_close(&rig);
    crash_io_restart(rig.disk, true);
    const struct log_config config = {.io = &crash_io_table, .io_ctx = rig.disk};
    struct engine *e = engine_new(3);
    uint64_t before = crash_io_counts(rig.disk).bytes_read;
    checkpoint_check(e, &config);
    CHECK(checkpoint_use(e).begin > 0);
    CHECK(crash_io_counts(rig.disk).bytes_read - before < 5 * RIG_SEGMENT_BYTES);
    engine_free(e);
    rig_open(&rig);
    CHECK(skipped > 0 && log_skipped(rig.log) == skipped);
    rig_end(&rig);
}

/* As after a cluster's repair: the same log up to a point, then other records of the same sizes. */
static void a_rewritten_tail_invalidates_it(void) {
    begin();
    append(RIG_SEGMENT_BYTES);
    struct rig other = {.disk = crash_io_copy(rig.disk), .now = RIG_START};
    rig_open(&other);
    rig_enqueue(&rig, &(struct rig_death){.queue = "q", .priority = 1}, 1);
    rig_enqueue(&other, &(struct rig_death){.queue = "q", .priority = 2}, 1);
    rig_commit(&rig);
    force();
    CHECK_EQ(log_end(rig.log), log_end(other.log));
    int64_t bytes;
    const uint8_t *file = crash_io_bytes(rig.disk, CHECKPOINT_FILE, &bytes);
    crash_io_poke(other.disk, CHECKPOINT_FILE, 0, file, (size_t)bytes);
    rig_restart(&other);
    CHECK(checkpoint_use(other.engine).begin == 0 && checkpoint_use(other.engine).problem);
    CHECK(crash_io_bytes(other.disk, CHECKPOINT_FILE, &bytes) == NULL);
    rig_end(&other);
    rig_end(&rig);
}

/* Its checksums hold, but it has a message twice, so recovery fails after it has changed the state. */
static void a_failed_load_starts_again_with_an_empty_state(void) {
    begin();
    append(1);
    struct checkpoint_writer w;
    struct checkpoint_pass pass;
    struct buf out;
    buf_init(&out, SIZE_MAX);
    CHECK(checkpoint_writer_init(&w, rig.log));
    checkpoint_writer_start(&w, rig.log, &out);
    for (int i = 0; i < 2; i++) {
        checkpoint_pass_init(&pass, &rig.engine->st, log_end(rig.log));
        CHECK(checkpoint_pass_step(&pass, log_end(rig.log), TURNS_MAX, &out));
        checkpoint_pass_release(&pass);
    }
    CHECK(checkpoint_writer_append(&w, buf_span(&out)) == 0);
    CHECK(checkpoint_writer_publish(&w, log_end(rig.log), rig.engine->st.engine_position) == 0);
    checkpoint_writer_abandon(&w);
    buf_release(&out);
    rig_restart(&rig);
    CHECK(checkpoint_use(rig.engine).begin == 0 && checkpoint_use(rig.engine).problem);
    CHECK_EQ(engine_stats(rig.engine).messages, MESSAGES);
    rig_end(&rig);
}

static void tokens_are_saved(void) {
    begin();
    const struct token token = {.id = 7, .roles = ROLES_ALL, .name = span_str("ci")};
    CHECK(engine_token_create(rig.engine, rig.now, &token, &(struct act){0}) == OK);
    CHECK(engine_session_end(rig.engine, rig.now, 8, rig.now + SECOND) == OK);
    rig_commit(&rig);
    force();
    rig_restart(&rig);
    CHECK(checkpoint_use(rig.engine).begin > 0);
    CHECK(rig.engine->st.tokens.count == 1 && rig.engine->st.ended_sessions.count == 1);
    rig_end(&rig);
}

int main(void) {
    RUN(a_small_log_has_none);
    RUN(checkpoints_add_at_most_two_percent_and_a_pause_brings_a_fresh_one);
    RUN(a_new_log_of_small_messages_gets_one_in_the_first_pause);
    RUN(a_log_that_turns_over_quickly_has_none);
    RUN(it_is_published_only_when_the_log_is_durable);
    RUN(a_record_does_not_grow_past_a_block);
    RUN(a_failed_file_call_keeps_the_previous_checkpoint);
    RUN(it_is_given_up_before_the_disk_is_full);
    RUN(a_start_skips_the_old_segments_and_knows_their_padding);
    RUN(a_rewritten_tail_invalidates_it);
    RUN(a_failed_load_starts_again_with_an_empty_state);
    RUN(tokens_are_saved);
    return check_done();
}
