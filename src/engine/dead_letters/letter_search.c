/* Finding dead letters: a merge of the cause groups that can match, in order of death. What a group
 * or the memory of a letter rules out is never read from disk, and the work of a call is bounded. */
#include "engine/engine_int.h"

#include "engine/dead_letters/retention.h"
#include "engine/masking.h"
#include "engine/sources/schemas.h"
#include "model/filter/class_name.h"
#include "model/filter/filter_message.h"
#include "model/fingerprint/fingerprint.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

/* -- does it match? -------------------------------------------------------------------------- */

/* What is looked at: a group, a letter of it, and the letter's message once it was read. */
struct look {
    const struct engine_state *st;
    const struct group *group;
    const struct slot *slot; /* NULL: the group as a whole */
    const struct letter *letter;
    const struct message_view *view; /* NULL: not read */
    struct message_reader *reader;   /* opened on the view */
};

static enum verdict known(bool is_so) {
    return is_so ? VERDICT_YES : VERDICT_NO;
}

static bool table_is_full(const struct group *g) {
    return g->image.version_count == GROUP_VERSIONS_STORED;
}

static enum verdict ask_version(const struct look *k, const struct filter_term *t) {
    const struct record_group *r = &k->group->image;
    if (k->slot) {
        if (k->letter->version < r->version_count)
            return known(term_matches_text(t, r->versions[k->letter->version].name));
        if (!table_is_full(k->group))
            return known(term_matches_text(t, (struct span){0}));
        return k->view ? known(term_matches_text(t, k->view->worker_version)) : VERDICT_MAYBE;
    }
    if (table_is_full(k->group) || term_matches_text(t, (struct span){0}))
        return VERDICT_MAYBE;
    for (unsigned i = 0; i < r->version_count; i++)
        if (term_matches_text(t, r->versions[i].name))
            return VERDICT_MAYBE;
    return VERDICT_NO;
}

static enum verdict ask_error(const struct look *k, const struct filter_term *t,
                              struct span error_class) {
    if (term_matches_text(t, error_class))
        return VERDICT_YES;
    if (!term_matches_text(t, class_simple_name(error_class)))
        return VERDICT_NO;
    struct source_origin origin;
    return k->view ? known(source_origin_unpack(k->view->provenance, &origin)) : VERDICT_MAYBE;
}

/* What all letters of a group have in common, unless a worker's own fingerprint made it. */
static enum verdict ask_group(const struct look *k, const struct filter_term *t) {
    const struct record_group *r = &k->group->image;
    const struct queue *q = queue_at(k->st, k->group->queue);
    char key[GROUP_KEY_SIZE];
    if (t->word == WORD_QUEUE)
        return known(term_matches_text(t, span_of(q->name, q->name_bytes)) ||
                     (r->source.n > 0 && term_matches_text(t, r->source)));
    if (t->word == WORD_GROUP) {
        group_key_write(r->key, key);
        return known(term_matches_text(t, span_str(key)));
    }
    if (t->word == WORD_REASON) {
        if (k->slot)
            return known(term_matches_text(
                t, span_str(reason_name((enum reason)slot_extra(k->st, k->slot)->reason))));
        return r->is_explicit ? VERDICT_MAYBE
                              : known(term_matches_text(t, span_str(reason_name(r->reason))));
    }
    if (!r->is_explicit)
        return ask_error(k, t, r->error_class);
    return k->view ? ask_error(k, t, k->view->error_class) : VERDICT_MAYBE;
}

static enum verdict ask_memory(const struct look *k, const struct filter_term *t) {
    const struct slot *s = k->slot;
    const struct letter *l = k->letter;
    int64_t number = 0;
    switch ((int)t->word) {
    case WORD_AGE:
    case WORD_DIED:
        number = l->died_at;
        break;
    case WORD_REDRIVES:
        number = l->redrive_count;
        break;
    case WORD_DELIVERIES:
        number = (int64_t)s->deliveries;
        break;
    case WORD_ID:
        number = (int64_t)s->id;
        break;
    case WORD_PRIORITY:
        number = (int64_t)s->priority;
        break;
    case WORD_SIZE:
        number = s->payload_bytes;
        break;
    case WORD_FIRST:
        number = slot_extra(k->st, s)->first_failed_at;
        if (!number)
            return VERDICT_NO; /* it never failed */
        break;
    case WORD_JOB:
        number = l->job;
        break;
    case WORD_EDITED:
        number = l->edited_to != 0;
        break;
    case WORD_EXPIRES:
        number = letter_expiry(k->st, k->group, s->state == STATE_DEAD, l->died_at);
        if (!number)
            return VERDICT_NO;
        break;
    default:
        assert(false && "not a word of memory");
    }
    return known(term_matches_number(t, number));
}

