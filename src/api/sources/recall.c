/* POST /queues/{queue}/recall: the kept copies of sent letters become dead letters again. */
#include "api/sources/action.h"
#include "api/sources/sources.h"
#include "api/view.h"
#include "engine/kept_copies.h"

struct recalling {
    struct source_action action; /* first */
    struct recall recall;
    uint64_t ids[LIMIT_BATCH];
};

static bool step(struct work *work) {
    struct recalling *r = (struct recalling *)work;
    struct service *s = work->api->service;
    enum err e =
        engine_recall_some(s->engine, service_now(s), r->action.queue, &r->action.act, &r->recall);
    if (e != OK) {
        reply_error(&work->reply, e);
        return true;
    }
    if (!r->recall.is_done)
        return false;
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    json_begin(&w, '{');
    view_flag(&w, "dry_run", r->recall.is_dry_run);
    view_number(&w, "recalled", r->recall.recalled);
    json_end(&w, '}');
    return true;
}

static void read_ids(struct recalling *r, const struct fields *f) {
    const struct json *ids = json_get(f->object, "ids");
    if (ids == NULL)
        return;
    bool is_valid =
        json_is(ids, JSON_ARRAY) && json_count(ids) > 0 && json_count(ids) <= LIMIT_BATCH;
    r->recall.ids = r->ids;
    for (size_t i = 0; is_valid && i < json_count(ids); i++) {
        const struct json *id = json_at(ids, i);
        is_valid = json_is(id, JSON_INTEGER) && json_integer(id) > 0;
        size_t at = 0;
        r->ids[r->recall.id_count] = is_valid ? (uint64_t)json_integer(id) : 0;
        while (r->ids[at] != r->ids[r->recall.id_count])
            at++;
        r->recall.id_count += at == r->recall.id_count; /* a repeated id counts once */
    }
    if (!is_valid)
        field_error_add(f->errors, "", "ids", "out_of_range",
                        "must be an array of 1 to %d message ids", LIMIT_BATCH);
}

static void read_body(struct source_action *a, const struct fields *f) {
    struct recalling *r = (struct recalling *)a;
    r->recall.job = (uint32_t)field_int(f, "job", 1, UINT32_MAX, 0);
    r->recall.is_dry_run = field_bool(f, "dry_run", false);
    read_ids(r, f);
}

void handle_recall(struct call *c) {
    static const char *const names[] = {"job", "ids", "dry_run", "reason", NULL};
    source_action_begin(c, sizeof(struct recalling), names, read_body, step);
}
