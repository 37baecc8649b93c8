#include "engine/inspect/search/match.h"

#include "engine/inspect/letter_expiry.h"
#include "engine/inspect/message_views.h"
#include "engine/inspect/search/letter_search.h"
#include "engine/inspect/search/scan.h"
#include "engine/masking.h"
#include "engine/messages.h"
#include "engine/schemas.h"
#include "engine/store/envelopes.h"
#include "engine/store/prefetch.h"
#include "model/filter/class_name.h"
#include "model/filter/filter_message.h"

#include <assert.h>

/* What is looked at: a group, a letter of it, and the letter's message once it was read. */
struct look {
    const struct engine_state *st;
    const struct group *group;
    const struct slot *slot; /* NULL: the group as a whole */
    const struct letter *letter;
    const struct message_view *view; /* NULL: not read */
    struct message_reader *reader;   /* opened on the view */
    filter_ask *ask;                 /* ask or ask_waiting */
};

static enum verdict known(bool is_so) {
    return is_so ? VERDICT_YES : VERDICT_NO;
}

/* True if a letter may have a version that the group does not list. Release 0.4 listed none for expiry and overflow. */
static bool may_lack_version(const struct look *k) {
    const struct group *g = k->group;
    if (g->image.version_count == GROUP_VERSIONS_STORED)
        return true;
    if (!k->slot)
        return g->count_by[REASON_EXPIRED] + g->count_by[REASON_MAX_LENGTH] > 0;
    const struct extra *x = slot_extra(k->st, k->slot);
    return x->error && (x->reason == REASON_EXPIRED || x->reason == REASON_MAX_LENGTH);
}

static enum verdict ask_version(const struct look *k, const struct filter_term *t) {
    const struct record_group *r = &k->group->image;
    if (k->slot) {
        const struct span listed = record_group_version_name(r, k->letter->version);
        if (listed.n > 0 || !may_lack_version(k))
            return known(term_matches_text(t, listed));
        return k->view ? known(term_matches_text(t, k->view->worker_version)) : VERDICT_MAYBE;
    }
    if (may_lack_version(k) || term_matches_text(t, (struct span){0}))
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
        return mask_has_placeholder(error_class) ? VERDICT_MAYBE : VERDICT_NO;
    struct source_origin origin;
    return k->view ? known(source_origin_unpack(k->view->provenance, &origin)) : VERDICT_MAYBE;
}

/* A letter without an error keeps its cause at the delivery limit of its dead-letter queue, but gets the error of that delivery. */
static bool may_have_later_error(const struct look *k) {
    const struct group *g = k->group;
    return g->image.source.n > 0 && g->image.error_class.n == 0 && g->dead.count > 0 &&
           (!k->slot || slot_extra(k->st, k->slot)->error);
}

