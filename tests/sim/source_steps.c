/* The operator of the world of sources, the choice of steps, and the end of a run. */
#include "sim/source_world.h"

#include "engine/kept_copies.h"
#include "engine/sources.h"
#include "engine/store/context.h"

#include <inttypes.h>

enum { JOBS_ACTIVE_MAX = 3, HEALING_ROUNDS = 200, HEALING_STEPS = 200 };

static const struct act admin = {.actor = {(const uint8_t *)"sim", 3}};

static bool has_source(const struct world *w) {
    struct source_view v;
    return engine_source(w->engine, SOURCE_NAME, &v);
}

static bool find_any(struct world *w, enum state state, struct message_view *ret) {
    const uint64_t *ids;
    size_t count = source_list(w, (int)state, &ids);
    return count > 0 && engine_letter(w->engine, ids[dice(w, count)], ret) == OK;
}

static bool is_processed(struct world *w, const struct message_view *m) {
    return w->sources->messages[record_of_payload(w, m->payload).tag].is_processed;
}

/* -- the source -------------------------------------------------------------------------------- */

void source_world_add_source(struct world *w) {
    const struct source_put put = {.name = SOURCE_NAME,
                                   .definition = span_str("{\"allow\":[\"a\",\"b\",\"c\"]}")};
    world_note(w, "the source is added");
    (void)source_expect(w, "source put", engine_source_put(w->engine, w->now, &put, &admin));
}

static bool pause_source(struct world *w, bool is_paused) {
    world_note(w, "the source is %s", is_paused ? "paused" : "resumed");
    return source_expect(w, "source pause",
                         engine_source_pause(w->engine, w->now, SOURCE_NAME, is_paused, &admin));
}

static void restore_source(struct world *w) {
    struct source_view v;
    if (!engine_source(w->engine, SOURCE_NAME, &v))
        source_world_add_source(w);
    else if (v.is_paused)
        (void)pause_source(w, false);
}

static void step_disturb_source(struct world *w) {
    uint64_t choice = dice(w, 3), count;
    if (!has_source(w))
        return;
    if (choice == 0) {
        (void)pause_source(w, true);
        return;
    }
    world_note(w, choice == 1 ? "the source is removed" : "unsent letters are withdrawn");
    (void)source_expect(
        w, "removal",
        choice == 1 ? engine_source_remove(w->engine, w->now, SOURCE_NAME, &admin)
                    : engine_source_withdraw(w->engine, w->now, SOURCE_NAME, &admin, &count));
    w->sources->is_closing |= !has_source(w);
}

/* As after a change of the definition: the runner closes without waiting for its rounds. */
static void step_replace_runner(struct world *w) {
    world_note(w, "the runner is replaced");
    runner_abandon(w);
    engine_lanes_forget(w->engine, SOURCE_NAME);
}

/* -- jobs -------------------------------------------------------------------------------------- */

static void start_job(struct world *w, struct job_new job) {
    const struct ledger_job entry = {.start_step = w->report->step,
                                     .sample = job.sample,
                                     .is_return = job.is_return,
                                     .is_overridden = job.without_evidence};
    job.kind = JOB_REDRIVE;
    job.queue = SOURCE_NAME;
    job.act = admin;
    job.without_evidence |= w->control == CONTROL_EVIDENCE_IGNORED;
    uint32_t number;
    if (!source_expect(w, "job start", engine_job_start(w->engine, w->now, &job, &number)))
        return;
    if (number >= LEDGER_JOBS)
        world_fail(w, "too many jobs for the ledger");
    w->sources->jobs[number] = entry;
    world_note(w, "job %u: sample %u, rate %" PRIu64 ", return %d, without evidence %d", number,
               job.sample, job.rate_milli, job.is_return, job.without_evidence);
}

static void step_redrive(struct world *w) {
    const struct engine_state *st = &w->engine->st;
    if (!has_source(w) || st->jobs_active >= JOBS_ACTIVE_MAX ||
        st->next_job + HEALING_ROUNDS >= LEDGER_JOBS)
        return;
    struct job_new job = {.is_return = dice(w, 15) == 0, .stop_if_ppm = STOP_NEVER};
    if (job.is_return && !pause_source(w, true))
        return;
    if (!job.is_return) {
        job.sample = (uint32_t)dice(w, SAMPLE_MAX + 1);
        job.without_evidence = dice(w, 8) == 0;
        job.rate_milli = dice(w, 4) == 0 ? 3000 : 0;
        job.stop_if_ppm = dice(w, 2) ? STOP_NEVER : 200000;
        job.force = dice(w, 2);
        job.is_adaptive = st->next_job % 2;
    }
    start_job(w, job);
}

static void change_job(struct world *w, const struct job *j, enum job_state state) {
    w->sources->jobs[j->number].is_overridden |= j->image.state == JOB_STOPPED;
    world_note(w, "job %u, which is %s, becomes %s", j->number, job_state_name(j->image.state),
               job_state_name(state));
    const struct job_change change = {.has_state = true, .state = state};
    (void)source_expect(w, "job change",
                        engine_job_change(w->engine, w->now, j->number, &change, &admin));
}

