#include "engine/state/due_times.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "engine/state/treap.h"

#include <sys/param.h>

enum {
    SKIPPED_LETTERS_MAX = 16,
    POSTPONED_MS_MAX = 24 * 3600 * 1000,
    POSTPONED_STEP_MS = 6 * 60 * 1000, /* so that the steps of a day fit into a byte */
};

/* -- one message ------------------------------------------------------------------------------- */

uint32_t due_second_of(int64_t at) {
    return (uint32_t)MIN(((uint64_t)at + 999) / 1000, UINT32_MAX);
}

static bool awaits_worker(const struct slot *s, const struct extra *x) {
    if (s->state == STATE_PROCESSING)
        return !x->is_outbound;
    return s->state == STATE_PENDING && !x->is_deferred && !x->is_unroutable;
}

/* The due time of a message that has just arrived with this image. */
static int64_t new_due_at(const struct slot *s, const struct extra *x) {
    const bool may_have_delay = s->state == STATE_PENDING && !x->is_retry;
    return MAX((int64_t)s->updated_at, may_have_delay ? x->next_at : 0);
}

int64_t slot_due_at(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    if (!awaits_worker(s, x))
        return 0;
    return x->due_second != 0 ? x->due_second * INT64_C(1000) : new_due_at(s, x);
}

/* RabbitMQ's delayed retry has the same record, but is a retry. */
static bool is_postponement(const struct queue *q, const struct record_state *r) {
    const int64_t delay_ms = r->image.next_at - r->image.updated_at;
    const struct requeue_delay *retry = &q->effective.requeue_delay;
    if (r->event.event != EVENT_RELEASED || r->image.is_retry || delay_ms <= 0)
        return false;
    return retry->kinds == 0 || delay_ms > retry->max_ms;
}

static int64_t finish_ms_of(const struct engine_state *st, const struct queue *q) {
    const struct objectives *o = &q->effective.objectives;
    return o->finish_ms != 0 || o->declined & OBJECTIVE_FINISH ? o->finish_ms
                                                               : st->replay_finish_ms;
}

/* Short postponements could otherwise go on forever. A message has no room for its first due time, so it counts the steps by which they
 * have moved that. */
static int64_t move_due_at(struct extra *x, int64_t due_at, int64_t next_at, int64_t finish_ms) {
    const int64_t first_step = due_at / POSTPONED_STEP_MS - x->postponed_steps;
    const int64_t latest_at = (first_step + 1) * POSTPONED_STEP_MS + POSTPONED_MS_MAX - finish_ms;
    const int64_t at = MAX(due_at, MIN(next_at, latest_at));
    x->postponed_steps =
        (uint8_t)(due_second_of(at) * INT64_C(1000) / POSTPONED_STEP_MS - first_step);
    return at;
}

int64_t slot_due_at_after(struct engine_state *st, const struct slot *s,
                          const struct record_state *change) {
    const enum event event = change->event.event;
    const int64_t due_at = slot_due_at(st, s);
    const struct queue *q = queue_at(st, s->queue);
    const bool is_postponed = is_postponement(q, change);
    if (event == EVENT_REPLAYED || event == EVENT_REDRIVEN ||
        (is_postponed && change->image.next_at - change->image.updated_at >= finish_ms_of(st, q))) {
        if (s->extra != 0)
            extra_at(st, s->extra)->postponed_steps = 0;
        return 0;
    }
    /* The due time has been rounded up to its second. */
    if (!is_postponed || due_at == 0 || s->extra == 0 || q->succeeded_at <= due_at - 1000)
        return due_at;
    return move_due_at(extra_at(st, s->extra), due_at, change->image.next_at, finish_ms_of(st, q));
}

bool slot_is_postponed(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    if (s->deliveries == 0 || x->is_retry || x->retry_count > 0 || x->error != 0 || s->is_resent)
        return false;
    if (s->state == STATE_PROCESSING)
        return s->untried >= HEALTH_SEVERAL;
    return slot_set(s) == SET_WAITING
               ? x->due_second < due_second_of(x->next_at)
               : s->stays && x->due_second < due_second_of((int64_t)s->updated_at);
}

