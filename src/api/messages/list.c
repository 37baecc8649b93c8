/* GET /queues/{queue}/messages: a page of a queue, or of those of its messages that a filter means. What stands
 * before it, and between what is wanted, is passed one by one, over several turns when it is much. */
#include "api/messages/preview.h"
#include "api/parameters.h"
#include "api/view.h"
#include "api/work.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "engine/waiting.h"
#include "model/filter/filter.h"
#include "model/schema/payload.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { FOUND_AT_ONCE = 10 };

struct listing {
    struct work work;
    bool has_begun;
    struct json_writer w;
    struct list list; /* what is still to come; its limit: so many are wanted */
    size_t count, bytes, preview_bytes;
    unsigned flags; /* of the view */
    bool is_search; /* by filter or kind: the reply has a cursor */
    size_t queue_bytes;
    uint8_t queue[LIMIT_QUEUE_NAME];
    /* With a filter: */
    struct filter *filter; /* NULL: all */
    struct message_search search;
    size_t skip;   /* so many that it means */
    uint64_t last; /* id of the one that was dealt with last */
    bool is_at_end;
};

static int read_status(struct span value, struct field_errors *errors) {
    if (value.p == NULL)
        return -1;
    int state = state_parse(value);
    if (state >= 0)
        return state;
    field_error_add(errors, "", "status", "out_of_range",
                    "must be one of pending, processing, parked, succeeded, dead, discarded");
    return -1;
}

static void read_query(struct call *c, struct listing *l) {
    static const char *const names[] = {"status",  "limit", "offset", "after", "q",
                                        "preview", "kind",  "moved",  "exact", NULL};
    static const char *const kinds[] = {"ready", "retry", "scheduled", "held", "deferred", NULL};
    struct span values[9];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    l->list = (struct list){
        .state = read_status(values[0], errors),
        .limit = parameter_number(values[1], "limit", 1, LIMIT_BATCH, 100, errors),
        .offset = parameter_number(values[2], "offset", 0, LIMIT_OFFSET, 0, errors),
        .after = parameter_number(values[3], "after", 0, LIMIT_ID, 0, errors),
    };
    l->last = l->list.after;
    l->preview_bytes = parameter_number(values[5], "preview", 1, PREVIEW_BYTES_MAX, 0, errors);
    if (values[6].p != NULL) {
        l->list.kind =
            (enum pending_kind)(PENDING_READY + parameter_choice(values[6], "kind", kinds, errors));
        if (l->list.state != STATE_PENDING)
            field_error_add(errors, "", "kind", "not_allowed", "requires status=pending");
    }
    l->list.with_moved = parameter_flag(values[7], "moved", errors);
    if (l->list.with_moved && l->list.state != STATE_DEAD)
        field_error_add(errors, "", "moved", "not_allowed", "requires status=dead");
    l->flags = parameter_flag(values[8], "exact", errors) ? VIEW_EXACT | VIEW_DETAIL : 0;
    if (l->flags != 0 && l->preview_bytes > 0)
        field_error_add(errors, "", "preview", "conflict", "must not be given together with exact");
    l->is_search = values[4].p != NULL || values[6].p != NULL;
    if (!l->is_search)
        return;
    if (values[4].p != NULL)
        l->search.filter = l->filter = call_filter(c, values[4], "q", FILTER_WAITING);
    l->skip = l->list.offset;
    l->list.offset = 0;
}

/* False: the reply has become too large for it. */
static bool write_message(struct listing *l, struct span queue, uint64_t id) {
    struct message_view m;
    unsigned flags = l->flags;
    enum err e =
        preview_message(l->work.api, &l->work.principal, queue, id, l->preview_bytes, &flags, &m);
    assert(e == OK); /* it was found a moment ago */
    l->bytes += m.payload.n + m.headers.n + m.envelope.n + m.key.n +
                (m.decoded != NULL ? m.decoded->text.n : 0);
    if (l->count > 0 && l->bytes > LIMIT_REPLY)
        return false;
    engine_message_holder(l->work.api->service->engine, &m);
    engine_message_wait(l->work.api->service->engine, l->work.now, &m);
    view_message(&m, flags, l->work.now, &l->w);
    l->count++;
    return true;
}

/* Scripts take a short page of this list for its end, so the page waits for reply memory instead of shrinking. */
static bool has_memory_for(struct listing *l, uint64_t id) {
    const size_t payload = engine_claim_info(l->work.api->service->engine, id).payload_bytes;
    return work_reserve_page(
        &l->work, l->w.out->n + (l->preview_bytes ? MIN(payload, l->preview_bytes) : payload));
}

