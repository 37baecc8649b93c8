/* The lines of keys. In an ordered queue the messages of one key stand in a line by rank; its head may
 * go, the others are held. A head that is dead keeps its place where the policy parks, so that all
 * behind it wait for a decision; else the dead leave the line. Nothing here is durable: lines follow
 * from the images.
 *
 * In a queue that goes in batches a claim that has the head may take those behind it, too, up to the first
 * that is in work or waits for its time (line_next). Its lines take turns: one whose head becomes ready
 * joins behind the others. A line with a redriven message starts no batch while another is in flight.
 *
 * A person may park a key: then nobody of its line goes, whoever the head is. In a queue without order those of
 * the key that are pending stand in a line as long as they are held for that, in the order of being found. A deferred
 * message leaves its line. The messages of a locked key are held, and its holder takes them by line_claimable. */
#include "engine/state/lines.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <assert.h>
#include <stdlib.h>

#define PAGE_BITS 12
#define PAGE (1U << PAGE_BITS)

/* -- places and lines ------------------------------------------------------------------------ */

static struct line_place *place_at(const struct engine_state *st, uint32_t i) {
    return &st->line_place_pages[i >> PAGE_BITS][i & (PAGE - 1)];
}

struct line_place *slot_line_place(const struct engine_state *st, const struct slot *s) {
    uint32_t i = s->extra && (!s->crowd || s->by_hand) ? extra_at(st, s->extra)->line : 0;
    return i ? place_at(st, i) : NULL;
}

static uint32_t place_new(struct engine_state *st) {
    uint32_t i = st->free_line_place;
    if (i) {
        st->free_line_place = place_at(st, i)->behind;
    } else {
        i = ++st->line_place_count;
        uint32_t page = i >> PAGE_BITS;
        if ((i & (PAGE - 1)) == 0 || i == 1) {
            st->line_place_pages =
                mem_grow(st->line_place_pages, (page + 1) * sizeof *st->line_place_pages);
            st->line_place_pages[page] = mem_grow(NULL, PAGE * sizeof **st->line_place_pages);
        }
    }
    *place_at(st, i) = (struct line_place){.counted_as = STATE_COUNT};
    return i;
}

static uint32_t line_find(const struct engine_state *st, uint32_t queue, uint64_t key) {
    uint32_t i = hash_index_first(&st->lines_by_key, key);
    while (i && (st->lines[i].key != key || st->lines[i].queue != queue))
        i = st->lines[i].next;
    return i;
}

static uint32_t line_need(struct engine_state *st, uint32_t queue, uint64_t key) {
    uint32_t i = line_find(st, queue, key);
    if (i)
        return i;
    i = st->free_line;
    if (i) {
        st->free_line = st->lines[i].next;
    } else {
        i = ++st->line_count;
        if (i >= st->line_cap) {
            st->line_cap = st->line_cap ? st->line_cap * 2 : 64;
            st->lines = mem_grow(st->lines, st->line_cap * sizeof *st->lines);
        }
    }
    st->lines[i] = (struct line){.key = key, .queue = queue};
    hash_index_add(&st->lines_by_key, i);
    return i;
}

static void line_free(struct engine_state *st, uint32_t i) {
    hash_index_remove(&st->lines_by_key, i);
    st->lines[i] = (struct line){.next = st->free_line};
    st->free_line = i;
}

const struct line *line_of(const struct engine_state *st, const struct slot *s) {
    const struct line_place *p = slot_line_place(st, s);
    return p && p->line ? &st->lines[p->line] : NULL;
}

const struct line *line_of_key(const struct engine_state *st, const struct queue *q, uint64_t key) {
    uint32_t i = line_find(st, q->place, key);
    return i ? &st->lines[i] : NULL;
}

const struct line_place *line_place_at(const struct engine_state *st, uint32_t i) {
    return place_at(st, i);
}

/* -- what the queue counts of a line --------------------------------------------------------- */

