/* POST /discards/{id}/undo and POST /queues/{queue}/undiscard restore many letters, some in each turn. */
#include "api/access.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

struct undoing {
    struct work work; /* first */
    struct engine *engine;
    struct undo undo;
    struct kept queue;
    size_t actor_bytes, reason_bytes;
    uint8_t actor[LIMIT_ACTOR], reason[LIMIT_AUDIT_REASON];
};

static void release(struct work *w) {
    free(w);
}

static bool go_on(struct work *w) {
    struct undoing *u = (struct undoing *)w;
    const struct act act = {.actor = span_of(u->actor, u->actor_bytes),
                            .reason = span_of(u->reason, u->reason_bytes)};
    enum err e = engine_undo_discards(u->engine, w->now, &act, &u->undo);
    if (e == ERR_WRONG_STATE) {
        reply_problem(&w->reply, 409, "nothing to undo",
                      "only a finished or cancelled discard job can be undone");
    } else if (e != OK) {
        reply_error(&w->reply, e);
    } else if (u->undo.is_done) {
        struct json_writer writer;
        json_writer_init(&writer, w->reply.body);
        json_begin(&writer, '{');
        view_number(&writer, "undiscarded", u->undo.undone);
        json_end(&writer, '}');
    }
    return e != OK || u->undo.is_done;
}

/* `job` is 0 for the discards of policy changes. */
static void begin(struct call *c, uint32_t job) {
    static const char *const names[] = {"reason", "dry_run", NULL};
    const struct json *json;
    struct span actor;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct span reason = field_string(&f, "reason", LIMIT_AUDIT_REASON);
    bool is_dry_run = field_bool(&f, "dry_run", false);
    fields_known(&f, names);
    if (call_actor(c, &actor) && call_is_valid(c)) {
        struct undoing *u = mem_alloc(sizeof *u);
        u->work.step = go_on;
        u->work.release = release;
        u->engine = call_engine(c);
        u->undo = (struct undo){.job = job, .is_dry_run = is_dry_run, .queue = 1};
        if (job == 0) {
            keep(&u->queue, c->queue);
            u->undo.policy_of = kept(&u->queue);
        }
        u->actor_bytes = actor.n;
        u->reason_bytes = reason.n;
        memcpy(u->actor, actor.p, actor.n);
        if (reason.n > 0)
            memcpy(u->reason, reason.p, reason.n);
        work_begin(c, &u->work);
    }
}

void handle_discards_undo(struct call *c) {
    if (call_sees_job(c, (uint32_t)c->id))
        begin(c, (uint32_t)c->id);
    else
        reply_error(&c->reply, ERR_NO_JOB);
}

void handle_queue_undiscard(struct call *c) {
    begin(c, 0);
}
