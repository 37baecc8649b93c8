/* Shows and lists causes, with their dead letters and their retrying messages. */
#include "base/clock.h"
#include "base/mem.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/group_list.h"
#include "engine/inspect/causes/failing.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/letters.h"
#include "engine/store/cause_status.h"
#include "engine/store/context.h"
#include "model/filter/class_name.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* Of two letters (0 = none), the one that died first, or last. */
static uint32_t either(const struct engine_state *st, uint32_t a, uint32_t b, bool is_first) {
    if (!a || !b)
        return a ? a : b;
    const struct letter *x = letter_at(st, a), *y = letter_at(st, b);
    bool x_is_first =
        x->died_at != y->died_at ? x->died_at < y->died_at : x->dead_seq < y->dead_seq;
    return x_is_first == is_first ? a : b;
}

/* The id of the oldest or newest among the letters of `g` and the letter `id`; 0 = none. */
static uint64_t end_with(const struct engine_state *st, const struct group *g, uint64_t id,
                         bool is_first) {
    uint32_t end = id ? slot_extra(st, slot_at(st, slot_find(st, id)))->letter : 0;
    const struct letter_set *sets[] = {&g->dead, &g->moved};
    for (size_t i = 0; i < 2; i++)
        end = either(st, end, is_first ? letters_first(st, sets[i]) : letters_last(st, sets[i]),
                     is_first);
    return end ? slot_at(st, letter_at(st, end)->slot)->id : 0;
}

static void add_ends(const struct engine_state *st, const struct group *g, struct group_view *v) {
    v->newest = end_with(st, g, v->newest, false);
    v->oldest = end_with(st, g, v->oldest, true);
}

/* The primary group lacks a version that failed the letters only in a dead-letter queue. */
static void add_version(const struct group_version *version, uint64_t count, struct group_view *v) {
    size_t k = 0;
    while (k < v->version_count && !span_equal(v->versions[k].name, version->name))
        k++;
    if (k == sizeof v->versions / sizeof *v->versions)
        return;
    if (k == v->version_count) {
        v->version_count++;
        v->versions[k].name = version->name;
        v->versions[k].total = version->total;
    }
    v->versions[k].count += count;
}

static void add_counts(const struct group *g, struct group_view *v) {
    v->count += g->count;
    v->open += g->open;
    for (uint8_t i = 0; i < g->image.version_count; i++) {
        const uint32_t letters =
            group_version_use(g, record_group_version_id(&g->image, i)).letters;
        if (letters > 0)
            add_version(&g->image.versions[i], letters, v);
    }
}

/* A cause has a primary group, a retry cause, or both. */
struct cause {
    const struct group *group;
    const struct retry_cause *retries;
    struct cause_health health;
};

static const struct record_group *image_of(struct cause c) {
    return c.group != NULL ? &c.group->image : &c.retries->image;
}

static const struct queue *home_of(const struct engine_state *st, struct cause c) {
    return queue_at(st, c.group != NULL ? c.group->queue : c.retries->queue);
}

/* The queue in which it fails; NULL if that is gone. */
static const struct queue *owner_of(const struct engine_state *st, struct cause c) {
    if (c.retries != NULL)
        return queue_at(st, c.retries->queue);
    return c.group != NULL ? queue_by_name(st, group_owner(st, c.group)) : NULL;
}

static struct cause find_cause(const struct engine *e, uint64_t key, int64_t now) {
    struct cause c = {.group = cause_primary(&e->st, key),
                      .retries = retry_cause_by_key(&e->st, key)};
    const struct queue *owner = owner_of(&e->st, c);
    if (owner != NULL)
        c.health = cause_health_of(e, owner, key, now);
    return c;
}

/* Only then do lists show its failures. A recovered cause can still be opened by its key. */
static bool is_active(struct cause c) {
    return c.health.is_involved || c.health.failing_since != 0 ||
           (c.retries != NULL && c.retries->count > 0);
}

static void add_deaths(const struct record_group *r, struct group_view *v) {
    v->total = r->total;
    v->version_count = r->version_count;
    for (unsigned i = 0; i < r->version_count; i++) {
        v->versions[i].name = r->versions[i].name;
        v->versions[i].total = r->versions[i].total;
    }
}

