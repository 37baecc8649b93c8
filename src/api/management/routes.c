/* The route table, the parameters and bodies of requests, and the error format. */
#include "api/management/internal.h"

#include "api/parameters.h"
#include "base/json_merge.h"

#define PREFIX "/api/"

/* The resource on which a route's action is authorized. */
enum scope {
    FILTERED, /* only the role is checked: the handler authorizes each resource */
    QUEUE,
    EXCHANGE,
    SERVER,
};

/* clang-format off */
static const struct management_route {
    enum method method;
    const char *path;
    management_handler *handle;
    enum action action;
    enum scope scope;
} routes[] = {
    {METHOD_GET, "overview", management_overview, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "whoami", management_whoami, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "nodes", management_nodes, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "nodes/{name}", management_node, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "cluster-name", management_cluster_name, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "feature-flags", management_feature_flags, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "queues", management_queues, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "queues/detailed", management_queues, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "queues/{vhost}", management_queues, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "queues/{vhost}/{queue}", management_queues, ACTION_INSPECT, QUEUE},
    {METHOD_PUT, "queues/{vhost}/{queue}", management_queue_put, ACTION_DECLARE, QUEUE},
    {METHOD_DELETE, "queues/{vhost}/{queue}", management_queue_delete, ACTION_CONFIGURE, QUEUE},
    {METHOD_GET, "queues/{vhost}/{queue}/bindings", management_bindings, ACTION_INSPECT, QUEUE},
    {METHOD_POST, "queues/{vhost}/{queue}/get", management_get, ACTION_INSPECT, QUEUE},
    {METHOD_DELETE, "queues/{vhost}/{queue}/contents", management_purge, ACTION_OPERATE, QUEUE},
    {METHOD_GET, "exchanges", management_exchanges, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "exchanges/{vhost}", management_exchanges, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "exchanges/{vhost}/{exchange}", management_exchanges, ACTION_INSPECT, EXCHANGE},
    {METHOD_PUT, "exchanges/{vhost}/{exchange}", management_exchange_put, ACTION_DECLARE, EXCHANGE},
    {METHOD_DELETE, "exchanges/{vhost}/{exchange}", management_exchange_delete, ACTION_CONFIGURE, EXCHANGE},
    {METHOD_GET, "exchanges/{vhost}/{exchange}/bindings/source", management_bindings, ACTION_INSPECT, EXCHANGE},
    {METHOD_GET, "exchanges/{vhost}/{destination}/bindings/destination", management_bindings, ACTION_INSPECT, FILTERED},
    {METHOD_POST, "exchanges/{vhost}/{exchange}/publish", management_publish, ACTION_PRODUCE, FILTERED},
    {METHOD_GET, "bindings", management_bindings, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "bindings/{vhost}", management_bindings, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "bindings/{vhost}/e/{exchange}/q/{queue}", management_bindings, ACTION_INSPECT, QUEUE},
    {METHOD_POST, "bindings/{vhost}/e/{exchange}/q/{queue}", management_bind, ACTION_CONSUME, EXCHANGE},
    {METHOD_GET, "bindings/{vhost}/e/{exchange}/q/{queue}/{name}", management_bindings, ACTION_INSPECT, QUEUE},
    {METHOD_DELETE, "bindings/{vhost}/e/{exchange}/q/{queue}/{name}", management_unbind, ACTION_CONSUME, EXCHANGE},
    {METHOD_GET, "bindings/{vhost}/e/{exchange}/e/{destination}", management_bindings, ACTION_INSPECT, EXCHANGE},
    {METHOD_POST, "bindings/{vhost}/e/{exchange}/e/{destination}", management_bind, ACTION_CONSUME, EXCHANGE},
    {METHOD_GET, "bindings/{vhost}/e/{exchange}/e/{destination}/{name}", management_bindings, ACTION_INSPECT, EXCHANGE},
    {METHOD_DELETE, "bindings/{vhost}/e/{exchange}/e/{destination}/{name}", management_unbind, ACTION_CONSUME, EXCHANGE},
    {METHOD_GET, "connections", management_connections, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "connections/{name}", management_connections, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "vhosts/{vhost}/connections", management_connections, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "consumers", management_consumer_list, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "consumers/{vhost}", management_consumer_list, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "vhosts", management_vhosts, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "vhosts/{vhost}", management_vhosts, ACTION_MONITOR, FILTERED},
    {METHOD_PUT, "vhosts/{vhost}", management_vhost_put, ACTION_ADMINISTER, SERVER},
    {METHOD_DELETE, "vhosts/{vhost}", management_vhost_delete, ACTION_ADMINISTER, SERVER},
    {METHOD_GET, "policies", management_policies, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "policies/{vhost}", management_policies, ACTION_MONITOR, FILTERED},
    {METHOD_GET, "policies/{vhost}/{name}", management_policies, ACTION_MONITOR, FILTERED},
    {METHOD_PUT, "policies/{vhost}/{name}", management_policy_put, ACTION_ADMINISTER, SERVER},
    {METHOD_DELETE, "policies/{vhost}/{name}", management_policy_delete, ACTION_ADMINISTER, SERVER},
    {METHOD_GET, "definitions", management_definitions, ACTION_ADMINISTER, SERVER},
    {METHOD_POST, "definitions", management_definitions, ACTION_ADMINISTER, SERVER},
    {METHOD_GET, "definitions/{vhost}", management_definitions, ACTION_ADMINISTER, SERVER},
    {METHOD_POST, "definitions/{vhost}", management_definitions, ACTION_ADMINISTER, SERVER},
    {METHOD_GET, "aliveness-test/{vhost}", management_check_alarms, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "healthchecks/node", management_check_alarms, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/alarms", management_check_alarms, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/local-alarms", management_check_alarms, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/virtual-hosts", management_check_serving, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/is-in-service", management_check_serving, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/ready-to-serve-clients", management_check_serving, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/node-is-quorum-critical", management_check_quorum, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/port-listener/{name}", management_check_port, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/protocol-listener/{name}", management_check_protocol, ACTION_INSPECT, FILTERED},
    {METHOD_GET, "health/checks/certificate-expiration/{name}/{unit}", management_check_certificate, ACTION_INSPECT, FILTERED},
};
/* clang-format on */

