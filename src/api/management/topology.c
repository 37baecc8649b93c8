/* Declares and deletes queues, exchanges, bindings, vhosts and policies, with the access rules of AMQP. */
#include "api/management/internal.h"

#include "api/topology/topology_body.h"
#include "base/percent.h"
#include "engine/vhosts.h"
#include "service/consumers/consumer.h"
#include "service/topic_access.h"

static void refuse(struct management_call *m, const char *reason) {
    reply_problem(&m->call->reply, 400, "precondition failed", "%s", reason);
}

static bool check_not_reserved(struct management_call *m, struct span scoped) {
    struct span name = local_name(scoped);
    if (name.n > 0 && !(name.n >= 4 && memcmp(name.p, "amq.", 4) == 0))
        return true;
    refuse(m, "names that begin with 'amq.' are reserved");
    return false;
}

/* Answers the declaration of an existing object. `difference` names a property that differs, or is NULL. */
static void reply_redeclared(struct management_call *m, const char *difference, struct span wanted,
                             struct span current) {
    char argument[64];
    if (difference == NULL && !arguments_difference(wanted, current, argument))
        m->call->reply.status = 204;
    else
        reply_problem(&m->call->reply, 400, "precondition failed",
                      "inequivalent arg '%s': it already exists with another value",
                      difference != NULL ? difference : argument);
}

/* -- queues ----------------------------------------------------------------------------------- */

bool management_queue_is_usable(struct management_call *m) {
    struct queue_amqp_view q;
    enum err e = engine_queue_amqp(call_engine(m->call), m->queue, &q);
    if (e != OK)
        reply_error(&m->call->reply, e);
    else if (q.exclusive)
        refuse(m, "the queue is exclusive to a connection");
    return e == OK && !q.exclusive;
}

static void apply_default_type(struct management_call *m, struct queue_declare *q) {
    struct vhost_settings vhost;
    if (q->type == QUEUE_QUORUM || field_get(&m->body, "type") != NULL ||
        json_get(field_get(&m->body, "arguments"), "x-queue-type") != NULL ||
        engine_vhost(call_engine(m->call), m->vhost, &vhost) != OK)
        return;
    q->type = queue_type_by_default(vhost.default_type, q->durable, false, q->auto_delete);
    if (q->type == QUEUE_QUORUM) {
        arguments_add_type(&m->call->api->policy, q->type);
        q->arguments = buf_span(&m->call->api->policy);
    }
}

/* A token uses the default exchange through its access to the queue that the routing key names. */
static bool may_dead_letter(struct management_call *m, const struct queue_settings *s) {
    bool is_direct = principal_is_role_based(&m->call->principal) && s->dlx.n == 0 && s->has_dlrk;
    return !s->has_dlx ||
           (management_require(m, ACTION_DIVERT, m->queue) &&
            management_require_local(m, ACTION_DIVERT_TO, is_direct ? s->dlrk : s->dlx));
}

void management_queue_put(struct management_call *m) {
    struct call *c = m->call;
    struct queue_declare q;
    struct queue_amqp_view current;
    queue_read(&q, &m->body, &c->api->policy);
    if (!call_is_valid(c) || !check_not_reserved(m, m->queue))
        return;
    apply_default_type(m, &q);
    bool exists = engine_queue_amqp(call_engine(c), m->queue, &current) == OK;
    if (exists) {
        const char *difference = current.exclusive                      ? "exclusive"
                                 : q.durable != current.durable         ? "durable"
                                 : q.auto_delete != current.auto_delete ? "auto_delete"
                                                                        : NULL;
        if (difference != NULL || current.is_declared || q.arguments.n == 0) {
            reply_redeclared(m, difference, q.arguments, current.arguments);
            return;
        }
        /* The first declaration of another protocol's queue changes it. */
        if (!management_require(m, ACTION_CONFIGURE, m->queue))
            return;
    }
    bool is_created;
    if (may_dead_letter(m, &q.settings))
        management_finish(m, engine_queue_declare(call_engine(c), c->now, &q, &is_created),
                          exists ? 204 : 201);
}

