#include "engine/admin/verify/verify_lines.h"

#include "base/mem.h"
#include "engine/admin/verify/verify_letters.h"

#include <stdlib.h>

/* What the messages say of the lines of keys, by line; and of a queue. */
struct recount {
    uint64_t *pending, *processing;
    uint32_t *head; /* slot */
    uint32_t *redriven;
};
struct sums {
    uint64_t held, parked, parked_resent, parked_keys;
};

static bool stands(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    bool parks = queue_at(&e->st, s->queue)->effective.base.order == ORDER_PARK;
    bool is_unfinished = s->state == STATE_PENDING || s->state == STATE_PROCESSING;
    return (is_unfinished && (s->by_hand || !slot_extra(&e->st, s)->is_deferred)) ||
           (s->state == STATE_DEAD && parks && l && !l->edited_to);
}

static bool is_placeholder(const struct engine *e, uint32_t line, const struct slot *s) {
    return s->queue != e->st.lines[line].queue;
}

static uint64_t rank_in(const struct engine *e, uint32_t line, const struct slot *s) {
    return is_placeholder(e, line, s) ? key_hold_of(&e->st, s)->rank
                                      : slot_line_place(&e->st, s)->rank;
}

/* True if it precedes the head found so far. */
static bool is_first(const struct engine *e, const struct recount *r, uint32_t line,
                     const struct slot *s) {
    if (!r->head[line])
        return true;
    const struct slot *head = slot_at(&e->st, r->head[line]);
    uint64_t x = rank_in(e, line, s), y = rank_in(e, line, head);
    return x != y ? x < y : s->id < head->id;
}

static bool is_moved_letter(const struct engine *e, uint32_t line, const struct slot *s) {
    return is_placeholder(e, line, s) && slot_letter(&e->st, s)->group;
}

static bool count_placeholders(const struct engine *e, struct recount *r,
                               const struct complaint *c) {
    for (uint32_t i = 1; i <= e->st.key_holds.count; i++) {
        const struct key_hold *h = &e->st.key_holds.items[i];
        const struct slot *s = slot_at(&e->st, h->slot);
        if (key_hold_of(&e->st, s) != h || !h->placeholder != !key_hold_blocks(&e->st, h))
            return complain(c, "the key hold of message %llu is stale", (unsigned long long)s->id);
        uint32_t line = h->placeholder ? line_of_placeholder(&e->st, h->placeholder) : 0;
        if (line && is_first(e, r, line, s))
            r->head[line] = h->slot;
    }
    return true;
}

static bool waits_in_batch(const struct engine *e, const struct slot *s) {
    return s->state == STATE_PENDING && s->aside && !s->by_hand &&
           queue_at(&e->st, s->queue)->effective.base.order == ORDER_BATCH;
}

static bool count_slot(const struct engine *e, struct recount *r, uint32_t i,
                       const struct complaint *c) {
    const struct slot *s = slot_at(&e->st, i);
    const struct line_place *p = slot_line_place(&e->st, s);
    uint32_t line = p ? p->line : 0;
    if ((line != 0) != (p && stands(e, s)))
        return complain(c, "message %llu should %sbe in a key queue", (unsigned long long)s->id,
                        line ? "not " : "");
    if (!line)
        return !s->held ||
               complain(c, "message %llu is held but has no key queue", (unsigned long long)s->id);
    const struct line *l = &e->st.lines[line];
    if (p->slot != i || l->key != p->key || l->queue != s->queue)
        return complain(c, "message %llu is in the wrong key queue", (unsigned long long)s->id);
    r->pending[line] += s->state == STATE_PENDING && !waits_in_batch(e, s);
    r->processing[line] += s->state == STATE_PROCESSING;
    r->redriven[line] += p->is_redriven;
    if (s->by_hand ? !p->before : is_first(e, r, line, s))
        r->head[line] = i;
    return true;
}