static enum verdict ask_reason(const struct look *k, const struct filter_term *t) {
    if (k->slot)
        return known(term_matches_text(
            t, span_str(reason_name((enum reason)slot_extra(k->st, k->slot)->reason))));
    uint64_t matches = 0;
    for (enum reason r = 0; r < REASON_COUNT; r++) {
        if (k->group->count_by[r] > 0 && term_matches_text(t, span_str(reason_name(r))))
            matches += k->group->count_by[r];
    }
    return matches == 0 ? VERDICT_NO : matches == k->group->count ? VERDICT_YES : VERDICT_MAYBE;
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
    if (t->word == WORD_REASON)
        return ask_reason(k, t);
    if (!r->is_explicit && !may_have_later_error(k))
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
        number = letter_expiry(k->st, l);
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

/* -- of messages that wait ------------------------------------------------------------------- */

/* The cause of a retrying message, or else of a letter that waits in a dead-letter queue. */
static enum verdict ask_waiting_group(const struct look *k, const struct filter_term *t) {
    if (slot_is_unsorted(k->st, k->slot))
        return VERDICT_MAYBE;
    const struct retry_cause *c = slot_retry_cause(k->st, k->slot);
    char key[GROUP_KEY_SIZE] = "";
    if (c != NULL)
        group_key_write(c->image.key, key);
    else if (k->letter && slot_is_letter(k->slot, k->letter))
        group_key_write(group_at(k->st, k->letter->group)->image.key, key);
    return known(term_matches_text(t, span_str(key)));
}

static enum verdict ask_waiting(void *ctx, const struct filter_term *t) {
    struct look *k = ctx;
    const struct queue *q = queue_at(k->st, k->slot->queue);
    if (t->word == WORD_QUEUE)
        return known(term_matches_text(t, span_of(q->name, q->name_bytes)));
    if (t->word == WORD_GROUP)
        return ask_waiting_group(k, t);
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

/* -- evaluation ------------------------------------------------------------------------------ */

static enum verdict eval_on_disk(struct engine *e, struct look *k, struct walk *w) {
    const struct filter *filter = w->query.filter;
    struct message_view v;
    view_stored(e, k->slot, LIMIT_PAYLOAD_ESCAPED, &v); /* a larger one can't be judged */
    if (w->query.scan != NULL)
        scan_learn(w->query.scan, e, k->slot, &v);
    if (filter_has(filter, WORD_HEADER) || filter_has(filter, WORD_TRACE))
        v.headers = view_headers(&v, &e->headers);
    if (v.state == STATE_PROCESSING) {
        engine_message_holder(e, &v);
        v.worker = v.holder;
        v.worker_version = v.holder_version;
    }
    w->reads++;
    w->read_bytes += view_read_bytes(&v);
    if (filter_has(filter, WORD_PAYLOAD) || filter_has(filter, WORD_TEXT))
        engine_decode(e, &v);
    engine_mask(e, &v);
    k->view = &v;
    k->reader = &e->reader;
    const enum verdict verdict = filter_eval(filter, k->ask, k);
    k->view = NULL;
    const size_t decoded_bytes = (v.decoded != NULL ? v.decoded->cost_bytes : 0) +
                                 (e->reader.content.count > 0 ? e->reader.content.cost_bytes : 0);
    w->read_bytes += decoded_bytes;
    if (w->budget)
        budget_charge(w->budget, decoded_bytes / BYTES_PER_COST);
    reader_close(&e->reader);
    return verdict;
}

struct scanned_look {
    struct look *look;
    const struct filter *filter;
    struct scan_result result;
    bool is_partial; /* a term that the scan does not evaluate needs the disk too */
};

static enum verdict ask_scanned(void *ctx, const struct filter_term *t) {
    struct scanned_look *s = ctx;
    const uint64_t bit = UINT64_C(1) << filter_term_index(s->filter, t);
    if (s->result.asked & bit)
        return s->result.yes & bit ? VERDICT_YES : s->result.no & bit ? VERDICT_NO : VERDICT_MAYBE;
    const enum verdict verdict = s->look->ask(s->look, t);
    s->is_partial |= verdict == VERDICT_MAYBE;
    return verdict;
}

static enum match match_of(struct engine *e, struct look *k, struct walk *w) {
    const struct filter *filter = w->query.filter;
    enum verdict verdict = filter_eval(filter, k->ask, k);
    if (verdict != VERDICT_MAYBE)
        return verdict == VERDICT_YES ? MATCH_YES : MATCH_NO;
    struct scanned_look s = {.look = k, .filter = filter};
    const enum scan_answer answer =
        w->query.scan ? scan_take(w->query.scan, e, filter, k->slot, &s.result) : SCAN_READ_NOW;
    if (answer == SCAN_NEEDS_BATCH)
        return MATCH_NEEDS_BATCH;
    if (answer == SCAN_HAS_RESULT)
        verdict = filter_eval(filter, ask_scanned, &s);
    if (answer == SCAN_READ_NOW || (verdict == VERDICT_MAYBE && s.is_partial)) {
        const bool is_whole = k->slot->payload_bytes <= LIMIT_PAYLOAD_ESCAPED;
        if (!walk_may_read(e, w, k->slot, is_whole ? PREFETCH_ALL : PREFETCH_VIEW))
            return MATCH_UNCACHED;
        verdict = eval_on_disk(e, k, w);
    } else {
        w->scanned++;
        w->read_bytes += s.result.read_bytes;
    }
    w->unjudged += verdict == VERDICT_MAYBE;
    return verdict == VERDICT_YES ? MATCH_YES : MATCH_NO;
}

/* False when the batch is full. */
static bool add_to_batch(struct engine *e, struct look *k, const struct walk *w) {
    return filter_eval(w->query.filter, k->ask, k) != VERDICT_MAYBE ||
           scan_add(w->query.scan, e, k->slot);
}

enum verdict group_match(const struct engine *e, const struct filter *filter,
                         const struct group *g) {
    return filter_eval(filter, ask, &(struct look){.st = &e->st, .group = g});
}

static struct look look_at_letter(const struct engine *e, const struct letter *l) {
    return (struct look){.st = &e->st,
                         .group = group_at(&e->st, l->group),
                         .slot = slot_at(&e->st, l->slot),
                         .letter = l,
                         .ask = ask};
}

enum match letter_match(struct engine *e, struct walk *w, const struct letter *l) {
    struct look k = look_at_letter(e, l);
    return match_of(e, &k, w);
}

bool letter_add_to_batch(struct engine *e, const struct walk *w, const struct letter *l) {
    struct look k = look_at_letter(e, l);
    return add_to_batch(e, &k, w);
}

static struct look look_at_waiting(const struct engine *e, const struct slot *s) {
    return (struct look){
        .st = &e->st, .slot = s, .letter = slot_letter(&e->st, s), .ask = ask_waiting};
}

enum match waiting_match(struct engine *e, struct walk *w, const struct slot *s) {
    struct look k = look_at_waiting(e, s);
    return w->query.filter ? match_of(e, &k, w) : MATCH_YES;
}

bool engine_message_matches(struct engine *e, uint64_t id, struct message_search *s) {
    uint32_t i = slot_find(&e->st, id);
    struct walk w = {.query = {.filter = s->filter, .scan = s->scan}};
    const enum match match = i ? waiting_match(e, &w, slot_at(&e->st, i)) : MATCH_NO;
    s->needs_batch = match == MATCH_NEEDS_BATCH;
    s->looked_at += match == MATCH_YES || match == MATCH_NO;
    s->reads += w.reads + w.scanned;
    s->scanned += w.scanned;
    s->read_bytes += w.read_bytes;
    s->unjudged += w.unjudged;
    return match == MATCH_YES;
}

bool message_search_is_used_up(const struct message_search *s) {
    return s->looked_at >= LIMIT_WALK_LETTERS || s->reads >= LIMIT_WALK_READS ||
           s->read_bytes >= LIMIT_WALK_BYTES;
}

void engine_list_ahead(struct engine *e, struct span queue, struct list *list, uint64_t id,
                       struct message_search *s) {
    const struct walk w = {.query = {.filter = s->filter, .scan = s->scan}};
    list->passed = slot_arrival(&e->st, slot_at(&e->st, slot_find(&e->st, id))) - 1;
    list->after = list->passed != 0 ? list->after : 0;
    struct list ahead = *list;
    uint64_t ids[LIMIT_BATCH];
    size_t count = 0;
    ahead.limit =
        scan_begin_batch(s->scan, e, s->reads < LIMIT_WALK_READS ? LIMIT_WALK_READS - s->reads : 0);
    (void)!engine_list_some(e, queue, &ahead, ids, &count);
    for (size_t i = 0; i < count; i++) {
        struct look k = look_at_waiting(e, slot_at(&e->st, slot_find(&e->st, ids[i])));
        if (!add_to_batch(e, &k, &w))
            break;
    }
}
