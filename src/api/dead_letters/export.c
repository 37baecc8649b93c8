/* GET /queues/{queue}/export: an export file (docs/guides/dead-letters.md#export-and-import), one page per request. The
 * cursor carries the running checksum, so the server keeps no state between pages. */
#include "api/messages/story.h"
#include "api/parameters.h"
#include "api/parts.h"
#include "api/view.h"
#include "api/work.h"

#include "api/dead_letters/export_cursor.h"
#include "base/mem.h"
#include "engine/kept_copies.h"
#include "engine/prefetch.h"

#include <stdlib.h>
#include <string.h>

enum { PAGE_BYTES = 4 * 1024 * 1024 };

/* The input for a page's last line. Holds no pointers, so a copy can go to another thread. */
struct trailer {
    struct export_cursor cursor;
    bool is_last;
    char queue[LIMIT_QUEUE_NAME + 1], filter[FILTER_BYTES_MAX + 1];
};

struct export_page {
    struct work work; /* first */
    struct trailer trailer;
    struct filter *filter;
    struct letter_search search;
    bool is_found;
    bool
        is_sent; /* of letters that were sent to a broker; the cursor's after_seq is then that of a sent_walk */
    size_t next; /* index into ids */
    uint64_t ids[LIMIT_BATCH];
};

static void write_cursor(const struct trailer *t, struct buf *out) {
    uint8_t bytes[EXPORT_CURSOR_BYTES];
    export_cursor_put(bytes, &t->cursor);
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    view_number(&w, "count", t->cursor.count);
    json_name(&w, "next");
    json_put_base64(&w, span_of(bytes, sizeof bytes));
    json_end(&w, '}');
}

/* Adds the lines of `body` to the checksum and appends the cursor or the manifest. Any thread. */
static void write_trailer(void *context, struct buf *body) {
    struct trailer *t = context;
    for (size_t at = 0; at < body->n;) {
        const uint8_t *line = body->p + at, *end = memchr(line, '\n', body->n - at);
        letters_sum_add(&t->cursor.sum, span_of(line, (size_t)(end - line)));
        at += (size_t)(end - line) + 1;
    }
    if (t->is_last) {
        struct manifest m = {.filter = t->filter[0] ? t->filter : NULL,
                             .count = t->cursor.count,
                             .damaged = t->cursor.damaged,
                             .fence = t->cursor.seq_max,
                             .exported_at = t->cursor.started_at};
        memcpy(m.queue, t->queue, sizeof m.queue);
        manifest_write(&m, &t->cursor.sum, body);
    } else {
        write_cursor(t, body);
    }
    buf_add_byte(body, '\n');
}

/* True if the page is full afterwards. */
static bool write_line(struct export_page *p, const struct message_view *m) {
    struct api *api = p->work.api;
    struct export_cursor *cursor = &p->trailer.cursor;
    if (m->is_damaged) {
        cursor->damaged++;
        return false;
    }
    struct json_writer w;
    json_writer_init(&w, p->work.reply.body);
    story_write_message(api->service->engine, m, VIEW_EXACT, p->work.now, &w);
    buf_add_byte(w.out, '\n');
    cursor->count++;
    if (m->dead_seq > cursor->seq_max)
        cursor->seq_max = m->dead_seq;
    return w.out->n + parts_bytes(api) >= work_page_bytes(&p->work, PAGE_BYTES);
}

/* Skips a letter that was removed, or that died again, after the search found it. */
static void write_letter(struct export_page *p, uint64_t id) {
    struct message_view m;
    if (parts_message(p->work.api, &p->work.principal, p->search.query.queue, id, VIEW_EXACT, &m) ==
            OK &&
        m.is_letter && m.dead_seq <= p->trailer.cursor.fence && write_line(p, &m) &&
        p->next < p->search.page.n)
        p->search.page = (struct letter_page){.n = p->next, .next = {m.died_at, m.dead_seq}};
}

