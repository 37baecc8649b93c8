#include "protocols/otlp/export.h"

#include "base/encoding.h"
#include "base/gzip.h"
#include "base/json_count.h"
#include "base/limits.h"
#include "base/mem.h"
#include "model/stacktrace/trace.h"
#include "protocols/otlp/fields.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define FIELD(number, name) ((struct otlp_field){number, name})

enum { SPAN_KIND_CONSUMER = 5, SEVERITY_ERROR = 17, NANOSECONDS_PER_MS = 1000000 };

struct extractor {
    struct otlp_export *export;
    size_t capacity;
    bool is_full;
    struct span worker, worker_version; /* of the current resource */
    struct span scope;                  /* the current instrumentation or logger */
    struct buf repaired, shortened;
};

bool span_context_is_valid(const struct span_context *c) {
    static const struct span_context zeros;
    return memcmp(c->trace_id, zeros.trace_id, sizeof c->trace_id) != 0 &&
           memcmp(c->span_id, zeros.span_id, sizeof c->span_id) != 0;
}

bool otlp_target_is_known(const struct otlp_target *t) {
    return t->message_id.n > 0 || span_context_is_valid(&t->parent);
}

uint64_t otlp_exception_rank(const struct otlp_exception *e) {
    return (uint64_t)e->is_outcome << 63 | (uint64_t)e->time;
}

/* -- attributes ------------------------------------------------------------------------------ */

static struct otlp_message find_attribute(struct otlp_list attributes, const char *key) {
    struct otlp_message pair;
    while (otlp_list_next(&attributes, &pair)) {
        if (span_equal_str(otlp_get_string(pair, FIELD(1, "key")), key))
            return otlp_get_message(pair, FIELD(2, "value"));
    }
    return (struct otlp_message){.invalid = attributes.rest.invalid};
}

static struct span string_of(struct otlp_message value) {
    return otlp_get_string(value, FIELD(1, "stringValue"));
}

static struct span string_attribute(struct otlp_list attributes, const char *key) {
    return string_of(find_attribute(attributes, key));
}

static struct span either_attribute(struct otlp_list attributes, const char *key,
                                    const char *fallback) {
    const struct span text = string_attribute(attributes, key);
    return text.n > 0 ? text : string_attribute(attributes, fallback);
}

/* -- texts ----------------------------------------------------------------------------------- */

/* The result is valid until the next call. */
static struct span repair(struct extractor *x, struct span text) {
    if (span_is_utf8(text))
        return text;
    buf_clear(&x->repaired);
    encoding_repair(text, &x->repaired);
    return buf_span(&x->repaired);
}

static struct span keep(struct extractor *x, struct span text) {
    return span_of(text.n > 0 ? arena_copy(&x->export->arena, text.p, text.n) : NULL, text.n);
}

static struct span keep_text(struct extractor *x, struct span text, size_t bytes_max) {
    return keep(x, span_cut_utf8(repair(x, text), bytes_max));
}

/* A shortened or repaired name could be that of something else. */
static struct span keep_name(struct extractor *x, struct span name) {
    return keep(x, name.n <= OTLP_NAME_BYTES_MAX && span_is_utf8(name) ? name : span_of(NULL, 0));
}

/* -- records --------------------------------------------------------------------------------- */

static struct otlp_record *add_record(struct extractor *x) {
    struct otlp_export *e = x->export;
    if (e->count == x->capacity) {
        x->capacity = 2 * x->capacity + 16;
        e->records = mem_grow(e->records, x->capacity * sizeof *e->records);
    }
    e->records[e->count] = (struct otlp_record){0};
    x->is_full = e->count == OTLP_RECORDS_MAX;
    return &e->records[e->count++];
}

static int64_t time_of(struct otlp_message m, struct otlp_field field) {
    int64_t nanoseconds;
    return otlp_get_integer(m, field, &nanoseconds)
               ? (int64_t)((uint64_t)nanoseconds / NANOSECONDS_PER_MS)
               : 0;
}

/* `exception.type` names a framework's wrapper in Java, and lacks the module in Python's logs. The stack trace has the
 * same root cause in every record of a failure. */
