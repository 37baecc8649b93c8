/* The clients of the world of the life cycle, its negative controls, and the end of a run. */
#include "sim/lifecycle_world.h"

#include "base/mem.h"
#include "cold_cache.h"
#include "engine/redrive/resend.h"
#include "sim/purge.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { MESSAGES_MANY = 20, JOBS_ACTIVE_MAX = 3, HEALING_ROUNDS = 200, TEXT_BYTES = 128 };

#define PATCH "[{\"op\":\"set\",\"path\":\"payload.k\",\"value\":1}]"

static const struct act admin = {.actor = {(const uint8_t *)"sim", 3}};

static bool is_letter(const struct ledger_entry *m) {
    return m->is_letter;
}

static bool is_in_flight(const struct ledger_entry *m) {
    return m->state == STATE_PROCESSING;
}

static bool is_for_consumer(const struct ledger_entry *m) {
    return m->state == STATE_PENDING && m->queue < DELAY;
}

/* NULL if none matches. */
static struct ledger_entry *pick(struct world *w, bool (*matches)(const struct ledger_entry *m)) {
    struct ledger_entry *found = NULL;
    uint64_t count = 0;
    FOR_ENTRIES(m, w->lifecycle->before) {
        if (matches(m) && dice(w, ++count) == 0)
            found = m;
    }
    return found;
}

static int any_entrance(struct world *w) {
    return dice(w, 2) ? (int)dice(w, WORK_QUEUES) : dice(w, 2) ? DELAY : RELAY;
}

/* -- producers and consumers ------------------------------------------------------------------- */

static bool may_write(const struct publisher *p, struct span queue) {
    (void)p;
    return lifecycle_queue_index(queue) != NO_QUEUE;
}

/* False if the queue or the disk is full. */
static bool publish(struct world *w, int queue, uint32_t tag, const char *payload,
                    const char *headers) {
    const uint8_t key =
        (uint8_t)('a' + tag % (w->control == CONTROL_KEY_CHANGED ? 26 : ORDER_KEYS));
    const struct message_new m = {.payload = span_str(payload),
                                  .headers = span_str(headers),
                                  .key = span_of(&key, 1),
                                  .delay_ms = -1,
                                  .ttl_ms = -1};
    const struct publish p = {.queue = lifecycle_queue_name(queue),
                              .messages = &m,
                              .count = 1,
                              .may_postpone = true,
                              .publisher.may_write = may_write};
    lifecycle_declare(w, queue);
    if (!queue_in_use(&w->engine->st, p.queue))
        return false;
    if (w->is_cold)
        cold_start(w->log);
    enum err err;
    do
        err = engine_publish(w->engine, w->now, &p, &(struct enqueued){0});
    while (cold_repeats(w->log, err));
    world_note(w, "publish tag %u to queue %d %s: %s", tag, queue, headers, err_text(err));
    lifecycle_expect(w, "publish", err == ERR_QUEUE_FULL ? OK : err);
    return err == OK;
}

static void publish_new(struct world *w, int queue) {
    const uint32_t tag = w->lifecycle->tag_count++;
    char payload[TEXT_BYTES];
    snprintf(payload, sizeof payload, "{\"tag\":%u,\"card\":\"" SECRET "\"}", tag);
    (void)publish(w, queue, tag, payload, "");
}

static void step_publish(struct world *w) {
    if (w->lifecycle->before.count < MESSAGES_MANY && w->lifecycle->tag_count < TAGS_MAX)
        publish_new(w, any_entrance(w));
}

static void claim(struct world *w, int queue, size_t count) {
    uint64_t ids[ENTRIES_MAX];
    const struct claim request = {
        .count = count, .lease_ms = 5000, .bytes_max = SIZE_MAX, .is_one_shot = count != 2};
    if (w->is_cold)
        cold_start(w->log);
    enum err err;
    do
        err = engine_claim(w->engine, w->now, lifecycle_queue_name(queue), &request, ids, &count);
    while (cold_repeats(w->log, err));
    lifecycle_expect(w, "claim", err);
}

