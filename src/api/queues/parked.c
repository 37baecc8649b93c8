/* The keys that people parked: parking, unparking, a list. */
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"
#include "api/work.h"
#include "base/mem.h"
#include "engine/prefetch.h"

#include <stdlib.h>

static void put_key(void *ctx, const struct parked_key_view *k) {
    struct json_writer *w = ctx;
    json_begin(w, '{');
    view_text(w, "key", k->key);
    view_time(w, "since", k->parked_at);
    view_text(w, "by", k->by);
    view_text_or_null(w, "reason", k->reason);
    view_number(w, "messages", k->messages);
    json_end(w, '}');
}

static void reply_parked(const struct engine *engine, struct span queue, struct reply *reply) {
    struct json_writer w;
    json_writer_init(&w, reply->body);
    json_begin(&w, '{');
    json_name(&w, "keys");
    json_begin(&w, '[');
    enum err e = engine_parked_keys(engine, queue, put_key, &w);
    json_end(&w, ']');
    json_end(&w, '}');
    if (e != OK)
        reply_error(reply, e);
}

void handle_parked(struct call *c) {
    static const char *const names[] = {NULL};
    struct span values[1];
    query_read(c->request->query, names, values, &c->api->scratch, &c->api->errors);
    if (call_is_valid(c))
        reply_parked(call_engine(c), c->queue, &c->reply);
}

/* A reply that waits for the messages that it counts. */
struct parking {
    struct work work; /* first */
    struct time_budget budget;
    struct span queue;
    char *texts;
};

static bool parking_step(struct work *w) {
    struct parking *p = (struct parking *)w;
    struct service *s = w->api->service;
    if (!engine_prefetch_parked(s->engine, service_now(s), p->queue, &p->budget))
        return false;
    reply_parked(s->engine, p->queue, &w->reply);
    return true;
}

static void parking_free(struct work *w) {
    free(((struct parking *)w)->texts);
    free(w);
}

static void defer_reply(struct call *c) {
    struct parking *p = mem_alloc(sizeof *p);
    *p = (struct parking){.work = {.step = parking_step, .release = parking_free},
                          .queue = c->queue};
    p->texts = spans_keep(&p->queue, 1);
    work_begin(c, &p->work);
}

static void park(struct call *c, bool parked) {
    static const char *const names[] = {"key", "reason", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct field_errors *errors = &c->api->errors;
    const struct fields f = {.object = json, .prefix = "", .errors = errors};
    struct span key = field_string(&f, "key", LIMIT_KEY);
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (!json_is(json, JSON_OBJECT))
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
    else if (key.n == 0 && errors->count == 0)
        field_error_add(errors, "", "key", "required", "is required");
    if (call_actor(c, &act.actor) && call_is_valid(c)) {
        const uint64_t misses = engine_prefetch_misses(call_engine(c));
        enum err e = engine_key_park(call_engine(c), c->now, c->queue, key, parked, &act);
        if (e == OK && engine_prefetch_misses(call_engine(c)) != misses)
            defer_reply(c);
        else if (e == OK)
            reply_parked(call_engine(c), c->queue, &c->reply);
        else
            reply_error(&c->reply, e);
    }
}

void handle_key_park(struct call *c) {
    park(c, true);
}

void handle_key_unpark(struct call *c) {
    park(c, false);
}