/* -- the path --------------------------------------------------------------------------------- */

enum { IN_VHOST, IN_QUEUE, IN_EXCHANGE, IN_DESTINATION, IN_NAME, IN_UNIT, PARAMETER_COUNT };
static const char parameter_initials[] = "vqednu";

struct parameters {
    struct span encoded[PARAMETER_COUNT];
    struct buf decoded[PARAMETER_COUNT];
};

static bool starts_with(struct span text, const char *prefix) {
    return text.n >= strlen(prefix) && memcmp(text.p, prefix, strlen(prefix)) == 0;
}

bool management_owns(const struct request *r) {
    return starts_with(r->path, PREFIX);
}

/* A trailing slash is ignored. An empty exchange name in the middle of a path is the default exchange. */
static bool path_matches(struct span path, const char *pattern, struct parameters *ret) {
    const uint8_t *p = path.p + strlen(PREFIX), *end = path.p + path.n;
    end -= end > p && end[-1] == '/';
    *ret = (struct parameters){0};
    for (; *pattern != '\0'; pattern++) {
        if (*pattern != '{') {
            if (p == end || *p++ != (uint8_t)*pattern)
                return false;
            continue;
        }
        ptrdiff_t which = strchr(parameter_initials, pattern[1]) - parameter_initials;
        const uint8_t *start = p;
        while (p < end && *p != '/')
            p++;
        if (p == start && which != IN_EXCHANGE)
            return false;
        ret->encoded[which] = span_of(start, (size_t)(p - start));
        pattern = strchr(pattern, '}');
    }
    return p == end;
}

static const struct management_route *find_route(struct call *c, struct parameters *ret) {
    const struct request *r = c->request;
    unsigned allowed = 0;
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        if (!path_matches(r->path, routes[i].path, ret))
            continue;
        if (routes[i].method == (r->method == METHOD_HEAD ? METHOD_GET : r->method))
            return &routes[i];
        allowed |= 1U << routes[i].method;
    }
    if (allowed != 0)
        reply_problem(&c->reply, 405, "method not allowed",
                      "this path does not support the method");
    else if (starts_with(r->path, PREFIX "users") || starts_with(r->path, PREFIX "permissions"))
        reply_problem(
            &c->reply, 400, "not supported",
            "users and permissions are server settings: see amqp-user and amqp-permission, or use `nixie token create`");
    else
        reply_problem(&c->reply, 404, "no such route",
                      "Nixie does not serve this part of the management API");
    c->reply.allowed = allowed;
    return NULL;
}

