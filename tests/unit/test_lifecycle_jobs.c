/* Jobs and messages that changed behind their back. */
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/transition.h"
#include "topology_rig.h"

static const struct act act = {.actor = {(const uint8_t *)"ann", 3}};
static struct rig rig;

static void tick(void) {
    while (engine_tick(rig.engine, rig.now) <= rig.now)
        rig_commit(&rig);
}

static uint32_t start(struct job_new job) {
    uint32_t number = 0;
    job.queue = s("work");
    job.act = act;
    job.stop_if_ppm = STOP_NEVER;
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    return number;
}

static struct job_view job(uint32_t number) {
    struct job_view v = {0};
    CHECK(engine_job(rig.engine, rig.now, number, &v) == OK && job_counts_hold(&v.counts));
    return v;
}

/* -- an impossible cell ------------------------------------------------------------------------ */

/* No operation does this: the letter waits for a route, but remains in its job. */
static void make_unrouted(uint64_t id) {
    const struct slot *m = slot_at(&rig.engine->st, slot_find(&rig.engine->st, id));
    struct record_state r = change_of(rig.engine, m, rig.now, EVENT_NONE);
    r.job_was = JOB_PART_NONE;
    message_transition(rig.engine, &r, ON_NO_ROUTE);
    r.image.next_at = r.image.expires_at = rig.now + 3600000;
    emit_state(rig.engine, &r);
}

static void count_skip_entry(void *ctx, const struct audit_entry *entry) {
    *(unsigned *)ctx +=
        span_equal_str(entry->result, "skipped message 2, which is no longer a dead letter");
}

static void check_skip(struct job_new request, bool restarts) {
    const struct rig_death death = {.queue = "work", .payload = "{}"};
    uint64_t ids[3];
    rig_begin(&rig);
    rig_die(&rig, &death, 3, ids);
    const uint32_t number = start(request);
    make_unrouted(ids[1]);
    if (restarts)
        rig_restart(&rig);
    tick();
    const struct job_counts counts = job(number).counts;
    CHECK_EQ(counts.skipped[SKIP_UNSENDABLE], 1);
    CHECK_EQ(counts.open + counts.discarded, 2);
    const struct message_view skipped = message(&rig, "work", ids[1]);
    CHECK(skipped.state != STATE_DISCARDED && skipped.redrive_count == 0);
    if (counts.open > 0) {
        rig_claim(&rig, &death, 2, ids);
        rig_settle(&rig, &death, SETTLE_SUCCEED, ids, 2);
        tick();
    }
    CHECK_EQ(job(number).state, JOB_DONE);
    unsigned entries = 0;
    engine_audit(rig.engine, &(struct audit_query){.limit = 100}, count_skip_entry, &entries,
                 &(uint64_t){0});
    CHECK_EQ(entries, 1);
    rig_restart(&rig);
    rig_end(&rig);
}

static void every_job_skips_a_letter_in_an_impossible_phase(void) {
    for (int restarts = 0; restarts < 2; restarts++) {
        check_skip((struct job_new){.kind = JOB_REDRIVE}, restarts);
        check_skip((struct job_new){.kind = JOB_DISCARD}, restarts);
        check_skip((struct job_new){.kind = JOB_PURGE}, restarts);
    }
}

/* -- a cancel in several steps; the clock stands still ----------------------------------------- */

enum { BACKLOG = 300 }; /* more than the first step takes */

/* The job reaches the two letters last. */
static void begin_with_letters(uint64_t ret_ids[static 2]) {
    const struct rig_death death = {.queue = "work"};
    uint64_t ids[BACKLOG + 2];
    rig_begin(&rig);
    rig_enqueue(&rig, &death, BACKLOG + 2);
    rig_claim(&rig, &death, BACKLOG + 2, ids);
    rig_settle(&rig, &death, SETTLE_RELEASE, ids, BACKLOG);
    rig_settle(&rig, &death, SETTLE_FAIL, ids + BACKLOG, 2);
    memcpy(ret_ids, ids + BACKLOG, 2 * sizeof *ids);
    rig.now++;
}