static void step_claim(struct world *w) {
    const struct ledger_entry *m = pick(w, is_for_consumer);
    if (m && (m->queue < WORK_QUEUES || !m->is_letter || dice(w, 8) == 0))
        claim(w, m->queue, 1 + dice(w, 3));
}

static void settle(struct world *w, struct ledger_entry *m, enum settle_action action) {
    const struct settle item = {
        .action = action, .id = m->id, .delay_ms = -1, .error = span_str("no answer")};
    enum err result;
    world_note(w, "settle message %" PRIu64 " with action %d", m->id, action);
    const enum err err =
        engine_settle(w->engine, w->now, lifecycle_queue_name(m->queue), &item, 1, &result);
    m->is_acknowledged = lifecycle_expect(w, "settle", err == OK ? result : err) &&
                         action == SETTLE_SUCCEED && !m->is_republished;
}

static void step_settle(struct world *w) {
    static const enum settle_action actions[] = {SETTLE_SUCCEED, SETTLE_SUCCEED, SETTLE_FAIL,
                                                 SETTLE_REJECT,  SETTLE_REJECT,  SETTLE_RELEASE};
    struct ledger_entry *m = pick(w, is_in_flight);
    if (m)
        settle(w, m, actions[dice(w, sizeof actions / sizeof *actions)]);
}

/* The queue from which its job has taken the message, if that is another one; or NO_QUEUE. Smaller seeds reproduce recorded faults. */
static int queue_left_by(const struct world *w, const struct ledger_entry *m) {
    const struct departure *d = &w->lifecycle->departures[m->tag];
    const bool has_left =
        m->job_part == JOB_PART_OPEN && d->id == m->id && d->job == m->job && d->queue != m->queue;
    if (!has_left || w->seed < 20000 || d->queue > PARKING_LOT)
        return NO_QUEUE;
    const struct queue_setup *q = &w->lifecycle->queues[d->queue];
    return q->was_deleted || q->is_transient ? NO_QUEUE : d->queue; /* it may be a new queue */
}

/* A framework publishes a retry or a failure, and acknowledges the original. A copy of one of several equal messages is ambiguous. */
static void step_republish(struct world *w) {
    struct ledger_entry *m = pick(w, is_in_flight);
    if (!m || m->queue >= WORK_QUEUES)
        return;
    FOR_ENTRIES(other, w->lifecycle->before) {
        if (other != m && other->tag == m->tag && is_in_flight(other))
            return;
    }
    struct message_view v;
    lifecycle_expect(w, "read", engine_letter(w->engine, m->id, &v));
    char payload[TEXT_BYTES] = "", headers[TEXT_BYTES] = "";
    snprintf(payload, sizeof payload, "%.*s", (int)v.payload.n, (const char *)v.payload.p);
    const int left = queue_left_by(w, m);
    if (left != NO_QUEUE && dice(w, 2)) {
        m->is_republished = publish(w, left, m->tag, payload, headers);
        if (m->is_republished)
            settle(w, m, SETTLE_SUCCEED);
        return;
    }
    const int to = dice(w, 2) ? ERROR_QUEUE : dice(w, 2) ? DELAY : m->queue;
    if (to == ERROR_QUEUE)
        snprintf(
            headers, sizeof headers,
            "{\"NServiceBus.FailedQ\":\"%s\",\"NServiceBus.ExceptionInfo.Message\":\"no answer\"}",
            (const char *)lifecycle_queue_name(m->queue).p);
    else if (m->job_part == JOB_PART_OPEN && w->control == CONTROL_RETRY_UNMARKED)
        payload[v.payload.n] = ' ';
    else if (m->job_part != JOB_PART_OPEN || !v.died_at ||
             dice(w, 2)) /* a job's first retry may have no counter */
        snprintf(headers, sizeof headers, "{\"retries\":%" PRIu64 "}", m->id);
    m->is_republished = publish(w, to, m->tag, payload, headers);
    const struct lifecycle_world *l = w->lifecycle;
    const bool leads_back = l->delay_fans_out == (m->queue > 0) && !l->queues[m->queue].was_deleted;
    m->may_be_passed_on = m->is_republished && to == DELAY && !leads_back;
    if (m->is_republished)
        settle(w, m, SETTLE_SUCCEED);
}