void slot_set_due_at(struct engine_state *st, struct slot *s, int64_t kept_at) {
    const struct extra *x = slot_extra(st, s);
    if (!awaits_worker(s, x))
        return;
    /* The new time is the earlier one if a delay was cut short, or the clock was set back. */
    const int64_t new_at = new_due_at(s, x);
    const bool keeps = kept_at != 0 && (kept_at < new_at || s->state == STATE_PROCESSING);
    const int64_t due_at = keeps ? kept_at : new_at;
    if (s->extra || s->deliveries > 0 || due_at != new_at) /* D2, D3 */
        slot_need_extra(st, s)->due_second = due_second_of(due_at);
}

/* -- the tree ---------------------------------------------------------------------------------- */

static void *node_at(const struct engine_state *st, uint32_t i) {
    return &st->due_seconds.nodes[i];
}

static struct treap_links links(void *item) {
    struct due_second *node = item;
    return (struct treap_links){&node->left, &node->right};
}

static uint64_t number(const void *item) {
    return ((const struct due_second *)item)->second;
}

static bool is_before(const struct engine_state *st, const void *item, const void *second) {
    (void)st;
    return number(item) < *(const uint32_t *)second;
}

static bool is_behind(const struct engine_state *st, const void *item, const void *second) {
    (void)st;
    return number(item) > *(const uint32_t *)second;
}

static const struct treap_kind seconds = {node_at, links, number, is_before, is_behind};

static uint32_t find_node(const struct engine_state *st, uint32_t root, uint32_t second) {
    const struct due_second *nodes = st->due_seconds.nodes;
    uint32_t i = root;
    while (i != 0 && nodes[i].second != second)
        i = second < nodes[i].second ? nodes[i].left : nodes[i].right;
    return i;
}

static uint32_t add_node(struct engine_state *st, uint32_t *root, uint32_t second) {
    struct due_seconds *all = &st->due_seconds;
    uint32_t i = all->first_free;
    if (i != 0)
        all->first_free = all->nodes[i].left;
    else
        i = ++all->count;
    if (i >= all->capacity) {
        all->capacity = MAX(2 * all->capacity, 64);
        all->nodes = mem_grow(all->nodes, all->capacity * sizeof *all->nodes);
    }
    all->nodes[i] = (struct due_second){.second = second};
    treap_add(&seconds, st, root, i, &second);
    return i;
}

static void remove_node(struct engine_state *st, uint32_t *root, uint32_t i) {
    struct due_seconds *all = &st->due_seconds;
    treap_remove(&seconds, st, root, i, &all->nodes[i].second);
    all->nodes[i].left = all->first_free;
    all->first_free = i;
}

/* D3 */
static bool needs_node(const struct slot *s, const struct extra *x) {
    if (!awaits_worker(s, x))
        return false;
    if (s->state == STATE_PROCESSING)
        return true;
    if (slot_set(s) == SET_WAITING && !x->is_retry) /* a delayed message is added when it is due */
        return x->due_second < due_second_of(x->next_at);
    return slot_set(s) != SET_READY || slot_lane(s) != LANE_NEW || x->letter != 0;
}

static enum due_stage stage_of(const struct engine_state *st, const struct slot *s,
                               const struct extra *x) {
    if (s->held)
        return DUE_BLOCKED;
    if (x->is_retry || x->retry_count > 0 || x->error != 0 || slot_is_postponed(st, s))
        return DUE_RETRYING;
    if (s->deliveries > 1 && tries_of(st, s) >= HEALTH_SEVERAL) /* a requeue leaves no error */
        return DUE_RETRYING;
    return s->state == STATE_PROCESSING ? DUE_RUNNING : DUE_READY;
}

void due_times_add(struct engine_state *st, struct queue *q, const struct slot *s) {
    struct extra *x = extra_at(st, s->extra);
    if (x->due_second == 0) /* D2 */
        x->due_second = due_second_of(new_due_at(s, x));
    if (!needs_node(s, x))
        return;
    x->has_due_node = true;
    x->due_stage = (unsigned)stage_of(st, s, x) & 3;
    uint32_t *root = &q->due_trees[x->due_stage];
    uint32_t i = find_node(st, *root, x->due_second);
    if (i == 0)
        i = add_node(st, root, x->due_second);
    st->due_seconds.nodes[i].messages++;
}

