#include "engine/delivery/selection.h"

#include "engine/delivery/circuit.h"
#include "engine/delivery/claim.h"
#include "engine/delivery/guard.h"
#include "engine/key_locks.h"
#include "engine/state/pause_bypass.h"

#include <sys/param.h>

enum {
    LANE_CANDIDATES = 16,   /* examined at the front of a lane */
    PROBE_CANDIDATES = 256, /* compared to select one probe */
};

static const struct slot *at(const struct search *s, uint32_t i) {
    return slot_at(s->st, i);
}

static bool is_new(const struct slot *m) {
    return !m->returned && !m->is_resent;
}

static bool accepts(struct search *s, uint32_t i) {
    const struct slot *m = at(s, i);
    if (s->skips_isolated && slot_extra(s->st, m)->is_alone)
        return false;
    const bool may_avoid = m->returned && s->request != NULL && s->request->is_protected;
    const struct tracked_delivery *d = may_avoid ? delivery_find(s->st, m) : NULL;
    if (d == NULL)
        return true;
    const int64_t due_at = MAX(slot_extra(s->st, m)->next_at, (int64_t)m->updated_at);
    const bool is_last = deliveries_left(s->st, m, false) <= 1;
    const bool avoids =
        protection_avoids(s->q->guard->protection, s->request, d, s->now - due_at, is_last);
    s->is_held_back |= avoids;
    return !avoids;
}

static uint32_t last_of_line(const struct search *s, unsigned line) {
    return set_before(s->st, s->q, SET_READY, line + 1, 0);
}

/* -- the queue's order ------------------------------------------------------------------------ */

/* Nothing ready stands in a lane before this one. */
static bool is_foremost(const struct queue *q, enum lane lane) {
    for (enum lane l = 0; l < lane; l++) {
        if (q->ready_in[l] > 0)
            return false;
    }
    return true;
}

/* The first accepted message of a lane, or of its priority 0 alone; 0 = none. */
static uint32_t first_of(struct search *s, enum lane lane, bool only_lowest) {
    if (s->q->ready_in[lane] == 0)
        return 0;
    const unsigned line = line_number(lane, only_lowest ? 0 : PRIORITY_MOST);
    uint32_t i = s->skips_isolated && !only_lowest ? lane_first_not_isolated(s->st, s->q, lane)
                                                   : set_after(s->st, s->q, SET_READY, line, 0);
    for (unsigned n = 0; i && slot_lane(at(s, i)) == lane && n <= LANE_CANDIDATES; n++) {
        if (n ==
            LANE_CANDIDATES) /* in a fair queue, a busy key's new messages are behind its retries */
            i = last_of_line(s, slot_line(at(s, i)));
        if (accepts(s, i))
            return i;
        i = set_after(s->st, s->q, SET_READY, slot_line(at(s, i)), slot_arrival(s->st, at(s, i)));
    }
    return 0;
}

static bool is_older(const struct search *s, uint32_t a, uint32_t b) {
    return slot_arrival(s->st, at(s, a)) < slot_arrival(s->st, at(s, b));
}

/* The one of the higher priority, then the older. 0 = none. */
static uint32_t nearer(const struct search *s, uint32_t a, uint32_t b) {
    if (!a || !b)
        return a ? a : b;
    const int difference = at(s, b)->priority - at(s, a)->priority;
    return difference > 0 || (difference == 0 && is_older(s, b, a)) ? b : a;
}

static uint32_t nearest(struct search *s, enum lane last, bool only_lowest) {
    uint32_t first = 0;
    for (enum lane lane = LANE_NEW; lane <= last; lane++)
        first = nearer(s, first, first_of(s, lane, only_lowest));
    return first;
}

/* With two priority levels, every third delivery goes to the lower level if its message is older. */
static bool is_turn_of_lower(const struct queue *q) {
    const struct queue_tally *t = tally_of(q);
    return q->effective.priority_levels == PRIORITY_TWO_LEVELS && t && t->claims % 3 == 2;
}

/* The later lanes would wait forever in a queue that never runs empty, so after a second they get one delivery in ten. A resumed retry
 * does not pass a higher priority, which `first` has. */
static uint32_t turn_of_later_lanes(struct search *s, uint32_t first) {
    uint32_t later = 0;
    if (s->q->passed + 1 < SHARE_OF_THOSE_BEHIND)
        return 0;
    for (enum lane lane = LANE_MANY; lane <= LANE_BEHIND; lane++) {
        const uint32_t i = first_of(s, lane, false);
        if (!i || (lane == LANE_RESUMED && first && at(s, i)->priority < at(s, first)->priority))
            continue;
        if ((int64_t)at(s, i)->updated_at + WAIT_BEHIND_MS <= s->now)
            later = nearer(s, later, i);
    }
    return later;
}

void selection_note_turn(struct queue *q, const struct slot *s) {
    enum lane lane = slot_lane(s);
    if (lane == LANE_BEHIND || (lane >= LANE_MANY && !is_foremost(q, lane)))
        q->passed = 0;
    else if (q->passed < SHARE_OF_THOSE_BEHIND)
        q->passed++;
}

