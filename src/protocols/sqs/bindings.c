#include "protocols/sqs/bindings.h"

#include "base/clock.h"
#include "base/hash.h"
#include "protocols/sqs/form.h"
#include "protocols/sqs/handle.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/sqs.h"

#define TARGET "AmazonSQS."
#define JSON_TYPE "application/x-amz-json-1.0"
#define XML_TYPE "text/xml"

/* -- whose is it? ------------------------------------------------------------------------------ */

static bool is_form(const struct request *r) {
    return span_starts_with_nocase(request_header(r, "Content-Type"),
                                   "application/x-www-form-urlencoded");
}

static bool names_operation(const struct request *r) {
    if (r->method == METHOD_POST)
        return span_starts_with_nocase(request_header(r, "X-Amz-Target"), TARGET) || is_form(r);
    return r->method == METHOD_GET && form_find(r->query, "Action").p != NULL;
}

/* /ACCOUNT/NAME, with an account of digits, or ElasticMQ's /queue/NAME. No route of Nixie's own API matches. */
static bool is_queue_path(const struct request *r) {
    struct span path = r->path;
    /* a misspelt /queues/ must still get that API's 404 */
    if (span_starts_with_nocase(path, "/queue/"))
        return names_operation(r);
    size_t i = 1;
    while (i < path.n && path.p[i] >= '0' && path.p[i] <= '9')
        i++;
    return i > 1 && i + 1 < path.n && path.p[i] == '/';
}

bool wire_is_its(const struct request *r) {
    return r->path.n == 1 ? names_operation(r) : is_queue_path(r);
}

void wire_choose(struct call *c) {
    c->target = request_header(c->request, "X-Amz-Target");
    c->is_xml = c->target.p == NULL;
}

/* -- requests ---------------------------------------------------------------------------------- */

static bool read_json(struct call *c, struct json **ret_in) {
    struct span name = span_starts_with_nocase(c->target, TARGET)
                           ? span_of(c->target.p + strlen(TARGET), c->target.n - strlen(TARGET))
                           : span_of(NULL, 0);
    c->operation = operation_find(name);
    if (c->operation == NULL)
        return call_fail(c, FAULT_UNKNOWN_OPERATION, "%s", "There is no such operation.");
    struct span body = c->request->body.n > 0 ? c->request->body : span_str("{}");
    struct json_error error;
    *ret_in = json_parse(body, &error);
    if (*ret_in == NULL)
        return call_fail(c, FAULT_SERIALIZATION, "line %d, column %d: %s", error.line, error.column,
                         error.text);
    return json_is(*ret_in, JSON_OBJECT) ||
           call_fail(c, FAULT_SERIALIZATION, "%s", "The body is not a JSON object.");
}

static bool read_form(struct call *c, struct json **ret_in) {
    const struct request *r = c->request;
    struct span form = r->method == METHOD_POST && r->body.n > 0 ? r->body : r->query;
    struct buf *text = &c->sqs->form;
    struct json_error error;
    buf_clear(text);
    *ret_in = form_to_json(form, text) ? json_parse(buf_span(text), &error) : NULL;
    if (*ret_in == NULL)
        return call_fail(c, FAULT_MALFORMED_QUERY, NULL);
    struct span action;
    if (!member_string(c, *ret_in, "Action", &action))
        return false;
    if (action.p == NULL)
        return call_fail(c, FAULT_UNKNOWN_OPERATION, "%s", "The request names no Action.");
    c->operation = operation_find(action);
    return c->operation != NULL ||
           call_fail(c, FAULT_INVALID_ACTION, "The action %.*s is not valid for this endpoint.",
                     SPAN_ARGS(action));
}

bool wire_read(struct call *c, struct json **ret_in) {
    *ret_in = NULL;
    return c->is_xml ? read_form(c, ret_in) : read_json(c, ret_in);
}

/* -- replies ------------------------------------------------------------------------------------- */

