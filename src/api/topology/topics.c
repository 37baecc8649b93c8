#include "api/topology/topics.h"

#include "api/access.h"
#include "api/parameters.h"
#include "api/view.h"
#include "base/json_merge.h"
#include "model/policy/protocol_settings.h"
#include "model/scope.h"
#include "model/topic.h"
#include "service/topic_access.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000, PAGE_BYTES = 1024 * 1024 };

static struct span name_in_vhost(struct span topic) {
    struct span vhost, name;
    scope_split(topic, &vhost, &name);
    return name;
}

/* A default exchange is not a topic: publishing to it would bypass the authorization of queues. */
static bool check_name(struct call *c, enum action action) {
    struct span vhost, name;
    scope_split(c->key, &vhost, &name);
    if (name.n == 0 || c->key.n > LIMIT_QUEUE_NAME || !span_is_utf8(c->key) ||
        !scope_name(vhost, name, &c->api->scratch))
        field_error_add(&c->api->errors, "", "topic", "out_of_range",
                        "must be NAME or //VHOST/NAME, in at most %d bytes of UTF-8 without NUL",
                        LIMIT_QUEUE_NAME);
    return call_is_valid(c) && call_require(c, action, c->key);
}

static bool check_not_reserved(struct call *c) {
    struct span name = name_in_vhost(c->key);
    if (name.n >= 4 && memcmp(name.p, "amq.", 4) == 0)
        field_error_add(&c->api->errors, "", "topic", "not_allowed",
                        "must not start with amq., which is reserved for built-in topics");
    return call_is_valid(c);
}

bool call_topic(struct call *c, enum action action, struct exchange_view *ret) {
    if (!check_name(c, action))
        return false;
    if (engine_exchange(call_engine(c), c->key, ret) == OK)
        return true;
    reply_problem(&c->reply, 404, "no such topic", "the topic must be created first");
    return false;
}

bool call_topic_act(struct call *c, struct act *ret, bool *ret_force) {
    const char *const names[] = {"reason", ret_force != NULL ? "force" : NULL, NULL};
    struct span values[2] = {0};
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    *ret = (struct act){.reason = parameter_text(values[0], "reason", LIMIT_AUDIT_REASON, errors)};
    if (ret_force != NULL)
        *ret_force = parameter_flag(values[1], "force", errors);
    return call_actor(c, &ret->actor) && call_is_valid(c);
}

/* -- reading --------------------------------------------------------------------------------- */

bool topic_page_begin(struct topic_page *p, struct call *c, const char *member) {
    static const char *const names[] = {"after", "limit", NULL};
    struct span values[2];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    *p = (struct topic_page){.call = c};
    p->after = parameter_number(values[0], "after", 0, LIMIT_ID, 0, errors);
    p->limit = parameter_number(values[1], "limit", 1, PAGE_MAX, PAGE_DEFAULT, errors);
    if (!call_is_valid(c))
        return false;
    json_writer_init(&p->w, c->reply.body);
    json_begin(&p->w, '{');
    json_name(&p->w, member);
    json_begin(&p->w, '[');
    return true;
}

bool topic_page_add(struct topic_page *p, uint64_t number) {
    p->has_more = p->count == p->limit || p->w.out->n > PAGE_BYTES;
    if (p->has_more)
        return false;
    p->count++;
    p->after = number;
    return true;
}

void topic_page_end(struct topic_page *p) {
    json_end(&p->w, ']');
    view_number(&p->w, "count", p->count);
    view_number_or_null(&p->w, "next", p->has_more ? p->after : 0);
    json_end(&p->w, '}');
}

static int64_t window_seconds(const struct exchange_view *x) {
    return topic_idempotency_window_ms(x->arguments) / 1000;
}

static void view_topic(struct json_writer *w, const struct exchange_view *x) {
    json_begin(w, '{');
    view_text(w, "topic", x->name);
    view_str(w, "type", exchange_type_name(x->type));
    view_flag(w, "delayed", x->is_delayed);
    view_number(w, "idempotency_window_seconds", (uint64_t)window_seconds(x));
    view_flag(w, "internal", x->internal);
    view_number(w, "bindings", x->bindings);
    struct json *protocols = topic_protocols_parse(x->arguments);
    if (protocols != NULL) {
        json_name(w, "protocols");
        json_put_raw(w, span_str(""));
        json_dump(protocols, w->out);
    }
    json_free(protocols);
    json_end(w, '}');
}

