#include "api/queues/queue_alerts.h"

#include "alerts/alerts.h"
#include "api/front.h"
#include "api/view.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "model/policy/alert.h"

#include <stdlib.h>

static void put_receiver(enum receiver_role role, const struct json *alerts, bool sends_all_to_chat,
                         struct json_writer *w) {
    uint32_t kinds = 0;
    for (size_t i = 0; i < json_count(alerts); i++) {
        const int kind = alert_kind_parse(member_text(json_at(alerts, i), "kind"));
        if (receiver_role_of((enum alert_kind)kind, sends_all_to_chat) == role)
            kinds |= UINT32_C(1) << kind;
    }
    if (kinds == 0)
        return;
    json_begin(w, '{');
    view_str(w, "setting", receiver_role_name(role));
    json_name(w, "kinds");
    json_begin(w, '[');
    for (enum alert_kind kind = 0; kind < ALERT_KIND_COUNT; kind++) {
        if (kinds >> kind & 1)
            json_put_str(w, alert_kind_name(kind));
    }
    json_end(w, ']');
    json_end(w, '}');
}

void view_inherited_alerts(const struct inherited_alerts *alerts, struct json_writer *w) {
    if (alerts->text.n == 0)
        return;
    struct buf masked = {.max = SIZE_MAX};
    alerts_mask_urls(alerts->text, &masked);
    json_name(w, "default_alerts");
    json_put_raw(w, buf_span(&masked));
    buf_release(&masked);
    struct json *parsed = json_parse_stored(alerts->text);
    json_name(w, "server_receivers");
    json_begin(w, '[');
    for (enum receiver_role role = 0; role < RECEIVER_ROLES; role++)
        put_receiver(role, parsed, alerts->sends_all_to_chat, w);
    json_end(w, ']');
    json_free(parsed);
}

struct pending_test {
    struct later later; /* first */
    struct api *api;
    struct connection *connection; /* NULL once it is closed */
};

static void on_closed(struct later *l) {
    ((struct pending_test *)l)->connection = NULL;
}

static void on_tested(void *ctx, int status, const char *error_class, const char *error) {
    struct pending_test *t = ctx;
    if (t->connection != NULL) {
        struct reply reply;
        struct json_writer w;
        reply_init(&reply, &t->api->later_body);
        json_writer_init(&w, reply.body);
        json_begin(&w, '{');
        view_flag(&w, "succeeded", error_class[0] == '\0');
        view_number_or_null(&w, "status", (uint64_t)status);
        view_text_or_null(&w, "error_class", span_str(error_class));
        view_text_or_null(&w, "error", span_str(error));
        json_end(&w, '}');
        connection_set_later(t->connection, NULL);
        call_answer(t->connection, &reply);
    }
    free(t);
}

/* Appends the alerts of the request, with their secrets, or else those that apply to the queue. */
static void read_alerts(struct call *c, const struct queue_view *q, const struct json *given,
                        struct buf *out) {
    struct field_errors *errors = &c->api->errors;
    if (given == NULL) {
        alerts_applying_to(c->service->alerts, q, out);
        return;
    }
    alerts_check(given, errors);
    if (errors->count > 0)
        return;
    struct buf text = {.max = SIZE_MAX};
    json_dump(given, &text);
    alerts_check_urls(c->service->alerts, buf_span(&text), errors);
    alerts_unmask(buf_span(&text), q->texts->alerts, out, errors);
    buf_release(&text);
}

static void start_test(struct call *c, struct span alerts, size_t index) {
    struct pending_test *t = mem_alloc(sizeof *t);
    *t = (struct pending_test){
        .later.closed = on_closed, .api = c->api, .connection = c->connection};
    const char *refusal = alerts_test(c->service->alerts, c->queue, alerts, index, on_tested, t);
    if (refusal != NULL) {
        reply_problem(&c->reply, 409, "cannot send the alert", "%s", refusal);
        free(t);
        return;
    }
    connection_set_later(c->connection, &t->later);
    c->waits = true;
}

void handle_alerts_test(struct call *c) {
    static const char *const names[] = {"alerts", "index", NULL};
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    const size_t index = (size_t)field_int(&f, "index", 0, ALERTS_EFFECTIVE_MAX - 1, 0);
    fields_known(&f, names);
    if (json != NULL && !json_is(json, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    struct queue_view q;
    struct buf alerts = {.max = SIZE_MAX};
    if (engine_queue_brief(call_engine(c), c->queue, &q) != OK) {
        reply_error(&c->reply, ERR_NO_QUEUE);
    } else {
        read_alerts(c, &q, json_get(json, "alerts"), &alerts);
        if (call_is_valid(c))
            start_test(c, buf_span(&alerts), index);
    }
    buf_release(&alerts);
}