/* A webhook's retry yields to the new messages that it has overtaken, and to all that were waiting when a retry timed out. */
static uint32_t yield_to_new(struct search *s, uint32_t i) {
    const struct slot *m = at(s, i);
    if (!m->returned || !slot_extra(s->st, m)->first_failed_at)
        return i;
    const uint32_t other = first_of(s, LANE_NEW, false);
    const int64_t before = MAX((int64_t)m->updated_at, guard_of(s->q)->slow_retry_at);
    const bool yields = other && at(s, other)->priority == m->priority &&
                        (int64_t)at(s, other)->updated_at <= before;
    return yields ? other : i;
}

static uint32_t first_in_lanes(struct search *s) {
    const bool has_budget = !budget_is_spent(s->q, s->now);
    const enum lane last_equal = has_budget ? LANE_RETRY : LANE_STAYS;
    uint32_t first = nearest(s, last_equal, false);
    const uint32_t later = turn_of_later_lanes(s, first);
    if (later)
        return later;
    for (enum lane lane = LANE_MANY; !first && lane <= LANE_MOST; lane++)
        first = first_of(s, lane, false);
    const uint32_t resumed = first && has_budget ? first_of(s, LANE_RESUMED, false) : 0;
    if (resumed && at(s, resumed)->priority > at(s, first)->priority)
        first = resumed;
    static const enum lane rest[] = {LANE_RETRY, LANE_RESUMED, LANE_BEHIND};
    for (size_t k = 0; !first && k < sizeof rest / sizeof *rest; k++)
        first = first_of(s, rest[k], false);
    if (!first)
        return 0;
    const uint32_t lower =
        at(s, first)->priority > 0 && is_turn_of_lower(s->q) ? nearest(s, last_equal, true) : 0;
    first = lower && is_older(s, lower, first) ? lower : first;
    return s->q->effective.is_push ? yield_to_new(s, first) : first;
}

/* In batches: the next message of the same key, or else the key whose turn it is. */
static uint32_t first_in_batches(struct search *s) {
    const uint32_t next = s->last ? line_next(s->st, s->last) : 0;
    if (next && !(s->skips_isolated && slot_extra(s->st, at(s, next))->is_alone))
        return next;
    const uint32_t head =
        s->skips_isolated ? line_turn_not_isolated(s->st, s->q) : line_turn(s->st, s->q);
    return !head || accepts(s, head) ? head : first_in_lanes(s);
}

static uint32_t first_in_order(struct search *s) {
    const struct queue *q = s->q;
    if (s->claim->lock || q->paused_at) {
        const uint32_t i = !s->claim->lock ? pause_bypass_next(s->st, q)
                           : q->paused_at  ? 0
                                          : line_claimable(s->st, q, s->claim->lock->hash, s->last);
        return i && s->skips_isolated && slot_extra(s->st, at(s, i))->is_alone ? 0 : i;
    }
    if (q->effective.base.order == ORDER_BATCH)
        return first_in_batches(s);
    if (q->ready_in[LANE_NEW] == q->ready) { /* the common case */
        const uint32_t head = set_first(s->st, q, SET_READY);
        if (!head || at(s, head)->priority == 0)
            return head;
    }
    return first_in_lanes(s);
}

/* -- probes ----------------------------------------------------------------------------------- */

/* Bad messages tend to be adjacent. Probes therefore alternate between the newest message of a line and a random one. */
static uint32_t probe_start(const struct search *s, unsigned line, uint32_t turn) {
    const uint32_t last = last_of_line(s, line);
    if (turn % 2 == 0)
        return last;
    const uint64_t from = slot_arrival(s->st, at(s, set_after(s->st, s->q, SET_READY, line, 0)));
    const uint64_t to = slot_arrival(s->st, at(s, last));
    const uint64_t random = hash64(span_of(&turn, sizeof turn), from);
    return set_before(s->st, s->q, SET_READY, line, from + random % (to - from + 1) + 1);
}

/* Searches backwards for a message that was never a probe, or else for the one that has waited longest since. 0 = none. It
 * wraps around the line, or with `crosses_lines` around the whole ready set. */
static uint32_t find_probe(struct search *s, unsigned line, uint32_t turn, bool crosses_lines) {
    const uint32_t start = probe_start(s, line, turn);
    uint32_t i = start, best = 0;
    for (uint64_t n = MIN(s->q->ready, PROBE_CANDIDATES); n > 0; n--) {
        const struct slot *m = at(s, i);
        if (accepts(s, i)) {
            if (crosses_lines ? m->untried == 0 : is_new(m))
                return i;
            best = best && at(s, best)->updated_at <= m->updated_at ? best : i;
        }
        i = set_before(s->st, s->q, SET_READY, slot_line(m), slot_arrival(s->st, m));
        if (!crosses_lines && (!i || slot_line(at(s, i)) != line))
            i = last_of_line(s, line);
        i = i ? i : last_of_line(s, LINES - 1);
        if (i == start)
            break;
    }
    return best;
}

