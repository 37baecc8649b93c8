/* Compaction finds the live records in memory, and reads nothing else. */
#include "damage_rig.h"
#include "engine/key_locks.h"
#include "engine/store/append.h"
#include "engine/store/read.h"

static struct rig rig;

static void reads_only_the_dead_letters(void) {
    static char payload[16 * 1024];
    memset(payload, 'x', sizeof payload - 1);
    const struct rig_death message = {.queue = "q", .payload = payload, .permanent = true};
    damage_begin(&rig, 1);
    engine_keep_succeeded(rig.engine, 0);
    for (int i = 0; i < 500; i++) {
        uint64_t id;
        rig_enqueue(&rig, &message, 1);
        rig_claim(&rig, &message, 1, &id);
        rig_settle(&rig, &message, i % 100 == 0 ? SETTLE_FAIL : SETTLE_SUCCEED, &id, 1);
        rig_commit(&rig);
    }
    const uint64_t written = log_bytes(rig.log), read_before = crash_io_counts(rig.disk).bytes_read;
    while (engine_clean(rig.engine))
        rig_commit(&rig);
    CHECK(log_bytes(rig.log) <= 2 * SEGMENT);
    CHECK(crash_io_counts(rig.disk).bytes_read - read_before < written / 50);
    struct queue_view q;
    CHECK(engine_queue(rig.engine, s("q"), &q) == OK && q.count[STATE_DEAD] == 5);
    rig_restart(&rig);
    rig_end(&rig);
}

static void add_key_states(int count) {
    static int serial;
    for (int i = 0; i < count; i++) {
        char key[16];
        snprintf(key, sizeof key, "%d", serial++);
        const struct span state = s(key);
        CHECK(engine_key_state_put(rig.engine, rig.now, s("q"), s(key), &state) == OK);
    }
}

/* Compacts until the power fails within a write, a sync or the removal of a segment. */
static void lose_power_while_compacting(unsigned calls) {
    const uint64_t sum = engine_checksum(rig.engine);
    crash_io_die_in(rig.disk, calls);
    while (!crash_io_is_dead(rig.disk) && engine_clean(rig.engine))
        while (log_batch_take(rig.log) && log_batch_write(rig.log) == OK)
            log_batch_done(rig.log);
    CHECK(crash_io_is_dead(rig.disk));
    rig_close(&rig);
    crash_io_restart(rig.disk, true);
    enum err err = damage_open(&rig, &(struct log_findings){0});
    assert(err == OK);
    CHECK(engine_checksum(rig.engine) == sum);
}

/* With this many objects, a sweep takes several steps, and its list ends within a segment. */
static void a_large_state_survives_traffic_and_power_losses(void) {
    const struct rig_death message = {.queue = "q", .payload = "x"};
    damage_begin(&rig, 1);
    for (int i = 0; i < 20; i++) {
        rig_enqueue(&rig, &message, 500);
        add_key_states(100);
        rig_commit(&rig);
    }
    const uint64_t last_segment = log_end(rig.log) / SEGMENT;
    while (log_end(rig.log) / SEGMENT < 5 * last_segment) {
        rig_enqueue(&rig, &(struct rig_death){.queue = "garbage"}, 500);
        CHECK(engine_queue_delete(rig.engine, rig.now, s("garbage"), true, &(struct act){0}) == OK);
        settle_down(&rig);
    }
    for (unsigned step = 1; step < 1000 && log_oldest(rig.log) <= last_segment; step++) {
        rig_enqueue(&rig, &message, 3);
        add_key_states(11);
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
        if (step % 16 == 0)
            lose_power_while_compacting(1 + step / 16 % 5);
    }
    CHECK(log_oldest(rig.log) > last_segment);
    rig_restart(&rig);
    rig_end(&rig);
}

static void waits_for_the_repair_of_a_history_in_a_later_segment(void) {
    const struct rig_death message = {.queue = "q", .error = "kept", .permanent = true};
    uint64_t id;
    damage_begin(&rig, 1);
    engine_set_repair_grace(rig.engine, 1000);
    rig_enqueue(&rig, &message, 1);
    log_roll(rig.log);
    rig_claim(&rig, &message, 1, &id);
    rig_settle(&rig, &message, SETTLE_FAIL, &id, 1);
    rig_commit(&rig);
    const uint64_t position = slot_position(slot_of(&rig, id));
    const uint64_t event = slot_extra(&rig.engine->st, slot_of(&rig, id))->history;
    flip(&rig, event + RECORD_HEADER_BYTES, 0);
    for (int i = 0; i < 40; i++)
        churn(&rig);
    CHECK(slot_position(slot_of(&rig, id)) == position);
    flip(&rig, event + RECORD_HEADER_BYTES, 0);
    log_damage_forget(rig.log, event, 1);
    CHECK(compact_past(&rig, event));
    struct record_event e = {.previous = slot_extra(&rig.engine->st, slot_of(&rig, id))->history};
    while (e.previous != 0 && !span_equal_str(e.error, "kept"))
        CHECK(read_event(rig.engine, e.previous, &rig.engine->story, &e, &(size_t){0}));
    CHECK(span_equal_str(e.error, "kept"));
    rig_end(&rig);
}