void management_queue_delete(struct management_call *m) {
    struct call *c = m->call;
    struct engine *engine = call_engine(c);
    struct queue_view q;
    if (!management_queue_is_usable(m) || engine_queue_brief(engine, m->queue, &q) != OK)
        return;
    if (management_flag(c, "if-empty") &&
        q.count[STATE_PENDING] + q.count[STATE_PROCESSING] + q.count[STATE_PARKED] > 0) {
        refuse(m, "the queue is not empty");
    } else if (management_flag(c, "if-unused") && q.waiting > 0) {
        refuse(m, "the queue is in use");
    } else {
        enum err e = engine_queue_vacate(engine, c->now, m->queue, &m->act);
        if (e == OK)
            consumers_refresh(c->service->consumers, m->queue);
        if (e == ERR_IN_USE)
            refuse(m, "the queue has a source: remove the source first");
        else
            management_finish(m, e, 204);
    }
}

/* -- exchanges -------------------------------------------------------------------------------- */

void management_exchange_put(struct management_call *m) {
    struct call *c = m->call;
    struct exchange_new x;
    struct exchange_view current;
    exchange_read(&x, &m->body, &c->api->policy);
    if (!call_is_valid(c))
        return;
    if (engine_exchange(call_engine(c), m->exchange, &current) == OK) {
        const char *difference = x.type != current.type || x.is_delayed != current.is_delayed
                                     ? "type"
                                 : x.durable != current.durable         ? "durable"
                                 : x.auto_delete != current.auto_delete ? "auto_delete"
                                 : x.internal != current.internal       ? "internal"
                                                                        : NULL;
        reply_redeclared(m, difference, x.arguments, current.arguments);
    } else if (check_not_reserved(m, m->exchange) &&
               (!x.has_alternate || (management_require(m, ACTION_DIVERT, m->exchange) &&
                                     management_require_local(m, ACTION_DIVERT_TO, x.alternate)))) {
        management_finish(m, engine_topic_create(call_engine(c), c->now, &x, &m->act), 201);
    }
}

void management_exchange_delete(struct management_call *m) {
    struct call *c = m->call;
    bool if_unused = management_flag(c, "if-unused");
    if (!if_unused && !authorize_unsubscribing_all(c->service, &c->principal, m->exchange))
        (void)management_deny(m, "the bindings of exchange", local_name(m->exchange));
    else if (check_not_reserved(m, m->exchange))
        management_finish(
            m, engine_topic_delete(call_engine(c), c->now, m->exchange, if_unused, &m->act), 204);
}

/* -- bindings --------------------------------------------------------------------------------- */

static bool may_bind(struct management_call *m) {
    struct span destination = m->queue.p != NULL ? m->queue : m->destination;
    if (local_name(m->exchange).n == 0 || local_name(destination).n == 0) {
        refuse(m, "the bindings of the default exchange cannot be changed");
        return false;
    }
    return management_require(m, ACTION_ROUTE_TO, destination) &&
           (m->queue.p == NULL || management_queue_is_usable(m));
}

/* Clients read the binding's properties key from this header. */
static void add_location(struct reply *reply, const struct binding_new *b) {
    struct buf key, location;
    buf_init(&key, SIZE_MAX);
    buf_init(&location, SIZE_MAX);
    binding_properties_key(b, &key);
    percent_encode(local_name(b->destination), &location);
    buf_add_byte(&location, '/');
    percent_encode(buf_span(&key), &location);
    if (location.n + sizeof "\r\nLocation: " < REPLY_HEADERS_BYTES)
        reply_header(reply, "Location", "%.*s", (int)location.n, (const char *)location.p);
    buf_release(&key);
    buf_release(&location);
}

void management_bind(struct management_call *m) {
    static const char *const modes[] = {"all", "any", "all-with-x", "any-with-x", NULL};
    struct call *c = m->call;
    struct binding_new b;
    binding_read(&b, &m->body, &c->api->policy);
    const struct fields arguments = {.object = field_get(&m->body, "arguments"),
                                     .prefix = "arguments.",
                                     .errors = m->body.errors};
    (void)field_choice(&arguments, "x-match", modes, 0);
    if (!may_bind(m) || !call_is_valid(c))
        return;
    enum err e = engine_bind(call_engine(c), c->now, &b);
    management_finish(m, e, 201);
    if (e == OK)
        add_location(&c->reply, &b);
}

