#include "api/queues/queue_push.h"

#include "alerts/alerts.h"
#include "api/access.h"
#include "api/view.h"
#include "base/mem.h"
#include "model/policy/push_policy.h"
#include "push/push.h"

#include <stdlib.h>

static bool check_change(struct call *c, const struct json *push) {
    struct field_errors *errors = &c->api->errors;
    const struct push_policy policy = push_policy_read(push, errors);
    const char *refusal = push_check_url(c->service->push, policy.url);
    if (span_equal_str(c->queue, ALERTS_QUEUE))
        field_error_add(errors, "", "push", "not_allowed", "cannot be set on the queue of alerts");
    else if (refusal != NULL)
        field_error_add(errors, "push.", "url", "not_allowed", "is refused: %s", refusal);
    /* Named secrets belong to the whole server, and the endpoint receives them. */
    return call_is_valid(c) && (!push_policy_names_secrets(&policy) ||
                                call_require(c, ACTION_ADMINISTER, WHOLE_SERVER));
}

bool queue_push_is_permitted(struct call *c, struct span wanted, struct span current) {
    struct json *document = span_equal(wanted, current) ? NULL : push_policy_parse(wanted);
    bool is_permitted = document == NULL || check_change(c, json_get(document, "push"));
    json_free(document);
    return is_permitted;
}

struct pending_test {
    struct later later; /* first */
    struct api *api;
    struct connection *connection; /* NULL once it is closed */
    int64_t started_us;
};

static void on_closed(struct later *l) {
    ((struct pending_test *)l)->connection = NULL;
}

static void on_tested(void *ctx, const struct push_test_result *result) {
    struct pending_test *t = ctx;
    if (t->connection != NULL) {
        struct reply reply;
        struct json_writer w;
        reply_init(&reply, &t->api->later_body);
        json_writer_init(&w, reply.body);
        json_begin(&w, '{');
        view_flag(&w, "succeeded", result->error_class.n == 0);
        view_number_or_null(&w, "status", (uint64_t)result->status);
        view_number(&w, "milliseconds", (uint64_t)(clock_monotonic_us() - t->started_us) / 1000);
        view_text_or_null(&w, "error_class", result->error_class);
        view_text_or_null(&w, "error", result->error);
        view_text_or_null(&w, "detail", result->detail);
        json_end(&w, '}');
        connection_set_later(t->connection, NULL);
        call_answer(t->connection, &reply);
    }
    free(t);
}

void handle_push_test(struct call *c) {
    struct queue_view q;
    if (engine_queue_brief(call_engine(c), c->queue, &q) != OK) {
        reply_error(&c->reply, ERR_NO_QUEUE);
        return;
    }
    struct pending_test *t = mem_alloc(sizeof *t);
    *t = (struct pending_test){.later.closed = on_closed,
                               .api = c->api,
                               .connection = c->connection,
                               .started_us = clock_monotonic_us()};
    const char *refusal = push_test(c->service->push, c->queue, on_tested, t);
    if (refusal != NULL) {
        reply_problem(&c->reply, 409, "cannot push", "%s", refusal);
        free(t);
        return;
    }
    connection_set_later(c->connection, &t->later);
    c->waits = true;
}
