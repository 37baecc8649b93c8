/* POST /queues/{queue}/errors: the error of a delivery that is settled through another protocol. */
#include "api/front.h"
#include "service/receipt.h"

static void read_report(const struct json *body, struct field_errors *errors, struct settle *ret) {
    static const char *const names[] = {"receipt", "error",       "error_class",
                                        "detail",  "fingerprint", NULL};
    if (!json_is(body, JSON_OBJECT)) {
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
        return;
    }
    const struct fields f = {.object = body, .prefix = "", .errors = errors, .is_lenient = true};
    fields_known(&f, names);
    struct span receipt = field_string(&f, "receipt", SIZE_MAX);
    ret->error = field_string(&f, "error", SIZE_MAX);
    ret->error_class = field_string(&f, "error_class", SIZE_MAX);
    ret->detail = field_string(&f, "detail", SIZE_MAX);
    ret->fingerprint = field_string(&f, "fingerprint", SIZE_MAX);
    if (errors->count > 0)
        return;
    if (!receipt_read_any(receipt, &ret->id, &ret->lease, &ret->generation))
        field_error_add(errors, "", "receipt", receipt.p ? "not_allowed" : "required",
                        "must be a lease, an x-nixie-lease header or an SQS receipt handle");
    if (ret->error.n == 0)
        field_error_add(errors, "", "error", "required", "is required");
}

void handle_error_report(struct call *c) {
    struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct settle report = {0};
    read_report(json, &c->api->errors, &report);
    if (call_is_valid(c)) {
        enum err e = engine_attach_error(call_engine(c), c->now, c->queue, &report);
        struct problem p = problem_of(ERR_WRONG_STATE);
        if (e == OK)
            c->reply.status = 204;
        else if (e == ERR_WRONG_STATE)
            reply_problem(&c->reply, p.status, p.title,
                          "the message is a dead letter and keeps its original error");
        else
            reply_error(&c->reply, e);
    }
    json_free(json);
}
