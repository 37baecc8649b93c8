#include "engine/delivery/selection.h"

#include "engine/delivery/guard.h"
#include "engine/delivery/throttle.h"
#include "engine/delivery/tracking.h"

#include <sys/param.h>

enum {
    PROBE_CANDIDATES = 256, /* ready messages compared to select one probe */
    LANE_CANDIDATES = 16,   /* examined in each lane by the other searches */
};

/* -- probes ---------------------------------------------------------------------------------- */

/* Bad messages tend to be adjacent, or to share a priority or a tenant. Rounds therefore alternate
 * between the newest messages of each line in turn and a random position in the ready set. */
void probe_round_begin(struct engine *e, struct queue *q) {
    const struct engine_state *st = &e->st;
    struct probe_search *p = &guard_of(q)->probe_search;
    if (q->ready == 0)
        return;
    if (p->failed_rounds % 2) {
        uint32_t i = set_after(st, q, SET_READY, p->next_line, 0);
        p->next_line = slot_line(slot_at(st, i ? i : set_first(st, q, SET_READY))) + 1;
        p->line = p->next_line;
        p->arrival = 0;
    } else {
        const struct slot *s = slot_at(st, set_sample(st, q, SET_READY, rng_u64(&e->rng)));
        p->line = slot_line(s);
        p->arrival = slot_arrival(st, s) + 1;
    }
}

/* Wraps around from the first ready message to the last. */
static uint32_t previous_ready(const struct engine_state *st, const struct queue *q, unsigned line,
                               uint64_t arrival) {
    uint32_t i = set_before(st, q, SET_READY, line, arrival);
    return i ? i : set_before(st, q, SET_READY, LINES, 0);
}

/* Prefers a message that was never a probe, then the one that has waited longest since it was. */
uint32_t probe_select(const struct engine *e, struct queue *q, uint32_t head) {
    const struct engine_state *st = &e->st;
    const struct probe_search *p = &guard_of(q)->probe_search;
    if (p->failed_rounds == 0 && slot_at(st, head)->untried == 0)
        return head;
    uint32_t i = previous_ready(st, q, p->line, p->arrival), best = i;
    for (uint64_t n = 0; n < q->ready && n < PROBE_CANDIDATES; n++) {
        const struct slot *s = slot_at(st, i);
        if (s->untried == 0)
            return i;
        if (s->updated_at < slot_at(st, best)->updated_at)
            best = i;
        i = previous_ready(st, q, slot_line(s), slot_arrival(st, s));
    }
    return best;
}

/* -- searches within one priority ------------------------------------------------------------ */

struct search {
    const struct engine *e;
    struct queue *q;
    const struct work_request *request;
    uint8_t priority;
};

static bool is_new(const struct search *s, const struct slot *m) {
    (void)s;
    return slot_is_new(m);
}

static bool is_suitable(const struct search *s, const struct slot *m) {
    const struct tracked_delivery *d = m->returned ? tracking_find(s->e, m) : NULL;
    return d == NULL || !protection_avoids(protection_of(s->q), s->request, d);
}

/* The oldest or newest accepted message of the first lane that has one near that end, or 0. */
static uint32_t find(const struct search *s, bool is_newest,
                     bool (*accepts)(const struct search *, const struct slot *)) {
    const struct engine_state *st = &s->e->st;
    for (unsigned lane = 0; lane < LANE_COUNT; lane++) {
        if (s->q->ready_in[lane] == 0)
            continue;
        const unsigned line = line_number(lane, s->priority);
        uint32_t i = is_newest ? set_before(st, s->q, SET_READY, line + 1, 0)
                               : set_after(st, s->q, SET_READY, line, 0);
        for (unsigned n = 0; i && n < LANE_CANDIDATES && slot_line(slot_at(st, i)) == line; n++) {
            if (accepts(s, slot_at(st, i)))
                return i;
            const uint64_t arrival = slot_arrival(st, slot_at(st, i));
            i = (is_newest ? set_before : set_after)(st, s->q, SET_READY, line, arrival);
        }
    }
    return 0;
}

/* A message at a random position, or 0. Half of them are from the first lane, where the new ones are. A job's letters stay behind. */
static uint32_t find_random(const struct search *s) {
    const struct engine_state *st = &s->e->st;
    const uint64_t random = protection_random(protection_of(s->q));
    uint32_t firsts[LANE_BEHIND], count = 0;
    for (unsigned lane = 0; lane < LANE_BEHIND; lane++) {
        const uint32_t i = set_after(st, s->q, SET_READY, line_number(lane, s->priority), 0);
        if (i && slot_line(slot_at(st, i)) == line_number(lane, s->priority))
            firsts[count++] = i;
    }
    if (count == 0)
        return 0;
    const struct slot *first = slot_at(st, firsts[random & 1 ? 0 : (random >> 1) % count]);
    const unsigned line = slot_line(first);
    const uint64_t from = slot_arrival(st, first);
    const uint64_t to = slot_arrival(st, slot_at(st, set_before(st, s->q, SET_READY, line + 1, 0)));
    return set_before(st, s->q, SET_READY, line, from + (random >> 8) % (to - from + 1) + 1);
}