static bool list_topic(void *ctx, const struct exchange_view *x) {
    struct topic_page *p = ctx;
    if (x->number > p->after && name_in_vhost(x->name).n > 0 &&
        call_permits(p->call, ACTION_INSPECT, x->name) && topic_page_add(p, x->number))
        view_topic(&p->w, x);
    return !p->has_more;
}

void handle_topics(struct call *c) {
    struct topic_page page;
    if (!topic_page_begin(&page, c, "topics"))
        return;
    engine_exchanges(call_engine(c), list_topic, &page);
    topic_page_end(&page);
}

void handle_topic(struct call *c) {
    struct exchange_view x;
    if (!call_topic(c, ACTION_INSPECT, &x))
        return;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    view_topic(&w, &x);
}

/* -- creating and deleting ------------------------------------------------------------------- */

/* The arguments with which an AMQP client would declare the same exchange. */
static struct span arguments_of(const struct exchange_new *x, int64_t window, struct buf *out) {
    struct json_writer w;
    buf_clear(out);
    json_writer_init(&w, out);
    json_begin(&w, '{');
    if (x->is_delayed)
        view_str(&w, TOPIC_ROUTING_ARGUMENT, exchange_type_name(x->type));
    if (window != TOPIC_WINDOW_SECONDS_DEFAULT)
        view_number(&w, TOPIC_WINDOW_ARGUMENT, (uint64_t)window);
    json_end(&w, '}');
    return buf_span(out);
}

/* `protocols` replaces the protocol settings, unless it is NULL. Returns false if the reply is set. */
static bool save_topic(struct call *c, struct exchange_new x, bool exists,
                       const struct json *protocols, const struct act *act) {
    struct buf arguments, value;
    buf_init(&arguments, SIZE_MAX);
    buf_init(&value, SIZE_MAX);
    buf_add_span(&arguments, x.arguments);
    if (json_count(protocols) > 0)
        json_dump(protocols, &value);
    if (protocols != NULL)
        json_set_member(&arguments, TOPIC_PROTOCOLS_ARGUMENT, buf_span(&value));
    bool is_change = exists && !arguments_equal(x.arguments, buf_span(&arguments));
    bool is_permitted = !is_change || call_require(c, ACTION_CONFIGURE, x.name);
    enum err e = OK;
    x.arguments = buf_span(&arguments);
    if (!exists)
        e = engine_topic_create(call_engine(c), c->now, &x, act);
    else if (is_change && is_permitted)
        e = engine_topic_configure(call_engine(c), c->now, x.name, x.arguments, act);
    buf_release(&arguments);
    buf_release(&value);
    if (e != OK)
        reply_error(&c->reply, e);
    return is_permitted && e == OK;
}