static bool decode_parameter(struct management_call *m, int which, struct span encoded,
                             struct buf *out) {
    struct buf *plain = &m->call->api->scratch;
    uint8_t vhost[SCOPE_VHOST_BYTES];
    buf_clear(plain);
    (void)buf_reserve(out, 1); /* an empty value is distinct from an absent one */
    if (!percent_decode(encoded, false, plain) || !span_is_utf8(buf_span(plain)) ||
        (which != IN_NAME && plain->n > LIMIT_QUEUE_NAME))
        return false;
    struct span text = buf_span(plain);
    if (which == IN_EXCHANGE || which == IN_DESTINATION)
        return scope_name(m->vhost,
                          span_equal_str(text, DEFAULT_EXCHANGE_ALIAS) ? span_str("") : text, out);
    if (which == IN_QUEUE)
        return scope_name(m->vhost, text, out);
    buf_add_span(out, which == IN_VHOST ? scope_vhost_of(text, vhost) : text);
    return which != IN_VHOST || out->n <= VHOST_NAME_MAX;
}

static bool read_path(struct management_call *m, struct parameters *p) {
    struct span *const values[] = {&m->vhost,       &m->queue, &m->exchange,
                                   &m->destination, &m->name,  &m->unit};
    for (int i = 0; i < PARAMETER_COUNT; i++) {
        buf_init(&p->decoded[i], SIZE_MAX);
        if (p->encoded[i].p != NULL && !decode_parameter(m, i, p->encoded[i], &p->decoded[i])) {
            reply_problem(&m->call->reply, 400, "invalid name",
                          "a name in the path is too long or not valid");
            return false;
        }
        *values[i] = buf_span(&p->decoded[i]);
    }
    return true;
}

struct span management_parameter(const struct call *c, const char *name, struct buf *storage) {
    struct span rest = c->request->query, key, value;
    buf_clear(storage);
    while (query_next(&rest, &key, &value)) {
        if (!span_equal_str(key, name))
            continue;
        if (!percent_decode(value, true, storage))
            field_error_add(&c->api->errors, "", name, "bad_encoding", "has a malformed escape");
        break;
    }
    return buf_span(storage);
}

bool management_flag(const struct call *c, const char *name) {
    return span_equal_str(management_parameter(c, name, &c->api->scratch), "true");
}

/* -- the body --------------------------------------------------------------------------------- */

/* rabbitmqadmin sends booleans and numbers as strings. */
static void add_scalar(struct json_writer *w, const char *name, const struct json *v) {
    struct json_error ignored;
    struct json *parsed = json_is(v, JSON_STRING) && json_string(v).n < 32
                              ? json_parse(json_string(v), &ignored)
                              : NULL;
    if (json_is(parsed, JSON_BOOL) || json_is(parsed, JSON_INTEGER)) {
        json_name(w, name);
        json_put_raw(w, json_string(v));
    } else if (json_is(v, JSON_NULL)) {
        json_name(w, name);
        json_put_null(w);
    }
    json_free(parsed);
}

/* Returns the body in the form of an entry of a definitions file. */
static struct json *normalize_body(const struct management_call *m, const struct json *body) {
    static const char *const scalars[] = {"durable", "auto_delete", "internal", "priority",
                                          "count",   "truncate",    "requeue",  "arguments"};
    struct buf text;
    struct json_writer w;
    struct json_error ignored;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    for (size_t i = 0; i < sizeof scalars / sizeof *scalars; i++)
        add_scalar(&w, scalars[i], json_get(body, scalars[i]));
    view_text(&w, "name", m->queue.p != NULL ? m->queue : m->exchange);
    view_text(&w, "source", m->exchange);
    view_text(&w, "destination", m->queue.p != NULL ? m->queue : m->destination);
    view_str(&w, "destination_type", m->queue.p != NULL ? "queue" : "exchange");
    json_end(&w, '}');
    struct json *patch = json_parse(buf_span(&text), &ignored);
    buf_clear(&text);
    json_merge(body, patch, &text);
    struct json *merged = json_parse(buf_span(&text), &ignored);
    json_free(patch);
    buf_release(&text);
    return merged;
}

