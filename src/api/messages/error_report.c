/* POST /queues/{queue}/errors: the error of a delivery that is settled through another protocol or broker. */
#include "api/access.h"
#include "api/front.h"
#include "engine/prefetch.h"
#include "engine/reports.h"
#include "service/receipt.h"

#include <inttypes.h>
#include <stdio.h>

enum { MESSAGE_ID_BYTES_MAX = 1024 };

struct request_body {
    struct error_report report;
    bool has_receipt, is_sole_delivery;
    struct delivery_ref delivery;
    struct trace_context context;
    char number[24];
};

static void read_message_id(const struct fields *f, struct request_body *b) {
    const struct json *id = field_get(f, "message_id");
    if (json_is(id, JSON_INTEGER)) {
        snprintf(b->number, sizeof b->number, "%" PRId64, json_integer(id));
        b->report.message_id = span_str(b->number);
    } else {
        b->report.message_id = field_string(f, "message_id", MESSAGE_ID_BYTES_MAX);
    }
}

static void read_subject(const struct fields *f, struct request_body *b) {
    const struct span receipt = field_string(f, "receipt", SIZE_MAX);
    const struct span trace = field_string(f, "traceparent", SIZE_MAX);
    read_message_id(f, b);
    b->is_sole_delivery = field_bool(f, "sole_delivery", false);
    if (f->errors->count > 0)
        return;
    const bool has_id = b->report.message_id.n > 0;
    b->has_receipt = receipt.p != NULL;
    if (b->is_sole_delivery) {
        if (b->has_receipt || has_id || trace.n > 0 || b->report.failed_at > 0)
            field_error_add(
                f->errors, "", "sole_delivery", "not_allowed",
                "cannot be combined with receipt, message_id, traceparent or timestamp_ms");
    } else if (b->has_receipt && (has_id || trace.n > 0)) {
        field_error_add(f->errors, "", "receipt", "not_allowed",
                        "cannot be combined with message_id or traceparent");
    } else if (b->has_receipt) {
        if (!receipt_read_any(receipt, &b->delivery.id, &b->delivery.lease, &b->delivery.origin))
            field_error_add(f->errors, "", "receipt", "not_allowed",
                            "must be a lease, an x-nixie-lease header or an SQS receipt handle");
    } else if (trace_context_parse(trace, &b->context)) {
        b->report.trace_id = span_of(b->context.trace_id, TRACE_ID_BYTES);
        b->report.parent_span_id = span_of(b->context.parent_id, SPAN_ID_BYTES);
    } else if (!has_id && trace.n > 0) {
        field_error_add(f->errors, "", "traceparent", "not_allowed",
                        "must be a W3C or X-Ray trace header with a parent id");
    } else if (!has_id) {
        field_error_add(f->errors, "", "receipt", "required",
                        "is required, unless there is a message_id or traceparent");
    }
}

static void read_body(const struct json *json, struct field_errors *errors,
                      struct request_body *b) {
    static const char *const names[] = {"receipt", "message_id",  "traceparent",   "timestamp_ms",
                                        "error",   "error_class", "detail",        "fingerprint",
                                        "worker",  "version",     "sole_delivery", NULL};
    if (!json_is(json, JSON_OBJECT)) {
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
        return;
    }
    const struct fields f = {.object = json, .prefix = "", .errors = errors, .is_lenient = true};
    fields_known(&f, names);
    struct error_report *r = &b->report;
    r->error = field_string(&f, "error", SIZE_MAX);
    r->error_class = field_string(&f, "error_class", SIZE_MAX);
    r->detail = field_string(&f, "detail", SIZE_MAX);
    r->fingerprint = field_string(&f, "fingerprint", SIZE_MAX);
    r->worker = field_string(&f, "worker", SIZE_MAX);
    r->worker_version = field_string(&f, "version", SIZE_MAX);
    r->failed_at = field_int(&f, "timestamp_ms", 1, LIMIT_TIME_MS, 0);
    const bool is_well_typed = errors->count == 0;
    read_subject(&f, b);
    if (is_well_typed && r->error.n == 0)
        field_error_add(errors, "", "error", "required", "is required");
}

static void reply_conflict(struct call *c, const char *detail) {
    const struct problem p = problem_of(ERR_WRONG_STATE);
    reply_problem(&c->reply, p.status, p.title, "%s", detail);
}

static void reply_waiting(struct call *c) {
    c->reply.status = 202;
    buf_add_str(c->reply.body, "{\"waiting\":true}");
}

static void report_by_receipt(struct call *c, const struct request_body *b) {
    c->comes_again = !engine_prefetch(call_engine(c), &b->delivery.id, 1, PREFETCH_VIEW);
    if (c->comes_again)
        return;
    enum err err = engine_attach_error(call_engine(c), c->now, b->delivery, &b->report);
    if (!call_permits(c, ACTION_INSPECT, c->queue)) /* the status is all that a reporter learns */
        err = err == ERR_NO_QUEUE ? ERR_NO_MESSAGE : err == ERR_WRONG_STATE ? ERR_STALE_LEASE : err;
    if (err == OK)
        c->reply.status = 204;
    else if (err == ERR_WRONG_STATE)
        reply_conflict(c, "the message is a dead letter and keeps its original error");
    else
        reply_error(&c->reply, err);
}

static void report_sole_delivery(struct call *c, struct request_body *b) {
    if (engine_sole_delivery(call_engine(c), c->queue, &b->delivery))
        report_by_receipt(c, b);
    else
        reply_conflict(
            c,
            "the queue does not have exactly one message in flight: name the message by its id or payload");
}

static void report_by_key(struct call *c, const struct request_body *b) {
    enum report_outcome outcome;
    const enum err err = engine_report_error(call_engine(c), c->now, &b->report, &outcome);
    if (err != OK)
        reply_error(&c->reply, err);
    else if (outcome == REPORT_AMBIGUOUS)
        reply_conflict(c, "several messages match, so the error was dropped");
    else if (outcome == REPORT_OVERFLOW)
        reply_problem(&c->reply, 413, problem_of(ERR_TOO_LARGE).title,
                      "the error cannot wait for its message: see error-reports-max-bytes");
    else if (outcome == REPORT_WAITING)
        reply_waiting(c);
    else
        c->reply.status = 204;
}

void handle_error_report(struct call *c) {
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct request_body body = {.report = {.queue = c->queue, .permitted = call_queues(c)}};
    read_body(json, &c->api->errors, &body);
    if (call_is_valid(c)) {
        if (body.is_sole_delivery)
            report_sole_delivery(c, &body);
        else
            (body.has_receipt ? report_by_receipt : report_by_key)(c, &body);
    }
}
