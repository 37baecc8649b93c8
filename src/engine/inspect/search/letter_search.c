#include "engine/inspect/search/letter_search.h"

#include "engine/inspect/causes/groups.h"
#include "engine/inspect/search/match.h"
#include "engine/inspect/search/scan.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/store/prefetch.h"

#include <assert.h>

enum { BATCH_CANDIDATES_MAX = 2000 };

/* -- the merge ------------------------------------------------------------------------------- */

/* The next letter of a group. */
struct head {
    struct letter_place place;
    uint32_t letter, group;
    bool is_moved; /* of those that moved here; else of the dead */
    bool is_sure;  /* all letters of the group match */
    bool is_only;  /* it stands for this letter alone */
    bool
        is_bound; /* no letter of the group comes before this place; which is the first was not looked up */
};

static bool goes_first(const struct head *a, const struct head *b, bool oldest_first) {
    bool is_older = a->place.died_at != b->place.died_at ? a->place.died_at < b->place.died_at
                                                         : a->place.dead_seq < b->place.dead_seq;
    return is_older == oldest_first;
}

/* Moves the head at `at` down to where it belongs. */
static void sift(struct head *heads, size_t n, size_t at, bool oldest_first) {
    struct head moved = heads[at];
    for (size_t child = 2 * at + 1; child < n; child = 2 * at + 1) {
        if (child + 1 < n && goes_first(&heads[child + 1], &heads[child], oldest_first))
            child++;
        if (!goes_first(&heads[child], &moved, oldest_first))
            break;
        heads[at] = heads[child];
        at = child;
    }
    heads[at] = moved;
}

static const struct letter_set *set_of(const struct engine_state *st, const struct head *h) {
    const struct group *g = group_at(st, h->group);
    return h->is_moved ? &g->moved : &g->dead;
}

static bool set_head(const struct engine_state *st, struct head *h, struct letter_place after,
                     bool oldest_first) {
    if (h->is_only)
        return false; /* it was taken */
    const struct letter_set *set = set_of(st, h);
    h->letter = oldest_first ? letters_above(st, set, after) : letters_below(st, set, after);
    if (!h->letter)
        return false;
    const struct letter *l = letter_at(st, h->letter);
    h->place = (struct letter_place){l->died_at, l->dead_seq};
    return true;
}

/* Where the letters of a set can begin at the earliest: it says so without touching one of them, and most groups of a
 * server with thousands are never reached. */
static struct letter_place bound_of(const struct letter_set *set, struct letter_place start,
                                    bool oldest_first) {
    if (oldest_first)
        return set->earliest > start.died_at ? (struct letter_place){set->earliest, 0} : start;
    return set->latest < start.died_at ? (struct letter_place){set->latest, UINT64_MAX} : start;
}

/* Puts the next letter at the top, if there is one left. */
static size_t settle_top(const struct engine_state *st, struct head *heads, size_t n,
                         bool oldest_first) {
    while (n > 0 && heads[0].is_bound) {
        heads[0].is_bound = false;
        if (!set_head(st, &heads[0], heads[0].place, oldest_first))
            heads[0] = heads[--n];
        if (n > 0)
            sift(heads, n, 0, oldest_first);
    }
    return n;
}

/* Where the walk begins, before its first letter. */
static struct letter_place start_of(const struct letter_query *q, int64_t low, int64_t high) {
    struct letter_place p =
        q->oldest_first ? (struct letter_place){low, 0} : (struct letter_place){high, UINT64_MAX};
    if (!q->has_after)
        return p;
    bool is_further =
        q->oldest_first ? q->after.died_at >= p.died_at : q->after.died_at <= p.died_at;
    return is_further ? q->after : p;
}

static void add_head(struct engine *e, const struct walk *w, const struct group *g,
                     struct letter_place start) {
    if (!group_is_permitted(&e->st, g, w->query.permitted))
        return;
    const enum verdict verdict = w->query.filter ? group_match(e, w->query.filter, g) : VERDICT_YES;
    if (verdict == VERDICT_NO)
        return;
    for (int is_moved = 0; is_moved < 2; is_moved++) {
        if (goes_with_queue(queue_at(&e->st, g->queue), is_moved))
            continue;
        const struct letter_set *set = is_moved ? &g->moved : &g->dead;
        const struct head h = {.place = bound_of(set, start, w->query.oldest_first),
                               .group = g->place,
                               .is_moved = is_moved,
                               .is_sure = verdict == VERDICT_YES,
                               .is_bound = true};
        if (set->count > 0)
            buf_add(&e->heads, &h, sizeof h);
    }
}

/* When the filter names ids, only those are looked at, however many letters there are. False when it does
 * not. */
