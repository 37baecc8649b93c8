/* Cause groups: where a death belongs, and what people see and say of them. */
#include "engine/storage/space.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/dead_letters/group_list.h"
#include "engine/dead_letters/group_quota.h"
#include "engine/dead_letters/group_search.h"
#include "engine/dead_letters/group_versions.h"
#include "engine/dead_letters/regroup.h"
#include "engine/records/types.h"
#include "engine/reports/late_error.h"
#include "model/filter/class_name.h"
#include "model/fingerprint/title.h"

#include <assert.h>
#include <stdlib.h>

/* -- where a death belongs ------------------------------------------------------------------- */

static void begin_group(struct engine *e, int64_t now, const struct queue *q,
                        const struct failure_facts *facts, uint64_t key, struct group_choice *c) {
    c->image = (struct record_group){
        .group = e->st.next_group,
        .queue = q->number,
        .key = key,
        .reason = facts->reason,
        .is_explicit = facts->fingerprint.n > 0,
        .state_at = now,
        .error_class = facts->error_class,
    };
    if (!span_equal(facts->queue, span_of(q->name, q->name_bytes)))
        c->image.source = facts->queue;
    const struct group *primary = cause_primary(&e->st, key);
    if (primary && c->image.source.n == 0) /* the new group becomes the primary one */
        c->image.rules = primary->image.rules;
    c->is_written = true;
}

/* The time of death cannot date an alert, because a source collects its letters later. */
static void announce(const struct engine *e, int64_t at, struct record_group *image) {
    if (log_allows_format(e->log, GROUP_RULES_FORMAT))
        image->announce_at = at;
}

/* Reopens a resolved group for a new letter. The alert waits for a failure on a current version. True if the image changed. */
static bool reopen(const struct engine *e, int64_t now, const struct queue *q, struct span version,
                   struct record_group *image) {
    const bool regresses = (image->state == GROUP_RESOLVED || cause_is_empty(&e->st, image->key)) &&
                           (image->total != 0 || image->moved_in_seq != 0);
    if (!regresses && image->announce_at != TIME_NEVER)
        return false;
    const bool is_superseded = group_version_is_superseded(q, now, image, version);
    announce(e, is_superseded ? TIME_NEVER : now, image);
    if (regresses) {
        image->state = GROUP_OPEN;
        image->state_at = now;
        image->regressed_at = now;
        image->quiet_ms = now > image->last_seen ? now - image->last_seen : 0;
    }
    return regresses || !is_superseded;
}

/* An upgraded group (letter_upgrade.h) has a key that was derived from the name of its dead-letter
 * queue. That queue's own letters then take the next key. */
static struct group *find_group(const struct engine *e, const struct queue *q, struct span owner,
                                uint64_t *key) {
    struct group *g;
    while ((g = group_by_key(&e->st, *key, q->place)) && !span_equal(group_owner(&e->st, g), owner))
        ++*key;
    return g;
}

static void finish_choice(const struct engine *e, struct group_choice *ret,
                          struct span worker_version) {
    ret->version = group_version_find(&ret->image, worker_version);
    if (ret->version == VERSION_NONE && worker_version.n > 0 &&
        (ret->image.version_count < GROUP_VERSIONS_STORED ||
         log_allows_format(e->log, GROUP_VERSION_IDS_FORMAT))) {
        ret->version = group_version_add(&e->st, &ret->image, worker_version);
        ret->is_written |= ret->version != VERSION_NONE;
    }
    ret->group = ret->image.group;
    if (ret->forgotten)
        ret->bytes += log_record_bytes(STATE_RECORD_BYTES, 0);
    if (ret->is_written)
        ret->bytes += group_bytes(&ret->image);
}