static const struct otlp_exception *read_exception(struct extractor *x, struct otlp_list attributes,
                                                   int64_t time, bool is_outcome) {
    struct span type = string_attribute(attributes, "exception.type");
    struct span message = string_attribute(attributes, "exception.message");
    const struct span text = repair(x, string_attribute(attributes, "exception.stacktrace"));
    if (type.n + message.n + text.n == 0)
        return NULL;
    struct otlp_exception *e = arena_alloc(&x->export->arena, sizeof *e);
    *e =
        (struct otlp_exception){.stacktrace = keep(x, trace_fit(text, LIMIT_DETAIL, &x->shortened)),
                                .worker = x->worker,
                                .worker_version = x->worker_version,
                                .time = time,
                                .is_outcome = is_outcome};
    struct trace trace;
    if (trace_parse(e->stacktrace, &trace) && trace.chain[0].type.n > 0) {
        type = trace.chain[0].type;
        message = trace.chain[0].message;
    }
    if (type.n + message.n == 0)
        message = e->stacktrace;
    e->type = keep_text(x, type, LIMIT_ERROR_CLASS);
    e->message = keep_text(x, message, LIMIT_ERROR);
    return e;
}

/* -- spans ----------------------------------------------------------------------------------- */

/* The older `messaging.operation` is not dependable: pika calls processing `receive`. */
static bool processes_one_message(struct otlp_list attributes) {
    const struct span operation = string_attribute(attributes, "messaging.operation.type");
    int64_t count = 1;
    (void)otlp_get_integer(find_attribute(attributes, "messaging.batch.message_count"),
                           FIELD(3, "intValue"), &count);
    return count == 1 && (operation.n == 0 || span_equal_str(operation, "process"));
}

static struct span last_segment(struct span path) {
    const uint8_t *slash = path.n > 0 ? memrchr(path.p, '/', path.n) : NULL;
    return slash != NULL ? span_of(slash + 1, path.n - (size_t)(slash + 1 - path.p)) : path;
}

static void read_broker(struct extractor *x, struct otlp_list attributes, struct otlp_target *t) {
    static const char *const name_the_queue[] = {"aws_sqs", "aws.sqs", "gcp_pubsub", NULL};
    static const char *const have_sender_ids[] = {"rabbitmq", "servicebus", NULL};
    static const char *const are_external[] = {"kafka", "pulsar", NULL};
    const struct span system = string_attribute(attributes, "messaging.system");
    struct span name = string_attribute(attributes, "messaging.destination.subscription.name");
    t->is_sender_id = span_is_one_of(system, have_sender_ids);
    t->is_external = span_is_one_of(system, are_external);
    t->is_queue = span_is_one_of(system, name_the_queue);
    if (name.n == 0 || !t->is_queue)
        name = either_attribute(attributes, "messaging.destination.name", "messaging.destination");
    t->destination = keep_name(x, t->is_queue ? last_segment(name) : name);
}

static bool has_several_links(struct otlp_message span) {
    struct otlp_list links = otlp_list_of(span, FIELD(13, "links"));
    struct otlp_message first, second;
    return otlp_list_next(&links, &first) && otlp_list_next(&links, &second);
}

static void read_target(struct extractor *x, struct otlp_message span, struct otlp_record *r) {
    const struct otlp_list attributes = otlp_list_of(span, FIELD(9, "attributes"));
    if (!processes_one_message(attributes))
        return;
    struct otlp_target *t = &r->target;
    t->message_id =
        keep_name(x, either_attribute(attributes, "messaging.message.id", "messaging.message_id"));
    read_broker(x, attributes, t);
    if (has_several_links(span)) /* a batch, whose parent is at best that of its first message */
        return;
    t->parent = r->context;
    otlp_get_id(span, FIELD(4, "parentSpanId"), sizeof t->parent.span_id, t->parent.span_id);
}

static void read_span(struct extractor *x, struct otlp_message span) {
    int64_t kind;
    if (!otlp_get_integer(span, FIELD(6, "kind"), &kind) || kind != SPAN_KIND_CONSUMER)
        return;
    struct otlp_record *r = add_record(x);
    r->is_span = true;
    otlp_get_id(span, FIELD(1, "traceId"), sizeof r->context.trace_id, r->context.trace_id);
    otlp_get_id(span, FIELD(2, "spanId"), sizeof r->context.span_id, r->context.span_id);
    read_target(x, span, r);

    struct otlp_list events = otlp_list_of(span, FIELD(11, "events"));
    struct otlp_message event, last = {.invalid = span.invalid};
    while (otlp_list_next(&events, &event)) {
        if (span_equal_str(otlp_get_string(event, FIELD(2, "name")), "exception"))
            last = event;
    }
    r->exception = read_exception(x, otlp_list_of(last, FIELD(3, "attributes")),
                                  time_of(last, FIELD(1, "timeUnixNano")), true);
}

