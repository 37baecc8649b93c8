/* Kept copies of sent letters: their retention, their recall and their export. */
#define RIG_CHECKPOINTS 20
#include "source_rig.h"

#include "engine/kept_copies.h"
#include "engine/memory.h"
#include "engine/redrive/sources/kept.h"
#include "engine/sources.h"
#include "engine/store/context.h"
#include "engine/store/read.h"
#include "engine/store/story.h"

#define NAME span_str("orders")
#define DAY_MS INT64_C(86400000)
enum { OBSERVE_MS = 1000 };

static const struct act act = {.actor = {(const uint8_t *)"admin", 5}};
static struct rig rig;
static char text[100000];

static void begin(void) {
    rig_begin(&rig);
    const struct source_put put = {.name = NAME, .definition = span_str("{\"allow\":[\"*\"]}")};
    CHECK(engine_source_put(rig.engine, rig.now, &put, &act) == OK);
}

static void end(void) {
    rig_restart(&rig);
    rig_end(&rig);
}

static void pass(int64_t ms) {
    rig.now += ms;
    engine_source_set_coverage(rig.engine, NAME, COVERAGE_CURRENT);
    while (engine_tick(rig.engine, rig.now) <= rig.now)
        rig_commit(&rig);
    rig_commit(&rig);
}

static struct queue_view queue(void) {
    struct queue_view q = {0};
    CHECK(engine_queue_brief(rig.engine, NAME, &q) == OK);
    return q;
}

static void configure(struct policy policy, const char *extensions) {
    bool is_new;
    const struct policy_texts texts = {.extensions = span_str(extensions)};
    CHECK(engine_queue_put(rig.engine, rig.now, NAME, &policy, &texts, &act, &is_new) == OK);
}

static struct policy policy(void) {
    return queue_by_name(&rig.engine->st, NAME)->effective.base;
}

static struct message_view view(uint64_t id) {
    struct message_view m = {0};
    CHECK(engine_letter(rig.engine, id, &m) == OK);
    return m;
}

/* Collects distinct letters of one cause. */
static void collect(unsigned count) {
    struct buf provenance = {.max = SIZE_MAX};
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    origin.topic = NAME;
    source_origin_pack(&origin, &provenance);
    for (unsigned i = 0; i < count; i++) {
        const uint64_t payload = rig.engine->st.next_id;
        const struct source_item item = {.payload = span_of(&payload, sizeof payload),
                                         .provenance = buf_span(&provenance),
                                         .error_class = span_str("Timeout"),
                                         .error = span_str("no answer"),
                                         .reason = REASON_REJECTED,
                                         .attempts = 3};
        struct source_intake intake = {.items = &item, .count = 1};
        CHECK(engine_source_store(rig.engine, rig.now, NAME, &intake) == OK);
        rig_commit(&rig);
    }
    buf_release(&provenance);
}

/* Returns the number of the job. */
static uint32_t redrive(uint64_t first, uint64_t last) {
    uint32_t number = 0;
    const struct job_new job = {.kind = JOB_REDRIVE, .queue = NAME, .act = act};
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    pass(1);
    CHECK_EQ(rig_send_all(&rig, NAME, OBSERVE_MS), last - first + 1);
    return number;
}

static void keep(unsigned count) {
    begin();
    collect(count);
    redrive(1, count);
    pass(OBSERVE_MS);
    CHECK_EQ(queue().not_returned, count);
}

static uint64_t recall(struct recall r) {
    while (!r.is_done) {
        CHECK(engine_recall_some(rig.engine, rig.now, NAME, &act, &r) == OK);
        rig_commit(&rig);
    }
    return r.recalled;
}

static void check_dead(const struct message_view m) {
    CHECK(m.state == STATE_DEAD && !m.is_outbound && m.kept_until == 0);
    CHECK(m.reason == REASON_REJECTED && span_equal_str(m.error, "no answer"));
    CHECK(m.redrive_count == 1 && m.died_at == RIG_START);
}