/* Sets the texts of a new group. */
static void describe_group(struct engine *e, const struct failure_cause *cause,
                           struct record_group *image) {
    cause_title(cause, false, &e->title);
    image->title = buf_span(&e->title);
    if (!log_allows_format(e->log, GROUP_SIGNATURE_FORMAT))
        return;
    image->site = cause->signature.site;
    image->lines = cause->signature.lines;
    if (cause->signature.pattern.n <= PATTERN_STORED_MAX)
        image->pattern = cause->signature.pattern;
    image->culprit = cause->culprit;
}

/* Makes the texts of a group cover one more letter. Returns true if they change. */
static bool widen_group(struct engine *e, const struct failure_cause *cause,
                        struct group_search_result match, struct record_group *image) {
    cause_title_merge(cause, image->title, match.has_variable, &e->title);
    const bool is_new_title = !span_equal(image->title, buf_span(&e->title));
    if (is_new_title)
        image->title = buf_span(&e->title);
    if (match.replaces_pattern && image->site != 0)
        image->pattern = cause->signature.pattern;
    return is_new_title || match.replaces_pattern;
}

/* True if a new group fits, if necessary in place of an empty one that is not of the cause `kept`. */
static bool make_room(struct engine *e, const struct queue *q, struct span owner, uint64_t key,
                      uint64_t kept, struct group_choice *c) {
    return space_allows_diagnostics(e, 0) &&
           group_quota_admit(e, q, owner, key, kept, &c->forgotten);
}

/* Begins a group that looks like `model`. */
static void begin_like(struct engine *e, int64_t now, const struct queue *q,
                       const struct group *model, uint64_t key, struct group_choice *c) {
    const struct failure_facts facts = {.queue = group_owner(&e->st, model),
                                        .reason = model->image.reason,
                                        .error_class = model->image.error_class};
    begin_group(e, now, q, &facts, key, c);
    c->image.title = model->image.title;
    c->image.culprit = model->image.culprit;
    c->image.is_explicit = model->image.is_explicit;
}

static void mark_mixed(bool is_mixed, struct group_choice *c) {
    c->is_written |= is_mixed && !c->image.is_explicit;
    c->image.is_explicit |= is_mixed;
}

bool group_choose_routed(struct engine *e, int64_t now, const struct queue *q,
                         const struct group_route *route, struct span worker_version, bool stays,
                         struct group_choice *ret) {
    const struct record_group *model = &route->model->image;
    uint64_t key = route->key;
    const struct group *g = find_group(e, q, group_owner(&e->st, route->model), &key);
    *ret = (struct group_choice){0};
    if (g) {
        ret->image = g->image;
        ret->image.group = g->number;
        ret->is_written = stays && reopen(e, now, q, worker_version, &ret->image);
    } else if (make_room(e, q, group_owner(&e->st, route->model), key, model->key, ret)) {
        begin_like(e, now, q, route->model, key, ret);
        ret->image.title = route->title;
        announce(e, stays ? now : 0, &ret->image);
    } else {
        return false;
    }
    if (!g && route->key != model->key) { /* the first group of a part */
        ret->image.owner = model->owner;
        ret->image.note = model->note;
        ret->image.rules =
            (struct group_rules){.split_from = model->key, .is_muted = model->rules.is_muted};
    }
    mark_mixed(route->is_mixed, ret);
    finish_choice(e, ret, worker_version);
    return true;
}