/* A request's id, which clients show with a failure. */
static void request_id(const struct call *c, char ret[static UUID_TEXT]) {
    const uint64_t number[] = {c->sqs->requests, (uint64_t)c->sqs->started_at};
    const struct hash128 h = hash128(span_of(number, sizeof number), 0);
    uuid_write(4, h.hi, h.lo, ret);
}

void wire_begin(struct call *c, struct buf *body) {
    const char *name = c->operation->name;
    if (c->is_xml) {
        const char *space = c->operation->space != NULL ? c->operation->space : SQS_NAMESPACE;
        buf_printf(body, "<?xml version=\"1.0\"?><%sResponse xmlns=\"%s\">", name, space);
        if (c->operation->has_result)
            buf_printf(body, "<%sResult>", name);
    }
    answer_begin(&c->out, c->is_xml, body);
}

static void end_result(struct call *c, struct reply *r, const char *id) {
    const char *name = c->operation->name;
    answer_end(&c->out);
    if (!c->is_xml) {
        if (!c->operation->has_result)
            buf_clear(r->body);
        return;
    }
    if (c->operation->has_result)
        buf_printf(r->body, "</%sResult>", name);
    buf_printf(r->body,
               "<ResponseMetadata><RequestId>%s</RequestId></ResponseMetadata></%sResponse>", id,
               name);
}

static struct span words_of(const struct call *c) {
    const char *text = fault_form(c->fault)->text;
    if (c->sqs->message.n > 0)
        return buf_span(&c->sqs->message);
    if (c->fault == FAULT_QUEUE_DOES_NOT_EXIST && c->is_xml)
        text = "The specified queue does not exist for this wsdl version.";
    return span_str(text);
}

static void tell_fault(struct call *c, struct reply *r, const char *id) {
    const struct fault_form *f = fault_form(c->fault);
    const char *type = fault_is_ours(c->fault) ? "Receiver" : "Sender";
    buf_clear(r->body);
    r->status = f->status;
    if (c->fault == FAULT_UNKNOWN_OPERATION && c->request->method == METHOD_GET) {
        r->status = 404; /* somebody looked at the URL of a queue */
        buf_add_str(r->body, "<UnknownOperationException/>\n");
        return;
    }
    if (c->is_xml) {
        buf_printf(r->body,
                   "<?xml version=\"1.0\"?><ErrorResponse xmlns=\"" SQS_NAMESPACE
                   "\"><Error><Type>%s</Type><Code>%s</Code><Message>",
                   type, f->code);
        xml_escape(words_of(c), r->body);
        buf_printf(r->body, "</Message><Detail/></Error><RequestId>%s</RequestId></ErrorResponse>",
                   id);
        return;
    }
    reply_header(r, "x-amzn-query-error", "%s;%s", f->code, type);
    struct json_writer w;
    json_writer_init(&w, r->body);
    json_begin(&w, '{');
    json_name(&w, "__type");
    buf_printf(r->body, "\"%s#%s\"",
               f->is_modelled ? "com.amazonaws.sqs" : "com.amazon.coral.service", f->shape);
    w.after_name = false;
    json_name(&w, "message");
    json_put_string(&w, words_of(c));
    json_end(&w, '}');
}

void wire_end(struct call *c, struct reply *r) {
    char id[UUID_TEXT];
    request_id(c, id);
    r->content_type = c->is_xml ? XML_TYPE : JSON_TYPE;
    reply_header_text(r, "x-amzn-RequestId", id);
    if (c->fault == FAULT_NONE)
        end_result(c, r, id);
    else
        tell_fault(c, r, id);
}

bool sqs_reply_unavailable(const struct request *request, struct reply *reply) {
    if (!wire_is_its(request))
        return false;
    struct sqs sqs = {.started_at = clock_monotonic_us()}; /* seeds the request id */
    struct call c = {.sqs = &sqs, .request = request, .fault = FAULT_UNAVAILABLE};
    wire_choose(&c);
    wire_end(&c, reply);
    return true;
}