static void handle_with_body(struct management_call *m, const struct management_route *route) {
    struct call *c = m->call;
    bool is_publish = route->handle == management_publish;
    const struct json *body;
    if (!is_publish && c->request->body.n > LIMIT_BODY_AT_ONCE) {
        reply_error(&c->reply, ERR_TOO_LARGE);
        return;
    }
    if (!call_body(c, is_publish, &body))
        return;
    if (body != NULL && !json_is(body, JSON_OBJECT)) {
        reply_problem(&c->reply, 400, "invalid body", "the body must be a JSON object");
    } else {
        struct json *normalized = is_publish ? NULL : normalize_body(m, body);
        m->body = (struct fields){.object = is_publish ? body : normalized,
                                  .prefix = "",
                                  .errors = &c->api->errors,
                                  .is_lenient = true};
        route->handle(m);
        json_free(normalized);
    }
}

/* -- dispatch --------------------------------------------------------------------------------- */

static bool is_authorized(struct management_call *m, const struct management_route *route) {
    const struct service *s = m->call->service;
    const struct principal *p = &m->call->principal;
    if (m->vhost.p != NULL && !management_may_enter(s, p, m->vhost))
        return management_deny(m, "vhost", m->vhost);
    if (route->scope == QUEUE || route->scope == EXCHANGE)
        return management_require(m, route->action, route->scope == QUEUE ? m->queue : m->exchange);
    bool is_allowed = route->scope == SERVER ? management_is_admin(s, p)
                                             : p->kind == PRINCIPAL_USER ||
                                                   principal_has_role_for(s, p, route->action);
    return is_allowed || management_deny(m, "route", span_str(route->path));
}

static void handle(struct management_call *m, const struct management_route *route) {
    struct call *c = m->call;
    struct engine *e = call_engine(c);
    if (m->vhost.p != NULL && route->handle != management_vhost_put &&
        !engine_vhost_is_there(e, m->vhost))
        reply_error(&c->reply, ERR_NO_VHOST);
    else if (route->method == METHOD_PUT && m->queue.p != NULL &&
             !engine_queue_is_free(e, m->queue))
        c->comes_again = true;
    else if ((route->method == METHOD_PUT || route->method == METHOD_POST) &&
             route->handle != management_definitions)
        handle_with_body(m, route);
    else
        route->handle(m);
}

void management_dispatch(struct call *c) {
    struct management_call m = {.call = c, .act.reason = span_str("management API")};
    struct parameters parameters;
    const struct management_route *route = find_route(c, &parameters);
    json_writer_init(&m.out, c->reply.body);
    if (route != NULL && read_path(&m, &parameters) && is_authorized(&m, route) &&
        call_actor(c, &m.act.actor))
        handle(&m, route);
    for (int i = 0; i < PARAMETER_COUNT; i++)
        buf_release(&parameters.decoded[i]);
}

/* -- replies ---------------------------------------------------------------------------------- */

void management_finish(struct management_call *m, enum err e, unsigned status) {
    if (e == OK)
        m->call->reply.status = status;
    else
        reply_error(&m->call->reply, e);
}

static const char *error_name(unsigned status) {
    if (status == 401 || status == 403)
        return "not_authorised";
    return status == 404  ? "Object Not Found"
           : status < 500 ? "bad_request"
                          : "service_unavailable";
}

void management_translate_error(struct reply *reply) {
    if (strcmp(reply->content_type, "application/problem+json") != 0)
        return;
    struct json_error ignored;
    struct json *problem = json_parse_lossy(buf_span(reply->body), &ignored);
    const struct json *fields = json_get(problem, "errors");
    struct buf reason;
    buf_init(&reason, SIZE_MAX);
    if (json_count(fields) > 0) {
        buf_add_span(&reason, json_string(json_get(json_at(fields, 0), "field")));
        buf_add_str(&reason, ": ");
        buf_add_span(&reason, json_string(json_get(json_at(fields, 0), "message")));
    } else {
        buf_add_span(&reason, json_string(json_get(problem, "detail")));
    }
    if (reply->status == 409 || reply->status == 422)
        reply->status = 400;
    reply->content_type = "application/json";
    buf_clear(reply->body);
    struct json_writer w;
    json_writer_init(&w, reply->body);
    json_begin(&w, '{');
    view_str(&w, "error", error_name(reply->status));
    view_text(&w, "reason", buf_span(&reason));
    json_end(&w, '}');
    buf_release(&reason);
    json_free(problem);
}