static struct job_new plan_cancel(uint64_t expected_count) {
    const struct job_new request = {.kind = JOB_CANCEL, .queue = s("work")};
    struct job_plan *plan;
    struct job_outlook outlook;
    CHECK(engine_job_plan_begin(rig.engine, rig.now, &request, &plan) == OK);
    while (!engine_job_plan_step(rig.engine, rig.now, plan, &outlook))
        continue;
    engine_job_plan_end(plan);
    CHECK_EQ(outlook.job.counts.selected, expected_count);
    return (struct job_new){.kind = JOB_CANCEL,
                            .has_fence = true,
                            .fence = outlook.job.fence,
                            .ages_from = outlook.job.ages_from};
}

static void check_cancel(uint32_t number, uint64_t discarded, uint64_t spared_id) {
    tick();
    CHECK_EQ(job(number).state, JOB_DONE);
    CHECK_EQ(job(number).counts.discarded, discarded);
    CHECK_EQ(message(&rig, "work", spared_id).state, STATE_PENDING);
    rig_end(&rig);
}

static void a_cancel_takes_only_the_letter_resent_before_its_start(void) {
    uint64_t ids[2];
    begin_with_letters(ids);
    rig_replay(&rig, "work", ids[0]);
    const uint32_t number = start((struct job_new){.kind = JOB_CANCEL});
    CHECK(job(number).is_selecting);
    rig_replay(&rig, "work", ids[1]);
    check_cancel(number, BACKLOG + 1, ids[1]);
}

static void a_cancel_takes_only_the_letter_resent_before_its_plan(void) {
    uint64_t ids[2];
    begin_with_letters(ids);
    rig_replay(&rig, "work", ids[0]);
    const struct job_new confirmed = plan_cancel(BACKLOG + 1);
    rig_replay(&rig, "work", ids[1]);
    rig.now += 1000;
    check_cancel(start(confirmed), BACKLOG + 1, ids[1]);
}

static void a_cancel_spares_a_later_resend_after_a_restart(void) {
    uint64_t ids[2];
    begin_with_letters(ids);
    const uint32_t number = start((struct job_new){.kind = JOB_CANCEL});
    rig_replay(&rig, "work", ids[1]);
    rig_restart(&rig);
    check_cancel(number, BACKLOG, ids[1]);
}

static void a_cancel_spares_a_letter_that_moved_in_or_was_restored_after_its_plan(void) {
    const struct rig_death death = {.queue = "source"};
    struct policy p = policy_default();
    p.target_reasons = 1 << REASON_MAX_RETRIES;
    const struct policy_texts texts = {.target = s("work")};
    uint64_t ids[3];
    topology_begin(&rig);
    declare(&rig, "work", NULL);
    CHECK(engine_queue_put(rig.engine, rig.now, s("source"), &p, &texts, &act, &(bool){false}) ==
          OK);
    rig_die(&rig, &death, 2, ids);
    rig_discard(&rig, "work", ids[1]);
    rig_enqueue(&rig, &death, 1);
    const struct job_new confirmed = plan_cancel(1);
    rig_claim(&rig, &death, 1, &ids[2]);
    rig_settle(&rig, &death, SETTLE_FAIL, &ids[2], 1);
    CHECK(engine_undiscard(rig.engine, rig.now, s("work"), ids[1], &act) == OK);
    check_cancel(start(confirmed), 1, ids[2]);
}

int main(void) {
    RUN(every_job_skips_a_letter_in_an_impossible_phase);
    RUN(a_cancel_takes_only_the_letter_resent_before_its_start);
    RUN(a_cancel_takes_only_the_letter_resent_before_its_plan);
    RUN(a_cancel_spares_a_later_resend_after_a_restart);
    RUN(a_cancel_spares_a_letter_that_moved_in_or_was_restored_after_its_plan);
    return check_done();
}