static void add_retries(const struct retry_cause *c, struct group_view *v) {
    const struct record_group *r = &c->image;
    struct retry_view *retrying = &v->retrying;
    retrying->count = c->count;
    retrying->first_failed_at = r->first_seen;
    retrying->last_failed_at = r->last_seen;
    retrying->version_count = r->version_count;
    for (unsigned i = 0; i < r->version_count; i++) {
        retrying->versions[i].name = r->versions[i].name;
        retrying->versions[i].failures = r->versions[i].total;
    }
}

/* The fields that filters use. Only letters in `scope` count. */
static struct group_view brief_of(const struct engine *e, struct cause c,
                                  const struct queue *scope) {
    const struct record_group *r = image_of(c);
    const struct queue *home = home_of(&e->st, c);
    const struct queue *q = scope || r->source.n == 0 ? scope : queue_by_name(&e->st, r->source);
    if (!q)
        q = home;
    struct group_view v = {
        .key = r->key,
        .queue = span_of(q->name, q->name_bytes),
        .title = cause_shown_title(&e->st, c.group, c.retries),
        .culprit = r->culprit,
        .error_class = r->error_class,
        .reason = r->reason,
        .is_explicit = r->is_explicit,
        .source = r->source.n > 0 ? r->source : span_of(home->name, home->name_bytes),
        .first_seen = r->first_seen,
        .last_seen = r->last_seen,
        .state_at = r->state_at,
        .regressed_at = r->regressed_at,
        .quiet_ms = r->quiet_ms,
        .announce_at = c.group ? r->announce_at : TIME_NEVER,
        .owner = r->owner,
        .note = r->note,
        .rules = &r->rules,
        .retrying = {.is_involved = c.health.is_involved,
                     .is_failing = c.health.failing_since != 0,
                     .is_steady = c.health.is_steady,
                     .failing_since = c.health.failing_since,
                     .first_failed_at = r->first_seen,
                     .last_failed_at = r->last_seen},
    };
    if (c.group)
        add_deaths(r, &v);
    if (c.retries)
        add_retries(c.retries, &v);
    const struct group *largest = NULL;
    for (const struct group *part = NULL; (part = cause_next_in(&e->st, r->key, scope, part));) {
        add_counts(part, &v);
        if (part->image.source.n > 0 && (!largest || part->count > largest->count))
            largest = part;
    }
    if (largest) {
        q = queue_at(&e->st, largest->queue);
        v.stored_in = span_of(q->name, q->name_bytes);
    }
    const bool awaits_first_letter =
        c.retries && is_active(c) && v.total == 0 && v.announce_at == TIME_NEVER;
    v.state = v.count + v.open == 0 && !awaits_first_letter ? GROUP_RESOLVED : r->state;
    return v;
}

/* A ring of counts, up to the one that is under way. */
static void read_ring(const uint32_t *ring, int64_t size, int64_t newest, int64_t now,
                      uint32_t *ret) {
    for (int64_t i = 0; i < size; i++) {
        int64_t at = now - size + 1 + i;
        ret[i] = at >= 0 && at <= newest && at > newest - size ? ring[at % size] : 0;
    }
}

static struct group_view view_of(const struct engine *e, struct cause c, const struct queue *scope,
                                 int64_t now) {
    struct group_view v = brief_of(e, c, scope);
    for (const struct group *part = NULL; (part = cause_next_in(&e->st, v.key, scope, part));)
        add_ends(&e->st, part, &v);
    if (c.group) {
        const struct record_group *r = &c.group->image;
        v.acknowledged_until = cause_acknowledged_until(&e->st, c.group);
        group_window(c.group, now, &v.hour, &v.day);
        read_ring(r->minutes, GROUP_MINUTES, r->minute_at, now / 60000, v.minutes);
        read_ring(r->hours, GROUP_HOURS, r->hour_at, now / 3600000, v.hours);
    }
    if (c.retries) {
        const struct record_group *r = &c.retries->image;
        v.retrying.has_failures = true;
        read_ring(r->minutes, GROUP_MINUTES, r->minute_at, now / 60000, v.retrying.minutes);
        if (retrying_sample(e, c.retries, &v.retrying.newest, 1) == 0)
            v.retrying.newest = 0;
    }
    return v;
}