/* -- resends ----------------------------------------------------------------------------------- */

static void step_replay_or_edit(struct world *w) {
    const struct ledger_entry *m = pick(w, is_letter);
    if (!m)
        return;
    const struct span via = lifecycle_queue_name(dice(w, 2) ? m->owner : m->queue);
    const bool is_edit = dice(w, 3) == 0 && !m->is_edited;
    uint64_t copy;
    const enum err err =
        is_edit ? engine_edit(w->engine, w->now, via, m->id, &(struct edit){.force = true}, &admin,
                              &copy)
                : engine_replay(w->engine, w->now, via, m->id, true, dice(w, 2), &admin);
    world_note(w, "%s message %" PRIu64 " through %s: %s", is_edit ? "edit" : "replay", m->id,
               (const char *)via.p, err_text(err));
    const struct queue_setup *queues = w->lifecycle->queues;
    const bool may_be_gone =
        is_copy_of_retry(m) || queues[m->owner].was_deleted ||
        (m->origin != NO_QUEUE && (m->origin != DELAY || w->lifecycle->has_died_in_delay[m->tag]) &&
         queues[m->origin].was_deleted);
    if (err != ERR_QUEUE_FULL && !(may_be_gone && (err == ERR_NO_HOME || err == ERR_NO_QUEUE)))
        lifecycle_expect(w, "L3: resend", err);
    if (w->control == CONTROL_RESEND_EVICTS)
        publish_new(w, m->owner);
    w->lifecycle->is_resend_step = true;
}

static uint64_t count_in_dry_run(struct world *w, const struct job_new *job) {
    struct job_plan *plan = NULL;
    struct job_outlook outlook = {0};
    if (w->is_cold)
        cold_start(w->log);
    if (engine_job_plan_begin(w->engine, w->now, job, &plan) == OK)
        while (!engine_job_plan_step(w->engine, w->now, plan, &outlook))
            cold_turn(w->log);
    log_prefetch_stop(w->log);
    engine_job_plan_end(plan);
    return outlook.job.counts.selected;
}

static void start_job(struct world *w, int queue, int to, struct job_new job) {
    job.queue = lifecycle_queue_name(queue);
    job.to = lifecycle_queue_name(
        w->control == CONTROL_DEFAULT_IS_DELAY && job.kind == JOB_REDRIVE && !job.home ? DELAY
                                                                                       : to);
    job.act = admin;
    const struct job_entry entry = {.to = to == queue ? NO_QUEUE : to,
                                    .force = job.force,
                                    .fence = w->engine->st.next_dead_seq - 1,
                                    .unproven_max = job.stop_if_ppm == STOP_NEVER ? 0 : job.sample};
    if (w->control == CONTROL_JOB_NO_SAMPLE)
        job.sample *= 2;
    if (w->control == CONTROL_JOB_NO_STOP)
        job.stop_if_ppm = STOP_NEVER;
    const uint64_t planned = count_in_dry_run(w, &job);
    uint32_t number;
    const enum err err = engine_job_start(w->engine, w->now, &job, &number);
    if (err == ERR_NO_QUEUE || !lifecycle_expect(w, "job start", err))
        return;
    struct job_view v;
    lifecycle_expect(w, "read job", engine_job(w->engine, w->now, number, &v));
    /* A move task has no dry run. */
    if (job.kind == JOB_REDRIVE && !job.only_in_use && !v.is_selecting &&
        v.counts.selected != planned)
        world_fail(w, "L9: job %u selects %" PRIu64 " letters, and its dry run %" PRIu64, number,
                   v.counts.selected, planned);
    world_note(w, "job %u of kind %d from queue %d to %d, home %d", number, job.kind, queue, to,
               job.home);
    w->lifecycle->jobs[number] = entry;
    lifecycle_restart_rate(w, number);
    w->lifecycle->is_resend_step = job.kind == JOB_REDRIVE;
    FOR_ENTRIES(m, w->lifecycle->before) {
        m->is_removed |= job_removes(job.kind, queue, m);
    }
}

