/* exchange.declare, delete, bind, unbind. */
#include "protocols/amqp/equivalence.h"

#include "model/predicate/binding_filter.h"
#include "model/topic.h"
#include "service/topic_access.h"

#include <string.h>

static bool is_default(struct channel *c, const struct place *x, uint32_t method) {
    if (x->plain.n > 0)
        return false;
    channel_fail(c, CODE_ACCESS_REFUSED, method, "operation not permitted on the default exchange");
    return true;
}

static bool is_reserved(struct span name) {
    return name.n >= 4 && memcmp(name.p, "amq.", 4) == 0;
}

static void fail_missing(struct channel *c, const struct place *x, uint32_t method) {
    channel_fail(c, CODE_NOT_FOUND, method, "no exchange '%.*s' in vhost '%.*s'", TEXT(x->plain),
                 TEXT(session_vhost(c->session)));
}

static void reply(struct channel *c, bool nowait, uint32_t id) {
    amqp_exchange_declare_ok_t ok = {0}; /* all of this class are empty */
    if (!nowait)
        channel_send(c, true, id, &ok);
}

/* As JSON; empty when there are none. */
static struct span arguments_text(struct amqp *a, const amqp_table_t *arguments) {
    buf_clear(&a->json);
    if (arguments->num_entries > 0)
        table_to_json(arguments, NULL, &a->json);
    return buf_span(&a->json);
}

/* -- declare --------------------------------------------------------------------------------- */

static bool is_equivalent(struct channel *c, const struct place *x, const struct exchange_new *want,
                          const struct exchange_view *is) {
    const struct declared d = {"exchange", x, AMQP_EXCHANGE_DECLARE_METHOD};
    return is_same_text(c, &d, "type", span_str(topic_type_name(want->type, want->is_delayed)),
                        span_str(topic_type_name(is->type, is->is_delayed))) &&
           is_same_text(c, &d, TOPIC_ROUTING_ARGUMENT, span_str(exchange_type_name(want->type)),
                        span_str(exchange_type_name(is->type))) &&
           is_same_flag(c, &d, "durable", want->durable, is->durable) &&
           is_same_flag(c, &d, "auto_delete", want->auto_delete, is->auto_delete) &&
           is_same_flag(c, &d, "internal", want->internal, is->internal) &&
           are_same_arguments(c, &d, want->arguments, is->arguments);
}

static const amqp_field_value_t *find_argument(const amqp_table_t *t, const char *name) {
    for (int i = 0; i < t->num_entries; i++) {
        if (span_equal_str(method_span(t->entries[i].key), name))
            return &t->entries[i].value;
    }
    return NULL;
}

/* False: the channel failed. */
static bool read_alternate(struct channel *c, const struct place *x, const amqp_table_t *arguments,
                           struct exchange_new *want) {
    const amqp_field_value_t *v = find_argument(arguments, "alternate-exchange");
    if (v == NULL)
        return true;
    struct span name = {0};
    if (v->kind == AMQP_FIELD_KIND_UTF8)
        name = method_span(v->value.bytes);
    if (v->kind != AMQP_FIELD_KIND_UTF8 || name.n > LIMIT_QUEUE_NAME || !span_is_utf8(name)) {
        channel_fail(
            c, CODE_PRECONDITION_FAILED, AMQP_EXCHANGE_DECLARE_METHOD,
            "invalid arg 'alternate-exchange' for exchange '%.*s' in vhost '%.*s': it must "
            "be the name of an exchange",
            TEXT(x->plain), TEXT(session_vhost(c->session)));
        return false;
    }
    want->alternate = name;
    want->has_alternate = true;
    return true;
}

/* False: the channel failed. */
static bool read_type(struct channel *c, struct span type, struct exchange_new *want) {
    const uint32_t method = AMQP_EXCHANGE_DECLARE_METHOD;
    if (!topic_type_read(want, type)) {
        channel_fail(c, CODE_PRECONDITION_FAILED, method, "unknown exchange type '%.*s'",
                     TEXT(type));
        return false;
    }
    const char *error = topic_arguments_read(want);
    if (error != NULL)
        channel_fail(c, CODE_PRECONDITION_FAILED, method, "invalid argument: %s", error);
    return error == NULL;
}

