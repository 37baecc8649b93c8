/* POST /alerts/test: the reply waits for the result at each of the server's receivers. */
#include "alerts/alerts.h"
#include "api/front.h"
#include "api/view.h"
#include "base/mem.h"

#include <stdlib.h>

struct pending_reply {
    struct later later; /* first */
    struct api *api;
    struct connection *connection; /* NULL once it is closed */
};

static void on_closed(struct later *l) {
    ((struct pending_reply *)l)->connection = NULL;
}

static void put_step(struct json_writer *w, const char *name, const struct delivery_step *step) {
    static const char *const results[] = {[STEP_ACCEPTED] = "accepted",
                                          [STEP_FAILED] = "failed",
                                          [STEP_SKIPPED] = "skipped",
                                          [STEP_HELD] = "held"};
    json_name(w, name);
    json_begin(w, '{');
    view_str(w, "result", results[step->state]);
    view_text_or_null(w, "error_class", span_str(step->error_class));
    view_text_or_null(w, "error", span_cut_utf8(span_str(step->error), sizeof step->error));
    json_end(w, '}');
}

static void put_results(const struct tested_receiver *receivers, size_t count,
                        const struct delivery_step *heartbeat, struct json_writer *w) {
    bool has_succeeded = heartbeat == NULL || heartbeat->state == STEP_ACCEPTED;
    json_begin(w, '{');
    json_name(w, "receivers");
    json_begin(w, '[');
    for (const struct tested_receiver *r = receivers; r < receivers + count; r++) {
        has_succeeded &= r->page.state == STEP_ACCEPTED &&
                         (r->recovery.state == STEP_ACCEPTED || r->recovery.state == STEP_HELD);
        json_begin(w, '{');
        view_str(w, "setting", receiver_role_name(r->role));
        view_str(w, "format", alert_format_name(r->alert.format));
        put_step(w, "page", &r->page);
        put_step(w, "recovery", &r->recovery);
        json_end(w, '}');
    }
    json_end(w, ']');
    if (heartbeat != NULL)
        put_step(w, "heartbeat", heartbeat);
    view_flag(w, "succeeded", has_succeeded);
    json_end(w, '}');
}

static void on_done(void *ctx, const struct tested_receiver *receivers, size_t count,
                    const struct delivery_step *heartbeat) {
    struct pending_reply *p = ctx;
    if (p->connection != NULL) {
        struct reply reply;
        struct json_writer w;
        reply_init(&reply, &p->api->later_body);
        json_writer_init(&w, reply.body);
        put_results(receivers, count, heartbeat, &w);
        connection_set_later(p->connection, NULL);
        call_answer(p->connection, &reply);
    }
    free(p);
}

void handle_receivers_test(struct call *c) {
    static const char *const names[] = {"hold_seconds", NULL};
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    const int64_t hold_seconds =
        field_int(&f, "hold_seconds", 0, DELIVERY_TEST_HOLD_SECONDS_MAX, 0);
    fields_known(&f, names);
    if (!call_is_valid(c))
        return;
    struct pending_reply *p = mem_alloc(sizeof *p);
    *p = (struct pending_reply){
        .later.closed = on_closed, .api = c->api, .connection = c->connection};
    const char *refusal =
        alerts_test_receivers(c->service->alerts, 1000 * hold_seconds, on_done, p);
    if (refusal != NULL) {
        reply_problem(&c->reply, 409, "cannot test the alerts", "%s", refusal);
        free(p);
        return;
    }
    connection_set_later(c->connection, &p->later);
    c->waits = true;
}