static void uncount(struct engine_state *st, uint32_t i) {
    struct line *l = &st->lines[i];
    struct queue *q = queue_at(st, l->queue);
    if (l->is_parked) {
        q->parked -= l->pending;
        q->parked_resent -= l->redriven;
    }
    q->parked_keys -= l->has_dead_head;
}

static void count(struct engine_state *st, uint32_t i) {
    struct line *l = &st->lines[i];
    struct queue *q = queue_at(st, l->queue);
    const struct slot *head = l->first ? slot_at(st, place_at(st, l->first)->slot) : NULL;
    const bool is_away = head && place_at(st, l->first)->is_placeholder;
    l->has_dead_head =
        is_away ? !key_hold_of(st, head)->is_delayed : head && head->state == STATE_DEAD;
    l->is_parked =
        l->has_dead_head || (head && !is_away && head->by_hand) || parked_key_find(q, l->key);
    if (l->is_parked) {
        q->parked += l->pending;
        q->parked_resent += l->redriven;
    }
    q->parked_keys += l->has_dead_head;
}

/* -- turns ----------------------------------------------------------------------------------- */

static void turn_join(struct engine_state *st, uint32_t i) {
    struct line *l = &st->lines[i];
    struct queue *q = queue_at(st, l->queue);
    l->has_turn = true;
    l->turn_before = q->last_turn;
    l->turn_behind = 0;
    *(l->turn_before ? &st->lines[l->turn_before].turn_behind : &q->first_turn) = i;
    q->last_turn = i;
}

static void turn_leave(struct engine_state *st, uint32_t i) {
    struct line *l = &st->lines[i];
    struct queue *q = queue_at(st, l->queue);
    l->has_turn = false;
    *(l->turn_before ? &st->lines[l->turn_before].turn_behind : &q->first_turn) = l->turn_behind;
    *(l->turn_behind ? &st->lines[l->turn_behind].turn_before : &q->last_turn) = l->turn_before;
}

static void follow_turn(struct engine_state *st, uint32_t i) {
    const struct line *l = &st->lines[i];
    const struct queue *q = queue_at(st, l->queue);
    if (q->key_table)
        key_wake(q, l->key);
    bool is_ready = l->first && !place_at(st, l->first)->is_placeholder &&
                    slot_set(slot_at(st, place_at(st, l->first)->slot)) == SET_READY;
    if (is_ready && !l->has_turn)
        turn_join(st, i);
    else if (!is_ready && l->has_turn)
        turn_leave(st, i);
}

uint32_t line_turn(const struct engine_state *st, const struct queue *q) {
    return q->first_turn ? place_at(st, st->lines[q->first_turn].first)->slot : 0;
}

uint32_t line_turn_not_isolated(struct engine_state *st, struct queue *q) {
    const uint32_t last = q->last_turn;
    for (unsigned n = 0; q->first_turn && n < SKIPPED_SLOTS_MAX; n++) {
        const uint32_t line = q->first_turn, head = line_turn(st, q);
        if (!slot_extra(st, slot_at(st, head))->is_alone)
            return head;
        turn_leave(st, line);
        turn_join(st, line);
        if (line == last)
            break;
    }
    return 0;
}

/* -- standing in line ------------------------------------------------------------------------ */

/* By rank; an original that goes after all is before its copy, of the same rank, whoever came first. */
static bool is_before(const struct engine_state *st, const struct line_place *a,
                      const struct line_place *b) {
    return a->rank != b->rank ? a->rank < b->rank
                              : slot_at(st, a->slot)->id < slot_at(st, b->slot)->id;
}

/* Searches backward from the tail and forward from the cursor in lockstep. A redrive or a log replay
 * inserts ascending ranks ahead of a backlog, which takes quadratic time from either end alone. */
