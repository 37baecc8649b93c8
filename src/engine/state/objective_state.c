#include "engine/state/objective_state.h"

#include "base/json_member.h"
#include "engine/state/queue_json.h"
#include "engine/state/state.h"
#include "model/policy/policy_extensions.h"

#include <string.h>

#define MEMBER "objectives"

static bool is_equal(const struct objective_state *a, const struct objective_state *b) {
    return memcmp(a, b, sizeof *a) == 0; /* it has no padding */
}

void objective_state_set(struct record_queue *r, const struct objective_state *state,
                         struct buf *storage) {
    static const struct objective_state empty;
    struct json_writer w;
    queue_json_begin_without(r, MEMBER, &w, storage);
    if (!is_equal(state, &empty)) {
        const struct death_excess *x = &state->excess;
        json_name(&w, MEMBER);
        json_begin(&w, '{');
        member_put_number(&w, "late_since", (uint64_t)state->late_since);
        member_put_number(&w, "excess", (uint64_t)x->amount);
        member_put_number(&w, "failing_since", (uint64_t)x->failing_since);
        member_put_number(&w, "began_at", (uint64_t)x->began_at);
        member_put_number(&w, "finished", x->total.finished);
        member_put_number(&w, "died", x->total.died);
        member_put_number(&w, "minute_end", (uint64_t)x->minute_end);
        member_put_number(&w, "minute_finished", x->minute.finished);
        member_put_number(&w, "minute_died", x->minute.died);
        member_put_number(&w, "died_at", (uint64_t)x->died_at);
        json_end(&w, '}');
    }
    queue_json_finish(r, &w, storage);
}

static struct objective_state read_state(const struct record_queue *r) {
    struct json *root = json_parse_stored(r->alert_state);
    const struct json *v = json_get(root, MEMBER);
    const struct objective_state state = {
        .late_since = member_integer(v, "late_since", 0),
        .excess = {.amount = member_integer(v, "excess", 0),
                   .failing_since = member_integer(v, "failing_since", 0),
                   .began_at = member_integer(v, "began_at", 0),
                   .total.finished = (uint64_t)member_integer(v, "finished", 0),
                   .total.died = (uint64_t)member_integer(v, "died", 0),
                   .minute_end = member_integer(v, "minute_end", 0),
                   .minute.finished = (uint64_t)member_integer(v, "minute_finished", 0),
                   .minute.died = (uint64_t)member_integer(v, "minute_died", 0),
                   .died_at = member_integer(v, "died_at", 0)}};
    json_free(root);
    return state;
}

void queue_apply_objective_state(struct queue *q, const struct record_queue *r) {
    const struct objective_state state = read_state(r);
    if (!is_equal(&state, &q->stored_objective_state))
        q->objective_state = q->stored_objective_state = state;
}

void queue_compile_objectives(struct engine_state *st, struct queue *q) {
    const struct json *own = policy_extension(q->extensions, "objectives");
    q->effective.objectives = own != NULL ? objectives_read(own) : st->default_objectives;
    st->has_had_dead_share |= q->effective.objectives.has_dead_share;
    if (q->effective.objectives.has_dead_share && q->guard != NULL)
        evidence_declare_dead_share(&q->guard->health);
    if (q->objective_state.late_since != 0 || q->objective_state.excess.died_at != 0)
        queue_note_health(st, q); /* an objective may have been removed */
}
