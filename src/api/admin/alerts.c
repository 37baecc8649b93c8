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
    json_name(w, name);
    json_begin(w, '{');
    view_str(w, "result",
             step->state == STEP_ACCEPTED ? "accepted"
             : step->state == STEP_FAILED ? "failed"
                                          : "skipped");
    view_text_or_null(w, "error_class", span_str(step->error_class));
    view_text_or_null(w, "error", span_cut_utf8(span_str(step->error), sizeof step->error));
    json_end(w, '}');
}

static void put_results(const struct tested_receiver *receivers, size_t count,
                        struct json_writer *w) {
    bool has_succeeded = true;
    json_begin(w, '{');
    json_name(w, "receivers");
    json_begin(w, '[');
    for (const struct tested_receiver *r = receivers; r < receivers + count; r++) {
        has_succeeded &= r->page.state == STEP_ACCEPTED && r->recovery.state == STEP_ACCEPTED;
        json_begin(w, '{');
        view_str(w, "setting", r->setting);
        view_str(w, "format", alert_format_name(r->alert.format));
        put_step(w, "page", &r->page);
        put_step(w, "recovery", &r->recovery);
        json_end(w, '}');
    }
    json_end(w, ']');
    view_flag(w, "succeeded", has_succeeded);
    json_end(w, '}');
}

static void on_done(void *ctx, const struct tested_receiver *receivers, size_t count) {
    struct pending_reply *p = ctx;
    if (p->connection != NULL) {
        struct reply reply;
        struct json_writer w;
        reply_init(&reply, &p->api->later_body);
        json_writer_init(&w, reply.body);
        put_results(receivers, count, &w);
        connection_set_later(p->connection, NULL);
        call_answer(p->connection, &reply);
    }
    free(p);
}

void handle_receivers_test(struct call *c) {
    struct pending_reply *p = mem_alloc(sizeof *p);
    *p = (struct pending_reply){
        .later.closed = on_closed, .api = c->api, .connection = c->connection};
    const char *refusal = alerts_test_receivers(c->service->alerts, on_done, p);
    if (refusal != NULL) {
        reply_problem(&c->reply, 409, "cannot test the alerts", "%s", refusal);
        free(p);
        return;
    }
    connection_set_later(c->connection, &p->later);
    c->waits = true;
}
