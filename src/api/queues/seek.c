/* POST /queues/{queue}/seek. */
#include "api/access.h"
#include "api/view.h"
#include "api/work.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/seek.h"
#include "model/webhook_id.h"

#include <inttypes.h>
#include <stdlib.h>

struct seek_work {
    struct work work;
    struct seek *seek;
    bool is_dry_run, is_resend, has_time;
    int64_t time;
};

static void put_retention(const struct seek_work *s, int64_t from, struct json_writer *out) {
    view_flag(out, "retention_reaches", !s->has_time || s->time >= from);
    /* Rounded up, because requests give whole seconds. */
    if (s->has_time)
        view_time(out, "retained_from", (from + 999) / 1000 * 1000);
}

static void reply_done(struct seek_work *s, const struct seek_progress *p) {
    struct json_writer out;
    json_writer_init(&out, s->work.reply.body);
    json_begin(&out, '{');
    view_number(&out, "discarded", p->discarded);
    view_number(&out, "restored", p->restored);
    if (s->is_dry_run || s->is_resend)
        put_retention(s, p->retained_from, &out);
    if (s->is_resend && p->is_partial)
        view_flag(&out, "partial", true);
    if (s->is_dry_run) {
        view_flag(&out, "dry_run", true);
        view_number(&out, "fence", p->fence);
    }
    if (s->is_dry_run && s->is_resend) {
        view_flag(&out, "fits", p->fitting == p->restored);
        if (p->fitting < p->restored)
            view_number(&out, "room", p->fitting);
    }
    json_end(&out, '}');
    s->work.reply.status = 200;
}

static void reply_interrupted(struct reply *r, enum err e, uint64_t sent) {
    const struct problem p = problem_of(e);
    reply_problem(r, p.status, p.title, "%s; messages already sent again: %" PRIu64, p.detail,
                  sent);
    r->retry_after_s = p.retry_after_s;
}

static bool step(struct work *w) {
    struct seek_work *s = (struct seek_work *)w;
    struct seek_progress p;
    enum err e = engine_seek_step(s->seek, w->now, &p);
    if (e == ERR_NO_MESSAGE)
        reply_problem(&w->reply, 404, "no such message",
                      "neither the queue nor an archive of its topic retains that message; "
                      "if it was resent, use its latest id or webhook-id, or its publish_id");
    else if (e == ERR_WRONG_STATE)
        reply_problem(&w->reply, 409, "wrong state",
                      "the message has not succeeded: it is still being delivered, or it is a dead "
                      "letter, which a replay sends again");
    else if (e != OK && s->is_resend && !s->is_dry_run)
        reply_interrupted(&w->reply, e, p.restored);
    else if (e != OK)
        reply_error(&w->reply, e);
    else if (p.is_done)
        reply_done(s, &p);
    return e != OK || p.is_done;
}

static void release(struct work *w) {
    engine_seek_free(((struct seek_work *)w)->seek);
    free(w);
}

static int64_t read_time(const struct fields *f, int64_t now) {
    const struct json *v = field_get(f, "time");
    int64_t time = now + 1; /* after all messages so far */
    if (v != NULL && (!json_is(v, JSON_STRING) || !(span_equal_str(json_string(v), "now") ||
                                                    time_parse(json_string(v), &time) == OK)))
        field_error_add(f->errors, "", "time", "wrong_type",
                        "must be \"now\" or a UTC time as YYYY-MM-DD HH:MM:SS");
    return time;
}

static void read_webhook_id(const struct fields *f, struct seek_request *r) {
    const struct json *v = field_get(f, "webhook_id");
    if (v == NULL)
        return;
    r->has_tag = true;
    if (field_get(f, "id") != NULL)
        field_error_add(f->errors, "", "webhook_id", "conflict", "must not be given with id");
    else if (!json_is(v, JSON_STRING) || !webhook_id_parse(json_string(v), &r->tag, &r->id))
        field_error_add(f->errors, "", "webhook_id", "wrong_type",
                        "must be the value of a webhook-id header");
}

static void read_target(const struct fields *f, int64_t now, struct seek_request *r) {
    const bool has_id = field_get(f, "id") != NULL || field_get(f, "webhook_id") != NULL;
    const bool has_snapshot = field_get(f, "snapshot") != NULL;
    const int targets = (field_get(f, "time") != NULL) + has_id + has_snapshot;
    r->time = read_time(f, now);
    r->id = (uint64_t)field_int(f, "id", 1, INT64_MAX, 0);
    read_webhook_id(f, r);
    r->snapshot = field_string(f, "snapshot", LIMIT_QUEUE_NAME);
    r->is_resend = field_bool(f, "resend_only", has_id);
    if (targets == 0)
        field_error_add(f->errors, "", "time", "required", "is required");
    else if (targets > 1)
        field_error_add(f->errors, "", has_id ? "id" : "snapshot", "conflict",
                        "must be the only one of time, id and snapshot");
    else if (has_id && !r->is_resend)
        field_error_add(f->errors, "", "resend_only", "conflict", "must be true with id");
    else if (r->snapshot.p != NULL && r->snapshot.n == 0)
        field_error_add(f->errors, "", "snapshot", "out_of_range", "must name a snapshot");
}

static void begin(struct call *c, const struct seek_request *r) {
    struct seek *seek;
    enum err e = engine_seek_begin(call_engine(c), c->now, r, &seek);
    if (e == ERR_IN_USE) {
        reply_problem(&c->reply, 409, "seek in progress",
                      "another seek or a snapshot of the queue is in progress");
    } else if (e == ERR_REFUSED) {
        reply_problem(&c->reply, 409, "wrong snapshot",
                      "the queue does not subscribe to the snapshot's topic");
    } else if (e == ERR_WRONG_STATE) {
        reply_problem(&c->reply, 409, "resend could drop messages",
                      "the queue drops its oldest messages at its length limit, so a resend could "
                      "displace undelivered ones; first give it a dead_target, a dead-letter "
                      "exchange or the overflow reject-publish");
    } else if (e == ERR_NO_QUEUE && r->snapshot.n > 0) {
        reply_problem(&c->reply, 404, "no such queue", "the queue or the snapshot does not exist");
    } else if (e != OK) {
        reply_error(&c->reply, e);
    } else {
        struct seek_work *w = mem_alloc(sizeof *w);
        *w = (struct seek_work){.work = {.step = step, .release = release},
                                .seek = seek,
                                .is_dry_run = r->is_dry_run,
                                .is_resend = r->is_resend,
                                .has_time = r->id == 0 && r->snapshot.n == 0,
                                .time = r->time};
        work_begin(c, &w->work);
    }
}

void handle_seek(struct call *c) {
    static const char *const names[] = {"time",  "id",     "snapshot",   "resend_only", "dry_run",
                                        "fence", "reason", "webhook_id", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct seek_request r = {.queue = c->queue};
    read_target(&f, c->now, &r);
    r.is_dry_run = field_bool(&f, "dry_run", false);
    r.fence = (uint64_t)field_int(&f, "fence", 0, INT64_MAX, 0);
    r.act.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON);
    fields_known(&f, names);
    if (call_actor(c, &r.act.actor) && call_is_valid(c) &&
        (r.snapshot.n == 0 || call_require(c, ACTION_READ, r.snapshot)))
        begin(c, &r);
}