static uint32_t find_predecessor(const struct engine_state *st, const struct line *l,
                                 const struct line_place *p) {
    if (!l->first || is_before(st, p, place_at(st, l->first)))
        return 0;
    uint32_t low = l->cursor && is_before(st, place_at(st, l->cursor), p) ? l->cursor : l->first;
    uint32_t high = l->last;
    while (is_before(st, p, place_at(st, high))) {
        uint32_t next = place_at(st, low)->behind;
        if (is_before(st, p, place_at(st, next)))
            return low;
        low = next;
        high = place_at(st, high)->before;
    }
    return high;
}

static void stand(struct engine_state *st, uint32_t line, uint32_t i) {
    struct line *l = &st->lines[line];
    struct line_place *p = place_at(st, i);
    p->line = line;
    bool is_sorted = p->is_placeholder || !slot_at(st, p->slot)->by_hand;
    uint32_t before = is_sorted ? find_predecessor(st, l, p) : l->last;
    if (before && before != l->last)
        l->cursor = i;
    p->before = before;
    p->behind = before ? place_at(st, before)->behind : l->first;
    if (p->before)
        place_at(st, p->before)->behind = i;
    else
        l->first = i;
    if (p->behind)
        place_at(st, p->behind)->before = i;
    else
        l->last = i;
}

static void step_out(struct engine_state *st, uint32_t i) {
    struct line_place *p = place_at(st, i);
    struct line *l = &st->lines[p->line];
    if (l->cursor == i)
        l->cursor = p->before;
    if (p->before)
        place_at(st, p->before)->behind = p->behind;
    else
        l->first = p->behind;
    if (p->behind)
        place_at(st, p->behind)->before = p->before;
    else
        l->last = p->before;
    p->line = p->before = p->behind = 0;
}

static void count_as(struct line *l, struct line_place *p, unsigned state) {
    l->pending -= p->counted_as == STATE_PENDING;
    l->processing -= p->counted_as == STATE_PROCESSING;
    l->pending += state == STATE_PENDING;
    l->processing += state == STATE_PROCESSING;
    p->counted_as = (uint8_t)state;
}

static void count_redriven(struct line *l, struct line_place *p, bool is_redriven) {
    l->redriven -= p->is_redriven;
    l->redriven += is_redriven;
    p->is_redriven = is_redriven;
}

/* Held or let go, as its place in line says now. */
static void review(struct engine_state *st, uint32_t i) {
    if (place_at(st, i)->is_placeholder)
        return;
    uint32_t slot = place_at(st, i)->slot;
    const struct slot *s = slot_at(st, slot);
    bool holds = line_holds(st, s);
    if (s->state == STATE_PENDING && s->held != holds)
        slot_set_held(st, slot, holds);
    if (s->is_suspended)
        suspended_follow_line(st, slot);
}

/* After any change; nobody may stand there any more. */
static void settle(struct engine_state *st, uint32_t line) {
    uint32_t first = st->lines[line].first, second = first ? place_at(st, first)->behind : 0;
    if (first)
        review(st, first);
    if (second)
        review(st, second);
    follow_turn(st, line);
    if (!first)
        line_free(st, line);
}

static bool goes_in_batches(const struct engine_state *st, const struct slot *s) {
    return queue_at(st, s->queue)->effective.base.order == ORDER_BATCH;
}

/* In batches what waits for its time is not held, and so not parked. */
static unsigned counted_state(const struct engine_state *st, const struct slot *s) {
    bool waits = s->state == STATE_PENDING && s->aside && !s->by_hand && goes_in_batches(st, s);
    return waits ? STATE_COUNT : (unsigned)s->state;
}

static bool belongs(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    switch ((enum state)s->state) {
    case STATE_PENDING:
    case STATE_PROCESSING:
        return s->by_hand || !slot_extra(st, s)->is_deferred;
    case STATE_DEAD:
        /* One that was edited has its copy in its place. */
        return queue_at(st, s->queue)->effective.base.order == ORDER_PARK && l->edited_to == 0;
    case STATE_SUCCEEDED:
    case STATE_PARKED:
    case STATE_DISCARDED:
        break;
    }
    return false;
}