/* This and the next function return true when the page is complete. */
static bool write_dead(struct export_page *p) {
    const struct letter_page *page = &p->search.page;
    struct engine *e = p->work.api->service->engine;
    p->is_found = p->is_found || engine_letters_some(e, &p->search);
    if (!p->is_found)
        return false;
    for (struct time_budget budget = engine_budget(e); p->next < page->n;) {
        if (!budget_take(&budget, COST_READ) ||
            !engine_prefetch_next(e, p->ids + p->next, page->n - p->next, PREFETCH_VIEW))
            return false;
        write_letter(p, p->ids[p->next++]);
    }
    p->trailer.is_last = page->is_last;
    p->trailer.cursor.after_died_at = page->next.died_at;
    p->trailer.cursor.after_seq = page->next.dead_seq;
    return true;
}

static bool write_sent(struct export_page *p) {
    struct engine *e = p->work.api->service->engine;
    struct trailer *t = &p->trailer;
    for (struct time_budget budget = engine_budget(e); budget_take(&budget, COST_READ);) {
        struct sent_walk walk = {.cursor = t->cursor.after_seq};
        struct message_view m;
        uint64_t id;
        size_t count = engine_sent_some(e, p->search.query.queue, &walk, &id, 1);
        if (!engine_prefetch(e, &id, count, PREFETCH_VIEW))
            return false;
        t->cursor.after_seq = walk.cursor;
        t->is_last = walk.is_done;
        if (count == 0)
            return walk.is_done;
        if (parts_sent_letter(p->work.api, p->search.query.queue, id, &m) != OK)
            continue;
        m.dead_seq = t->cursor.count + 1; /* it has none, and an import orders by it */
        if (write_line(p, &m) || walk.is_done)
            return true;
    }
    return false;
}

static bool step(struct work *work) {
    struct export_page *p = (struct export_page *)work;
    if (!(p->is_sent ? write_sent(p) : write_dead(p)))
        return false;
    work->reply.content_type = "application/x-ndjson";
    parts_finish(work->api, work->reply.body, write_trailer, &p->trailer, sizeof p->trailer);
    return true;
}

static void release(struct work *work) {
    filter_free(((struct export_page *)work)->filter);
    free(work);
}

/* False when the reply is set. */
static bool read_query(struct call *c, struct export_page *p) {
    static const char *const names[] = {"q", "cursor", "sent", NULL};
    struct span values[3];
    struct trailer *t = &p->trailer;
    query_read(c->request->query, names, values, &c->api->scratch, &c->api->errors);
    struct span filter = parameter_text(values[0], "q", FILTER_BYTES_MAX, &c->api->errors);
    p->is_sent = parameter_flag(values[2], "sent", &c->api->errors);
    if (p->is_sent && filter.n > 0)
        field_error_add(&c->api->errors, "", "q", "conflict",
                        "must not be given together with sent");
    t->cursor.started_at = c->now;
    t->cursor.fence = engine_fence(call_engine(c));
    if (values[1].n > 0 && !export_cursor_parse(values[1], &t->cursor)) {
        field_error_add(&c->api->errors, "", "cursor", "out_of_range",
                        "must be the `next` of a page");
    } else if (filter.n > 0) {
        c->now = t->cursor.started_at; /* ages mean the same on every page */
        p->filter = call_filter(c, filter, "q", FILTER_LETTERS);
        memcpy(t->filter, filter.p, filter.n);
    }
    memcpy(t->queue, c->queue.p, c->queue.n);
    p->search.ids = p->ids;
    p->search.query = (struct letter_query){
        .filter = p->filter,
        .queue = span_of(t->queue, c->queue.n),
        .oldest_first = true,
        .has_after = values[1].n > 0,
        .after = {t->cursor.after_died_at, t->cursor.after_seq},
        .fence = t->cursor.fence,
        .limit = LIMIT_BATCH,
    };
    return call_is_valid(c);
}

void handle_export(struct call *c) {
    struct queue_view q;
    enum err e = engine_queue_brief(call_engine(c), c->queue, &q);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    struct export_page *p = mem_alloc(sizeof *p);
    p->work.step = step;
    p->work.release = release;
    if (!read_query(c, p)) {
        release(&p->work);
        return;
    }
    p->search.query.scan = work_scan(&p->work);
    work_begin(c, &p->work);
}
