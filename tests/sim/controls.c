/* Engines broken on purpose, by reaching into their memory: what is wrong then, the simulation has to
 * find out. (Controls that break the harness are where they break it, in world.c.) */
#include "sim/world.h"

#include "base/clock.h"
#include "engine/redrive/resend.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/find.h"
#include "sim/steps_int.h"

#include <stdio.h>

/* A dead letter. 0 when there is none. */
static uint32_t any_letter(struct world *w) {
    const struct model *m = &w->live;
    size_t start = m->message_count ? rng_below(&w->rng, m->message_count) : 0;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[(start + i) % m->message_count];
        uint32_t slot = slot_find(&w->engine->st, x->id);
        if (slot && slot_at(&w->engine->st, slot)->state == STATE_DEAD)
            return slot;
    }
    return 0;
}

static struct letter *letter_of(const struct world *w, uint32_t slot) {
    return slot_letter(&w->engine->st, slot_at(&w->engine->st, slot));
}

/* -- after an operation -------------------------------------------------------------------------- */

/* A job that has not ended; NULL = none. */
static struct job *any_job(struct world *w) {
    struct engine_state *st = &w->engine->st;
    for (uint32_t i = st->job_count; i > 0; i--)
        if (!job_has_ended(st->jobs[i - 1]))
            return st->jobs[i - 1];
    return NULL;
}

static void drift(struct world *w) {
    struct job *j = any_job(w);
    if (j)
        j->image.counts.succeeded++;
}

static void take_above_fence(struct world *w) {
    struct job *j = any_job(w);
    uint32_t slot = any_letter(w);
    if (!j || !slot || letter_of(w, slot)->dead_seq <= j->image.fence)
        return;
    uint64_t id = slot_at(&w->engine->st, slot)->id;
    j->image.counts.selected++;
    j->image.counts.remaining++;
    apply_job_letters(&w->engine->st,
                      &(struct record_job_letters){.job = j->number, .count = 1, .ids = &id});
}

static void repeat_dead_seq(struct world *w) {
    if (w->engine->st.next_dead_seq > 1)
        w->engine->st.next_dead_seq--;
}

static void count_no_death(struct world *w) {
    struct engine_state *st = &w->engine->st;
    struct group *g = st->group_count ? st->groups[1 + rng_below(&w->rng, st->group_count)] : NULL;
    if (g)
        group_count_death(&g->image, w->now, VERSION_NONE);
}

static void change_letter(struct world *w) {
    uint32_t slot = any_letter(w);
    if (slot)
        letter_of(w, slot)->redrive_count++;
}

static void forget_retention(struct world *w) {
    struct engine_state *st = &w->engine->st;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        queue_at(st, i)->dead_trim_at = TIME_NEVER;
        queue_plan_upkeep(st, queue_at(st, i));
    }
}

static void forget_old_ids(struct world *w) {
    struct renumbered *a = &w->engine->st.renumbered;
    uint64_t seed = a->hash_seed;
    renumbered_release(a);
    renumbered_init(a, seed);
}

void world_spoil(struct world *w) {
    static void (*const spoil[CONTROL_COUNT])(struct world * w) = {
        [CONTROL_JOB_COUNT_DRIFT] = drift,          [CONTROL_JOB_ABOVE_FENCE] = take_above_fence,
        [CONTROL_DEAD_SEQ_AGAIN] = repeat_dead_seq, [CONTROL_GROUP_DRIFT] = count_no_death,
        [CONTROL_LETTER_TOUCHED] = change_letter,   [CONTROL_LETTER_KEPT] = forget_retention,
        [CONTROL_ORDER_OVERTAKES] = spoil_order,    [CONTROL_BREAKER_FORGETS] = spoil_breaker,
        [CONTROL_WAITER_FORGOTTEN] = spoil_waking,  [CONTROL_OLD_ID_FORGOTTEN] = forget_old_ids,
        [CONTROL_TURNS_FORGOTTEN] = spoil_turns,
    };
    if (spoil[w->control] && rng_below(&w->rng, 8) == 0)
        spoil[w->control](w);
}