static bool check_slot(const struct engine *e, const struct recount *r, uint32_t i,
                       struct sums *sums, const struct complaint *c) {
    const struct slot *s = slot_at(&e->st, i);
    const struct line_place *p = slot_line_place(&e->st, s);
    if (!p || !p->line)
        return true;
    const struct line *l = &e->st.lines[p->line];
    bool is_head = r->head[p->line] == i;
    bool in_batches = queue_at(&e->st, s->queue)->effective.base.order == ORDER_BATCH;
    bool is_by_hand = s->by_hand || parked_key_find(queue_at(&e->st, s->queue), l->key) != NULL;
    bool waits = s->state == STATE_PENDING && !waits_in_batch(e, s) &&
                 (is_by_hand || key_is_locked(queue_at(&e->st, s->queue), l->key) || !is_head ||
                  ((!in_batches || l->redriven) && r->processing[p->line] > 0));
    const struct slot *head = slot_at(&e->st, r->head[p->line]);
    bool has_dead_head = head->state == STATE_DEAD || is_moved_letter(e, p->line, head);
    bool is_parked = has_dead_head || is_by_hand;
    if ((p->before == 0) != is_head || s->held != waits)
        return complain(c, "message %llu should %s its key", (unsigned long long)s->id,
                        is_head ? "be the head of"
                        : waits ? "wait for"
                                : "not wait for");
    if (l->pending != r->pending[p->line] || l->processing != r->processing[p->line] ||
        l->redriven != r->redriven[p->line] || l->is_parked != is_parked ||
        l->has_dead_head != has_dead_head)
        return complain(c, "the key queue of message %llu is counted wrong",
                        (unsigned long long)s->id);
    if (is_head && l->has_turn != (slot_set(s) == SET_READY))
        return complain(c, "the key queue of message %llu should %stake turns",
                        (unsigned long long)s->id, l->has_turn ? "not " : "");
    sums->held += s->held;
    sums->parked += is_parked && s->state == STATE_PENDING && !waits_in_batch(e, s);
    sums->parked_resent += is_parked && p->is_redriven;
    sums->parked_keys += has_dead_head && is_head;
    return true;
}

static bool verify_queue(const struct engine *e, const struct queue *q, struct recount *r,
                         const struct complaint *c) {
    struct sums sums = {0};
    for (int round = 0; round < 2; round++)
        for (enum set set = 0; set < SET_COUNT; set++)
            for (uint32_t i = set_first(&e->st, q, set); i;) {
                const struct slot *s = slot_at(&e->st, i);
                if (!(round ? check_slot(e, r, i, &sums, c) : count_slot(e, r, i, c)))
                    return false;
                i = set_after(&e->st, q, set, slot_line(s), slot_arrival(&e->st, s));
            }
    for (uint32_t line = 1; q->effective.base.order == ORDER_PARK && line <= e->st.line_count;
         line++)
        sums.parked_keys += e->st.lines[line].queue == q->place && r->head[line] &&
                            is_moved_letter(e, line, slot_at(&e->st, r->head[line]));
    return (sums.held == q->held && sums.parked == q->parked &&
            sums.parked_resent == q->parked_resent && sums.parked_keys == q->parked_keys) ||
           complain(c, "queue %.*s: held or parked is counted wrong", (int)q->name_bytes, q->name);
}

bool verify_lines(const struct engine *e, const struct complaint *c) {
    size_t n = e->st.line_count + 1;
    struct recount r = {.pending = mem_alloc(n * sizeof *r.pending),
                        .processing = mem_alloc(n * sizeof *r.processing),
                        .redriven = mem_alloc(n * sizeof *r.redriven),
                        .head = mem_alloc(n * sizeof *r.head)};
    bool holds = count_placeholders(e, &r, c);
    for (uint32_t i = e->st.oldest_queue; i && holds; i = queue_at(&e->st, i)->newer)
        holds = verify_queue(e, queue_at(&e->st, i), &r, c);
    free(r.pending);
    free(r.processing);
    free(r.head);
    free(r.redriven);
    return holds;
}
