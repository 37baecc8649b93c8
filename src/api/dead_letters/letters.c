#include "api/access.h"
#include "api/dead_letters/letters_body.h"
#include "api/front.h"
#include "api/messages/story.h"
#include "api/parameters.h"
#include "api/parts.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"

#include "api/messages/preview.h"
#include "base/mem.h"
#include "engine/import.h"
#include "engine/prefetch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* -- finding --------------------------------------------------------------------------------- */

struct search {
    struct letter_query query;
    struct filter *filter; /* owned; NULL = all */
    unsigned flags;        /* of view.h */
    bool with_attempts, with_total;
    size_t preview_bytes;
};

/* "DIEDATMS-SEQ"; false when it is no such place. */
static bool cursor_parse(struct span text, struct letter_place *ret_place) {
    const uint8_t *dash = text.n > 0 ? memchr(text.p, '-', text.n) : NULL;
    if (dash == NULL)
        return false;
    size_t n = (size_t)(dash - text.p);
    uint64_t died_at, dead_seq;
    if (!number_parse(span_of(text.p, n), INT64_MAX, &died_at) ||
        !number_parse(span_of(dash + 1, text.n - n - 1), UINT64_MAX, &dead_seq))
        return false;
    *ret_place = (struct letter_place){.died_at = (int64_t)died_at, .dead_seq = dead_seq};
    return true;
}

static void cursor_write(const struct letter_place *place, struct json_writer *w) {
    char text[48];
    struct buf cursor = {.p = (uint8_t *)text, .cap = sizeof text, .max = sizeof text};
    buf_add_i64(&cursor, place->died_at);
    buf_add_byte(&cursor, '-');
    buf_add_u64(&cursor, place->dead_seq);
    json_put_string(w, buf_span(&cursor));
}

/* yes, where it is not said */
static bool read_payload_flag(struct span value, struct field_errors *errors) {
    return value.p == NULL || parameter_flag(value, "payload", errors);
}

static struct search read_search(struct call *c) {
    static const char *const names[] = {"q",        "queue", "limit", "cursor",  "order", "payload",
                                        "attempts", "exact", "total", "preview", NULL};
    static const char *const orders[] = {"newest", "oldest", NULL};
    struct span values[10];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct search s = {
        .query =
            {
                .queue = parameter_text(values[1], "queue", LIMIT_QUEUE_NAME, errors),
                .limit = parameter_number(values[2], "limit", 1, LIMIT_BATCH, 100, errors),
                .oldest_first = parameter_choice(values[4], "order", orders, errors) == 1,
                .has_after = values[3].n > 0,
            },
        .flags = read_payload_flag(values[5], errors) ? 0 : VIEW_NO_PAYLOAD,
        .with_attempts = parameter_flag(values[6], "attempts", errors),
        .with_total = parameter_flag(values[8], "total", errors),
        .preview_bytes = parameter_number(values[9], "preview", 1, PREVIEW_BYTES_MAX, 0, errors),
    };
    if (parameter_flag(values[7], "exact", errors))
        s.flags |= VIEW_EXACT;
    if ((s.flags & VIEW_EXACT) != 0 && s.preview_bytes > 0)
        field_error_add(errors, "", "preview", "conflict", "must not be given together with exact");
    if (s.query.has_after && !cursor_parse(values[3], &s.query.after))
        field_error_add(errors, "", "cursor", "out_of_range", "must be the `next` of a page");
    if (values[0].n > 0)
        s.filter = call_filter(c, values[0], "q", FILTER_LETTERS);
    s.query.filter = s.filter;
    return s;
}

/* A page whose letters are found and written over several turns: they may be rare, and long. */
struct page {
    struct work work;
    bool is_found, has_begun, with_attempts;
    size_t preview_bytes;
    unsigned flags;
    struct json_writer w;
    struct letter_search search;
    struct filter *filter;
    struct kept queue;
    struct letter_page found;
    size_t at, count; /* of the ids: looked at; written */
    uint64_t ids[LIMIT_BATCH];
};

/* One that is no letter any more is left out. When the reply is large enough, the page ends with it. */
static void put_next(struct page *p) {
    struct api *api = p->work.api;
    struct message_view m;
    unsigned flags = p->flags;
    enum err e = preview_message(api, &p->work.principal, (struct span){0}, p->ids[p->at++],
                                 p->preview_bytes, &flags, &m);
    struct span permitted = work_queues(&p->work);
    if (e != OK || !m.is_letter ||
        !(queue_patterns_match(permitted, m.queue) ||
          (m.source.n > 0 && queue_patterns_match(permitted, m.source))))
        return;
    const struct letter_place place = {.died_at = m.died_at, .dead_seq = m.dead_seq};
    if (p->with_attempts)
        story_write_message(api->service->engine, &m, flags, p->work.now, &p->w);
    else
        view_message(&m, flags, p->work.now, &p->w);
    p->count++;
    if (p->at < p->found.n &&
        p->w.out->n + parts_bytes(api) > work_page_bytes(&p->work, LIMIT_REPLY)) {
        p->found.n = p->at;
        p->found.next = place;
        p->found.is_last = false;
        p->found.is_complete = true;
    }
}

