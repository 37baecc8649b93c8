#include "model/dialect/workflow.h"

#include "base/json_member.h"
#include "model/content/content.h"
#include "model/dialect/task_limit.h"
#include "model/dialect/text.h"
#include "model/xsd.h"

#include <string.h>
#include <sys/param.h>

struct task {
    struct layers content;
    struct json *own_headers;
    const struct json *headers, *body; /* NULL if they are not JSON */
};

/* On brokers without headers, Celery keeps them in a wrapper around the payload. */
static void task_init(struct task *t, struct span headers, struct span payload) {
    content_open(&t->content, payload.p != NULL ? payload : span_str(""));
    t->headers = t->own_headers = json_parse_container(headers);
    t->body = content_last(&t->content)->root;
    for (size_t i = 0; i < t->content.count; i++)
        if (t->content.layers[i].wrapper == WRAPPER_CELERY)
            t->headers = json_get(t->content.layers[i].root, "headers");
}

static void task_release(struct task *t) {
    json_free(t->own_headers);
    content_release(&t->content);
}

/* An application may use the same member, so a second one must show the framework. */
static struct span name_beside(const struct json *object, const char *name, const char *sign) {
    return json_get(object, sign) != NULL ? member_text(object, name) : (struct span){0};
}

static struct span protocol_1_name(const struct json *body) {
    return json_get(body, "args") != NULL ? name_beside(body, "task", "id") : (struct span){0};
}

static bool add_name(struct span name, struct buf *out) {
    buf_add_span(out, name);
    return name.n > 0;
}

bool task_name_in_headers(struct span headers, struct buf *out) {
    if (!text_contains(headers, "\"task"))
        return false;
    struct json *parsed = json_parse_container(headers);
    const bool has_name = add_name(name_beside(parsed, "task", "id"), out) ||
                          add_name(name_beside(parsed, "task_name", "task_id"), out);
    json_free(parsed);
    return has_name;
}

/* Of a compressed task in protocol 1, only kombu's header is readable. */
bool task_name_in_payload(struct span headers, struct span payload, struct buf *out) {
    if (payload.p == NULL)
        return false;
    const struct span prefix = span_of(payload.p, MIN(payload.n, TASK_PREFIX_BYTES));
    if (!task_limit_may_follow(prefix) && !text_contains(prefix, "\"task\"") &&
        !text_contains(headers, "\"compression\""))
        return false;
    struct task t;
    task_init(&t, (struct span){0}, payload);
    const bool has_name = add_name(name_beside(t.headers, "task", "id"), out) ||
                          add_name(protocol_1_name(t.body), out) ||
                          add_name(name_beside(t.body, "actor_name", "message_id"), out) ||
                          add_name(name_beside(t.body, "displayName", "maxTries"), out);
    task_release(&t);
    return has_name;
}

/* Celery polls a chord by retrying a task. A message in Dramatiq's delay queue has an `eta`. */
bool task_is_timer(struct span headers, struct span payload) {
    struct task t;
    task_init(&t, headers, payload);
    const bool is_timer =
        span_equal_str(member_text(t.headers, "task"), "celery.chord_unlock") ||
        (json_get(t.body, "actor_name") && json_get(json_get(t.body, "options"), "eta"));
    task_release(&t);
    return is_timer;
}

static bool is_laravel_body(const struct json *body) {
    return json_get(body, "displayName") != NULL && json_get(body, "maxTries") != NULL;
}

bool laravel_is_job(struct span payload) {
    struct json *body = json_parse_container(payload);
    const bool is_job = is_laravel_body(body);
    json_free(body);
    return is_job;
}

/* The job's `uuid` comes first, and its limits precede its data. A null `maxTries` leaves the limit to the worker. */
bool laravel_may_give_up(struct span payload, uint64_t deliveries_max) {
    if (!span_starts_with(payload, "{\"uuid\"") ||
        !text_contains(span_of(payload.p, MIN(payload.n, TASK_PREFIX_BYTES)), "\"maxTries\""))
        return false;
    struct json *body = json_parse_container(payload);
    const int64_t tries = member_integer(body, "maxTries", 1),
                  exceptions = member_integer(body, "maxExceptions", 0);
    const bool may_give_up =
        is_laravel_body(body) && (member_integer(body, "retryUntil", 0) > 0 ||
                                  (tries > 0 && (uint64_t)tries <= deliveries_max) ||
                                  (exceptions > 0 && (uint64_t)exceptions <= deliveries_max));
    json_free(body);
    return may_give_up;
}

uint32_t celery_retries(struct span headers) {
    static const char member[] = "\"retries\":";
    const size_t n = sizeof member - 1;
    const uint8_t *at = headers.n > n ? memmem(headers.p, headers.n - 1, member, n) : NULL;
    if (at == NULL || at[n] == '0')
        return 0;
    struct json *parsed = json_parse_container(headers);
    const int64_t retries =
        member_text(parsed, "task").n > 0 ? member_integer(parsed, "retries", 0) : 0;
    json_free(parsed);
    return retries > 0 && retries <= UINT16_MAX ? (uint32_t)retries : 0;
}

int64_t celery_eta(struct span headers) {
    static const char name[] = "\"eta\"";
    if (headers.n == 0 || memmem(headers.p, headers.n, name, sizeof name - 1) == NULL)
        return 0;
    struct json *parsed = json_parse_container(headers);
    int64_t at;
    const bool has_eta = xsd_time_parse(member_text(parsed, "eta"), &at);
    json_free(parsed);
    return has_eta ? at : 0;
}