static void put_topic(struct call *c, const struct json *body) {
    static const char *const names[] = {"type", "delayed", "idempotency_window_seconds",
                                        "protocols", NULL};
    static const char *const types[] = {[EXCHANGE_DIRECT] = "direct",
                                        [EXCHANGE_FANOUT] = "fanout",
                                        [EXCHANGE_TOPIC] = "topic",
                                        [EXCHANGE_HEADERS] = "headers",
                                        NULL};
    const struct fields f = {
        .object = body, .prefix = "", .errors = &c->api->errors, .is_lenient = true};
    struct exchange_view old = {.type = EXCHANGE_TOPIC};
    bool exists = engine_exchange(call_engine(c), c->key, &old) == OK;
    if (body != NULL && !json_is(body, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    struct exchange_new x = {.name = c->key, .durable = true};
    x.type = (enum exchange_type)field_choice(&f, "type", types, (int)old.type);
    x.is_delayed = field_bool(&f, "delayed", old.is_delayed);
    int64_t window = field_int(&f, "idempotency_window_seconds", 1, TOPIC_WINDOW_SECONDS_MAX,
                               window_seconds(&old));
    const struct json *protocols = field_get(&f, "protocols");
    if (protocols != NULL)
        protocol_settings_check_topic(protocols, f.errors);
    fields_known(&f, names);
    struct act act;
    if (!call_topic_act(c, &act, NULL) || (!exists && !check_not_reserved(c)))
        return;
    if (exists &&
        (x.type != old.type || x.is_delayed != old.is_delayed || window != window_seconds(&old))) {
        reply_problem(&c->reply, 409, "topic exists",
                      "the topic has other settings, which cannot be changed");
        return;
    }
    x.arguments = exists ? old.arguments : arguments_of(&x, window, &c->api->policy);
    if (!save_topic(c, x, exists, protocols, &act))
        return;
    c->reply.status = exists ? 200 : 201;
    handle_topic(c);
}

void handle_topic_put(struct call *c) {
    const struct json *body;
    if (!check_name(c, ACTION_DECLARE) || !call_body(c, false, &body))
        return;
    put_topic(c, body);
}

void handle_topic_delete(struct call *c) {
    struct exchange_view x;
    struct act act;
    bool force;
    if (!call_topic(c, ACTION_CONFIGURE, &x) || !check_not_reserved(c) ||
        !call_topic_act(c, &act, &force))
        return;
    if (force && !authorize_unsubscribing_all(c->service, &c->principal, c->key)) {
        reply_problem(&c->reply, 403, "forbidden", FOREIGN_SUBSCRIPTIONS);
        return;
    }
    enum err e = engine_topic_delete(call_engine(c), c->now, c->key, !force, &act);
    if (e == ERR_IN_USE)
        reply_problem(&c->reply, 409, "topic in use",
                      "the topic has subscriptions; force deletes them too");
    else if (e != OK)
        reply_error(&c->reply, e);
    else
        c->reply.status = 204;
}

/* -- publishing ------------------------------------------------------------------------------ */

static void reply_published(struct call *c, const struct enqueue_body *body,
                            const struct enqueued *results) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_text(&w, "topic", c->key);
    if (body->is_batch) {
        uint64_t copies = 0, unrouted = 0;
        for (size_t i = 0; i < body->count; i++) {
            copies += results[i].queues;
            unrouted += results[i].queues == 0 && !results[i].duplicate;
        }
        view_batch_members(&w, results, body->count);
        view_number(&w, "copies", copies);
        view_number(&w, "unrouted", unrouted);
    } else {
        view_number(&w, "id", results->id);
        view_number(&w, "copies", results->queues);
        view_flag(&w, "duplicate", results->duplicate);
    }
    json_end(&w, '}');
    c->reply.status = !body->is_batch && results->duplicate ? 200 : 201;
}

static void refuse_full(struct call *c) {
    struct span queue = engine_full_queue(call_engine(c));
    if (!call_permits(c, ACTION_INSPECT, queue)) {
        reply_error(&c->reply, ERR_QUEUE_FULL);
        return;
    }
    const struct problem full = problem_of(ERR_QUEUE_FULL);
    reply_problem(&c->reply, full.status, full.title,
                  "the subscribed queue %.*s has no room; nothing was published", (int)queue.n,
                  (const char *)queue.p);
    c->reply.retry_after_s = full.retry_after_s;
}

static void publish(struct call *c, const struct enqueue_body *body) {
    enum err e = call_publish(
        c, &(struct publish){.topic = c->key, .messages = body->items, .count = body->count});
    if (e == OK)
        reply_published(c, body, c->api->enqueued);
    else if (e == ERR_QUEUE_FULL)
        refuse_full(c);
    else if (e == ERR_TOO_LARGE)
        reply_problem(&c->reply, 413, "too large",
                      "a publish is limited to %d copies, which together must fit one log segment, "
                      "and to 5,000,000 steps of its subscriptions' rules",
                      LIMIT_PUBLISH_COPIES);
    else
        reply_error(&c->reply, e);
}

void handle_publish(struct call *c) {
    struct exchange_view x;
    struct enqueue_body *body;
    if (call_topic(c, ACTION_PRODUCE, &x) && call_enqueue_body(c, &body))
        publish(c, body);
}