static bool write_page(struct work *work) {
    struct page *p = (struct page *)work;
    struct json_writer *w = &p->w;
    if (!p->is_found) {
        p->search.query.permitted = work_queues(work);
        if (!engine_letters_some(work->api->service->engine, &p->search)) {
            work->looked_at = p->search.looked_at;
            work->matched = p->search.total;
            return false;
        }
        work->is_scan = false;
        p->is_found = true;
        p->found = p->search.page;
    }
    if (!p->has_begun) {
        json_writer_init(w, work->reply.body);
        json_begin(w, '{');
        json_name(w, "letters");
        json_begin(w, '[');
        p->has_begun = true;
    }
    struct engine *e = work->api->service->engine;
    for (struct time_budget budget = engine_budget(e); p->at < p->found.n; put_next(p)) {
        if (!budget_take(&budget, COST_READ) ||
            !engine_prefetch_next(e, p->ids + p->at, p->found.n - p->at, PREFETCH_VIEW))
            return false;
    }
    json_end(w, ']');
    view_number(w, "count", p->count);
    json_name(w, "next");
    if (p->found.is_last)
        json_put_null(w);
    else
        cursor_write(&p->found.next, w);
    view_flag(w, "complete", p->found.is_complete);
    view_number(w, "looked_at", p->found.looked_at);
    if (p->found.unjudged > 0)
        view_number(w, "unjudged", p->found.unjudged);
    if (p->search.with_total) {
        view_number(w, "total", p->search.total);
        view_flag(w, "total_complete", true);
    }
    json_end(w, '}');
    return true;
}

static void page_free(struct work *w) {
    filter_free(((struct page *)w)->filter);
    free(w);
}

void handle_dead(struct call *c) {
    struct search s = read_search(c);
    if (!call_is_valid(c) || !call_require_if_named(c, ACTION_READ, s.query.queue)) {
        filter_free(s.filter);
        return;
    }
    (void)call_engine(c); /* what it shows must be on disk */
    struct page *p = mem_alloc(sizeof *p);
    p->work.step = write_page;
    p->work.release = page_free;
    p->work.is_scan = s.with_total;
    p->flags = s.flags;
    p->preview_bytes = s.preview_bytes;
    p->with_attempts = s.with_attempts;
    p->filter = s.filter;
    keep(&p->queue, s.query.queue);
    p->search = (struct letter_search){.query = s.query, .with_total = s.with_total, .ids = p->ids};
    p->search.query.queue = kept(&p->queue);
    p->search.query.scan = work_scan(&p->work);
    work_begin(c, &p->work);
}

/* -- taking in ------------------------------------------------------------------------------- */

static void reply_imported(struct call *c, const struct letters_body *b) {
    size_t known = 0, elsewhere = 0, renumbered = 0;
    for (size_t i = 0; i < b->count; i++) {
        known += c->api->imported[i] == IMPORT_KNOWN;
        elsewhere += c->api->imported[i] == IMPORT_KNOWN &&
                     engine_import_is_elsewhere(call_engine(c), b->queue, &b->items[i]);
        renumbered += c->api->imported[i] == IMPORT_RENUMBERED;
    }
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_number(&w, "imported", b->count - known);
    view_number(&w, "known", known);
    if (elsewhere > 0)
        view_number(&w, "elsewhere", elsewhere);
    if (b->new_ids)
        view_number(&w, "renumbered", renumbered);
    json_end(&w, '}');
}

static void reply_taken(struct call *c, const struct letters_body *b) {
    size_t i = 0;
    while (i < b->count && c->api->imported[i] != IMPORT_ID_TAKEN)
        i++;
    if (i == b->count)
        reply_error(&c->reply, ERR_INVALID);
    else
        reply_problem(&c->reply, 409, "id taken",
                      "letters[%zu]: another message has the id %" PRIu64 "; nothing was imported",
                      i, b->items[i].id);
}

static void import(struct call *c, const struct letters_body *b, bool dry_run) {
    struct act act = {.reason = b->reason};
    if (!call_require(c, ACTION_OPERATE, b->queue) || !call_actor(c, &act.actor))
        return;
    for (size_t i = 0; i < b->count; i++) /* a later redrive may send them there */
        if (!call_require_if_named(c, ACTION_ROUTE_TO, b->items[i].origin))
            return;
    enum err e = engine_import(call_engine(c), c->now, b->queue, b->items, b->count, dry_run, &act,
                               c->api->imported);
    if (e == OK)
        reply_imported(c, b);
    else if (e == ERR_INVALID)
        reply_taken(c, b);
    else if (e == ERR_UNCACHED)
        c->comes_again = true;
    else
        reply_error(&c->reply, e);
}

void handle_dead_import(struct call *c) {
    static const char *const names[] = {"dry_run", NULL};
    struct field_errors *errors = &c->api->errors;
    struct span value;
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    query_read(c->request->query, names, &value, &c->api->scratch, errors);
    bool dry_run = parameter_flag(value, "dry_run", errors);

    const struct service_limits *limits = &c->service->limits;
    struct letters_body *body = letters_body_new(limits->body_bytes_max);
    if (call_body_is_good(c, letters_body_read(body, json, limits->payload_bytes_most, errors)))
        import(c, body, dry_run);
    letters_body_free(body);
}
