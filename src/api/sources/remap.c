/* POST /sources/{queue}/remap: applies the source's current mapping to its stored letters. */
#include "sources/runner/remap.h"

#include "api/sources/action.h"
#include "api/sources/sources.h"
#include "api/view.h"

struct remapping {
    struct source_action action; /* first */
    struct remap remap;
};

static bool step(struct work *work) {
    struct remapping *r = (struct remapping *)work;
    struct service *s = work->api->service;
    enum err e =
        source_remap_some(s->engine, service_now(s), r->action.queue, &r->action.act, &r->remap);
    if (e == ERR_NO_QUEUE)
        reply_no_source(&work->reply);
    else if (e == ERR_INVALID)
        reply_problem(&work->reply, 409, "cannot remap",
                      "this server cannot run the source; see its log");
    else if (e != OK)
        reply_error(&work->reply, e);
    if (e != OK || !r->remap.is_done)
        return e != OK;
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    json_begin(&w, '{');
    view_flag(&w, "dry_run", r->remap.is_dry_run);
    view_number(&w, "examined", r->remap.examined);
    view_number(&w, "changed", r->remap.changed);
    view_number(&w, "skipped", r->remap.skipped);
    json_end(&w, '}');
    return true;
}

static void read_body(struct source_action *a, const struct fields *f) {
    ((struct remapping *)a)->remap.is_dry_run = field_bool(f, "dry_run", false);
}

void handle_source_remap(struct call *c) {
    static const char *const names[] = {"dry_run", "reason", NULL};
    source_action_begin(c, sizeof(struct remapping), names, read_body, step);
}
