/* Damage in one place at a time. test_damage_sim.c combines it with everything else. */
#include "damage_rig.h"

#include "base/logging.h"
#include "engine/key_locks.h"
#include "engine/letter_leases.h"
#include "engine/lookup.h"
#include "engine/seek.h"

#define FLUSHING_BATCHES 20 /* more than the log keeps in memory */

static struct rig rig;

static uint64_t put(const char *queue, size_t bytes) {
    static uint8_t payload[100000];
    const struct message_new m = {.payload = span_of(memset(payload, 'p', bytes), bytes),
                                  .ttl_ms = -1};
    struct enqueued result;
    CHECK(engine_enqueue(rig.engine, rig.now, s(queue), &m, 1, &result) == OK);
    rig_commit(&rig);
    return result.id;
}

/* From now on, what was written is read from the disk. */
static void flush(void) {
    for (int i = 0; i < FLUSHING_BATCHES; i++) {
        log_force_mark(rig.log);
        rig_commit(&rig);
    }
    log_damage_forget(rig.log, 0, 0);
}

static uint64_t last_byte_of(uint64_t id) {
    const struct log_record r = record_view(disk_at(&rig, slot_position(slot_of(&rig, id))), 0);
    return slot_position(slot_of(&rig, id)) + RECORD_HEADER_BYTES + r.meta.n + r.data.n - 1;
}

/* 0 if there is none. */
static uint64_t claim_one(const char *queue) {
    uint64_t id = 0;
    const struct claim claim = {.count = 1, .bytes_max = SIZE_MAX, .worker = s("worker")};
    CHECK(engine_claim(rig.engine, rig.now, s(queue), &claim, &id, &(size_t){0}) == OK);
    return id;
}

static enum err replay(uint64_t id) {
    return engine_replay(rig.engine, rig.now, s("q"), id, true, false, &(struct act){0});
}

static void every_byte_of_a_record_costs_at_most_its_message(void) {
    size_t bytes = 1;
    for (size_t at = 0; at < bytes; at += 3) {
        damage_begin(&rig, 1);
        const uint64_t id = put("q", 24), next = put("q", 24);
        const uint64_t position = slot_position(slot_of(&rig, id));
        bytes = slot_record_bytes(slot_of(&rig, id));
        flush();
        flip(&rig, position + at, at % 8);
        bool is_unused = (at > 8 && at < 16) || position + at > last_byte_of(id);
        CHECK_EQ(claim_one("q"), is_unused ? id : next);
        CHECK(is_set_aside(&rig, id) == !is_unused);
        rig_end(&rig);
    }
}

static void a_start_tells_damage_from_a_torn_tail(void) {
    for (int is_marked = 0; is_marked < 2; is_marked++) {
        damage_begin(&rig, 1);
        const uint64_t id = put("q", 500);
        flip(&rig, last_byte_of(id), 0);
        if (is_marked) {
            damage_stop(&rig);
        } else {
            rig_close(&rig);
            crash_io_restart(rig.disk, false);
        }
        struct log_findings found;
        CHECK(damage_open(&rig, &found) == OK);
        settle_down(&rig);
        CHECK_EQ(found.damaged.count, is_marked);
        CHECK((found.torn_bytes == 0) == is_marked);
        CHECK(is_marked ? is_set_aside(&rig, id) : slot_of(&rig, id) == NULL);
        rig_end(&rig);
    }
}

static void a_start_tolerates_a_bad_sector_only_in_data(void) {
    damage_begin(&rig, 1);
    const uint64_t id = put("q", 5000), next = put("q", 10);
    const uint64_t position = slot_position(slot_of(&rig, id));
    damage_stop(&rig);
    lose_sector(position);
    CHECK(damage_open(&rig, &(struct log_findings){0}) == ERR_IO);
    bad_sector_count = 0;
    lose_sector(position + 2500);
    CHECK(damage_open(&rig, &(struct log_findings){0}) == OK);
    CHECK_EQ(claim_one("q"), next);
    CHECK(is_set_aside(&rig, id));
    rig_end(&rig);
}