static enum verdict known(bool is_so) {
    return is_so ? VERDICT_YES : VERDICT_NO;
}

struct candidate {
    const struct engine_state *st;
    const struct group_view *view;
    const struct group *part; /* if set, the other parts of the cause are ignored */
};

/* A cause matches its source and each queue that stores a part of it. Without letters, it matches those that once did. */
static bool matches_queue(const struct candidate *c, const struct filter_term *t) {
    for (const struct group *g = NULL; (g = cause_next_in(c->st, c->view->key, NULL, g));) {
        const struct queue *q = queue_at(c->st, g->queue);
        const bool is_vacated = g->count + g->open == 0 && c->view->count > 0;
        if (!is_vacated && (c->part == NULL || c->part == g) &&
            term_matches_text(t, span_of(q->name, q->name_bytes)))
            return true;
    }
    return term_matches_text(t, c->view->source);
}

static bool matches_error(const struct candidate *c, const struct filter_term *t) {
    return term_matches_text(t, c->view->error_class) ||
           (term_matches_text(t, class_simple_name(c->view->error_class)) &&
            source_entry_at(&c->st->sources, SOURCE_ENTRY_DEFINITION, c->view->source, 0) != NULL);
}

/* That of its first letter, or of any that it has now. */
static bool matches_reason(const struct candidate *c, const struct filter_term *t) {
    if (term_matches_text(t, span_str(reason_name(c->view->reason))))
        return true;
    for (const struct group *g = NULL; (g = cause_next_in(c->st, c->view->key, NULL, g));) {
        for (enum reason r = 0; r < REASON_COUNT; r++) {
            if (g->count_by[r] > 0 && (c->part == NULL || g == c->part) &&
                term_matches_text(t, span_str(reason_name(r))))
                return true;
        }
    }
    return false;
}

static enum verdict ask_group(void *ctx, const struct filter_term *t) {
    const struct candidate *candidate = ctx;
    const struct group_view *v = candidate->view;
    char key[GROUP_KEY_SIZE];
    switch (t->word) {
    case WORD_QUEUE:
        return known(matches_queue(candidate, t));
    case WORD_REASON:
        return known(matches_reason(candidate, t));
    case WORD_ERROR:
        return known(matches_error(candidate, t));
    case WORD_GROUP:
        group_key_write(v->key, key);
        return known(term_matches_text(t, span_str(key)));
    case WORD_MESSAGE:
        return known(term_matches_text(t, v->title));
    case WORD_VERSION:
        for (size_t i = 0; i < v->version_count; i++)
            if (term_matches_text(t, v->versions[i].name))
                return VERDICT_YES;
        for (size_t i = 0; i < v->retrying.version_count; i++)
            if (term_matches_text(t, v->retrying.versions[i].name))
                return VERDICT_YES;
        return VERDICT_NO;
    case WORD_STATE:
        return known(term_matches_text(t, span_str(group_state_name(v->state))));
    case WORD_OWNER:
        return known(term_matches_text(t, v->owner));
    case WORD_COUNT:
        return known(term_matches_number(t, (int64_t)v->count));
    case WORD_SEEN:
        return known(term_matches_number(t, v->last_seen));
    case WORD_AGE:
    case WORD_DIED:
    case WORD_REDRIVES:
    case WORD_DELIVERIES:
    case WORD_ID:
    case WORD_PRIORITY:
    case WORD_SIZE:
    case WORD_EXPIRES:
    case WORD_FIRST:
    case WORD_JOB:
    case WORD_EDITED:
    case WORD_ENQUEUED:
    case WORD_KEY:
    case WORD_WORKER:
    case WORD_TRACE:
    case WORD_PUBLISH_ID:
    case WORD_MESSAGE_ID:
    case WORD_CORRELATION_ID:
    case WORD_CONTENT_TYPE:
    case WORD_TEXT:
    case WORD_TOPIC:
    case WORD_PARTITION:
    case WORD_OFFSET:
    case WORD_CONSUMER:
    case WORD_DUPLICATE:
    case WORD_TIMESTAMP:
    case WORD_ROOT_CLASS:
    case WORD_HEADER:
    case WORD_PAYLOAD:
        break;
    }
    assert(false && "the parser lets no other word through");
    return VERDICT_NO;
}