static void step_change_job(struct world *w) {
    const struct engine_state *st = &w->engine->st;
    for (uint32_t i = 0; i < st->job_count; i++) {
        const struct job *j = st->jobs[i];
        bool is_halted = j->image.state == JOB_PAUSED || j->image.state == JOB_STOPPED;
        if (!job_has_ended(j) && dice(w, is_halted ? 2 : 6) == 0)
            change_job(w, j,
                       dice(w, 3) == 0 ? JOB_CANCELLED
                       : is_halted     ? JOB_RUNNING
                                       : JOB_PAUSED);
    }
}

/* -- single letters ---------------------------------------------------------------------------- */

static void step_replay_or_edit(struct world *w) {
    struct message_view m;
    if (!has_source(w) || !find_any(w, dice(w, 3) ? STATE_DEAD : STATE_SUCCEEDED, &m))
        return;
    struct broker_record edited = record_of_payload(w, m.payload);
    edited.edit = ++w->sources->edits;
    const struct edit edit = {
        .has_payload = true, .payload = record_payload(&edited), .force = true};
    uint64_t copy = 0;
    (void)source_expect(
        w, "replay or edit",
        dice(w, 2) ? engine_edit(w->engine, w->now, SOURCE_NAME, m.id, &edit, &admin, &copy)
                   : engine_replay(w->engine, w->now, SOURCE_NAME, m.id, true, false, &admin));
    world_note(w, "letter %" PRIu64 " is sent again; edited copy %" PRIu64, m.id, copy);
}

static void recall(struct world *w, struct recall r) {
    while (
        !r.is_done &&
        source_expect(w, "recall", engine_recall_some(w->engine, w->now, SOURCE_NAME, &admin, &r)))
        continue;
    world_note(w, "recalled %" PRIu64 " letters, of job %u", r.recalled, r.job);
}

/* The operator knows which messages the application still lacks. */
static void step_recall_missing(struct world *w) {
    const uint64_t *ids;
    struct message_view m;
    for (size_t i = source_list(w, STATE_SUCCEEDED, &ids); i-- > 0;)
        if (engine_letter(w->engine, ids[i], &m) == OK && !is_processed(w, &m))
            recall(w, (struct recall){.ids = &ids[i], .id_count = 1});
}

static void step_recall_job(struct world *w) {
    struct message_view m;
    if (find_any(w, STATE_SUCCEEDED, &m) && m.job)
        recall(w, (struct recall){.job = m.job});
}

static void step_discard_processed(struct world *w) {
    const uint64_t *ids;
    struct message_view m;
    for (size_t i = source_list(w, STATE_DEAD, &ids); i-- > 0;) {
        if (engine_letter(w->engine, ids[i], &m) == OK && is_processed(w, &m))
            (void)source_expect(
                w, "discard",
                engine_discard(w->engine, w->now, SOURCE_NAME, m.id, DISCARD_FIXED, &admin));
    }
}

/* -- steps ------------------------------------------------------------------------------------- */

static void step_check(struct world *w) {
    (void)source_check_ledger(w);
}

void source_world_step(struct world *w) {
    static const struct weighted_step steps[] = {
        {20, step_produce},       {100, step_consume},  {20, step_broker_fault},
        {80, step_collect},       {300, step_send},     {50, step_observe},
        {130, step_pass_time},    {15, step_redrive},   {20, step_change_job},
        {3, step_disturb_source}, {25, restore_source}, {8, step_replay_or_edit},
        {2, step_recall_missing}, {1, step_recall_job}, {6, step_discard_processed},
        {190, step_commit},       {20, step_clean},     {2, step_replace_runner},
        {3, step_crash},          {2, step_fault},      {3, step_check},
    };
    room_in_time(w);
    if (!world_has_room(w))
        return;
    world_choose_step(w, steps, sizeof steps / sizeof *steps, 1)->run(w);
    runner_follow_samples(w, false);
}

/* -- the end ----------------------------------------------------------------------------------- */

static void run_healthy(struct world *w) {
    static void (*const steps[])(struct world * w) = {step_send,    step_send,    step_consume,
                                                      step_collect, step_observe, step_pass_time};
    for (size_t i = 0; i < HEALING_STEPS; i++) {
        w->report->step++;
        steps[i % (sizeof steps / sizeof *steps)](w);
        runner_follow_samples(w, false);
        (void)world_commit(w);
    }
}

void source_world_heal(struct world *w) {
    struct source_world *s = w->sources;
    crash_io_fail(w->disk, 0, 0, 0, 0);
    room_again(w);
    s->is_healed = true;
    s->failure_percent = 0;
    for (struct broker_topic *t = s->topics; t < s->topics + TOPICS; t++)
        t->is_missing = t->is_down = t->is_stalled = false;
    const struct engine_state *st = &w->engine->st;
    const uint64_t *ids;
    for (unsigned round = 0; round < HEALING_ROUNDS; round++) {
        restore_source(w);
        for (uint32_t i = 0; i < st->job_count; i++)
            if (st->jobs[i]->image.state == JOB_PAUSED || st->jobs[i]->image.state == JOB_STOPPED)
                change_job(w, st->jobs[i], JOB_RUNNING);
        run_healthy(w);
        if (st->jobs_active > 0 || source_list(w, STATE_PROCESSING, &ids) > 0)
            continue;
        if (source_check_ledger(w) == 0)
            return;
        step_recall_missing(w);
        start_job(w, (struct job_new){.force = true, .stop_if_ppm = STOP_NEVER});
    }
    world_fail(w, "P8: %u messages are not processed; %u jobs and %zu letters are open",
               source_check_ledger(w), st->jobs_active, source_list(w, STATE_PROCESSING, &ids));
}