static enum verdict ask(void *ctx, const struct filter_term *t) {
    struct look *k = ctx;
    if (t->word == WORD_VERSION)
        return ask_version(k, t);
    if (t->word <= WORD_GROUP)
        return ask_group(k, t);
    if (t->word <= WORD_EDITED)
        return k->slot ? ask_memory(k, t) : VERDICT_MAYBE;
    return k->view ? term_ask_message(t, k->view, k->reader) : VERDICT_MAYBE;
}

/* True when the filter's answer had to come from the disk: counted against the walk's reads. */
static bool matches_on_disk(struct engine *e, struct look *k, struct walk *w, filter_ask *ask_it) {
    struct message_view v;
    if (filter_has(w->query.filter, WORD_HEADER) || filter_has(w->query.filter, WORD_TRACE))
        view_slot(e, k->slot, LIMIT_PAYLOAD_ESCAPED, &v); /* a larger one can't be judged */
    else
        view_stored(e, k->slot, LIMIT_PAYLOAD_ESCAPED, &v);
    if (v.state == STATE_PROCESSING) {
        engine_message_holder(e, &v);
        v.worker = v.holder;
        v.worker_version = v.holder_version;
    }
    w->reads++;
    w->read_bytes += v.payload.n + MAX(v.headers.n, v.envelope.n) + v.detail.n + 512;
    if (filter_has(w->query.filter, WORD_PAYLOAD) || filter_has(w->query.filter, WORD_TEXT))
        engine_decode(e, &v);
    engine_mask(e, &v);
    k->view = &v;
    k->reader = &e->reader;
    enum verdict verdict = filter_eval(w->query.filter, ask_it, k);
    w->unjudged += verdict == VERDICT_MAYBE;
    w->read_bytes += (v.decoded != NULL ? v.decoded->cost_bytes : 0) +
                     (e->reader.content.count > 0 ? e->reader.content.cost_bytes : 0);
    k->view = NULL;
    return verdict == VERDICT_YES;
}

static bool matches(struct engine *e, struct walk *w, const struct letter *l, bool is_sure) {
    if (w->query.fence && l->dead_seq > w->query.fence)
        return false;
    if (is_sure)
        return true;
    struct look k = {.st = &e->st,
                     .group = group_at(&e->st, l->group),
                     .slot = slot_at(&e->st, l->slot),
                     .letter = l};
    enum verdict verdict = filter_eval(w->query.filter, ask, &k);
    return verdict == VERDICT_MAYBE ? matches_on_disk(e, &k, w, ask) : verdict == VERDICT_YES;
}

/* -- of messages that wait ------------------------------------------------------------------- */

static enum verdict ask_waiting(void *ctx, const struct filter_term *t) {
    struct look *k = ctx;
    const struct queue *q = queue_at(k->st, k->slot->queue);
    if (t->word == WORD_QUEUE)
        return known(term_matches_text(t, span_of(q->name, q->name_bytes)));
    if (t->word == WORD_REDRIVES && !k->letter)
        return known(term_matches_number(t, 0));
    if (t->word == WORD_AGE || t->word == WORD_ERROR || t->word == WORD_VERSION) {
        if (!k->view)
            return VERDICT_MAYBE;
        return known(t->word == WORD_AGE     ? term_matches_number(t, k->view->created_at)
                     : t->word == WORD_ERROR ? term_matches_text(t, k->view->error_class)
                                             : term_matches_text(t, k->view->worker_version));
    }
    if (t->word <= WORD_EDITED)
        return ask_memory(k, t);
    return k->view ? term_ask_message(t, k->view, k->reader) : VERDICT_MAYBE;
}

bool waiting_matches(struct engine *e, struct walk *w, const struct slot *s) {
    if (!w->query.filter)
        return true;
    struct look k = {.st = &e->st, .slot = s, .letter = slot_letter(&e->st, s)};
    enum verdict verdict = filter_eval(w->query.filter, ask_waiting, &k);
    return verdict == VERDICT_MAYBE ? matches_on_disk(e, &k, w, ask_waiting)
                                    : verdict == VERDICT_YES;
}