static bool add_named(struct engine *e, const struct walk *w, struct letter_place start) {
    const struct engine_state *st = &e->st;
    uint64_t ids[LIMIT_BATCH];
    size_t n = w->query.filter ? filter_ids(w->query.filter, ids, LIMIT_BATCH) : FILTER_ANY_IDS;
    for (size_t i = 0; n != FILTER_ANY_IDS && i < n; i++) {
        uint32_t at = slot_find(st, ids[i]);
        const struct slot *s = at ? slot_at(st, at) : NULL;
        const struct queue *q = s ? queue_at(st, s->queue) : NULL;
        const struct letter *l = s ? slot_letter(st, s) : NULL;
        if (!s || !slot_is_letter(s, l) || goes_with_queue(q, s->state != STATE_DEAD) ||
            !group_is_in(st, group_at(st, l->group), w->only))
            continue;
        if (!group_is_permitted(st, group_at(st, l->group), w->query.permitted))
            continue;
        struct head h = {.place = {l->died_at, l->dead_seq},
                         .letter = slot_extra(st, s)->letter,
                         .group = l->group,
                         .is_only = true};
        const struct head before = {.place = start};
        bool is_start = h.place.died_at == start.died_at && h.place.dead_seq == start.dead_seq;
        if (!is_start && goes_first(&before, &h, w->query.oldest_first))
            buf_add(&e->heads, &h, sizeof h);
    }
    return n != FILTER_ANY_IDS;
}

static const struct group *next_group(const struct engine_state *st, const struct walk *w,
                                      const struct group *previous) {
    if (w->query.cause != 0)
        return cause_next_in(st, w->query.cause, w->only, previous);
    return group_next_in(st, w->only, previous);
}

static size_t begin_walk(struct engine *e, const struct walk *w, struct letter_place start) {
    const struct engine_state *st = &e->st;
    buf_clear(&e->heads);
    if (!add_named(e, w, start)) {
        for (const struct group *g = NULL; (g = next_group(st, w, g));)
            if (g->count && (!w->is_stored_only || queue_at(st, g->queue) == w->only))
                add_head(e, w, g, start);
    }
    size_t n = e->heads.n / sizeof(struct head);
    for (size_t i = n / 2; i > 0; i--)
        sift((struct head *)(void *)e->heads.p, n, i - 1, w->query.oldest_first);
    return n;
}

static bool is_used_up(const struct walk *w) {
    return (w->looked_max > 0 && w->looked_at >= w->looked_max) ||
           (w->reads_max > 0 &&
            (w->reads + w->scanned >= w->reads_max || w->read_bytes >= LIMIT_WALK_BYTES));
}

bool walk_may_read(struct engine *e, struct walk *w, const struct slot *s,
                   enum prefetch_parts parts) {
    if (parts == PREFETCH_NONE)
        return true;
    if (w->budget)
        (void)budget_take(w->budget, message_read_cost(s));
    return message_prefetch_in_order(e, s, parts);
}

/* Moves the merge past the letter at the top. Returns the number of heads that remain. */
static size_t advance(const struct engine_state *st, struct head *heads, size_t n,
                      bool oldest_first) {
    if (!set_head(st, &heads[0], heads[0].place, oldest_first))
        heads[0] = heads[--n];
    if (n > 0)
        sift(heads, n, 0, oldest_first);
    return settle_top(st, heads, n, oldest_first);
}

static bool is_fenced(const struct walk *w, const struct letter *l) {
    return w->query.fence && l->dead_seq > w->query.fence;
}

/* Continues the merge only to fill the batch of the walk's scan. */
static void list_batch(struct engine *e, const struct walk *w, struct head *heads, size_t n) {
    (void)scan_begin_batch(w->query.scan, e,
                           w->reads_max ? w->reads_max - w->reads - w->scanned : 0);
    for (size_t i = 0; n > 0 && i < BATCH_CANDIDATES_MAX; i++) {
        const struct letter *l = letter_at(&e->st, heads[0].letter);
        if (!is_fenced(w, l) && !letter_add_to_batch(e, w, l))
            return;
        n = advance(&e->st, heads, n, w->query.oldest_first);
    }
}

bool letters_walk(struct engine *e, struct walk *w,
                  bool (*f)(void *ctx, const struct slot *s, const struct letter *l), void *ctx,
                  struct letter_place *ret_next) {
    int64_t low = INT64_MIN, high = INT64_MAX;
    if (w->query.filter)
        filter_died_range(w->query.filter, &low, &high);
    if (w->query.fence > e->reports.cause_fence && filter_selects_by_cause(w->query.filter))
        e->reports.cause_fence = w->query.fence;
    bool oldest_first = w->query.oldest_first;
    struct letter_place start = start_of(&w->query, low, high);
    size_t n = begin_walk(e, w, start);
    struct head *heads = (struct head *)(void *)e->heads.p;
    *ret_next = start;
    for (n = settle_top(&e->st, heads, n, oldest_first); n > 0;) {
        const struct head *h = &heads[0];
        if (oldest_first ? h->place.died_at > high : h->place.died_at < low)
            return true;
        if (is_used_up(w) || (w->budget && !budget_take(w->budget, COST_VISIT)))
            return false;
        const struct letter *l = letter_at(&e->st, h->letter);
        const struct slot *s = slot_at(&e->st, l->slot);
        const enum match match = is_fenced(w, l) ? MATCH_NO
                                 : h->is_sure    ? MATCH_YES
                                                 : letter_match(e, w, l);
        if (match == MATCH_NEEDS_BATCH) {
            list_batch(e, w, heads, n);
            return false;
        }
        if (match == MATCH_UNCACHED ||
            (match == MATCH_YES && w->parts_read && !walk_may_read(e, w, s, w->parts_read(ctx, s))))
            return false;
        w->looked_at++;
        const bool goes_on = match == MATCH_NO || f(ctx, s, l);
        *ret_next = h->place;
        n = advance(&e->st, heads, n, oldest_first);
        if (!goes_on)
            return n == 0;
    }
    return true;
}