static bool may_start_job(const struct world *w) {
    return w->engine->st.jobs_active < JOBS_ACTIVE_MAX &&
           w->engine->st.next_job + HEALING_ROUNDS < JOBS_MAX;
}

static uint64_t any_rate(struct world *w) {
    static const uint64_t rates[] = {0, 0, 0, 100, 1000, 2500};
    return rates[dice(w, sizeof rates / sizeof *rates)];
}

static void step_redrive(struct world *w) {
    const struct ledger_entry *m = pick(w, is_letter);
    if (!m || !may_start_job(w))
        return;
    const bool has_room = w->lifecycle->before.count <= MESSAGES_MANY;
    const int to = has_room && dice(w, 2) ? any_entrance(w) : NO_QUEUE;
    struct job_new job = {.kind = JOB_REDRIVE, .rate_milli = any_rate(w)};
    job.home = to == NO_QUEUE && dice(w, 4) == 0;
    job.sample = dice(w, 3) ? 0 : 2;
    job.is_adaptive = w->engine->st.next_job % 2;
    job.stop_if_ppm = dice(w, 2) ? STOP_NEVER : 500000;
    job.force = dice(w, 4) != 0;
    job.clear_deaths = dice(w, 4) == 0;
    job.only_in_use = dice(w, 4) == 0;
    job.patch = span_str(has_room && dice(w, 4) == 0 ? PATCH : "");
    start_job(w, dice(w, 2) ? m->owner : m->queue, to, job);
}

static void change_job(struct world *w, uint32_t number, enum job_state state,
                       uint64_t rate_milli) {
    const struct job_change change = {
        .has_state = true, .state = state, .has_rate = true, .rate_milli = rate_milli};
    if (job_by_number(&w->engine->st, number)->image.state == JOB_STOPPED)
        w->lifecycle->jobs[number].unproven_max = 0;
    world_note(w, "job %u becomes %s", number, job_state_name(state));
    if (lifecycle_expect(w, "job change",
                         engine_job_change(w->engine, w->now, number, &change, &admin)))
        lifecycle_restart_rate(w, number);
}

static void step_change_job(struct world *w) {
    const struct engine_state *st = &w->engine->st;
    for (uint32_t i = 0; i < st->job_count; i++) {
        if (job_has_ended(st->jobs[i]) || dice(w, 2))
            continue;
        const enum job_state state = dice(w, 2)   ? JOB_RUNNING
                                     : dice(w, 2) ? JOB_PAUSED
                                                  : JOB_CANCELLED;
        change_job(w, st->jobs[i]->number, state, any_rate(w));
    }
}

/* -- removals ---------------------------------------------------------------------------------- */

static void step_discard_letter(struct world *w) {
    struct ledger_entry *m = pick(w, is_letter);
    if (!m)
        return;
    world_note(w, "discard message %" PRIu64, m->id);
    m->is_removed =
        lifecycle_expect(w, "discard",
                         engine_discard(w->engine, w->now, lifecycle_queue_name(m->queue), m->id,
                                        DISCARD_FIXED, &admin));
}

static void step_removal_job(struct world *w) {
    const enum job_kind kind = dice(w, 2) ? JOB_CANCEL : dice(w, 2) ? JOB_DISCARD : JOB_PURGE;
    if (may_start_job(w))
        start_job(w, (int)dice(w, QUEUES), NO_QUEUE,
                  (struct job_new){.kind = kind, .why = DISCARD_FIXED});
}