bool engine_message_matches(struct engine *e, uint64_t id, struct message_search *s) {
    uint32_t i = slot_find(&e->st, id);
    struct walk w = {.query = {.filter = s->filter}};
    s->looked_at++;
    bool is_match = i && waiting_matches(e, &w, slot_at(&e->st, i));
    s->reads += w.reads;
    s->read_bytes += w.read_bytes;
    s->unjudged += w.unjudged;
    return is_match;
}

bool message_search_is_used_up(const struct message_search *s) {
    return s->looked_at >= LIMIT_WALK_LETTERS || s->reads >= LIMIT_WALK_READS ||
           s->read_bytes >= LIMIT_WALK_BYTES;
}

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
    enum verdict verdict = VERDICT_YES;
    if (w->query.filter) {
        struct look k = {.st = &e->st, .group = g};
        verdict = filter_eval(w->query.filter, ask, &k);
    }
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

static size_t begin_walk(struct engine *e, const struct walk *w, struct letter_place start) {
    const struct engine_state *st = &e->st;
    buf_clear(&e->heads);
    if (!add_named(e, w, start)) {
        for (const struct group *g = NULL; (g = group_next_in(st, w->only, g));)
            if (g->count && (!w->is_stored_only || queue_at(st, g->queue) == w->only))
                add_head(e, w, g, start);
    }
    size_t n = e->heads.n / sizeof(struct head);
    for (size_t i = n / 2; i > 0; i--)
        sift((struct head *)(void *)e->heads.p, n, i - 1, w->query.oldest_first);
    return n;
}

static bool is_used_up(const struct walk *w) {
    return w->looked_at >= w->looked_most || w->reads >= w->reads_most ||
           w->read_bytes >= LIMIT_WALK_BYTES;
}

bool letters_walk(struct engine *e, struct walk *w,
                  bool (*f)(void *ctx, const struct slot *s, const struct letter *l), void *ctx,
                  struct letter_place *ret_next) {
    int64_t low = INT64_MIN, high = INT64_MAX;
    if (w->query.filter)
        filter_died_range(w->query.filter, &low, &high);
    bool oldest_first = w->query.oldest_first;
    struct letter_place start = start_of(&w->query, low, high);
    size_t n = begin_walk(e, w, start);
    struct head *heads = (struct head *)(void *)e->heads.p;
    *ret_next = start;
    while ((n = settle_top(&e->st, heads, n, oldest_first)) > 0) {
        struct head *h = &heads[0];
        if (oldest_first ? h->place.died_at > high : h->place.died_at < low)
            return true;
        if (is_used_up(w))
            return false;
        const struct letter *l = letter_at(&e->st, h->letter);
        w->looked_at++;
        struct letter_place place = h->place;
        bool goes_on = true;
        if (matches(e, w, l, h->is_sure))
            goes_on = f(ctx, slot_at(&e->st, l->slot), l);
        *ret_next = place;
        if (!set_head(&e->st, h, place, oldest_first))
            heads[0] = heads[--n];
        if (n > 0)
            sift(heads, n, 0, oldest_first);
        if (!goes_on)
            return settle_top(&e->st, heads, n, oldest_first) == 0;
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

/* -- in steps ------------------------------------------------------------------------------------ */

enum { STEP_LETTERS = 2000, STEP_READS = 100 };

static uint64_t smaller(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

void walk_begin_step(struct walk *w) {
    w->looked_most = w->looked_at + STEP_LETTERS;
    w->reads_most = w->reads + STEP_READS;
    w->read_bytes = 0;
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
    w->looked_most = smaller(STEP_LETTERS, LIMIT_WALK_LETTERS - s->looked_at);
    w->reads_most = smaller(STEP_READS, LIMIT_WALK_READS - s->reads);
    w->read_bytes = s->read_bytes;
    bool is_last = letters_walk(e, w, add_to_page, s, &s->place);
    s->looked_at += w->looked_at;
    s->reads += w->reads;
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
    walk_begin_step(w);
    s->has_total = letters_walk(e, w, add_to_total, s, &s->place);
    s->looked_at += w->looked_at;
}

bool engine_letters_some(struct engine *e, struct letter_search *s) {
    const struct letter_query *query = &s->query;
    assert(query->limit > 0 && query->limit <= LIMIT_BATCH);
    struct walk w = {.query = *query};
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