struct binding_search {
    const struct management_call *call;
    struct binding_new binding;
    bool is_found;
};

static bool compare_binding(void *ctx, uint64_t number, const struct binding_new *b) {
    struct binding_search *s = ctx;
    const struct management_call *m = s->call;
    (void)number;
    if (!span_equal(b->destination, b->to_exchange ? m->destination : m->queue))
        return true;
    s->binding = *b;
    s->is_found = binding_has_properties_key(b, m->name, &m->call->api->scratch);
    return !s->is_found;
}

void management_unbind(struct management_call *m) {
    struct call *c = m->call;
    struct binding_search search = {.call = m};
    if (!may_bind(m))
        return;
    engine_topic_bindings(call_engine(c), m->exchange, 0, compare_binding, &search);
    if (search.is_found)
        management_finish(m, engine_unbind(call_engine(c), c->now, &search.binding), 204);
    else
        reply_problem(&c->reply, 404, "no such binding",
                      "there is no binding with that properties key");
}

/* -- vhosts, policies and definitions ----------------------------------------------------------- */

void management_vhost_put(struct management_call *m) {
    static const char *const types[] = {
        [QUEUE_CLASSIC] = "classic", [QUEUE_QUORUM] = "quorum", "undefined", "", NULL};
    struct call *c = m->call;
    struct vhost_settings s = {0};
    bool exists = engine_vhost(call_engine(c), m->vhost, &s) == OK;
    bool is_quorum =
        field_choice(&m->body, "default_queue_type", types, (int)s.default_type) == QUEUE_QUORUM;
    s.default_type = is_quorum ? QUEUE_QUORUM : QUEUE_CLASSIC;
    if (call_is_valid(c))
        management_finish(m, engine_vhost_put(call_engine(c), c->now, m->vhost, &s, &m->act),
                          exists ? 204 : 201);
}

void management_vhost_delete(struct management_call *m) {
    enum err e = engine_vhost_delete(call_engine(m->call), m->call->now, m->vhost, &m->act);
    if (e == ERR_IN_USE)
        refuse(m, "the vhost has queues or dead letters: delete them first");
    else if (e == ERR_REFUSED)
        refuse(m, "the vhost / cannot be deleted");
    else
        management_finish(m, e, 204);
}

void management_policy_put(struct management_call *m) {
    struct call *c = m->call;
    struct pattern_policy policy;
    pattern_policy_read(&policy, &m->body, &c->api->policy);
    policy.vhost = m->vhost;
    policy.name = m->name;
    if (m->name.n > LIMIT_QUEUE_NAME)
        refuse(m, "the name of the policy is too long");
    else if (call_is_valid(c))
        management_finish(m, engine_pattern_policy_put(call_engine(c), c->now, &policy, &m->act),
                          201);
}

void management_policy_delete(struct management_call *m) {
    management_finish(m,
                      engine_pattern_policy_delete(call_engine(m->call), m->call->now, m->vhost,
                                                   m->name, &m->act),
                      204);
}

/* The JSON API's /definitions has the same format, and takes the vhost from its query. */
void management_definitions(struct management_call *m) {
    struct call *c = m->call;
    const struct request *original = c->request;
    struct request translated = *original;
    uint8_t text[SCOPE_VHOST_BYTES];
    struct buf query;
    buf_init(&query, SIZE_MAX);
    if (m->vhost.p != NULL) {
        buf_add_str(&query, "vhost=");
        percent_encode(scope_vhost_plain(m->vhost, text), &query);
    }
    translated.query = buf_span(&query);
    c->request = &translated;
    if (original->method == METHOD_POST)
        handle_definitions_post(c);
    else
        handle_definitions(c);
    c->request = original;
    buf_release(&query);
}