static void step_purge(struct world *w) {
    const int queue = (int)dice(w, QUEUES);
    uint64_t count;
    world_note(w, "purge queue %d", queue);
    const enum err err = purge_all(w->engine, w->now, lifecycle_queue_name(queue), &count);
    FOR_ENTRIES(m, w->lifecycle->before) {
        m->is_removed = err == OK && job_removes(JOB_CANCEL, queue, m);
    }
}

/* Without `discards`, this is also what auto-delete and idle expiry do. */
static void delete_queue(struct world *w, int queue, bool discards) {
    const struct span name = lifecycle_queue_name(queue);
    world_note(w, "delete queue %d, discard %d", queue, discards);
    const enum err err = discards || w->control == CONTROL_DELETION_DISCARDS
                             ? engine_queue_delete(w->engine, w->now, name, true, &admin)
                             : engine_queue_vacate(w->engine, w->now, name, &admin);
    if (!lifecycle_expect(w, "delete", err == ERR_NO_QUEUE ? OK : err))
        return;
    w->lifecycle->queues[queue].was_deleted = true;
    FOR_ENTRIES(m, w->lifecycle->before) {
        m->is_queue_deleted = m->queue == queue;
        m->is_removed = m->queue == queue && discards;
    }
}

static void step_delete_queue(struct world *w) {
    const int queue = dice(w, 5) ? any_entrance(w) : PARKING_LOT;
    delete_queue(w, queue, dice(w, 4) == 0);
}

/* -- steps ------------------------------------------------------------------------------------- */

static void step_declare(struct world *w) {
    const int queue = dice(w, 5) ? any_entrance(w) : PARKING_LOT;
    if (w->control == CONTROL_MASK_FORGOTTEN && queue < WORK_QUEUES)
        w->lifecycle->queues[queue].extensions[0] = 0;
    lifecycle_declare(w, queue);
}

static void step_time(struct world *w) {
    w->now += (int64_t)dice(w, 1500);
    if (w->lifecycle->retry_delay_ms > 5000 && dice(w, 8) == 0)
        w->now += (int64_t)dice(w, (uint64_t)w->lifecycle->retry_delay_ms);
}

static void send_again(struct world *w, const struct job *j, const struct slot *s) {
    struct engine *e = w->engine;
    const struct resend_request request = resend_request_of_job(e, &j->image);
    struct resend_plan plan;
    resend_plan_init(&plan);
    apply_job_letters(&e->st, &(struct record_job_letters){
                                  .job = j->number, .count = 1, .ids = &(uint64_t){s->id}});
    if (resend_plan(e, s, w->now, &request, &plan) == RESEND_OK)
        lifecycle_expect(w, "resend", resend_commit(e, &plan, admin.actor, NULL));
    resend_plan_release(&plan);
    lifecycle_audit(w);
}

/* The controls that change a message in the engine's memory. */
static void spoil_message(struct world *w, const struct ledger_entry *m) {
    struct engine_state *st = &w->engine->st;
    const uint32_t slot = slot_find(st, m->id);
    if (w->control == CONTROL_JOB_OVERTAKES && m->is_ready) {
        struct slot *s = slot_at(st, slot);
        set_remove(st, queue_at(st, s->queue), SET_READY, slot);
        s->behind = 0;
        set_add(st, queue_at(st, s->queue), SET_READY, slot);
    }
    const struct job *j = job_by_number(st, m->job);
    if (w->control == CONTROL_JOB_SENDS_TWICE && m->state == STATE_DEAD &&
        m->job_part == JOB_PART_NONE && j && j->image.kind == JOB_REDRIVE && !job_has_ended(j))
        send_again(w, j, slot_at(st, slot));
}