/* It knows where its log ends, so it needs no later frame as evidence. */
static void a_node_of_a_cluster_starts_with_damage_in_its_last_frame(void) {
    damage_begin(&rig, 1);
    flip(&rig, last_byte_of(put("q", 500)), 0);
    struct log_config config = tolerant_config(rig.disk);
    config.end = log_end(rig.log);
    struct log_findings found;
    CHECK(log_check(&config, NULL, &found, &(struct log_trouble){0}) == OK);
    CHECK(found.damaged.count == 1 && found.end == config.end);
    rig_end(&rig);
}

static void damaged_metadata_is_compacted_away_without_other_writes(void) {
    damage_begin(&rig, 1);
    const uint64_t id = put("q", 100), next = put("q", 100);
    flush();
    flip(&rig, slot_position(slot_of(&rig, id)) + RECORD_HEADER_BYTES, 0);
    CHECK_EQ(claim_one("q"), next);
    for (int i = 0; i < 100 && log_has_structural_damage(rig.log); i++) {
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
    }
    damage_stop(&rig);
    CHECK(damage_open(&rig, &(struct log_findings){0}) == OK);
    CHECK(is_set_aside(&rig, id) && slot_of(&rig, next)->state == STATE_PROCESSING);
    rig_end(&rig);
}

static void note_position(void *ctx, const struct damaged_message *m) {
    *(uint64_t *)ctx = m->position;
}

static void a_repair_in_place_within_the_grace_period_is_enough(void) {
    damage_begin(&rig, 1);
    engine_set_repair_grace(rig.engine, 1000);
    const uint64_t id = put("q", 100000), byte = last_byte_of(id);
    uint64_t listed = 0;
    flush();
    flip(&rig, byte, 0);
    for (int i = 0; i < 40; i++)
        churn(&rig);
    CHECK(log_oldest(rig.log) == byte / SEGMENT && is_set_aside(&rig, id));
    CHECK(replay(id) == ERR_NO_HOME);
    engine_damaged_messages(rig.engine, note_position, &listed);
    CHECK_EQ(listed, slot_position(slot_of(&rig, id)));
    flip(&rig, byte, 0);
    log_damage_forget(rig.log, listed, 1);
    CHECK(compact_past(&rig, byte));
    CHECK(replay(id) == OK);
    settle_down(&rig);
    CHECK_EQ(claim_one("q"), id);

    const uint64_t other = put("q", 100), late = last_byte_of(other);
    flush();
    flip(&rig, late, 0);
    CHECK_EQ(claim_one("q"), 0);
    settle_down(&rig);
    rig.now += 1000;
    CHECK(compact_past(&rig, late));
    rig_end(&rig);
}

static void a_damaged_history_sets_aside_once(void) {
    damage_begin(&rig, 1);
    uint64_t id;
    rig_die(&rig, &(struct rig_death){.queue = "q", .error = "it failed", .payload = "p"}, 1, &id);
    const uint64_t event = slot_extra(&rig.engine->st, slot_of(&rig, id))->history;
    flush();
    flip(&rig, event + RECORD_HEADER_BYTES, 0);
    log_damage_report(rig.log, (struct log_damage){event, 1, false}, "as a scrub would");
    settle_down(&rig);
    CHECK(is_set_aside(&rig, id));
    CHECK(replay(id) == OK);
    CHECK(compact_past(&rig, event));
    CHECK_EQ(claim_one("q"), id);
    rig_end(&rig);
}

static void dead_letter_consumers_and_browsers_skip_it(void) {
    damage_begin(&rig, 1);
    uint64_t ids[2], got[2];
    size_t n = 0;
    rig_die(&rig, &(struct rig_death){.queue = "q", .payload = "payload"}, 2, ids);
    flush();
    flip(&rig, last_byte_of(ids[0]), 0);
    CHECK(engine_peek(rig.engine, s("q"), &(struct peek){.count = 2, .is_letters = true}, got, &n));
    CHECK(n == 1 && got[0] == ids[1]);
    const struct claim claim = {.count = 2, .bytes_max = SIZE_MAX};
    CHECK(engine_claim_letters(rig.engine, rig.now, s("q"), &claim, got, &n) == OK);
    CHECK(n == 1 && got[0] == ids[1]);
    settle_down(&rig);
    CHECK(is_set_aside(&rig, ids[0]));
    rig_end(&rig);
}