/* -- logs ------------------------------------------------------------------------------------ */

/* The word between a prefix of the text and the first `suffix`. A list of several ids is not a word. */
static struct span word_between(struct span text, const char *prefix, const char *suffix) {
    if (!span_starts_with(text, prefix))
        return span_of(NULL, 0);
    const uint8_t *start = text.p + strlen(prefix);
    const uint8_t *end = memmem(start, text.n - strlen(prefix), suffix, strlen(suffix));
    const size_t n = end != NULL ? (size_t)(end - start) : 0;
    return span_of(start, memchr(start, ' ', n) == NULL ? n : 0);
}

/* Only the frameworks' own loggers count. In an application's log, the same words may refer to anything. */
static struct span logged_message_id(const struct extractor *x, struct otlp_message log,
                                     struct otlp_list attributes) {
    if (span_equal_str(x->scope, "celery.app.trace")) {
        const struct otlp_message data =
            otlp_get_message(find_attribute(attributes, "data"), FIELD(6, "kvlistValue"));
        return string_attribute(otlp_list_of(data, FIELD(1, "values")), "id");
    }
    const struct span body = string_of(otlp_get_message(log, FIELD(5, "body")));
    if (span_starts_with(x->scope, "io.awspring.cloud.sqs."))
        return word_between(body, "Error processing message ", ".");
    if (span_equal_str(x->scope, "callback-exceptions")) /* Pub/Sub for Python */
        return word_between(body, "Message (id=", ", ack_id=");
    return span_of(NULL, 0);
}

/* An application that logs an exception at a lower severity has usually recovered from it. */
static bool is_logged_as_error(struct otlp_message log) {
    int64_t severity = 0;
    (void)otlp_get_integer(log, FIELD(2, "severityNumber"), &severity);
    return severity == 0 || severity >= SEVERITY_ERROR;
}

static void read_log(struct extractor *x, struct otlp_message log) {
    const struct otlp_list attributes = otlp_list_of(log, FIELD(6, "attributes"));
    const bool is_event =
        span_equal_str(otlp_get_string(log, FIELD(12, "eventName")), "messaging.process.exception");
    if (!is_event && string_attribute(attributes, "exception.stacktrace").n == 0)
        return;
    const struct span message_id = logged_message_id(x, log, attributes);
    const bool is_outcome = is_event || message_id.n > 0;
    if (!is_outcome && !is_logged_as_error(log))
        return;
    int64_t time = time_of(log, FIELD(1, "timeUnixNano"));
    if (time == 0)
        time = time_of(log, FIELD(11, "observedTimeUnixNano"));
    const struct otlp_exception *exception = read_exception(x, attributes, time, is_outcome);
    if (exception == NULL)
        return;
    struct otlp_record *r = add_record(x);
    r->exception = exception;
    otlp_get_id(log, FIELD(9, "traceId"), sizeof r->context.trace_id, r->context.trace_id);
    otlp_get_id(log, FIELD(10, "spanId"), sizeof r->context.span_id, r->context.span_id);
    r->target.message_id = keep_name(x, message_id);
}

/* By span, then by descending rank, and then by descending position. */
static int compare_logs(const void *left, const void *right, void *records) {
    const struct otlp_record *a = (struct otlp_record *)records + *(const size_t *)left;
    const struct otlp_record *b = (struct otlp_record *)records + *(const size_t *)right;
    const int order = memcmp(&a->context, &b->context, sizeof a->context);
    if (order != 0)
        return order;
    const uint64_t x = otlp_exception_rank(a->exception), y = otlp_exception_rank(b->exception);
    return x != y ? (x < y) - (x > y) : (a < b) - (a > b);
}

/* A dead letter keeps the first error that it gets, so only the best of a span's logs may be reported. */
static void mark_outranked_logs(struct otlp_export *e) {
    if (e->count < 2)
        return;
    size_t *order = mem_alloc(e->count * sizeof *order);
    for (size_t i = 0; i < e->count; i++)
        order[i] = i;
    qsort_r(order, e->count, sizeof *order, compare_logs, e->records);
    for (size_t i = 1; i < e->count; i++) {
        struct otlp_record *r = &e->records[order[i]];
        r->is_outranked =
            r->target.message_id.n == 0 && span_context_is_valid(&r->context) &&
            memcmp(&r->context, &e->records[order[i - 1]].context, sizeof r->context) == 0;
    }
    free(order);
}

/* -- the request ----------------------------------------------------------------------------- */