static void step(struct world *w) {
    static const struct weighted_step steps[] = {
        {110, step_publish},   {200, step_claim},         {200, step_settle},
        {60, step_republish},  {40, step_replay_or_edit}, {30, step_redrive},
        {15, step_change_job}, {8, step_discard_letter},  {3, step_removal_job},
        {2, step_purge},       {5, step_delete_queue},    {20, step_declare},
        {130, step_time},      {148, step_commit},        {20, step_clean},
        {3, step_crash},       {4, world_verify},         {2, step_fault},
    };
    room_in_time(w);
    if (!world_has_room(w))
        return;
    FOR_ENTRIES(m, w->lifecycle->before) {
        spoil_message(w, m);
    }
    const struct weighted_step *chosen =
        world_choose_step(w, steps, sizeof steps / sizeof *steps, 1);
    const uint64_t end = log_end(w->log);
    chosen->run(w);
    if (log_end(w->log) != end || chosen->run == step_time)
        lifecycle_audit(w);
    w->lifecycle->is_resend_step = false;
}

/* -- the end ----------------------------------------------------------------------------------- */

static void consume_all(struct world *w) {
    for (int queue = w->control == CONTROL_CONSUMER_STOPS; queue < DELAY; queue++)
        claim(w, queue, ENTRIES_MAX);
    lifecycle_audit(w);
    FOR_ENTRIES(m, w->lifecycle->before) {
        if (is_in_flight(m))
            settle(w, m, SETTLE_SUCCEED);
    }
    lifecycle_audit(w);
}

static void heal(struct world *w) {
    struct lifecycle_world *l = w->lifecycle;
    const struct engine_state *st = &w->engine->st;
    crash_io_fail(w->disk, 0, 0, 0, 0);
    room_again(w);
    (void)world_commit(w);
    /* A resend restores a deleted queue without its TTL. */
    if (l->queues[DELAY].was_deleted)
        delete_queue(w, DELAY, false);
    for (int queue = 0; queue < QUEUES; queue++)
        lifecycle_declare(w, queue);
    for (int round = 0; round < HEALING_ROUNDS; round++) {
        for (uint32_t i = 0; i < st->job_count; i++) {
            const enum job_state state = st->jobs[i]->image.state;
            if (state == JOB_PAUSED || state == JOB_STOPPED)
                change_job(w, st->jobs[i]->number, round == 0 ? JOB_RUNNING : JOB_CANCELLED, 0);
        }
        w->now += MAX(5000, l->retry_delay_ms);
        lifecycle_audit(w);
        consume_all(w);
        if (l->before.count == 0 && st->jobs_active == 0)
            return;
        const struct ledger_entry *m = pick(w, is_letter);
        if (m)
            start_job(
                w, m->queue, m->queue < WORK_QUEUES ? NO_QUEUE : 0,
                (struct job_new){.kind = JOB_REDRIVE, .force = true, .stop_if_ppm = STOP_NEVER});
        lifecycle_audit(w);
        (void)world_commit(w);
    }
    world_fail(w, "L8: %zu messages and %u jobs are left", l->before.count, st->jobs_active);
}

/* -- the world --------------------------------------------------------------------------------- */

static void start_engine(struct world *w) {
    world_commit_safely(w);
    log_look_for_room(w->log);
    world_commit_safely(w);
    while (engine_begin(w->engine, w->now))
        world_commit_safely(w);
}

static void begin(struct world *w) {
    w->lifecycle = mem_alloc(sizeof *w->lifecycle);
    start_engine(w);
    lifecycle_create_topology(w);
    world_commit_safely(w);
}

static void survive(struct world *w, uint64_t end) {
    lifecycle_recover(w, end);
    engine_came_back(w->engine, w->now, 0);
    start_engine(w);
    lifecycle_audit(w);
}

static void release(struct world *w) {
    free(w->lifecycle);
}

const struct world_kind world_of_lifecycle = {
    .name = "lifecycle",
    .begin = begin,
    .release = release,
    .survive = survive,
    .step = step,
    .settle_all = heal,
};