/* Kombu's wrapper begins with `{"body"`, and is usually in Base64. */
static bool may_be_wrapped_task(struct span payload) {
    return span_starts_with(payload, "eyJib2R5I") || span_starts_with(payload, "{\"body\"");
}

int64_t celery_wrapped_eta(struct span payload) {
    if (!may_be_wrapped_task(payload))
        return 0;
    struct task t;
    task_init(&t, (struct span){0}, payload);
    int64_t at;
    const bool has_eta =
        member_text(t.headers, "task").n > 0 && xsd_time_parse(member_text(t.headers, "eta"), &at);
    task_release(&t);
    return has_eta ? at : 0;
}

/* Python writes an offset such as +02:00. Without one, the time is in the worker's zone. */
static bool has_utc_offset(struct span time) {
    return time.n > 6 && (time.p[time.n - 6] == '+' || time.p[time.n - 6] == '-') &&
           time.p[time.n - 3] == ':';
}

int64_t celery_wrapped_expiry(struct span payload) {
    if (!may_be_wrapped_task(payload))
        return 0;
    struct task t;
    task_init(&t, (struct span){0}, payload);
    const struct span expires = member_text(t.headers, "expires");
    int64_t at;
    const bool has_expiry = member_text(t.headers, "task").n > 0 && has_utc_offset(expires) &&
                            xsd_time_parse(expires, &at);
    task_release(&t);
    return has_expiry ? at : 0;
}

static bool names_task(struct span json) {
    struct json *parsed = json_parse_container(json);
    const bool is_task = member_text(parsed, "task").n > 0 && member_text(parsed, "id").n > 0;
    json_free(parsed);
    return is_task;
}

/* Protocol 1 has its fields in the body, and begins with the name. Other programs use such names too, but not `taskset`. */
bool celery_is_task(struct span headers, struct span payload) {
    if (text_contains(headers, "\"task\""))
        return names_task(headers);
    return payload.p != NULL && span_starts_with(payload, "{\"task\"") &&
           text_contains(payload, "\"taskset\"") && names_task(payload);
}

bool taskiq_is_task(struct span headers) {
    if (!text_contains(headers, "\"task_name\""))
        return false;
    struct json *parsed = json_parse_container(headers);
    const bool is_task = name_beside(parsed, "task_name", "task_id").n > 0;
    json_free(parsed);
    return is_task;
}

/* Only the queue's name precedes the actor's. */
struct dramatiq_options dramatiq_options_read(struct span payload) {
    enum { PREFIX_BYTES = 512 };
    static const char name[] = "\"actor_name\"";
    if (payload.p == NULL ||
        memmem(payload.p, MIN(payload.n, PREFIX_BYTES), name, sizeof name - 1) == NULL)
        return (struct dramatiq_options){0};
    struct json *body = json_parse_container(payload);
    const bool is_task = json_get(body, "actor_name") != NULL;
    const struct json *options = is_task ? json_get(body, "options") : NULL;
    const int64_t retries = member_integer(options, "retries", 0),
                  eta = member_integer(options, "eta", 0);
    json_free(body);
    return (struct dramatiq_options){
        .is_task = is_task,
        .retries = retries > 0 && retries <= UINT16_MAX ? (uint32_t)retries : 0,
        .eta = MAX(eta, 0)};
}

/* If the step is itself a chord, its callback is the member of an outer one. */
static bool step_names_chord(const struct json *step) {
    for (; step != NULL; step = json_get(json_get(step, "kwargs"), "body"))
        if (json_is(json_get(json_get(step, "options"), "chord"), JSON_OBJECT))
            return true;
    return false;
}

/* The body is [args, kwargs, {"chord": ..., "chain": [...], "errbacks": [...]}]. */
static const struct json *links_of(const struct json *body) {
    return json_is(body, JSON_ARRAY) && json_count(body) == 3 ? json_at(body, 2) : NULL;
}

static bool body_names_chord(const struct json *body) {
    const struct json *links = links_of(body);
    const struct json *chain = json_get(links, "chain");
    for (size_t i = 0; json_is(chain, JSON_ARRAY) && i < json_count(chain); i++)
        if (step_names_chord(json_at(chain, i)))
            return true;
    return json_is(json_get(links, "chord"), JSON_OBJECT);
}

/* Task protocol 1 has all its fields in the body. */
static bool is_protocol_1_member(const struct json *body) {
    return member_text(body, "task").n > 0 && member_text(body, "taskset").n > 0 &&
           json_is(json_get(body, "chord"), JSON_OBJECT);
}

/* If the body is pickled or unread, any member of a group may be in a chord. */
static enum celery_kind kind_of(const struct task *t) {
    const bool is_task = member_text(t->headers, "task").n > 0;
    const bool is_member = !is_task          ? is_protocol_1_member(t->body)
                           : t->body != NULL ? body_names_chord(t->body)
                                             : member_text(t->headers, "group").n > 0;
    return is_member ? CELERY_CHORD_MEMBER : is_task ? CELERY_TASK : CELERY_NONE;
}

enum celery_kind celery_kind_of(struct span headers, struct span payload) {
    struct task t;
    task_init(&t, headers, payload);
    const enum celery_kind kind = kind_of(&t);
    task_release(&t);
    return kind;
}