static void declare_new(struct channel *c, const struct place *x, struct exchange_new *want,
                        const amqp_table_t *arguments) {
    struct amqp *a = c->session->amqp;
    if (!read_alternate(c, x, arguments, want))
        return;
    if (is_reserved(x->plain)) {
        channel_fail(c, CODE_ACCESS_REFUSED, AMQP_EXCHANGE_DECLARE_METHOD,
                     "exchange name '%.*s' contains reserved prefix 'amq.*'", TEXT(x->plain));
        return;
    }
    if (want->has_alternate &&
        (!access_exchange(c, ACTION_DIVERT, x->plain, AMQP_EXCHANGE_DECLARE_METHOD) ||
         !access_exchange(c, ACTION_DIVERT_TO, want->alternate, AMQP_EXCHANGE_DECLARE_METHOD)))
        return;
    enum err e = want->arguments.n > LIMIT_HEADERS
                     ? ERR_TOO_LARGE
                     : engine_exchange_declare(a->service->engine, service_now(a->service), want);
    if (e != OK)
        channel_fail_err(c, AMQP_EXCHANGE_DECLARE_METHOD, e);
}

static void declare(struct channel *c, const amqp_exchange_declare_t *m) {
    struct amqp *a = c->session->amqp;
    const uint32_t method = AMQP_EXCHANGE_DECLARE_METHOD;
    struct place x;
    struct exchange_view is;
    if (!name_read(c, m->exchange, method, &a->name, &x) || is_default(c, &x, method) ||
        !access_exchange(c, m->passive ? ACTION_INSPECT : ACTION_DECLARE, x.plain, method))
        return;
    bool is_there = engine_exchange(a->service->engine, x.scoped, &is) == OK;
    if (m->passive) {
        if (!is_there)
            fail_missing(c, &x, method);
    } else {
        struct exchange_new want = {
            .name = x.scoped,
            .durable = m->durable,
            .auto_delete = m->auto_delete,
            .internal = m->internal,
            .arguments = arguments_text(a, &m->arguments),
        };
        if (!read_type(c, method_span(m->type), &want))
            return;
        if (is_there)
            (void)is_equivalent(c, &x, &want, &is);
        else
            declare_new(c, &x, &want, &m->arguments);
    }
    if (c->session->phase == OPEN && !c->is_closing)
        reply(c, m->nowait, AMQP_EXCHANGE_DECLARE_OK_METHOD);
}

/* -- delete ---------------------------------------------------------------------------------- */

static void delete_exchange(struct channel *c, const amqp_exchange_delete_t *m) {
    struct amqp *a = c->session->amqp;
    const uint32_t method = AMQP_EXCHANGE_DELETE_METHOD;
    struct place x;
    if (!name_read(c, m->exchange, method, &a->name, &x) || is_default(c, &x, method))
        return;
    if (is_reserved(x.plain)) {
        channel_fail(c, CODE_ACCESS_REFUSED, method,
                     "deletion of system exchange '%.*s' in vhost '%.*s' not allowed",
                     TEXT(x.plain), TEXT(session_vhost(c->session)));
        return;
    }
    if (!access_exchange(c, ACTION_CONFIGURE, x.plain, method))
        return;
    if (!m->if_unused &&
        !authorize_unsubscribing_all(a->service, &c->session->principal, x.scoped)) {
        channel_fail(c, CODE_ACCESS_REFUSED, method, FOREIGN_SUBSCRIPTIONS);
        return;
    }
    enum err e =
        engine_exchange_delete(a->service->engine, service_now(a->service), x.scoped, m->if_unused);
    if (e == ERR_IN_USE)
        channel_fail(c, CODE_PRECONDITION_FAILED, method, "exchange '%.*s' in vhost '%.*s' in use",
                     TEXT(x.plain), TEXT(session_vhost(c->session)));
    else if (e != OK && e != ERR_NO_EXCHANGE)
        channel_fail_err(c, method, e);
    else
        reply(c, m->nowait, AMQP_EXCHANGE_DELETE_OK_METHOD);
}

/* -- bind and unbind ------------------------------------------------------------------------- */

struct ends {
    struct place source, destination;
};

static bool read_ends(struct channel *c, amqp_bytes_t source, amqp_bytes_t destination,
                      uint32_t method, struct ends *ret) {
    struct amqp *a = c->session->amqp;
    return name_read(c, destination, method, &a->name, &ret->destination) &&
           !is_default(c, &ret->destination, method) &&
           access_exchange(c, ACTION_ROUTE_TO, ret->destination.plain, method) &&
           name_read(c, source, method, &a->scratch, &ret->source) &&
           !is_default(c, &ret->source, method) &&
           access_exchange(c, ACTION_CONSUME, ret->source.plain, method);
}