void line_follow(struct engine_state *st, uint32_t slot) {
    const struct slot *s = slot_at(st, slot);
    struct line_place *p = slot_line_place(st, s);
    if (!p)
        return;
    uint32_t i = extra_at(st, s->extra)->line, line = p->line;
    bool is_wanted = belongs(st, s);
    p->is_provisional &= s->state == STATE_PROCESSING;
    if (!line && !is_wanted)
        return;
    if (!line)
        line = line_need(st, s->queue, p->key);
    uncount(st, line);
    bool was_in = p->line != 0;
    count_as(&st->lines[line], p, is_wanted ? counted_state(st, s) : STATE_COUNT);
    count_redriven(&st->lines[line], p, is_wanted && s->is_resent);
    if (is_wanted && !was_in)
        stand(st, line, i);
    else if (!is_wanted && was_in)
        step_out(st, i);
    count(st, line);
    settle(st, line);
}

bool line_holds(const struct engine_state *st, const struct slot *s) {
    const struct line_place *p = slot_line_place(st, s);
    if (!p || s->state != STATE_PENDING)
        return false;
    if (s->by_hand)
        return true;
    bool in_batches = goes_in_batches(st, s);
    if (in_batches && s->aside)
        return false; /* first it waits for its time */
    if (slot_extra(st, s)->is_deferred)
        return false;
    const struct queue *q = queue_at(st, s->queue);
    if (parked_key_find(q, p->key) || (q->key_table && key_is_locked(q, p->key)))
        return true;
    /* While it is detached its line still counts it as what it was. */
    uint32_t line = p->line ? p->line : line_find(st, s->queue, p->key);
    if (!line)
        return false;
    uint64_t others = st->lines[line].processing - (p->counted_as == STATE_PROCESSING);
    if (others > 0 && (!in_batches || st->lines[line].redriven > 0))
        return true;
    return p->line ? p->before != 0 : is_before(st, place_at(st, st->lines[line].first), p);
}

bool line_would_hold(const struct engine_state *st, const struct slot *s) {
    const struct line *l = line_of(st, s);
    return l && (l->is_parked || slot_line_place(st, s)->before != 0);
}

uint32_t line_next(const struct engine_state *st, uint32_t slot) {
    const struct slot *s = slot_at(st, slot);
    const struct line_place *p = slot_line_place(st, s);
    if (!p || !p->line || !p->behind || !goes_in_batches(st, s))
        return 0;
    uint32_t next = place_at(st, p->behind)->slot;
    return slot_set(slot_at(st, next)) == SET_HELD ? next : 0;
}

uint32_t line_neighbor(const struct engine_state *st, const struct slot *s, bool is_after) {
    const struct line_place *p = slot_line_place(st, s);
    uint32_t i = !p ? 0 : is_after ? p->behind : p->before;
    return i && !place_at(st, i)->is_placeholder ? place_at(st, i)->slot : 0;
}

uint32_t line_claimable(const struct engine_state *st, const struct queue *q, uint64_t key,
                        uint32_t last) {
    const struct line *l = line_of_key(st, q, key);
    if (!l || l->is_parked || l->pending == 0 || l->processing >= LIMIT_BATCH)
        return 0;
    uint32_t i = last ? slot_line_place(st, slot_at(st, last))->behind : l->first;
    while (i && place_at(st, i)->counted_as == STATE_PROCESSING)
        i = place_at(st, i)->behind;
    uint32_t slot = i && !place_at(st, i)->is_placeholder ? place_at(st, i)->slot : 0;
    return slot && slot_set(slot_at(st, slot)) == SET_HELD ? slot : 0;
}