/* Evaluates the filter on ids[0]. False if that, or writing the message, has to wait for a prefetch or for memory. */
static bool try_match(struct listing *l, const uint64_t *ids, size_t count, bool *ret_is_match) {
    struct engine *e = l->work.api->service->engine;
    const uint64_t misses = engine_prefetch_misses(e);
    struct message_search search = l->search;
    const bool is_match = engine_message_matches(e, ids[0], &search);
    if (engine_prefetch_misses(e) != misses)
        return false;
    if (is_match && l->skip == 0 &&
        !(has_memory_for(l, ids[0]) && engine_prefetch_next(e, ids, count, PREFETCH_VIEW)))
        return false;
    l->search = search;
    *ret_is_match = is_match;
    return true;
}

/* Returns to the state `before`, and passes `count` messages from there. */
static void rewind_list(struct listing *l, struct span queue, struct list before, size_t count) {
    uint64_t ids[FOUND_AT_ONCE];
    size_t n = 0;
    before.limit = count;
    (void)!engine_list_some(l->work.api->service->engine, queue, &before, ids, &n);
    before.limit = l->list.limit;
    l->list = before;
}

/* Writes it if the filter means it. False when the page is at its end. */
static bool judge(struct listing *l, struct span queue, uint64_t id, bool is_match) {
    if (is_match) {
        if (l->skip > 0)
            l->skip--;
        else if (!write_message(l, queue, id))
            return false;
        else
            l->list.limit--;
    } else if (l->search.needs_batch) {
        return false;
    }
    l->last = id;
    /* A cursor cannot carry the rest of an offset, so the page does not end before that is skipped. */
    return l->list.limit > 0 &&
           (!l->is_search || l->skip > 0 || !message_search_is_used_up(&l->search));
}

/* Finds the next ones and writes them. False when the page is at its end. */
static bool write_some(struct listing *l, struct time_budget *budget, bool *ret_is_step_over) {
    struct list *list = &l->list;
    const struct span queue = span_of(l->queue, l->queue_bytes);
    uint64_t ids[FOUND_AT_ONCE];
    size_t n = 0, limit = list->limit,
           wanted = limit < FOUND_AT_ONCE && !l->is_search ? limit : FOUND_AT_ONCE;
    const struct list before = *list;
    list->limit = wanted;
    *ret_is_step_over = !engine_list_some(l->work.api->service->engine, queue, list, ids, &n);
    bool is_last = !*ret_is_step_over && n < wanted;
    list->limit = limit;
    for (size_t i = 0; i < n; i++) {
        bool is_match;
        if (!budget_take(budget, COST_READ) || !try_match(l, ids + i, n - i, &is_match)) {
            rewind_list(l, queue, before, i);
            *ret_is_step_over = true;
            return true;
        }
        if (!judge(l, queue, ids[i], is_match)) {
            if (l->search.needs_batch) {
                engine_list_ahead(l->work.api->service->engine, queue, list, ids[i], &l->search);
                *ret_is_step_over = true;
                return true;
            }
            l->is_at_end = is_last && i == n - 1 && l->last == ids[i];
            return false;
        }
    }
    l->is_at_end = is_last;
    return !is_last && list->limit > 0;
}

/* What a search says of itself. */
static void end_search(struct listing *l) {
    bool is_complete = l->is_at_end || l->list.limit == 0 || !message_search_is_used_up(&l->search);
    view_number_or_null(&l->w, "next", l->is_at_end ? 0 : l->last);
    view_flag(&l->w, "complete", is_complete);
    view_number(&l->w, "looked_at", l->search.looked_at);
    if (l->search.unjudged > 0)
        view_number(&l->w, "unjudged", l->search.unjudged);
}

static bool go_on(struct work *work) {
    struct listing *l = (struct listing *)work;
    struct json_writer *w = &l->w;
    if (!l->has_begun) {
        json_writer_init(w, work->reply.body);
        json_begin(w, '{');
        json_name(w, "messages");
        json_begin(w, '[');
        l->has_begun = true;
    }
    bool is_step_over = false;
    struct time_budget budget = engine_budget(work->api->service->engine);
    while (write_some(l, &budget, &is_step_over)) {
        if (is_step_over)
            return false;
    }
    json_end(w, ']');
    view_number(w, "count", l->count);
    if (l->is_search)
        end_search(l);
    json_end(w, '}');
    return true;
}

static void listing_free(struct work *w) {
    filter_free(((struct listing *)w)->filter);
    free(w);
}

void handle_list(struct call *c) {
    struct listing *l = mem_alloc(sizeof *l);
    read_query(c, l);
    if (!call_is_valid(c)) {
        listing_free(&l->work);
        return;
    }
    (void)call_engine(c); /* what it shows must be on disk */
    l->search.scan = work_scan(&l->work);
    l->work.step = go_on;
    l->work.release = listing_free;
    l->queue_bytes = c->queue.n;
    memcpy(l->queue, c->queue.p, c->queue.n);
    work_begin(c, &l->work);
}