/* What a headers exchange matches by. False: the channel failed. */
static bool filter_is_valid(struct channel *c, const amqp_table_t *arguments, uint32_t method) {
    struct predicate_error error;
    if (find_argument(arguments, BINDING_FILTER_ARGUMENT) == NULL ||
        binding_filter_is_valid(arguments_text(c->session->amqp, arguments), &error))
        return true;
    channel_fail(c, CODE_PRECONDITION_FAILED, method,
                 "invalid arg '" BINDING_FILTER_ARGUMENT "' at byte %zu: %s", error.at, error.text);
    return false;
}

bool binding_is_valid(struct channel *c, struct span source, const amqp_table_t *arguments,
                      uint32_t method) {
    struct exchange_view x;
    if (!filter_is_valid(c, arguments, method))
        return false;
    const amqp_field_value_t *match = find_argument(arguments, "x-match");
    if (match == NULL || engine_exchange(c->session->amqp->service->engine, source, &x) != OK ||
        x.type != EXCHANGE_HEADERS)
        return true;
    if (match->kind != AMQP_FIELD_KIND_UTF8) {
        channel_fail(c, CODE_PRECONDITION_FAILED, method,
                     "Invalid x-match field type; expected longstr");
        return false;
    }
    static const char *const ways[] = {"all", "any", "all-with-x", "any-with-x"};
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        if (span_equal_str(method_span(match->value.bytes), ways[i]))
            return true;
    }
    channel_fail(
        c, CODE_PRECONDITION_FAILED, method,
        "Invalid x-match field value \"%.*s\"; expected all, any, all-with-x, or any-with-x",
        TEXT(span_cut_utf8(method_span(match->value.bytes), 64)));
    return false;
}

static void bind(struct channel *c, const amqp_exchange_bind_t *m) {
    struct amqp *a = c->session->amqp;
    struct engine *e = a->service->engine;
    const uint32_t method = AMQP_EXCHANGE_BIND_METHOD;
    struct ends ends;
    struct exchange_view x;
    if (!read_ends(c, m->source, m->destination, method, &ends))
        return;
    if (engine_exchange(e, ends.source.scoped, &x) != OK) {
        fail_missing(c, &ends.source, method);
        return;
    }
    if (engine_exchange(e, ends.destination.scoped, &x) != OK) {
        fail_missing(c, &ends.destination, method);
        return;
    }
    if (!binding_is_valid(c, ends.source.scoped, &m->arguments, method))
        return;
    const struct binding_new b = {
        .source = ends.source.scoped,
        .destination = ends.destination.scoped,
        .to_exchange = true,
        .key = method_span(m->routing_key),
        .arguments = arguments_text(a, &m->arguments),
    };
    enum err r =
        b.arguments.n > LIMIT_HEADERS ? ERR_TOO_LARGE : engine_bind(e, service_now(a->service), &b);
    if (r != OK)
        channel_fail_err(c, method, r);
    else
        reply(c, m->nowait, AMQP_EXCHANGE_BIND_OK_METHOD);
}

static void unbind(struct channel *c, const amqp_exchange_unbind_t *m) {
    struct amqp *a = c->session->amqp;
    struct ends ends;
    if (!read_ends(c, m->source, m->destination, AMQP_EXCHANGE_UNBIND_METHOD, &ends))
        return;
    const struct binding_new b = {
        .source = ends.source.scoped,
        .destination = ends.destination.scoped,
        .to_exchange = true,
        .key = method_span(m->routing_key),
        .arguments = arguments_text(a, &m->arguments),
    };
    enum err r = engine_unbind(a->service->engine, service_now(a->service), &b);
    if (r != OK && r != ERR_NO_EXCHANGE && r != ERR_NO_QUEUE)
        channel_fail_err(c, AMQP_EXCHANGE_UNBIND_METHOD, r);
    else
        reply(c, m->nowait, AMQP_EXCHANGE_UNBIND_OK_METHOD);
}

void exchange_method(struct channel *c, const struct method *m) {
    switch (m->id) {
    case AMQP_EXCHANGE_DECLARE_METHOD:
        declare(c, m->decoded);
        break;
    case AMQP_EXCHANGE_DELETE_METHOD:
        delete_exchange(c, m->decoded);
        break;
    case AMQP_EXCHANGE_BIND_METHOD:
        bind(c, m->decoded);
        break;
    case AMQP_EXCHANGE_UNBIND_METHOD:
        unbind(c, m->decoded);
        break;
    default:
        channel_unexpected(c, m);
    }
}
