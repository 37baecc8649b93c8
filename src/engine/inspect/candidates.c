#include "engine/inspect/candidates.h"

#include "engine/ambiguous.h"
#include "engine/inspect/mask_scope.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"

enum {
    CANDIDATE_MARK = 0x80, /* stored in place of an entry's reason */
    SPARE_ENTRIES = 2,     /* so that the error queue can still pass the letter on */
    MIXED_SAMPLE = 50,     /* letters of a cause that a user's rule has formed */
    READS_MAX = 2000,
};

_Static_assert(TRAIL_MAX <= LETTER_CANDIDATES_MAX, "the API copies the candidates");

bool candidates_contain(const struct candidates *c, uint64_t queue) {
    for (size_t i = 0; i < c->count; i++)
        if (c->queues[i] == queue)
            return true;
    return false;
}

void candidates_add(struct candidates *c, uint64_t queue) {
    if (c->count < TRAIL_MAX && !candidates_contain(c, queue))
        c->queues[c->count++] = queue;
}

/* -- in the trail ------------------------------------------------------------------------------ */

static size_t reason_offset(size_t index) {
    return (index + 1) * TRAIL_ENTRY_BYTES - 1;
}

struct candidates candidates_read(struct span trail) {
    struct candidates c = {0};
    for (size_t i = 0; i < trail.n / TRAIL_ENTRY_BYTES; i++)
        if (trail.p[reason_offset(i)] == CANDIDATE_MARK)
            candidates_add(&c, trail_queue(trail, i) & ~MASK_ONLY);
    return c;
}

/* A deleted queue may have left its mask to another. */
static bool may_have_mask(const struct engine *e, uint64_t number) {
    const struct queue *q = queue_by_number(&e->st, number);
    return q == NULL || queue_mask(e, span_of(q->name, q->name_bytes)) != NULL;
}

struct span candidates_write(const struct engine *e, const struct candidates *c, struct span trail,
                             uint8_t buffer[static TRAIL_MAX * TRAIL_ENTRY_BYTES]) {
    struct span out = span_of(buffer, 0);
    for (size_t i = 0; i < trail.n / TRAIL_ENTRY_BYTES; i++) {
        const uint64_t entry = trail_queue(trail, i);
        const uint8_t reason = trail.p[reason_offset(i)];
        if (reason != CANDIDATE_MARK)
            (void)trail_add(out, entry, (enum reason)reason, buffer, &out.n);
        else if (may_have_mask(e, entry & ~MASK_ONLY))
            (void)trail_add(out, entry, REASON_MANUAL, buffer, &out.n);
    }
    for (size_t i = 0; i < c->count && out.n / TRAIL_ENTRY_BYTES < TRAIL_MAX - SPARE_ENTRIES; i++)
        if (!trail_includes(out, c->queues[i] | MASK_ONLY))
            (void)trail_add(out, c->queues[i] | MASK_ONLY, REASON_MANUAL, buffer, &out.n);
    for (size_t i = 0; i < out.n / TRAIL_ENTRY_BYTES; i++) {
        const uint64_t entry = trail_queue(out, i);
        if (entry & MASK_ONLY && candidates_contain(c, entry & ~MASK_ONLY))
            buffer[reason_offset(i)] = CANDIDATE_MARK;
    }
    return out;
}

size_t candidates_names(const struct engine *e, const struct candidates *c,
                        struct span ret[static TRAIL_MAX]) {
    size_t count = 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct queue *q = queue_by_number(&e->st, c->queues[i]);
        if (q != NULL && !q->dropping)
            ret[count++] = span_of(q->name, q->name_bytes);
    }
    return count;
}

void candidates_view(struct engine *e, struct message_view *v) {
    const struct candidates c = candidates_read(v->trail);
    v->candidates = e->candidate_names;
    v->candidate_count = candidates_names(e, &c, e->candidate_names);
}

/* -- by candidate ------------------------------------------------------------------------------ */

struct search {
    struct engine *engine;
    uint64_t candidate;
    size_t reads;
    bool is_uncached, is_incomplete;
};

static bool names_candidate(struct search *search, uint32_t letter) {
    struct engine *e = search->engine;
    search->reads++;
    const struct slot *s = slot_at(&e->st, letter_at(&e->st, letter)->slot);
    if (!message_prefetch(e, s, PREFETCH_RECORD)) {
        search->is_uncached = true;
        return false;
    }
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    const struct candidates c = candidates_read(m.trail);
    return candidates_contain(&c, search->candidate);
}

static uint64_t count_set(struct search *search, const struct group *g,
                          const struct letter_set *set) {
    const struct engine_state *st = &search->engine->st;
    uint32_t letter = letters_first(st, set);
    if (letter == 0)
        return 0;
    /* The candidates are part of an ordinary cause's key, so one letter represents it. */
    if (!g->image.is_explicit)
        return names_candidate(search, letter) ? set->count : 0;
    uint64_t count = 0;
    for (size_t i = 0; letter != 0 && i < MIXED_SAMPLE; i++) {
        count += names_candidate(search, letter);
        letter = letters_successor(st, set, letter);
    }
    search->is_incomplete |= letter != 0;
    return count;
}

static uint64_t count_queue(struct search *search, const struct queue *q) {
    const struct engine_state *st = &search->engine->st;
    uint64_t count = 0;
    for (uint32_t i = q->first_group; i != 0; i = group_at(st, i)->next_of_queue) {
        if (search->reads >= READS_MAX) {
            search->is_incomplete = true;
            break;
        }
        const struct group *g = group_at(st, i);
        if (g->image.source.n == 0)
            count += count_set(search, g, &g->moved) + count_set(search, g, &g->dead);
    }
    return count;
}

bool engine_ambiguous_letters(struct engine *e, struct span candidate,
                              struct ambiguous_letters *ret) {
    const struct engine_state *st = &e->st;
    const struct queue *named = queue_by_name(st, candidate);
    *ret = (struct ambiguous_letters){0};
    if (named == NULL || !st->topology.has_had_error_queues)
        return true;
    struct search search = {.engine = e, .candidate = named->number};
    for (uint32_t i = st->oldest_queue; i != 0; i = queue_at(st, i)->newer) {
        const struct queue *q = queue_at(st, i);
        const bool takes_copies =
            q->effective.is_error_queue || q->has_resent_letters || q->has_departed_letters;
        const uint64_t count = takes_copies && !q->dropping ? count_queue(&search, q) : 0;
        if (count == 0)
            continue;
        if (ret->count == AMBIGUOUS_QUEUES_MAX) {
            search.is_incomplete = true;
            break;
        }
        ret->items[ret->count].queue = span_of(q->name, q->name_bytes);
        ret->items[ret->count++].count = count;
    }
    ret->is_incomplete = search.is_incomplete;
    return !search.is_uncached;
}

size_t engine_parked_sample(const struct engine *e, struct span queue, uint64_t *ret_ids,
                            size_t max) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_by_name(st, queue);
    size_t count = 0;
    for (uint32_t i = q ? q->first_group : 0; i != 0 && count < max;
         i = group_at(st, i)->next_of_queue) {
        const uint32_t letter = letters_last(st, &group_at(st, i)->moved);
        if (letter != 0)
            ret_ids[count++] = slot_at(st, letter_at(st, letter)->slot)->id;
    }
    return count;
}