void group_choose_for(struct engine *e, int64_t now, const struct queue *q,
                      const struct failure_facts *facts, struct group_subject subject,
                      struct span worker_version, bool stays, struct group_choice *ret) {
    /* Where causes that do not fit any more go. */
    const struct failure_facts other = {.queue = facts->queue,
                                        .reason = facts->reason,
                                        .fingerprint = span_str(OTHER_CAUSES_TITLE)};
    struct failure_cause *cause = &e->chosen_cause;
    group_read_cause(e, *facts, cause);
    struct group_search_result match = group_search(e, now, q, facts, cause);
    struct group *g = find_group(e, q, facts->queue, &cause->key);
    struct group_route route;
    if (group_route(e, cause->key, subject, &route) &&
        group_choose_routed(e, now, q, &route, worker_version, stays, ret))
        return;
    *ret = (struct group_choice){0};
    if (!g && !make_room(e, q, facts->queue, cause->key, cause->key, ret)) {
        facts = &other;
        match = (struct group_search_result){0};
        group_read_cause(e, *facts, cause);
        g = find_group(e, q, facts->queue, &cause->key);
    }
    if (g) {
        ret->image = g->image;
        ret->image.group = g->number;
        ret->is_written = stays && reopen(e, now, q, worker_version, &ret->image);
        if (ret->is_written)
            placeholder_delay_alerts(e, now, facts, &ret->image);
        ret->is_written |= widen_group(e, cause, match, &ret->image);
    } else {
        begin_group(e, now, q, facts, cause->key, ret);
        describe_group(e, cause, &ret->image);
        if (stays &&
            subject.died_at != now) /* otherwise the death dates the alert, in any format */
            announce(e, now, &ret->image);
        placeholder_delay_alerts(e, now, facts, &ret->image);
    }
    finish_choice(e, ret, worker_version);
}

void group_choose(struct engine *e, int64_t now, const struct queue *q,
                  const struct failure_facts *facts, struct span worker_version, bool stays,
                  struct group_choice *ret) {
    group_choose_for(e, now, q, facts, (struct group_subject){0}, worker_version, stays, ret);
}

bool group_choose_like(struct engine *e, int64_t now, const struct queue *to,
                       const struct group *from, struct span worker_version,
                       struct group_choice *ret) {
    uint64_t key = from->image.key;
    const struct group *g = find_group(e, to, group_owner(&e->st, from), &key);
    *ret = (struct group_choice){0};
    if (g) {
        ret->image = g->image;
        ret->image.group = g->number;
        mark_mixed(from->image.is_explicit, ret);
    } else if (e->st.live_groups < LIMIT_GROUPS ||
               make_room(e, to, group_owner(&e->st, from), key, from->image.key, ret)) {
        begin_like(e, now, to, from, key, ret);
    } else {
        return false;
    }
    finish_choice(e, ret, worker_version);
    return true;
}

static void group_inherit(struct engine *e, int64_t now, const struct queue *to,
                          const struct letter *l, struct group_choice *ret) {
    const struct group *from = group_at(&e->st, l->group);
    const struct record_group *cause = &from->image;
    const struct failure_facts facts = {.queue = group_owner(&e->st, from),
                                        .reason = cause->reason,
                                        .error_class = cause->error_class};
    struct span version = record_group_version_name(cause, l->version);
    if (!group_choose_like(e, now, to, from, version, ret))
        group_choose(e, now, to, &facts, version, false, ret);
}

void group_append(struct engine *e, const struct group_choice *c) {
    if (c->forgotten)
        append_record(e, &(struct any_record){RECORD_GROUP_GONE, .number = c->forgotten});
    if (c->is_written)
        append_group(e, &c->image);
}

void group_append_inherited(struct engine *e, int64_t now, const struct queue *to,
                            const struct letter *l, struct message_image *m) {
    struct group_choice choice;
    group_inherit(e, now, to, l, &choice);
    group_append(e, &choice);
    m->letter.group = choice.group;
    m->letter.version = choice.version;
}

/* -- what people see ------------------------------------------------------------------------- */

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

