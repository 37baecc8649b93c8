/* POST /queues/{queue}/seek. */
#include "api/view.h"
#include "api/work.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/seek/seek.h"

#include <stdlib.h>

struct seek_work {
    struct work work;
    struct seek *seek;
};

static bool step(struct work *w) {
    struct seek_progress p;
    enum err e = engine_seek_step(((struct seek_work *)w)->seek, w->now, &p);
    if (e != OK) {
        reply_error(&w->reply, e);
    } else if (p.is_done) {
        struct json_writer out;
        json_writer_init(&out, w->reply.body);
        json_begin(&out, '{');
        view_number(&out, "discarded", p.discarded);
        view_number(&out, "restored", p.restored);
        json_end(&out, '}');
        w->reply.status = 200;
    }
    return e != OK || p.is_done;
}

static void release(struct work *w) {
    engine_seek_free(((struct seek_work *)w)->seek);
    free(w);
}

static int64_t read_time(const struct fields *f, int64_t now) {
    const struct json *v = field_get(f, "time");
    int64_t time = now + 1; /* after all messages so far */
    if (v == NULL)
        field_error_add(f->errors, "", "time", "required", "is required");
    else if (!json_is(v, JSON_STRING) ||
             !(span_equal_str(json_string(v), "now") || time_parse(json_string(v), &time) == OK))
        field_error_add(f->errors, "", "time", "wrong_type",
                        "must be \"now\" or a UTC time as YYYY-MM-DD HH:MM:SS");
    return time;
}

static void begin(struct call *c, const struct seek_request *r) {
    struct seek *seek;
    enum err e = engine_seek_begin(call_engine(c), c->now, r, &seek);
    if (e == ERR_IN_USE) {
        reply_problem(&c->reply, 409, "seek in progress",
                      "another seek or a snapshot of the queue is in progress");
    } else if (e != OK) {
        reply_error(&c->reply, e);
    } else {
        struct seek_work *w = mem_alloc(sizeof *w);
        *w = (struct seek_work){.work = {.step = step, .release = release}, .seek = seek};
        work_begin(c, &w->work);
    }
}

void handle_seek(struct call *c) {
    static const char *const names[] = {"time", "reason", NULL};
    struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct seek_request r = {.queue = c->queue, .time = read_time(&f, c->now)};
    r.act.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON);
    fields_known(&f, names);
    if (call_actor(c, &r.act.actor) && call_is_valid(c))
        begin(c, &r);
    json_free(json);
}