/* -- during a tick ------------------------------------------------------------------------------- */

#define SAVED_MOST 4096
static int64_t saved[SAVED_MOST];

static void spoil_retention(struct world *w, bool begins) {
    struct engine_state *st = &w->engine->st;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        struct queue *q = queue_at(st, i);
        if (begins) {
            saved[i % SAVED_MOST] = q->effective.base.keep_dead_ms;
            q->effective.base.keep_dead_ms /= 2;
            q->dead_trim_at = INT64_MIN;
        } else {
            q->effective.base.keep_dead_ms = saved[i % SAVED_MOST];
            q->dead_trim_at = INT64_MIN;
        }
        queue_plan_upkeep(st, q);
    }
}

void world_spoil_tick(struct world *w, bool begins) {
    if (w->control == CONTROL_LETTER_EARLY)
        spoil_retention(w, begins);
}

/* -- while letters are listed -------------------------------------------------------------------- */

void world_spoil_pages(struct world *w, bool begins) {
    static uint32_t slot;
    struct engine_state *st = &w->engine->st;
    if (w->control != CONTROL_LETTER_UNLISTED)
        return;
    if (begins)
        slot = any_letter(w);
    if (!slot)
        return;
    struct group *g = group_at(st, letter_of(w, slot)->group);
    uint32_t letter = slot_extra(st, slot_at(st, slot))->letter;
    if (begins)
        letters_remove(st, &g->dead, letter);
    else
        letters_add(st, &g->dead, letter);
}

/* -- while what waits is taken back -------------------------------------------------------------- */

void world_spoil_waiting(struct world *w, const struct op *op, bool begins) {
    static uint32_t slot;
    struct engine_state *st = &w->engine->st;
    if (w->control != CONTROL_WAITING_PASSED || op->job.kind != JOB_CANCEL)
        return;
    if (begins) {
        slot = slot_find(st, any_message(w, op->queue, STATE_PENDING));
        if (slot && slot_set(slot_at(st, slot)) != SET_READY)
            slot = 0;
    }
    if (!slot)
        return;
    struct queue *q = queue_at(st, slot_at(st, slot)->queue);
    if (begins)
        set_remove(st, q, SET_READY, slot);
    else
        set_add(st, q, SET_READY, slot);
}

/* -- instead of a verb --------------------------------------------------------------------------- */

void world_write_now(struct world *w) {
    crash_io_fail(w->disk, 0, 0, 0, 0);
    if (w->batch_out || !log_batch_take(w->log))
        return;
    w->batch_out = true;
    w->batch_written = log_batch_write(w->log) == OK;
    crash_io_die_in(w->disk, 1 + (unsigned)rng_below(&w->rng, 3));
}

bool world_replay_spoilt(struct world *w, const struct op *op) {
    struct engine *e = w->engine;
    uint32_t i;
    bool is_there = find_message(e, model_queue_name(op->queue), op->id, &i) == OK;
    const struct slot *s = is_there ? slot_at(&e->st, i) : NULL;
    if (!s || s->state != STATE_DEAD || !op->force || log_stats(e->log).full ||
        (w->control != CONTROL_AUDIT_LOST && w->control != CONTROL_AUDIT_APART))
        return false;
    const struct act act = model_act(op->who), who = act_cut(&act);
    const struct audit_entry entry = {.at = op->now,
                                      .action = AUDIT_REPLAY,
                                      .count = 1,
                                      .target = op->id,
                                      .queue = model_queue_name(op->queue),
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = span_str("sent again, forced")};
    struct resend_plan plan;
    resend_plan_init(&plan);
    const struct resend_request request = {.via = queue_at(&e->st, s->queue), .force = true};
    const bool is_sent = resend_plan(e, s, op->now, &request, &plan) == RESEND_OK &&
                         resend_commit(e, &plan, who.actor, NULL) == OK;
    resend_plan_release(&plan);
    if (!is_sent || w->control == CONTROL_AUDIT_LOST)
        return is_sent;
    world_write_now(w);
    log_frame_begin(e->log, audit_bytes(&entry));
    append_audit(e, &entry);
    log_frame_end(e->log);
    return true;
}