static int order_down(int64_t a, int64_t b) {
    return a > b ? -1 : a < b;
}

/* One that is listed; its value is what it is sorted by, unless that is the title. */
struct listed {
    struct cause cause;
    int64_t value, serial;
};

static int64_t value_in(enum group_order order, struct cause c, const struct group_view *v,
                        int64_t now) {
    uint64_t hour = 0, day;
    switch (order) {
    case GROUPS_BY_LAST_SEEN:
        return MAX(v->last_seen, v->retrying.last_failed_at);
    case GROUPS_BY_COUNT:
        return (int64_t)v->count;
    case GROUPS_BY_FIRST_SEEN:
        return v->first_seen;
    case GROUPS_BY_HOUR:
        if (c.group)
            group_window(c.group, now, &hour, &day);
        return (int64_t)hour;
    case GROUPS_BY_FAILING:
        return (int64_t)(v->count + v->retrying.count) +
               (v->retrying.is_failing && !v->rules->is_muted ? INT64_MAX / 2 : 0);
    case GROUPS_BY_TITLE:
        break;
    }
    return 0;
}

static int64_t serial_of(struct cause c) {
    return c.group != NULL ? c.group->number : (int64_t)UINT32_MAX + c.retries->index;
}

/* By what they are sorted for; then the newest first, so that pages are stable. */
static int compare(const void *pa, const void *pb, void *order) {
    const struct listed *a = pa, *b = pb;
    int c = *(enum group_order *)order == GROUPS_BY_TITLE
                ? span_compare(image_of(a->cause)->title, image_of(b->cause)->title)
                : order_down(a->value, b->value);
    return c ? c : order_down(a->serial, b->serial);
}

static bool is_match(const struct engine *e, const struct filter *filter, struct group_view v,
                     const struct group *part, struct group_visitor visitor) {
    struct buf title = {.max = SIZE_MAX};
    if (visitor.hides_values != NULL && visitor.hides_values(visitor.ctx, &v)) {
        title_hide_values(v.title, &title);
        v.title = buf_span(&title);
    }
    const enum verdict verdict =
        filter_eval(filter, ask_group, &(struct candidate){&e->st, &v, part});
    buf_release(&title);
    return verdict == VERDICT_YES;
}

/* Restricts the counts to the parts that match, so that a dead-letter queue does not show letters that are stored elsewhere. */
static void count_matching_parts(const struct engine *e, const struct filter *filter,
                                 const struct queue *scope, struct group_visitor visitor,
                                 struct group_view *v) {
    if (filter == NULL || v->stored_in.n == 0)
        return;
    struct group_view matching = *v;
    matching.count = matching.open = matching.newest = matching.oldest = 0;
    for (size_t i = 0; i < matching.version_count; i++)
        matching.versions[i].count = 0;
    const struct group *largest = NULL;
    for (const struct group *part = NULL; (part = cause_next_in(&e->st, v->key, scope, part));) {
        if (!is_match(e, filter, *v, part, visitor))
            continue;
        add_counts(part, &matching);
        add_ends(&e->st, part, &matching);
        if (largest == NULL || part->count > largest->count)
            largest = part;
    }
    if (largest == NULL || matching.count + matching.open == 0 || matching.count >= v->count)
        return;
    const struct queue *q = queue_at(&e->st, largest->queue);
    matching.stored_in = span_of(q->name, q->name_bytes);
    *v = matching;
}

void engine_groups(struct engine *e, int64_t now, const struct group_query *query,
                   void (*f)(void *ctx, const struct group_view *g), void *ctx,
                   uint64_t *ret_total) {
    engine_groups_visit(e, now, query, (struct group_visitor){.visit = f, .ctx = ctx}, ret_total);
}

struct listing {
    struct engine *engine;
    int64_t now;
    const struct group_query *query;
    const struct queue *only; /* NULL = all */
    struct group_visitor visitor;
    struct listed *found;
    size_t count;
};

