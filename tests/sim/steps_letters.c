/* Steps about dead letters. */
#include "sim/steps_int.h"

#include "base/limits.h"

#include <assert.h>

#define MESSAGES_MANY 350
#define JOBS_MANY 8

/* -- one letter ------------------------------------------------------------------------------------------ */

static struct op *letter_op(struct world *w, enum op_kind kind, enum state state) {
    struct op *op = world_op(w, kind, any_queue(w));
    op->id = any_message(w, op->queue, state);
    op->who = any_who(w);
    op->force = dice(w, 4) == 0;
    op->why = (enum discard_reason)(1 + dice(w, DISCARD_COUNT - 1));
    return op;
}

/* One that moved to another queue is pending there. */
static enum state state_of_letter(struct world *w) {
    return dice(w, 4) ? STATE_DEAD : STATE_PENDING;
}

void step_replay(struct world *w) {
    world_run(w, letter_op(w, OP_REPLAY, state_of_letter(w)));
}

void step_edit(struct world *w) {
    if (w->live.message_count > MESSAGES_MANY)
        return;
    struct op *op = letter_op(w, OP_EDIT, state_of_letter(w));
    op->has_payload = dice(w, 3) != 0;
    op->has_headers = dice(w, 3) == 0;
    any_content(w, &op->items[0], any_size(w));
    world_run(w, op);
}

void step_discard(struct world *w) {
    world_run(w, letter_op(w, OP_DISCARD, state_of_letter(w)));
}

void step_cancel(struct world *w) {
    world_run(w, letter_op(w, dice(w, 2) ? OP_CANCEL : OP_HURRY, STATE_PENDING));
}

void step_undiscard(struct world *w) {
    world_run(w, letter_op(w, OP_UNDISCARD, STATE_DISCARDED));
}

/* -- letters from elsewhere ------------------------------------------------------------------------------ */

/* One that was imported under a new id; NULL = none. */
static const struct model_message *renumbered_one(struct world *w) {
    const struct model *m = &w->live;
    size_t start = m->message_count ? dice(w, m->message_count) : 0;
    for (size_t i = 0; i < m->message_count; i++)
        if (m->messages[(start + i) % m->message_count].origin_id)
            return &m->messages[(start + i) % m->message_count];
    return NULL;
}

static void any_letter(struct world *w, struct op *op, size_t i) {
    struct op_item *item = &op->items[i];
    const struct model_message *known = NULL;
    uint64_t luck = dice(w, 10);
    item->id = luck < 5 ? w->live.next_id + i + dice(w, 3) : 1 + dice(w, w->live.next_id + 3);
    if (luck == 9)
        known = model_find(&w->live, any_message(w, op->queue, STATE_DEAD));
    else if (op->new_ids && luck > 5)
        known = renumbered_one(w);
    if (known)
        item->id = known->origin_id && op->new_ids && dice(w, 2) ? known->origin_id : known->id;
    if (op->new_ids && dice(w, 4) == 0) /* it comes from a server that had it from another one */
        item->origin_id =
            known && known->origin_id ? known->origin_id : 1 + dice(w, w->live.next_id);
    any_content(w, item, (uint32_t)dice(w, 2000));
    if (known && op->new_ids && dice(w, 4)) {
        item->payload = known->payload;
        item->headers = known->headers;
    }
    item->tag = any_error(w);
    item->key = any_key(w, w->next_tag++);
    item->max_retries = (uint8_t)(1 + dice(w, 5));
    item->has_own_max_retries =
        item->max_retries % 2 == 0; /* another draw would change the stored seeds */
    item->priority = (uint8_t)dice(w, PRIORITY_MAX + 1);
    item->ttl_ms = dice(w, 3) ? 0 : (int64_t)(1 + dice(w, 20000));
    item->created_at = known ? known->created_at : w->now - 1000 - (int64_t)dice(w, 100000);
    item->died_at = item->created_at + 100 + (int64_t)dice(w, 900);
    item->reason = dice(w, 2) ? REASON_MAX_RETRIES : (enum reason)(1 + dice(w, REASON_COUNT - 1));
    item->failures = (uint8_t)dice(w, 5);
    item->retry_count = (uint8_t)dice(w, 4);
    item->redrive_count = (uint8_t)dice(w, 3);
    item->worker = (uint8_t)dice(w, MODEL_WORKERS);
    item->version = (uint8_t)dice(w, MODEL_VERSIONS);
    item->replayed_by = dice(w, 5) ? 0 : 1;
    item->origin = (int8_t)(dice(w, 3) ? -1 : (op->queue + 1) % MODEL_QUEUES);
}

void step_import(struct world *w) {
    if (w->live.message_count > MESSAGES_MANY)
        return;
    struct op *op = world_op(w, OP_IMPORT, any_queue(w));
    op->who = any_who(w);
    op->dry_run = dice(w, 6) == 0;
    op->new_ids = dice(w, 3) == 0;
    op->n = 1 + dice(w, 6);
    for (size_t i = 0; i < op->n; i++)
        if (i > 0 && dice(w, 12) == 0)
            op->items[i] = op->items[i - 1];
        else
            any_letter(w, op, i);
    world_run(w, op);
}