enum { LETTERS = 300 };

/* Letters that compaction has copied once, and that are no longer in the log's memory. Returns the id of one in the middle. */
static uint64_t begin_with_copied_letters(void) {
    uint64_t ids[LETTERS];
    damage_begin(&rig, 1);
    rig_die(&rig,
            &(struct rig_death){
                .queue = "q", .payload = "letter", .error = "its error", .permanent = true},
            LETTERS, ids);
    CHECK(compact_past(&rig, log_end(rig.log)));
    rig_restart(&rig);
    return ids[LETTERS / 2];
}

static uint64_t last_letter_position(uint64_t middle) {
    return slot_position(slot_of(&rig, middle + LETTERS / 2 - 1));
}

static bool has_its_error(uint64_t id) {
    struct record_event e;
    const uint64_t position = slot_extra(&rig.engine->st, slot_of(&rig, id))->error;
    return read_event(rig.engine, position, &rig.engine->story, &e, &(size_t){0}) &&
           span_equal_str(e.error, "its error") &&
           read_event(rig.engine, e.previous, &rig.engine->story, &e, &(size_t){0}) &&
           e.event == EVENT_CLAIMED && e.previous == 0;
}

static void unchanged_letters_are_not_reinserted(void) {
    const uint64_t id = begin_with_copied_letters(), insertions = rig.engine->st.letter_arrivals;
    for (int pass = 0; pass < 3; pass++)
        CHECK(compact_past(&rig, last_letter_position(id)) && has_its_error(id));
    CHECK(rig.engine->st.letter_arrivals == insertions);
    rig_restart(&rig);
    CHECK(has_its_error(id));
    rig_end(&rig);
}

static void letters_with_a_due_time_are_copied_in_blocks(void) {
    uint64_t ids[LETTERS];
    struct policy policy = policy_default();
    policy.target_reasons = UINT32_MAX;
    const struct policy_texts work = {.target = s("dlq")},
                              dlq = {.extensions = s("{\"objectives\":{\"finish_seconds\":60}}")};
    damage_begin(&rig, 1);
    CHECK(engine_queue_put(rig.engine, rig.now, s("dlq"), &policy, &dlq, &(struct act){0},
                           &(bool){false}) == OK);
    CHECK(engine_queue_put(rig.engine, rig.now, s("q"), &policy, &work, &(struct act){0},
                           &(bool){false}) == OK);
    rig_die(&rig, &(struct rig_death){.queue = "q", .payload = "letter", .permanent = true},
            LETTERS, ids);
    CHECK(compact_past(&rig, log_end(rig.log)));
    rig_restart(&rig);
    const uint64_t id = ids[LETTERS / 2], reads = crash_io_counts(rig.disk).reads;
    CHECK(compact_past(&rig, last_letter_position(id)));
    CHECK(crash_io_counts(rig.disk).reads - reads < LETTERS);
    rig_restart(&rig);
    struct record_message m;
    read_message(rig.engine, slot_of(&rig, id), &rig.engine->message, &m);
    CHECK(m.due_at != 0);
    rig_end(&rig);
}

/* Such a change leaves the record and the history adjacent. */
static void a_letter_that_changed_without_an_event_keeps_the_change(void) {
    const uint64_t id = begin_with_copied_letters();
    struct record_state r = {.id = id,
                             .queue = queue_at(&rig.engine->st, slot_of(&rig, id)->queue)->number,
                             .image = slot_image(&rig.engine->st, slot_of(&rig, id))};
    r.image.priority = 7;
    emit_state(rig.engine, &r);
    CHECK(compact_past(&rig, log_end(rig.log)));
    rig_restart(&rig);
    CHECK(slot_of(&rig, id)->priority == 7 && has_its_error(id));
    rig_end(&rig);
}

static void damage_among_unchanged_letters_gets_no_new_checksum(void) {
    const uint64_t id = begin_with_copied_letters();
    const struct slot *slot = slot_of(&rig, id);
    flip(&rig, slot_position(slot) + slot_record_bytes(slot) - LOG_RECORD_ALIGN, 0);
    CHECK(compact_past(&rig, last_letter_position(id)));
    struct record_message m;
    read_message(rig.engine, slot_of(&rig, id), &rig.engine->message, &m);
    CHECK(m.damaged_at != 0);
    read_message(rig.engine, slot_of(&rig, id + 1), &rig.engine->message, &m);
    CHECK(m.damaged_at == 0 && span_equal_str(m.payload, "letter"));
    rig_end(&rig);
}

int main(void) {
    RUN(unchanged_letters_are_not_reinserted);
    RUN(letters_with_a_due_time_are_copied_in_blocks);
    RUN(a_letter_that_changed_without_an_event_keeps_the_change);
    RUN(damage_among_unchanged_letters_gets_no_new_checksum);
    RUN(reads_only_the_dead_letters);
    RUN(a_large_state_survives_traffic_and_power_losses);
    RUN(waits_for_the_repair_of_a_history_in_a_later_segment);
    return check_done();
}