static void a_copy_outlives_the_limits_on_succeeded_messages(void) {
    keep(3);
    const int64_t until = rig.now + 7 * DAY_MS;
    struct policy p = policy();
    p.keep_succeeded_max = 0;
    p.keep_succeeded_ms = 0;
    configure(p, NULL);
    engine_keep_succeeded(rig.engine, 0);
    engine_limit_memory(rig.engine, engine_memory(rig.engine).used_bytes * 100 / 92);
    CHECK(!engine_evict(rig.engine));
    engine_limit_memory(rig.engine, 0);
    const uint64_t position = slot_position(slot_at(&rig.engine->st, 1));
    memset(text, 'x', sizeof text - 1);
    const struct rig_death work = {.queue = "other", .payload = text};
    while (slot_position(slot_at(&rig.engine->st, 1)) == position) {
        uint64_t id;
        rig_enqueue(&rig, &work, 1);
        rig_claim(&rig, &work, 1, &id);
        rig_settle(&rig, &work, SETTLE_SUCCEED, &id, 1);
        (void)engine_clean(rig.engine);
    }
    rig_restart(&rig);
    pass(7 * DAY_MS - 1);
    CHECK(queue().not_returned == 3 && view(1).kept_until == until && view(1).payload.n == 8);
    CHECK_EQ(recall((struct recall){.ids = &(uint64_t){1}, .id_count = 1}), 1);
    check_dead(view(1));
    pass(1);
    CHECK(queue().not_returned == 0 && queue().count[STATE_DEAD] == 1);
    end();
}

static void a_changed_policy_applies_to_existing_copies(void) {
    keep(2);
    configure(policy(), "{\"keep_sent_seconds\":864000}");
    pass(8 * DAY_MS);
    rig_restart(&rig);
    pass(DAY_MS);
    CHECK_EQ(queue().not_returned, 2);
    configure(policy(), "{\"keep_sent_seconds\":60}");
    pass(0);
    CHECK_EQ(queue().not_returned, 0);
    end();
}

static void full_memory_evicts_copies_and_counts_them(void) {
    keep(4);
    engine_limit_memory(rig.engine, engine_memory(rig.engine).used_bytes);
    CHECK(!engine_evict(rig.engine) && !engine_memory_is_full(rig.engine));
    CHECK_EQ(engine_space_losses(rig.engine).kept_copies_evicted, 4);
    end();
}

/* Returns false when the disk refuses it even after compaction. */
static bool add_filler(const struct rig_death *filler) {
    for (int i = 0; i < 100 && !log_has_room(rig.log, LOG_USE_ACCEPT, 2 * sizeof text); i++) {
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
        while (log_between_batches(rig.log))
            continue;
    }
    if (!log_has_room(rig.log, LOG_USE_ACCEPT, 2 * sizeof text))
        return false;
    rig_enqueue(&rig, filler, 1);
    rig_commit(&rig);
    return true;
}

static void a_full_disk_evicts_copies_after_succeeded_messages(void) {
    keep(3000);
    log_limit(rig.log, 8 * RIG_SEGMENT_BYTES);
    engine_keep_succeeded(rig.engine, 90);
    memset(text, 'x', sizeof text - 1);
    const struct rig_death filler = {.queue = "other", .payload = text};
    for (int i = 0; i < 300; i++) {
        uint64_t id;
        CHECK(add_filler(&filler));
        rig_claim(&rig, &filler, 1, &id);
        rig_settle(&rig, &filler, SETTLE_SUCCEED, &id, 1);
    }
    CHECK_EQ(queue().not_returned, 3000);
    while (add_filler(&filler))
        continue;
    CHECK(queue().not_returned < 3000);
    CHECK_EQ(engine_space_losses(rig.engine).kept_copies_evicted, 3000 - queue().not_returned);
    end();
}

static void a_recall_selects_by_job_or_id_without_a_source(void) {
    keep(600);
    collect(2);
    const uint32_t job = redrive(601, 602);
    pass(OBSERVE_MS);
    collect(1);
    const uint64_t cause = view(603).group_key;
    CHECK(engine_source_remove(rig.engine, rig.now, NAME, &act) == OK);
    const uint64_t entries = rig.engine->st.audit.count;
    CHECK_EQ(recall((struct recall){.is_dry_run = true}), 602);
    CHECK_EQ(recall((struct recall){.job = job}), 2);
    CHECK_EQ(rig.engine->st.audit.count, entries + 1);
    CHECK_EQ(recall((struct recall){.ids = (uint64_t[]){9999, 601, 7, 603}, .id_count = 4}), 1);
    CHECK_EQ(recall((struct recall){0}), 599);
    rig_restart(&rig);
    CHECK(queue().count[STATE_DEAD] == 603 && queue().not_returned == 0);
    check_dead(view(600));
    CHECK_EQ(view(600).group_key, cause);
    end();
}