static const struct layout {
    struct otlp_field resources, scopes, items;
    void (*read)(struct extractor *x, struct otlp_message item);
} layouts[] = {
    [OTLP_TRACES] = {{1, "resourceSpans"}, {2, "scopeSpans"}, {2, "spans"}, read_span},
    [OTLP_LOGS] = {{1, "resourceLogs"}, {2, "scopeLogs"}, {2, "logRecords"}, read_log},
};

static void read_resource(struct extractor *x, const struct layout *layout, struct otlp_message m) {
    const struct otlp_list attributes =
        otlp_list_of(otlp_get_message(m, FIELD(1, "resource")), FIELD(1, "attributes"));
    x->worker = keep_text(x, either_attribute(attributes, "service.instance.id", "host.name"),
                          LIMIT_WORKER);
    x->worker_version = keep_text(x, string_attribute(attributes, "service.version"), LIMIT_WORKER);

    struct otlp_list scopes = otlp_list_of(m, layout->scopes);
    for (struct otlp_message scope, item; otlp_list_next(&scopes, &scope);) {
        x->scope = otlp_get_string(otlp_get_message(scope, FIELD(1, "scope")), FIELD(1, "name"));
        struct otlp_list items = otlp_list_of(scope, layout->items);
        for (; !x->is_full && otlp_list_next(&items, &item); x->export->item_count++)
            layout->read(x, item);
    }
}

__attribute__((format(printf, 3, 4))) static enum err fail(struct otlp_export *e, enum err result,
                                                           const char *format, ...) {
    otlp_export_release(e);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(e->error, sizeof e->error, format, arguments);
    va_end(arguments);
    return result;
}

static enum err extract(enum otlp_signal signal, struct otlp_message request,
                        struct otlp_export *e) {
    const char *invalid = NULL;
    request.invalid = &invalid;
    struct extractor x = {.export = e};
    buf_init(&x.repaired, SIZE_MAX);
    buf_init(&x.shortened, SIZE_MAX);
    struct otlp_list resources = otlp_list_of(request, layouts[signal].resources);
    for (struct otlp_message resource; otlp_list_next(&resources, &resource);)
        read_resource(&x, &layouts[signal], resource);
    buf_release(&x.repaired);
    buf_release(&x.shortened);
    if (x.is_full)
        return fail(e, ERR_TOO_LARGE, "the request has more than %d consumer spans or exceptions",
                    OTLP_RECORDS_MAX);
    if (invalid != NULL)
        return fail(e, ERR_INVALID, "the request is not valid OTLP: cannot read %s", invalid);
    if (signal == OTLP_LOGS)
        mark_outranked_logs(e);
    return OK;
}

static enum err extract_json(enum otlp_signal signal, struct span text, struct otlp_export *e) {
    if (json_count_values(text) > OTLP_JSON_VALUES_MAX)
        return fail(e, ERR_TOO_LARGE, "the request has more than %d JSON values",
                    OTLP_JSON_VALUES_MAX);
    struct json_error error;
    struct json *root = json_parse_lossy(encoding_skip_mark(text), &error);
    if (root == NULL)
        return fail(e, ERR_INVALID, "invalid JSON at line %d, column %d: %s", error.line,
                    error.column, error.text);
    const enum err result = json_is(root, JSON_OBJECT)
                                ? extract(signal, (struct otlp_message){.json = root}, e)
                                : fail(e, ERR_INVALID, "the JSON is not an object");
    json_free(root);
    return result;
}

enum err otlp_export_decode(const struct otlp_request *r, struct otlp_export *ret) {
    *ret = (struct otlp_export){0};
    struct buf inflated;
    buf_init(&inflated, SIZE_MAX);
    enum err result =
        r->is_gzip && r->body.n > 0 ? gzip_inflate(r->body, r->bytes_max, &inflated) : OK;
    const struct span body = r->is_gzip ? buf_span(&inflated) : r->body;
    if (result == ERR_TOO_LARGE)
        result = fail(ret, result, "the inflated body exceeds the limit of %zu bytes (body-max)",
                      r->bytes_max);
    else if (result != OK)
        result = fail(ret, ERR_INVALID, "the body is not valid gzip");
    else if (r->is_json)
        result = extract_json(r->signal, body, ret);
    else
        result = extract(r->signal, (struct otlp_message){.bytes = body}, ret);
    buf_release(&inflated);
    return result;
}

void otlp_export_release(struct otlp_export *e) {
    free(e->records);
    arena_release(&e->arena);
    *e = (struct otlp_export){0};
}