/* The fields that filters use. `g` is the cause's primary group; only letters in `scope` count. */
static struct group_view brief_of(const struct engine *e, const struct group *g,
                                  const struct queue *scope) {
    const struct record_group *r = &g->image;
    const struct queue *q = scope || r->source.n == 0 ? scope : queue_by_name(&e->st, r->source);
    if (!q)
        q = queue_at(&e->st, g->queue);
    struct group_view v = {
        .key = r->key,
        .queue = span_of(q->name, q->name_bytes),
        .title = r->title,
        .culprit = r->culprit,
        .error_class = r->error_class,
        .reason = r->reason,
        .is_explicit = r->is_explicit,
        .source = group_owner(&e->st, g),
        .total = r->total,
        .first_seen = r->first_seen,
        .last_seen = r->last_seen,
        .state_at = r->state_at,
        .regressed_at = r->regressed_at,
        .quiet_ms = r->quiet_ms,
        .announce_at = r->announce_at,
        .owner = r->owner,
        .note = r->note,
        .rules = &r->rules,
        .version_count = r->version_count,
    };
    for (unsigned i = 0; i < r->version_count; i++) {
        v.versions[i].name = r->versions[i].name;
        v.versions[i].total = r->versions[i].total;
    }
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
    v.state = v.count + v.open == 0 ? GROUP_RESOLVED : r->state;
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

static struct group_view view_of(const struct engine *e, const struct group *g,
                                 const struct queue *scope, int64_t now) {
    struct group_view v = brief_of(e, g, scope);
    for (const struct group *part = NULL; (part = cause_next_in(&e->st, v.key, scope, part));)
        add_ends(&e->st, part, &v);
    group_window(g, now, &v.hour, &v.day);
    const struct record_group *r = &g->image;
    read_ring(r->minutes, GROUP_MINUTES, r->minute_at, now / 60000, v.minutes);
    read_ring(r->hours, GROUP_HOURS, r->hour_at, now / 3600000, v.hours);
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

static enum verdict ask_group(void *ctx, const struct filter_term *t) {
    const struct candidate *candidate = ctx;
    const struct group_view *v = candidate->view;
    char key[GROUP_KEY_SIZE];
    switch (t->word) {
    case WORD_QUEUE:
        return known(matches_queue(candidate, t));
    case WORD_REASON:
        return known(term_matches_text(t, span_str(reason_name(v->reason))));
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
    const struct group *group;
    int64_t value;
};

static int64_t value_in(enum group_order order, const struct group *g, uint64_t count,
                        int64_t now) {
    uint64_t hour, day;
    switch (order) {
    case GROUPS_BY_LAST_SEEN:
        return g->image.last_seen;
    case GROUPS_BY_COUNT:
        return (int64_t)count;
    case GROUPS_BY_FIRST_SEEN:
        return g->image.first_seen;
    case GROUPS_BY_HOUR:
        group_window(g, now, &hour, &day);
        return (int64_t)hour;
    case GROUPS_BY_TITLE:
        break;
    }
    return 0;
}

/* By what they are sorted for; then the newest first, so that pages are stable. */
static int compare(const void *pa, const void *pb, void *order) {
    const struct listed *a = pa, *b = pb;
    int c = *(enum group_order *)order == GROUPS_BY_TITLE
                ? span_compare(a->group->image.title, b->group->image.title)
                : order_down(a->value, b->value);
    return c ? c : order_down(a->group->number, b->group->number);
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

void engine_groups_visit(struct engine *e, int64_t now, const struct group_query *query,
                         struct group_visitor visitor, uint64_t *ret_total) {
    assert(query->limit > 0);
    const struct queue *only = query->queue.n ? queue_by_name(&e->st, query->queue) : NULL;
    *ret_total = 0;
    if (query->queue.n && !only)
        return;
    struct listed *found = mem_alloc((e->st.live_groups + 1) * sizeof *found);
    size_t n = 0;
    for (const struct group *part = NULL; (part = group_next_in(&e->st, only, part));) {
        if (part != cause_next_in(&e->st, part->image.key, only, NULL))
            continue; /* each cause once */
        const struct group *g = cause_primary(&e->st, part->image.key);
        struct group_view v = brief_of(e, g, only);
        if (!group_is_permitted(&e->st, g, query->permitted) &&
            !(v.stored_in.n > 0 && queue_patterns_match(query->permitted, v.stored_in)))
            continue;
        if (!query->with_empty && v.count + v.open == 0)
            continue;
        if (query->filter && !is_match(e, query->filter, v, NULL, visitor))
            continue;
        count_matching_parts(e, query->filter, only, visitor, &v);
        found[n++] = (struct listed){g, value_in(query->order, g, v.count, now)};
    }
    enum group_order order = query->order;
    qsort_r(found, n, sizeof *found, compare, &order);
    for (size_t i = query->offset; i < n && i - query->offset < query->limit; i++) {
        struct group_view v = view_of(e, found[i].group, only, now);
        count_matching_parts(e, query->filter, only, visitor, &v);
        visitor.visit(visitor.ctx, &v);
    }
    free(found);
    *ret_total = n;
}

void engine_stored_groups(struct engine *e, int64_t now,
                          void (*f)(void *ctx, const struct group_view *g), void *ctx) {
    for (const struct group *g = NULL; (g = group_next_in(&e->st, NULL, g));) {
        const struct group_view v = view_of(e, g, queue_at(&e->st, g->queue), now);
        f(ctx, &v);
    }
}

enum err engine_group(struct engine *e, int64_t now, uint64_t key, struct group_view *ret) {
    const struct group *g = cause_primary(&e->st, key);
    if (!g)
        return ERR_NO_GROUP;
    *ret = view_of(e, g, NULL, now);
    return OK;
}

/* -- what people say ------------------------------------------------------------------------- */

static void say_rules(struct buf *out, const struct group_change *c) {
    if (c->has_muted)
        buf_printf(out, "%s%s", out->n ? ", " : "", c->is_muted ? "muted" : "unmuted");
    if (!c->has_merge && !c->has_split)
        return;
    buf_add_str(out, out->n ? ", " : "");
    if (c->merge_into != 0) {
        char key[GROUP_KEY_SIZE];
        group_key_write(c->merge_into, key);
        buf_printf(out, "merged into %s", key);
    } else if (c->split_by.n > 0) {
        buf_add_str(out, "split by ");
        buf_add_span(out, c->split_by);
    } else {
        buf_add_str(out, c->has_merge ? "merge undone" : "split undone");
    }
}

static void say_change(struct engine *e, const struct group_change *c) {
    buf_clear(&e->result);
    if (c->has_state)
        buf_printf(&e->result, "state %s", group_state_name(c->state));
    if (c->has_owner) {
        buf_add_str(&e->result, e->result.n ? ", owner " : "owner ");
        buf_add_span(&e->result, c->owner.n ? c->owner : span_str("nobody"));
    }
    if (c->has_note)
        buf_add_str(&e->result, e->result.n ? ", note" : "note");
    say_rules(&e->result, c);
}

enum err engine_group_change(struct engine *e, int64_t now, uint64_t key,
                             const struct group_change *change, const struct act *act) {
    const struct group *g = cause_primary(&e->st, key);
    if (!g)
        return ERR_NO_GROUP;
    if ((change->has_muted || change->has_merge || change->has_split) &&
        !log_allows_format(e->log, GROUP_RULES_FORMAT))
        return ERR_OLD_NODE;
    if (engine_group_refusal(e, key, change) != NULL)
        return ERR_WRONG_STATE;
    struct record_group image = g->image;
    image.group = g->number;
    if (change->has_state) {
        image.state = change->state;
        image.state_at = now;
    }
    if (change->has_owner)
        image.owner = change->owner;
    if (change->has_note)
        image.note = change->note;
    struct act who = act_cut(act);
    const struct queue *q = queue_at(&e->st, g->queue);
    say_change(e, change);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_GROUP,
                                      .count = brief_of(e, g, NULL).count,
                                      .target = key,
                                      .queue = span_of(q->name, q->name_bytes),
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = buf_span(&e->result)};
    size_t bytes = group_rules_plan(e, change, &image);
    bytes += group_bytes(&image) + audit_bytes(&entry);
    if (bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    group_rules_append(e, change, key);
    append_group(e, &image);
    append_audit(e, &entry);
    log_frame_end(e->log);
    return OK;
}