void due_times_remove(struct engine_state *st, struct queue *q, const struct slot *s) {
    struct extra *x = extra_at(st, s->extra);
    if (!x->has_due_node)
        return;
    x->has_due_node = false;
    uint32_t *root = &q->due_trees[x->due_stage];
    const uint32_t i = find_node(st, *root, x->due_second);
    assert(i != 0);
    if (--st->due_seconds.nodes[i].messages == 0)
        remove_node(st, root, i);
}

void slot_postpone_due_at(struct engine_state *st, const struct slot *s, int64_t at) {
    assert(s->state == STATE_PROCESSING);
    struct queue *q = queue_at(st, s->queue);
    struct extra *x = extra_at(st, s->extra);
    due_times_remove(st, q, s);
    x->due_second = MAX(x->due_second, due_second_of(at));
    due_times_add(st, q, s);
}

struct oldest_due queue_oldest_due(const struct engine_state *st, const struct queue *q) {
    struct oldest_due oldest = {0};
    for (int stage = 0; stage < DUE_STAGES; stage++) {
        const uint32_t first = treap_first(&seconds, st, q->due_trees[stage]);
        if (first != 0)
            oldest.at[stage] = st->due_seconds.nodes[first].second * INT64_C(1000);
    }
    /* D3: the first new message of each priority. Behind many letters, it counts as due since they arrived. */
    unsigned skipped = 0;
    uint32_t i = set_first(st, q, SET_READY);
    while (i != 0 && slot_lane(slot_at(st, i)) == LANE_NEW) {
        const struct slot *s = slot_at(st, i);
        if (slot_extra(st, s)->has_due_node && skipped++ < SKIPPED_LETTERS_MAX) {
            i = set_after(st, q, SET_READY, slot_line(s), slot_arrival(st, s));
            continue;
        }
        const int64_t due_at = slot_due_at(st, s);
        if (oldest.at[DUE_READY] == 0 || due_at < oldest.at[DUE_READY])
            oldest.at[DUE_READY] = due_at;
        i = set_after(st, q, SET_READY, slot_line(s) + 1, 0);
    }
    return oldest;
}

/* D3: the latest due time up to `until` among the new messages of one priority, or 0. A letter among them has arrived at its last
 * change, and is also in a tree. */
static int64_t newest_due_in_line(const struct engine_state *st, const struct queue *q,
                                  unsigned line, int64_t until) {
    int64_t newest = 0;
    for (uint32_t i = q->sets[SET_READY]; i != 0;) {
        const struct slot *s = slot_at(st, i);
        if (slot_line(s) != line) {
            i = slot_line(s) < line ? s->right : s->left;
            continue;
        }
        const bool has_node = slot_extra(st, s)->has_due_node;
        const int64_t due_at = has_node ? (int64_t)s->updated_at : slot_due_at(st, s);
        if (due_at <= until && !has_node)
            newest = MAX(newest, due_at);
        i = due_at <= until ? s->right : s->left;
    }
    return newest;
}

struct oldest_due queue_newest_due(const struct engine_state *st, const struct queue *q,
                                   int64_t until) {
    struct oldest_due newest = {0};
    const uint32_t next_second = (uint32_t)MIN(MAX(until, 0) / 1000 + 1, UINT32_MAX);
    for (int stage = 0; stage < DUE_STAGES; stage++) {
        const uint32_t i = treap_before(&seconds, st, q->due_trees[stage], &next_second);
        if (i != 0)
            newest.at[stage] = st->due_seconds.nodes[i].second * INT64_C(1000);
    }
    uint32_t i = set_first(st, q, SET_READY);
    while (i != 0 && slot_lane(slot_at(st, i)) == LANE_NEW) {
        const unsigned line = slot_line(slot_at(st, i));
        newest.at[DUE_READY] = MAX(newest.at[DUE_READY], newest_due_in_line(st, q, line, until));
        i = set_after(st, q, SET_READY, line + 1, 0);
    }
    return newest;
}