/* The line of the most urgent new message, or LINES. A fair queue has them in three lanes. */
static unsigned line_of_new(const struct search *s) {
    static const enum lane lanes[] = {LANE_NEW, LANE_MANY, LANE_MOST};
    for (size_t k = 0; k < sizeof lanes / sizeof *lanes; k++)
        if (s->q->ready_in[lanes[k]] > 0)
            return slot_line(at(s, set_after(s->st, s->q, SET_READY, lanes[k] * LANE_LINES, 0)));
    return LINES;
}

/* The probe of a breaker or a throttled webhook, after `rounds` without a success. Bad messages may also share a priority or a tenant,
 * so every second round takes the next line. */
static uint32_t queue_probe(struct search *s, uint32_t head, uint32_t rounds) {
    if (rounds == 0 && at(s, head)->untried == 0)
        return head;
    unsigned lines[LINES], count = 0;
    for (uint32_t i = set_first(s->st, s->q, SET_READY); i;
         i = set_after(s->st, s->q, SET_READY, lines[count - 1] + 1, 0))
        lines[count++] = slot_line(at(s, i));
    const uint32_t turn = rounds > 0 ? rounds - 1 : 0;
    return count > 0 ? find_probe(s, lines[turn / 2 % count], turn, true) : 0;
}

/* A new message shows more about a failing worker than a retry. Only a probe may pass a retry of a higher priority. In an outage, the
 * retries take turns, or the oldest would use up their attempts one after another. */
static uint32_t worker_probe(struct search *s, uint32_t head, uint32_t turn, bool passes_retries) {
    unsigned line = line_of_new(s);
    if (line == LINES && head && s->request->is_outage)
        line = slot_line(at(s, head));
    const uint32_t i = line < LINES ? find_probe(s, line, turn, false) : 0;
    return i && (!head || passes_retries || at(s, i)->priority >= at(s, head)->priority) ? i : head;
}

bool has_new_of_several_priorities(const struct search *s) {
    return queue_has_new(s->q) &&
           slot_line(at(s, last_of_line(s, LANE_LINES - 1))) != line_of_new(s);
}

bool is_near_length_limit(const struct queue *q) {
    return q->effective.ready.omits_retries &&
           !queue_length_allows(q, queue_length(q), queue_length_bytes(q));
}

/* No probe passes a new message of a higher priority, so in an outage those get their first attempt at full speed. So do the messages
 * that would reach a length limit, which counts no retries. */
static bool may_take_new(const struct search *s) {
    if (!queue_has_new(s->q))
        return false;
    return s->request->may_take_new || is_near_length_limit(s->q) ||
           (s->request->is_outage && has_new_of_several_priorities(s));
}

static uint32_t failed_rounds(const struct gate *g) {
    return g->stops > 0 ? g->stops - 1 : 0;
}

/* Returns a probe in place of `head` while a gate is not flowing. */
static uint32_t select_probe(struct search *s, uint32_t head) {
    struct queue *q = s->q;
    const struct work_request *r = s->request;
    const struct gate *throttle = &guard_of(q)->throttle.gate;
    if (throttle->state == GATE_STOPPED && queue_has_new(q))
        return first_of(s, LANE_NEW, false);
    if (head && throttle_is_stalled(&q->guard->throttle))
        return queue_probe(s, head, failed_rounds(throttle));
    const struct breaker_policy *p = &q->effective.base.breaker;
    const struct breaker *b = p->is_on || q->breaker != BREAKER_CLOSED ? breaker_of(q) : NULL;
    const bool prefers_newest = r != NULL && b != NULL && breaker_prefers_newest(b, p, s->now);
    if (head && b != NULL && b->gate.state == GATE_PROBING) {
        const uint32_t rounds = failed_rounds(&b->gate);
        if (queue_has_new(q) &&
            ((r != NULL && b->wants_new_probe) || (prefers_newest && rounds == 0)))
            return worker_probe(s, head, 0, true);
        return queue_probe(s, head, rounds);
    }
    if (r != NULL && r->is_protected && r->is_failing)
        return worker_probe(s, head, r->turn, r->is_slowed);
    return prefers_newest ? worker_probe(s, head, 0, false) : head;
}

uint32_t select_message(struct search *s) {
    const struct work_request *r = s->request;
    const bool is_half_open = s->q->breaker == BREAKER_HALF_OPEN;
    uint32_t i = first_in_order(s);
    const bool has_gates = s->q->effective.is_push || s->q->effective.base.breaker.is_on;
    if (!is_half_open && (r == NULL || (r->is_steady && !has_gates)))
        return i;
    /* A held message continues its key's batch. */
    const bool is_fixed = s->q->paused_at || s->claim->lock || (i && at(s, i)->held);
    if (!is_fixed && s->q->ready > 0 && (is_half_open || !s->claim->keeps_order))
        i = select_probe(s, i);
    if (i && r != NULL && r->is_protected && r->must_wait &&
        !(is_new(at(s, i)) && may_take_new(s))) {
        s->is_held_back = true;
        return 0;
    }
    return i;
}