/* -- causes ---------------------------------------------------------------------------------------------- */

static uint64_t any_group_key(struct world *w) {
    const struct model *m = &w->live;
    size_t start = m->group_count ? dice(w, m->group_count) : 0;
    for (size_t i = 0; i < m->group_count && dice(w, 20); i++) {
        const struct model_group *g = &m->groups[(start + i) % m->group_count];
        if (g->exists)
            return g->key;
    }
    return 1 + dice(w, 1000);
}

void step_group(struct world *w) {
    struct op *op = world_op(w, OP_GROUP, -1);
    op->group = any_group_key(w);
    op->who = any_who(w);
    op->change.has_state = dice(w, 3) != 0;
    op->change.state = (enum group_state)dice(w, GROUP_STATE_COUNT);
    op->change.has_owner = dice(w, 3) == 0;
    op->change.has_note = dice(w, 3) == 0;
    op->owner = (uint8_t)dice(w, MODEL_OWNERS);
    op->note = (uint8_t)dice(w, MODEL_NOTES);
    world_run(w, op);
}

/* -- jobs ------------------------------------------------------------------------------------------------ */

static struct letter_filter any_filter(struct world *w) {
    struct letter_filter f = {.by = (enum filter_by)dice(w, BY_COUNT),
                              .is_negated = dice(w, 4) == 0};
    switch (f.by) {
    case BY_NOTHING:
        f.is_negated = false;
        break;
    case BY_REASON:
        f.value = 1 + dice(w, REASON_COUNT - 1);
        break;
    case BY_CLASS:
        f.value = dice(w, CAUSES + 1);
        break;
    case BY_REDRIVES:
    case BY_PAYLOAD:
    case BY_HEADER:
        f.value = dice(w, 4);
        break;
    case BY_VERSION:
        f.value = dice(w, MODEL_VERSIONS);
        break;
    case BY_PRIORITY:
        f.value = dice(w, PRIORITY_MAX);
        break;
    case BY_EDITED:
        f.value = dice(w, 2);
        break;
    case BY_GROUP:
        f.value = any_group_key(w);
        break;
    case BY_AGE:
    case BY_EXPIRES:
        f.value = dice(w, 100);
        break;
    case BY_COUNT:
        break;
    }
    return f;
}

/* What is known only of the dead is no word of its filter; nor is a version, of which a claim tells, too. */
static void fill_cancel(struct world *w, struct op *op) {
    static const enum filter_by words[] = {BY_CLASS,  BY_REDRIVES, BY_PAYLOAD,
                                           BY_HEADER, BY_AGE,      BY_PRIORITY};
    struct op_job *p = &op->job;
    bool is_allowed = false;
    while (dice(w, 8) && !is_allowed) {
        p->filter = any_filter(w);
        for (size_t i = 0; i < sizeof words / sizeof *words; i++)
            is_allowed |= p->filter.by == words[i];
    }
    if (!is_allowed)
        p->filter = (struct letter_filter){0};
    p->has_fence = dice(w, 3) == 0;
    p->fence = dice(w, w->live.next_id + 2);
    p->ages_from = dice(w, 4) ? 0 : w->now - (int64_t)dice(w, 100000);
    op->why = (enum discard_reason)(1 + dice(w, DISCARD_COUNT - 1));
}

static struct op *any_job(struct world *w) {
    struct op *op = world_op(w, OP_JOB_START, any_queue(w));
    struct op_job *p = &op->job;
    uint64_t luck = dice(w, 7);
    p->kind = luck < 3 ? JOB_DISCARD : luck < 4 ? JOB_PURGE : JOB_CANCEL;
    op->who = any_who(w);
    if (p->kind == JOB_CANCEL) {
        fill_cancel(w, op);
        return op;
    }
    if (p->kind != JOB_PURGE && dice(w, 4))
        p->filter = any_filter(w);
    p->has_fence = dice(w, 4) == 0;
    p->fence = dice(w, w->live.next_dead_seq + 2);
    p->ages_from = dice(w, 4) ? 0 : w->now - (int64_t)dice(w, 100000);
    if (p->kind == JOB_DISCARD) {
        op->why = (enum discard_reason)(1 + dice(w, DISCARD_COUNT - 1));
        op->queue = dice(w, 3) ? op->queue : -1;
    }
    return op;
}

void step_job_start(struct world *w) {
    const struct model *m = &w->live;
    if (m->job_count + 8 >= MODEL_JOBS || model_active_jobs(m) >= JOBS_MANY)
        return;
    struct op *op = any_job(w);
    bool is_cancel = op->job.kind == JOB_CANCEL;
    /* What it leaves to a tick is not mixed with what time brings. */
    if (is_cancel)
        world_tick(w);
    if (is_cancel && w->blocked)
        world_op_free(op);
    else
        world_run(w, op);
    if (is_cancel)
        world_tick(w);
}