/* Sums the counts of the matching groups; exact when the groups alone decide the filter. */
static uint64_t letters_count(struct engine *e, const struct walk *w, bool *ret_is_exact) {
    int64_t low = INT64_MIN, high = INT64_MAX;
    if (w->query.filter)
        filter_died_range(w->query.filter, &low, &high);
    *ret_is_exact = low == INT64_MIN && high == INT64_MAX && engine_fence(e) == w->query.fence;
    size_t n = begin_walk(e, w, start_of(&w->query, low, high));
    const struct head *heads = (const struct head *)(const void *)e->heads.p;
    uint64_t sum = 0;
    for (size_t i = 0; i < n; i++) {
        sum += heads[i].is_only ? 1 : set_of(&e->st, &heads[i])->count;
        if (!heads[i].is_sure)
            *ret_is_exact = false;
    }
    return sum;
}

/* -- pages ----------------------------------------------------------------------------------- */

static bool add_to_page(void *ctx, const struct slot *s, const struct letter *l) {
    (void)l;
    struct letter_search *search = ctx;
    search->ids[search->page.n++] = s->id;
    return search->page.n < search->query.limit;
}

static bool add_to_total(void *ctx, const struct slot *s, const struct letter *l) {
    (void)s;
    (void)l;
    ((struct letter_search *)ctx)->total++;
    return true;
}

/* The work for one page is limited: the client continues at the page's cursor. */
static void find_page(struct engine *e, struct letter_search *s, struct walk *w) {
    w->looked_max = LIMIT_WALK_LETTERS - s->looked_at;
    w->reads_max = LIMIT_WALK_READS - s->reads;
    w->read_bytes = s->read_bytes;
    bool is_last = letters_walk(e, w, add_to_page, s, &s->place);
    s->looked_at += w->looked_at;
    s->reads += w->reads + w->scanned;
    s->read_bytes = w->read_bytes;
    bool is_over = is_last || s->looked_at >= LIMIT_WALK_LETTERS || s->reads >= LIMIT_WALK_READS ||
                   s->read_bytes >= LIMIT_WALK_BYTES;
    bool is_full = s->page.n == s->query.limit;
    s->page.unjudged += w->unjudged;
    s->page.looked_at = s->looked_at;
    s->page.next = s->place;
    s->page.is_last = is_last;
    s->page.is_complete = is_last || is_full;
    s->has_page = is_over || is_full;
}

/* The groups alone may know it; else letters are counted. */
static void find_total(struct engine *e, struct letter_search *s, struct walk *w) {
    w->query.oldest_first = false; /* so that new deaths cannot prolong the count */
    if (s->looked_at == 0) {
        w->query.fence = engine_fence(e);
        s->total = letters_count(e, w, &s->has_total);
        if (s->has_total)
            return;
        s->total = 0;
        w->query.fence = s->query.fence;
    }
    s->has_total = letters_walk(e, w, add_to_total, s, &s->place);
    s->looked_at += w->looked_at;
}

bool engine_letters_some(struct engine *e, struct letter_search *s) {
    const struct letter_query *query = &s->query;
    assert(query->limit > 0 && query->limit <= LIMIT_BATCH);
    struct time_budget budget = engine_budget(e);
    struct walk w = {.query = *query, .budget = &budget};
    if (query->queue.n > 0 && !(w.only = queue_by_name(&e->st, query->queue))) {
        s->page = (struct letter_page){.n = s->page.n, .is_last = true, .is_complete = true};
        s->total = 0;
        return true;
    }
    if (s->looked_at > 0) {
        w.query.has_after = true;
        w.query.after = s->place;
    } else if (s->has_page) {
        w.query.has_after = false; /* the total counts from the start */
    }
    if (!s->has_page) {
        find_page(e, s, &w);
        if (s->has_page)
            s->looked_at = s->reads = s->read_bytes = 0;
    } else {
        find_total(e, s, &w);
    }
    return s->has_page && (!s->with_total || s->has_total);
}

void engine_letters(struct engine *e, int64_t now, const struct letter_query *query,
                    uint64_t *ret_ids, struct letter_page *ret_page) {
    (void)now;
    struct letter_search s = {.query = *query, .ids = ret_ids};
    while (!engine_letters_some(e, &s))
        ;
    *ret_page = s.page;
}

uint64_t engine_fence(const struct engine *e) {
    return e->st.next_dead_seq - 1;
}