static void a_recalled_letter_is_not_removed_by_retention_at_once(void) {
    keep(1);
    struct policy p = policy();
    p.keep_dead_ms = DAY_MS;
    configure(p, NULL);
    pass(2 * DAY_MS);
    CHECK_EQ(recall((struct recall){0}), 1);
    pass(DAY_MS - 1);
    CHECK_EQ(queue().count[STATE_DEAD], 1);
    end();
}

static void an_edited_copy_takes_the_cause_of_its_parent(void) {
    begin();
    collect(1);
    uint64_t id;
    const struct edit edit = {.has_payload = true, .payload = span_str("edited")};
    CHECK(engine_edit(rig.engine, rig.now, NAME, 1, &edit, &act, &id) == OK);
    CHECK_EQ(rig_send_all(&rig, NAME, OBSERVE_MS), 1);
    pass(OBSERVE_MS);
    const struct slot *s = slot_at(&rig.engine->st, slot_find(&rig.engine->st, id));
    CHECK(kept_recall(rig.engine, s, rig.now, &act) == OK);
    rig_restart(&rig);
    check_dead(view(id));
    CHECK(view(id).group_key == view(1).group_key && span_equal_str(view(id).payload, "edited"));
    end();
}

static void a_copy_of_an_earlier_release_finds_its_cause_in_its_history(void) {
    keep(1);
    const struct slot *s = slot_at(&rig.engine->st, 1);
    struct record_message m;
    struct carry carry;
    read_message(rig.engine, s, &rig.engine->message, &m);
    m.how = MESSAGE_CARRIED;
    m.image = slot_image(&rig.engine->st, s);
    m.image.reason = REASON_NONE;
    carry_plan(rig.engine, s, &m, &carry);
    carry.error = 0;
    log_frame_begin(rig.log, carry.bytes);
    carry_append(rig.engine, &m, &carry);
    log_frame_end(rig.log);
    carry_release(&carry);
    CHECK(!view(1).has_error);
    CHECK_EQ(recall((struct recall){0}), 1);
    check_dead(view(1));
    CHECK_EQ(rig.engine->st.live_groups, 1);
    end();
}

static void the_walk_finds_observed_and_kept_letters(void) {
    keep(2);
    collect(2);
    redrive(3, 4);
    collect(1);
    rig_replay(&rig, "orders", 5); /* the broker has not confirmed it */
    uint64_t ids[6] = {0};
    size_t count = 0;
    for (struct sent_walk w = {0}; !w.is_done;)
        count += engine_sent_some(rig.engine, NAME, &w, ids + count, 3);
    CHECK(count == 4 && rig_is_same(ids, (uint64_t[]){1, 2, 3, 4}, 4));
    struct message_view m = view(2);
    CHECK(engine_sent_view_as_dead(rig.engine, &m));
    check_dead(m);
    m = view(5);
    CHECK(!engine_sent_view_as_dead(rig.engine, &m));
    end();
}

int main(void) {
    RUN(a_copy_outlives_the_limits_on_succeeded_messages);
    RUN(a_changed_policy_applies_to_existing_copies);
    RUN(full_memory_evicts_copies_and_counts_them);
    RUN(a_full_disk_evicts_copies_after_succeeded_messages);
    RUN(a_recall_selects_by_job_or_id_without_a_source);
    RUN(a_recalled_letter_is_not_removed_by_retention_at_once);
    RUN(an_edited_copy_takes_the_cause_of_its_parent);
    RUN(a_copy_of_an_earlier_release_finds_its_cause_in_its_history);
    RUN(the_walk_finds_observed_and_kept_letters);
    return check_done();
}
