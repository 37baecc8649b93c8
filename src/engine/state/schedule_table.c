#include "engine/state/schedule_table.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "model/policy/policy_removal.h"

#include <stdlib.h>

struct schedule *schedule_by_name(const struct queue *q, struct span name) {
    struct schedule *s = q->schedules;
    while (s != NULL && !span_equal(s->image.name, name))
        s = s->next;
    return s;
}

struct schedule *schedule_of_message(const struct engine_state *st, uint64_t id,
                                     size_t *ret_index) {
    const struct run_link *found = (struct run_link *)hash_table_first(&st->scheduled_runs, id);
    if (found == NULL)
        return NULL;
    *ret_index = (size_t)(found - found->owner->links);
    return found->owner;
}

static void replace_runs(struct engine_state *st, struct schedule *s,
                         const struct schedule_runs *runs) {
    for (size_t i = 0; i < s->image.runs.count; i++)
        hash_table_remove(&st->scheduled_runs, &s->links[i].link);
    s->image.runs = *runs;
    for (size_t i = 0; i < runs->count; i++) {
        s->links[i].owner = s;
        hash_table_add(&st->scheduled_runs, &s->links[i].link, runs->items[i].id);
    }
}

static void remove_schedule(struct engine_state *st, struct queue *q, struct schedule *s) {
    struct schedule **link = &q->schedules;
    while (*link != s)
        link = &(*link)->next;
    *link = s->next;
    replace_runs(st, s, &(struct schedule_runs){0});
    st->live_bytes -= s->image_bytes;
    st->schedule_count--;
    q->are_schedules_planned = false;
    free(s);
}

static struct schedule *add_schedule(struct engine_state *st, struct queue *q, struct span name) {
    struct schedule *s = mem_alloc(sizeof *s);
    memcpy(s->name, name.p, name.n);
    s->next = q->schedules;
    q->schedules = s;
    st->schedule_count++;
    q->schedules_due_at = INT64_MIN; /* after a crash, the policy may no longer have it */
    queue_plan_upkeep(st, q);
    return s;
}

void apply_schedule(struct engine_state *st, const struct record_schedule *r, uint64_t position,
                    size_t bytes) {
    struct queue *q = queue_of_record(st, r->queue);
    struct schedule *s = schedule_by_name(q, r->name);
    if (r->is_removed) {
        if (s != NULL)
            remove_schedule(st, q, s);
        return;
    }
    if (s == NULL)
        s = add_schedule(st, q, r->name);
    replace_runs(st, s, &r->runs);
    s->image = *r;
    s->image.name = span_of(s->name, r->name.n);
    st->live_bytes += bytes - s->image_bytes;
    s->position = position;
    s->image_bytes = bytes;
}

void queue_remove_schedules(struct engine_state *st, struct queue *q) {
    while (q->schedules != NULL)
        remove_schedule(st, q, q->schedules);
}

void schedules_release(struct engine_state *st) {
    for (uint32_t i = st->oldest_queue; i != 0; i = queue_at(st, i)->newer)
        queue_remove_schedules(st, queue_at(st, i));
    hash_table_release(&st->scheduled_runs);
}

/* -- following the messages of runs ------------------------------------------------------------ */

enum run_state run_state_of(const struct message_image *m) {
    const enum message_phase phase = image_phase(m);
    if (phase == PHASE_DISCARDED)
        return RUN_DISCARDED;
    /* This includes a letter that the consumer of a dead-letter queue has acknowledged. */
    if (m->letter.dead_seq != 0 || phase == PHASE_UNROUTED)
        return RUN_DEAD;
    if (m->state == STATE_SUCCEEDED)
        return RUN_SUCCEEDED;
    return phase == PHASE_LIVE ? RUN_PENDING : RUN_REDRIVEN;
}

/* If `id` is the message of a run, the run continues as `next_id` in that state. */
static void follow(struct engine_state *st, uint64_t id, uint64_t next_id, enum run_state state,
                   int64_t at) {
    size_t index;
    struct schedule *s = schedule_of_message(st, id, &index);
    if (s == NULL)
        return;
    struct schedule_runs runs = s->image.runs;
    runs.items[index].id = next_id;
    runs_set_state(&runs, index, state, at != 0 ? at : runs.items[index].due_at);
    replace_runs(st, s, &runs);
    if (state == RUN_SUCCEEDED)
        s->succeeded_at = at;
}

/* A consumer can give a run up and still acknowledge its message. Only a redrive or a move revives such a run. */
static bool stays_dead(const struct engine_state *st, uint64_t id, enum run_state next) {
    size_t index;
    const struct schedule *s = schedule_of_message(st, id, &index);
    return s != NULL && s->image.runs.items[index].state == RUN_DEAD && next != RUN_REDRIVEN &&
           next != RUN_DISCARDED;
}

void schedules_follow_message(struct engine_state *st, const struct record_message *r) {
    if (r->how == MESSAGE_MOVED || r->how == MESSAGE_COPIED)
        follow(st, r->how == MESSAGE_COPIED ? r->parent_id : r->id, r->id, run_state_of(&r->image),
               r->image.updated_at);
}

void schedules_follow_state(struct engine_state *st, const struct record_state *r) {
    const enum event event = r->event.event;
    enum run_state state = run_state_of(&r->image);
    if (state == RUN_PENDING && (event == EVENT_FAILED || event == EVENT_LEASE_EXPIRED))
        state = RUN_FAILING;
    const bool is_policy_discard =
        event == EVENT_DISCARDED && span_equal_str(r->event.worker, POLICY_DISCARD_ACTOR);
    if (is_policy_discard || r->job_outcome == JOB_OUTCOME_UNVERIFIED)
        state = RUN_DEAD;
    if ((event != EVENT_NONE || state == RUN_DEAD) && !stays_dead(st, r->id, state))
        follow(st, r->id, r->id, state, r->image.updated_at);
}

void schedules_follow_successes(struct engine_state *st, const struct record_run *r) {
    for (size_t i = 0; i < r->ids.n / RUN_ID_BYTES; i++)
        if (!stays_dead(st, run_id(r, i), RUN_SUCCEEDED))
            follow(st, run_id(r, i), run_id(r, i), RUN_SUCCEEDED, r->at);
}

void schedules_follow_removal(struct engine_state *st, const struct record_gone *r) {
    if (r->cause == GONE_KEPT_LONG_ENOUGH || r->cause == GONE_DISCARDED)
        return;
    const bool is_by_policy =
        r->cause == GONE_RETENTION || r->cause == GONE_EXPIRED || r->cause == GONE_MAX_LENGTH;
    for (uint32_t i = 0; i < r->count; i++) /* the record has no time */
        follow(st, r->ids[i], r->ids[i], is_by_policy ? RUN_DEAD : RUN_DISCARDED, 0);
}