void line_review(struct engine_state *st, uint32_t slot) {
    const struct line_place *p = slot_line_place(st, slot_at(st, slot));
    if (!p || !p->line)
        return;
    uint32_t i = extra_at(st, slot_at(st, slot)->extra)->line, line = p->line;
    uncount(st, line);
    count_as(&st->lines[line], place_at(st, i), counted_state(st, slot_at(st, slot)));
    count(st, line);
    review(st, i);
    follow_turn(st, line);
}

void line_reconsider(struct engine_state *st, const struct queue *q, uint64_t key) {
    uint32_t line = line_find(st, q->place, key);
    if (!line)
        return;
    uncount(st, line);
    count(st, line);
    settle(st, line);
}

void line_take_in(struct engine_state *st, uint32_t slot, uint64_t key) {
    struct slot *s = slot_at(st, slot);
    struct extra *x = slot_need_extra(st, s);
    uint32_t i = place_new(st);
    struct line_place *p = place_at(st, i);
    p->key = key;
    p->slot = slot;
    p->crowd = s->crowd ? x->line : 0;
    x->line = i;
    s->by_hand = 1;
}

uint32_t line_taken_in(const struct engine_state *st, const struct queue *q, uint64_t key) {
    uint32_t line = line_find(st, q->place, key), first = line ? st->lines[line].first : 0;
    uint32_t slot = first && !place_at(st, first)->is_placeholder ? place_at(st, first)->slot : 0;
    return slot && slot_at(st, slot)->by_hand ? slot : 0;
}

void line_set(struct engine_state *st, uint32_t slot, uint64_t key, uint64_t rank) {
    struct extra *x = slot_need_extra(st, slot_at(st, slot));
    if (x->line && place_at(st, x->line)->rank != rank)
        line_clear(st, slot); /* it belongs at another position */
    if (!x->line)
        x->line = place_new(st);
    struct line_place *p = place_at(st, x->line);
    p->key = key;
    p->rank = rank;
    p->slot = slot;
}

uint64_t line_pending(const struct engine_state *st, const struct queue *q, uint64_t key) {
    uint32_t line = line_find(st, q->place, key);
    return line ? st->lines[line].pending : 0;
}

void line_clear(struct engine_state *st, uint32_t slot) {
    struct slot *s = slot_at(st, slot);
    struct line_place *p = slot_line_place(st, s);
    if (!p)
        return;
    struct extra *x = extra_at(st, s->extra);
    uint32_t i = x->line, line = p->line;
    if (line) {
        uncount(st, line);
        count_as(&st->lines[line], p, STATE_COUNT);
        count_redriven(&st->lines[line], p, false);
        step_out(st, i);
        count(st, line);
    }
    x->line = p->crowd;
    s->by_hand = 0;
    p->behind = st->free_line_place;
    st->free_line_place = i;
    if (line)
        settle(st, line);
}

uint32_t line_add_placeholder(struct engine_state *st, const struct queue *q,
                              const struct key_hold *h) {
    uint32_t i = place_new(st), line = line_need(st, q->place, h->key);
    struct line_place *p = place_at(st, i);
    p->key = h->key;
    p->rank = h->rank;
    p->slot = h->slot;
    p->is_placeholder = true;
    uncount(st, line);
    stand(st, line, i);
    count(st, line);
    settle(st, line);
    return i;
}

uint32_t line_of_placeholder(const struct engine_state *st, uint32_t placeholder) {
    return place_at(st, placeholder)->line;
}

void line_remove_placeholder(struct engine_state *st, uint32_t placeholder) {
    uint32_t line = line_of_placeholder(st, placeholder);
    uncount(st, line);
    step_out(st, placeholder);
    count(st, line);
    place_at(st, placeholder)->behind = st->free_line_place;
    st->free_line_place = placeholder;
    settle(st, line);
}

void lines_release(struct engine_state *st) {
    free(st->key_holds.items);
    for (uint32_t page = 0; st->line_place_count && page <= st->line_place_count >> PAGE_BITS;
         page++)
        free(st->line_place_pages[page]);
    free(st->line_place_pages);
    free(st->lines);
}