/* True if the lane ends with a message of a lower priority. */
static bool has_lower(const struct search *s, unsigned lane) {
    const struct engine_state *st = &s->e->st;
    if (s->priority == 0 || s->q->ready_in[lane] == 0)
        return false;
    return slot_at(st, set_before(st, s->q, SET_READY, (lane + 1) * LANE_LINES, 0))->priority <
           s->priority;
}

/* -- the choice ------------------------------------------------------------------------------ */

static uint32_t next_in_order(const struct search *s, uint32_t head) {
    const struct engine_state *st = &s->e->st;
    const struct slot *m = slot_at(st, head);
    const bool has_failed = m->returned && slot_extra(st, m)->first_failed_at;
    const uint32_t other = has_failed ? find(s, false, is_new) : 0;
    return other && protection_yields(protection_of(s->q), s->q->effective.is_push,
                                      (int64_t)m->updated_at,
                                      (int64_t)slot_at(st, other)->updated_at)
               ? other
               : head;
}

static uint32_t first_new(const struct search *s) {
    return queue_has_new(s->q) ? set_after(&s->e->st, s->q, SET_READY, LANE_NEW * LANE_LINES, 0)
                               : 0;
}

/* Of the highest priority that has one; 0 = none. */
static uint32_t newest_new(const struct search *s) {
    const struct engine_state *st = &s->e->st;
    const uint32_t first = first_new(s);
    return first ? set_before(st, s->q, SET_READY, slot_line(slot_at(st, first)) + 1, 0) : 0;
}

static bool has_several_new_priorities(const struct search *s) {
    const uint32_t first = s->priority > 0 ? first_new(s) : 0;
    struct search of_new = *s;
    of_new.priority = first ? slot_at(&s->e->st, first)->priority : 0;
    return has_lower(&of_new, LANE_NEW);
}

static uint32_t find_pick(const struct search *s, enum message_pick pick, uint32_t head) {
    if (pick == PICK_NEXT)
        return next_in_order(s, head);
    uint32_t i = pick != PICK_RANDOM ? find(s, true, is_new) : 0;
    if (!i && (pick == PICK_PROBE || pick == PICK_ONLY_NEW))
        i = newest_new(s);
    if (i || pick == PICK_ONLY_NEW)
        return i;
    i = pick != PICK_NEWEST ? find_random(s) : 0;
    return i ? i : head;
}

static bool has_waited(const struct search *s, uint32_t i) {
    const struct slot *m = slot_at(&s->e->st, i);
    const int64_t due_at = MAX(slot_extra(&s->e->st, m)->next_at, (int64_t)m->updated_at);
    return s->request->now - due_at >= OTHER_WORKER_WAIT_MS;
}

static uint32_t replace_unsuitable(const struct search *s, uint32_t i) {
    uint32_t other = is_suitable(s, slot_at(&s->e->st, i)) ? i : find(s, false, is_suitable);
    /* In a fair queue, the new messages of a busy key are behind its retries. */
    other = other ? other : find(s, true, is_suitable);
    if (other)
        return other;
    /* The searches have seen only the ends of a backlog. */
    const uint32_t further = s->q->ready > LANE_CANDIDATES ? find_random(s) : 0;
    if (further && (is_suitable(s, slot_at(&s->e->st, further)) || has_waited(s, further)))
        return further;
    /* A worker does not idle beside messages of a lower priority, and may not take them either. */
    for (unsigned lane = 0; lane < LANE_COUNT; lane++)
        if (has_lower(s, lane))
            return i;
    return has_waited(s, i) ? i : 0;
}

/* A failed retry says little about new messages, so the newest of them is next. */
static uint32_t find_probe(const struct search *s, enum message_pick pick, uint32_t head) {
    const struct probe_search *p = &guard_of(s->q)->probe_search;
    const bool wants_new = p->wants_new || (pick == PICK_NEWEST && p->failed_rounds == 0);
    return wants_new && queue_has_new(s->q) ? newest_new(s) : probe_select(s->e, s->q, head);
}

uint32_t selection_choose(const struct engine *e, struct queue *q, const struct work_request *r,
                          uint32_t head, bool may_reorder) {
    const struct slot *m = slot_at(&e->st, head);
    const struct search s = {.e = e, .q = q, .request = r, .priority = m->priority};
    const enum message_pick pick =
        protection_pick(protection_of(q), r, has_several_new_priorities(&s));
    if (pick == PICK_NONE)
        return 0;
    if (!may_reorder)
        return pick == PICK_ONLY_NEW && !slot_is_new(m) ? 0 : head;
    if (throttle_is_waiting(q) && queue_has_new(q))
        return first_new(&s);
    if (throttle_is_stalled(q))
        return probe_select(e, q, head);
    if (q->breaker == BREAKER_HALF_OPEN)
        return find_probe(&s, pick, head);
    const uint32_t i = find_pick(&s, pick, head);
    return i && pick != PICK_ONLY_NEW ? replace_unsuitable(&s, i) : i;
}