static uint32_t any_job_number(struct world *w) {
    const struct model *m = &w->live;
    size_t start = m->job_count ? dice(w, m->job_count) : 0;
    for (size_t i = 0; i < m->job_count && dice(w, 30); i++) {
        const struct model_job *j = &m->jobs[(start + i) % m->job_count];
        if (!model_job_has_ended(j))
            return j->number;
    }
    return (uint32_t)(1 + dice(w, m->job_count + 2));
}

void step_job_change(struct world *w) {
    static const enum job_state states[] = {JOB_PAUSED, JOB_RUNNING, JOB_RUNNING, JOB_RUNNING,
                                            JOB_CANCELLED};
    struct op *op = world_op(w, OP_JOB_CHANGE, -1);
    struct op_job *p = &op->job;
    p->number = any_job_number(w);
    op->who = any_who(w);
    p->change.has_state = dice(w, 4) != 0;
    p->change.state = states[dice(w, sizeof states / sizeof *states)];
    world_run(w, op);
}

bool jobs_go_on(struct world *w) {
    bool all_ended = true;
    for (size_t i = 0; i < w->live.job_count; i++) {
        const struct model_job *j = &w->live.jobs[i];
        if (model_job_has_ended(j))
            continue;
        all_ended = false;
        if (j->state != JOB_PAUSED)
            continue;
        struct op *op = world_op(w, OP_JOB_CHANGE, -1);
        op->job.number = j->number;
        op->job.change.has_state = true;
        op->job.change.state = JOB_RUNNING;
        world_run(w, op);
    }
    return all_ended;
}

/* -- reading --------------------------------------------------------------------------------------------- */

static void read_pages(struct world *w) {
    const struct model *m = &w->live;
    struct letter_filter f = any_filter(w);
    struct letter_query query = {.oldest_first = dice(w, 2),
                                 .limit = 1 + dice(w, 60),
                                 .fence = dice(w, 3) ? 0 : dice(w, m->next_dead_seq)};
    char text[256];
    world_spoil_pages(w, true);
    if (!model_same_pages(m, w->engine, w->now, dice(w, 2) ? -1 : any_queue(w), &f, &query, text,
                          sizeof text))
        world_fail(w, "%s", text);
    world_spoil_pages(w, false);
}

/* What a job would do, without making it. */
static void read_plan(struct world *w) {
    struct op *op = any_job(w);
    const struct job_new job = world_job_new(op);
    struct job_plan *plan = NULL;
    if (engine_job_plan_begin(w->engine, w->now, &job, &plan) == OK) {
        struct job_outlook outlook;
        while (!engine_job_plan_step(w->engine, w->now, plan, &outlook))
            ;
        model_copy(&w->scratch, &w->live);
        const struct model_job *j = model_plan(&w->scratch, op);
        const struct job_counts *got = &outlook.job.counts, *want = &j->counts;
        bool is_right = got->selected == want->selected && got->remaining == want->remaining &&
                        job_skipped(got) == job_skipped(want) && outlook.job.fence == j->fence &&
                        outlook.n == (want->remaining < 3 ? want->remaining : 3);
        if (!is_right)
            world_fail(w, "plan of a job: %llu selected, %llu remain; should be %llu, %llu",
                       (unsigned long long)got->selected, (unsigned long long)got->remaining,
                       (unsigned long long)want->selected, (unsigned long long)want->remaining);
    }
    engine_job_plan_end(plan);
    world_op_free(op);
}

/* Those that died since, by a clock that may have gone back meanwhile. */
static void read_new_since(struct world *w) {
    const struct model *m = &w->live;
    uint32_t number = any_job_number(w);
    const struct model_job *j = model_job(&w->live, number);
    struct job_view v;
    enum err e = engine_job(w->engine, w->now, number, &v);
    if ((e == OK) != (j != NULL))
        world_fail(w, "job %u: %s", number, err_text(e));
    if (e != OK)
        return;
    uint64_t most = 0, least = 0;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[i];
        bool is_new = j->kind != JOB_CANCEL && x->dead_seq > j->fence && x->job != j->number &&
                      (j->queue < 0 || (model_is_in(x, j->queue) && m->queues[j->queue].exists &&
                                        m->queues[j->queue].serial == j->queue_serial)) &&
                      model_matches(m, &j->filter, j->ages_from, x);
        most += is_new;
        least += is_new && x->died_at >= j->created_at;
    }
    if ((v.new_since < least && v.new_since_is_complete) || v.new_since > most)
        world_fail(w, "job %u: %llu are new since, should be %llu to %llu", number,
                   (unsigned long long)v.new_since, (unsigned long long)least,
                   (unsigned long long)most);
}

void step_letters(struct world *w) {
    switch (dice(w, 4)) {
    case 0:
        read_plan(w);
        break;
    case 1:
        read_new_since(w);
        break;
    default:
        read_pages(w);
    }
}