static void a_seek_does_not_turn_lost_content_into_empty_content(void) {
    damage_begin(&rig, 1);
    uint64_t id = put("q", 100);
    CHECK_EQ(claim_one("q"), id);
    rig_settle(&rig, &(struct rig_death){.queue = "q"}, SETTLE_SUCCEED, &id, 1);
    flush();
    flip(&rig, last_byte_of(id), 0);
    struct seek *seek;
    struct seek_progress progress = {0};
    CHECK(engine_seek_begin(rig.engine, rig.now, &(struct seek_request){.queue = s("q")}, &seek) ==
          OK);
    while (!progress.is_done)
        CHECK(engine_seek_step(seek, rig.now, &progress) == OK);
    engine_seek_free(seek);
    CHECK_EQ(progress.restored, 1);
    CHECK_EQ(claim_one("q"), 0);
    CHECK_EQ(engine_damaged_count(rig.engine), 1);
    rig_end(&rig);
}

static void count_lost_entries(void *ctx, const struct audit_entry *entry) {
    *(int *)ctx += span_equal_str(entry->result, "this entry was damaged");
}

static void audit_entries_and_key_states_are_lost_singly(void) {
    damage_begin(&rig, 1);
    const struct policy policy = policy_default();
    const struct span state = s("a state of some length");
    CHECK(engine_queue_put(rig.engine, rig.now, s("q"), &policy, &(struct policy_texts){0},
                           &(struct act){.actor = s("ann")}, &(bool){false}) == OK);
    CHECK(engine_key_state_put(rig.engine, rig.now, s("q"), s("kept"), &state) == OK);
    CHECK(engine_key_state_put(rig.engine, rig.now, s("q"), s("lost"), &state) == OK);
    const uint64_t in_state = log_end(rig.log) - 12;
    flush();
    flip(&rig, in_state, 0);
    flip(&rig, audit_at(&rig.engine->st, 1)->position, 0);
    for (int is_compacted = 0; is_compacted < 2; is_compacted++) {
        struct span read;
        int lost = 0;
        CHECK(!engine_key_state(rig.engine, s("q"), s("lost"), &read));
        CHECK(engine_key_state(rig.engine, s("q"), s("kept"), &read) && span_equal(read, state));
        engine_audit(rig.engine, &(struct audit_query){.limit = 10}, count_lost_entries, &lost,
                     &(uint64_t){0});
        CHECK_EQ(lost, 1);
        CHECK(compact_past(&rig, in_state));
        damage_stop(&rig);
        CHECK(damage_open(&rig, &(struct log_findings){0}) == OK);
    }
    rig_end(&rig);
}

static void a_key_state_without_a_readable_key_is_removed(void) {
    damage_begin(&rig, 1);
    const struct span state = s("a state");
    struct span read;
    put("q", 1);
    CHECK(engine_key_state_put(rig.engine, rig.now, s("q"), s("kept"), &state) == OK);
    CHECK(engine_key_state_put(rig.engine, rig.now, s("q"), s("lost"), &state) == OK);
    const struct queue *q = queue_by_name(&rig.engine->st, s("q"));
    const uint64_t position = key_entry_find(q, hash64(s("lost"), q->number))->position;
    flush();
    flip(&rig, position + RECORD_HEADER_BYTES, 0);
    CHECK(compact_past(&rig, position));
    for (int is_restarted = 0; is_restarted < 2; is_restarted++) {
        CHECK_EQ(rig.engine->st.key_states, 1);
        CHECK(engine_key_state(rig.engine, s("q"), s("kept"), &read) && span_equal(read, state));
        damage_stop(&rig);
        CHECK(damage_open(&rig, &(struct log_findings){0}) == OK);
    }
    rig_end(&rig);
}

int main(void) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    log_level_set(LOG_LEVEL_ERROR);
    RUN(every_byte_of_a_record_costs_at_most_its_message);
    RUN(a_start_tells_damage_from_a_torn_tail);
    RUN(a_start_tolerates_a_bad_sector_only_in_data);
    RUN(a_node_of_a_cluster_starts_with_damage_in_its_last_frame);
    RUN(damaged_metadata_is_compacted_away_without_other_writes);
    RUN(a_repair_in_place_within_the_grace_period_is_enough);
    RUN(a_damaged_history_sets_aside_once);
    RUN(dead_letter_consumers_and_browsers_skip_it);
    RUN(a_seek_does_not_turn_lost_content_into_empty_content);
    RUN(audit_entries_and_key_states_are_lost_singly);
    RUN(a_key_state_without_a_readable_key_is_removed);
    return check_done();
}