static bool is_permitted(const struct listing *l, struct cause c, const struct group_view *v) {
    const struct span patterns = l->query->permitted;
    return (c.group ? group_is_permitted(&l->engine->st, c.group, patterns)
                    : queue_patterns_match(patterns, v->source)) ||
           (v->stored_in.n > 0 && queue_patterns_match(patterns, v->stored_in));
}

static void consider(struct listing *l, uint64_t key) {
    const struct group_query *query = l->query;
    if (!query->with_empty && cause_is_empty(&l->engine->st, key) &&
        retry_cause_by_key(&l->engine->st, key) == NULL)
        return;
    struct cause c = {0};
    if (query->with_retrying)
        c = find_cause(l->engine, key, l->now);
    else
        c.group = cause_primary(&l->engine->st, key);
    /* A dead-letter queue does not show the failures of its sources. */
    if (!query->with_retrying || !is_active(c) ||
        (l->only && owner_of(&l->engine->st, c) != l->only))
        c = (struct cause){.group = c.group};
    if (c.group == NULL && c.retries == NULL)
        return;
    struct group_view v = brief_of(l->engine, c, l->only);
    if (!is_permitted(l, c, &v) || (!query->with_empty && v.count + v.open == 0 && !c.retries) ||
        (query->filter && !is_match(l->engine, query->filter, v, NULL, l->visitor)))
        return;
    if (query->order == GROUPS_BY_COUNT || query->order == GROUPS_BY_FAILING)
        count_matching_parts(l->engine, query->filter, l->only, l->visitor, &v);
    l->found[l->count++] = (struct listed){c, value_in(query->order, c, &v, l->now), serial_of(c)};
}

void engine_groups_visit(struct engine *e, int64_t now, const struct group_query *query,
                         struct group_visitor visitor, uint64_t *ret_total) {
    assert(query->limit > 0);
    const struct engine_state *st = &e->st;
    const struct queue *only = query->queue.n ? queue_by_name(st, query->queue) : NULL;
    *ret_total = 0;
    if (query->queue.n && !only)
        return;
    struct listing l = {.engine = e, .now = now, .query = query, .only = only, .visitor = visitor};
    /* Not zeroed, because the list of one queue uses little of it. */
    l.found = mem_grow(NULL, (st->live_groups + st->retries.by_key.count + 1) * sizeof *l.found);
    for (const struct group *part = NULL; (part = group_next_in(st, only, part));)
        if (part == cause_next_in(st, part->image.key, only, NULL)) /* each cause once */
            consider(&l, part->image.key);
    for (const struct retry_cause *c = NULL;
         query->with_retrying && (c = retry_cause_next(st, only, c));)
        if (cause_next_in(st, c->image.key, only, NULL) == NULL)
            consider(&l, c->image.key);
    enum group_order order = query->order;
    qsort_r(l.found, l.count, sizeof *l.found, compare, &order);
    for (size_t i = query->offset; i < l.count && i - query->offset < query->limit; i++) {
        struct group_view v = visitor.is_brief ? brief_of(e, l.found[i].cause, only)
                                               : view_of(e, l.found[i].cause, only, now);
        count_matching_parts(e, query->filter, only, visitor, &v);
        visitor.visit(visitor.ctx, &v);
    }
    free(l.found);
    *ret_total = l.count;
}

void engine_stored_groups(struct engine *e, int64_t now,
                          void (*f)(void *ctx, const struct group_view *g), void *ctx) {
    for (const struct group *g = NULL; (g = group_next_in(&e->st, NULL, g));) {
        const struct group_view v =
            view_of(e, (struct cause){.group = g}, queue_at(&e->st, g->queue), now);
        f(ctx, &v);
    }
}

enum err engine_group(struct engine *e, int64_t now, uint64_t key, struct group_view *ret) {
    struct cause c = find_cause(e, key, now);
    if (c.group == NULL && c.retries == NULL)
        return ERR_NO_GROUP;
    if (c.group != NULL && c.group->image.total > 0 && !is_active(c))
        c.retries = NULL;
    *ret = view_of(e, c, NULL, now);
    return OK;
}
