/* POST /queues/{queue}/hurry: makes the waiting messages that match a filter due, in steps. */
#include "api/dead_letters/jobs_body.h"
#include "api/view.h"
#include "api/work.h"

#include "base/mem.h"

#include <stdlib.h>

struct hurrying {
    struct work work; /* first */
    struct filter *filter;
    struct hurry hurry;
    struct span queue;
    struct act act;
    char *texts;
};

static void release(struct work *w) {
    struct hurrying *h = (struct hurrying *)w;
    filter_free(h->filter);
    free(h->texts);
    free(h);
}

static void write_reply(const struct hurry *h, struct buf *out) {
    const int64_t duration_ms = h->count > 0 ? hurry_offset_ms(h, h->count - 1) : 0;
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    view_number(&w, "count", h->count);
    view_number(&w, "duration_seconds", (uint64_t)(duration_ms + 999) / 1000);
    view_number(&w, "fence", h->fence);
    if (h->unjudged > 0)
        view_number(&w, "unjudged", h->unjudged);
    json_end(&w, '}');
}

static bool step(struct work *w) {
    struct hurrying *h = (struct hurrying *)w;
    struct service *s = w->api->service;
    const enum err e = engine_hurry_some(s->engine, service_now(s), h->queue, &h->act, &h->hurry);
    if (e != OK)
        reply_error(&w->reply, e);
    else if (h->hurry.is_done)
        write_reply(&h->hurry, w->reply.body);
    return e != OK || h->hurry.is_done;
}

static void begin(struct call *c, struct filter *filter, struct hurry hurry, struct act act) {
    struct span texts[] = {c->queue, hurry.filter_text, act.actor, act.reason};
    struct hurrying *h = mem_alloc(sizeof *h);
    h->work = (struct work){.step = step, .release = release};
    h->texts = spans_keep(texts, sizeof texts / sizeof *texts);
    h->queue = texts[0];
    h->hurry = hurry;
    h->hurry.filter = h->filter = filter;
    h->hurry.filter_text = texts[1];
    h->act = (struct act){.actor = texts[2], .reason = texts[3]};
    (void)call_engine(c); /* the reply waits for the disk */
    work_begin(c, &h->work);
}

void handle_hurry_many(struct call *c) {
    static const char *const names[] = {"filter",    "rate",   "dry_run", "fence",
                                        "max_count", "reason", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    fields_known(&f, names);
    field_require(&f, "filter");
    const struct hurry hurry = {.filter_text = field_string(&f, "filter", FILTER_BYTES_MAX),
                                .rate_milli = rate_read(&f),
                                .began_at = c->now,
                                .fence = (uint64_t)field_int(&f, "fence", 0, LIMIT_ID, -1),
                                .count_max = (uint64_t)field_int(&f, "max_count", 0, LIMIT_ID, -1),
                                .is_dry_run = field_bool(&f, "dry_run", false)};
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    struct filter *filter =
        f.errors->count == 0 ? call_filter(c, hurry.filter_text, "filter", FILTER_WAITING) : NULL;
    if (call_is_valid(c) && call_actor(c, &act.actor))
        begin(c, filter, hurry, act);
    else
        filter_free(filter);
}
