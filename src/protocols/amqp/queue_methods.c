/* queue.declare, bind, unbind, purge, delete. */
#include "engine/queues.h"
#include "protocols/amqp/equivalence.h"

#include "base/be.h"
#include "base/mem.h"
#include "model/rabbitmq/stream_probe.h"
#include "model/scope.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DECLARE AMQP_QUEUE_DECLARE_METHOD

static uint32_t counted(uint64_t n) {
    return n > UINT32_MAX ? UINT32_MAX : (uint32_t)n;
}

static uint64_t ready_in(struct amqp *a, struct span scoped) {
    struct queue_view v;
    return engine_queue_brief(a->service->engine, scoped, &v) == OK ? v.ready : 0;
}

static void remember(struct channel *c, struct span name) {
    if (span_equal(c->last_queue, name))
        return;
    char *copy = mem_grow((void *)(uintptr_t)c->last_queue.p, name.n + 1);
    memcpy(copy, name.p, name.n);
    c->last_queue = span_of(copy, name.n);
}

/* -- equivalence: is a declaration the same as what is there? -------------------------------------- */

/* A queue that AMQP never declared has no arguments yet: the first declaration gives it some. */
static bool is_equivalent(struct channel *c, const struct place *q,
                          const struct queue_declare *want, const struct queue_amqp_view *is) {
    const struct consumer_group *owner =
        consumers_owner(c->session->amqp->service->consumers, q->scoped);
    if (owner != (want->exclusive ? &c->session->group : NULL)) {
        channel_fail(c, CODE_RESOURCE_LOCKED, DECLARE,
                     "cannot obtain exclusive access to locked queue '%.*s' in vhost '%.*s'. It "
                     "could be originally declared on another connection or the exclusive property "
                     "value does not match that of the original declaration.",
                     TEXT(q->plain), TEXT(session_vhost(c->session)));
        return false;
    }
    const struct declared d = {"queue", q, DECLARE};
    return is_same_flag(c, &d, "durable", want->durable, is->durable) &&
           is_same_flag(c, &d, "auto_delete", want->auto_delete, is->auto_delete) &&
           (!is->is_declared || are_same_arguments(c, &d, want->arguments, is->arguments));
}

/* -- declare --------------------------------------------------------------------------------- */

static void fail_argument(struct channel *c, const struct place *q,
                          const struct settings_error *error) {
    channel_fail(c, CODE_PRECONDITION_FAILED, DECLARE,
                 "invalid arg '%s' for queue '%.*s' in vhost '%.*s': %s", error->name,
                 TEXT(q->plain), TEXT(session_vhost(c->session)), error->why);
}

/* JSON, in which arguments are read, does not tell 5.0 from 5. */
static bool has_whole_numbers(struct channel *c, const struct place *q, const amqp_table_t *t) {
    for (int i = 0; i < t->num_entries; i++) {
        const amqp_table_entry_t *entry = &t->entries[i];
        struct span name = method_span(entry->key);
        bool is_real =
            entry->value.kind == AMQP_FIELD_KIND_F32 || entry->value.kind == AMQP_FIELD_KIND_F64;
        if (!is_real || !queue_argument_is_whole(name))
            continue;
        struct settings_error error = {.why = "{unacceptable_type,double}"};
        (void)snprintf(error.name, sizeof error.name, "%.*s", TEXT(name));
        fail_argument(c, q, &error);
        return false;
    }
    return true;
}

/* What a quorum queue cannot be. */
static bool fits_type(struct channel *c, const struct place *q, const struct queue_declare *want) {
    if (want->type != QUEUE_QUORUM)
        return true;
    const char *property = NULL;
    if (want->exclusive)
        property = "exclusive-owner";
    else if (!want->durable)
        property = "non-durable";
    else if (want->auto_delete)
        property = "auto-delete";
    if (property == NULL)
        return true;
    channel_fail(c, CODE_PRECONDITION_FAILED, DECLARE,
                 "invalid property '%s' for queue '%.*s' in vhost '%.*s'", property, TEXT(q->plain),
                 TEXT(session_vhost(c->session)));
    return false;
}

/* Asked of who gives a queue its exchange, once. */
static bool may_dead_letter(struct channel *c, const struct place *q,
                            const struct queue_settings *s) {
    /* As in publishing, a token uses the default exchange through its access to the queue. */
    bool is_direct =
        c->session->principal.kind == PRINCIPAL_NAMED_TOKEN && s->dlx.n == 0 && s->has_dlrk;
    return !s->has_dlx || (access_queue(c, ACTION_DIVERT, q->plain, DECLARE) &&
                           (is_direct ? access_queue(c, ACTION_DIVERT_TO, s->dlrk, DECLARE)
                                      : access_exchange(c, ACTION_DIVERT_TO, s->dlx, DECLARE)));
}

/* False: the channel failed. Creates the queue when there is none. */
static bool declare_so(struct channel *c, const struct place *q, struct queue_declare *want,
                       const struct json *arguments, const amqp_table_t *table) {
    struct amqp *a = c->session->amqp;
    struct engine *engine = a->service->engine;
    struct settings_error error;
    struct queue_amqp_view is;
    bool is_there = engine_queue_amqp(engine, q->scoped, &is) == OK;
    if (!is_there) /* another protocol may have deleted it */
        consumers_refresh(a->service->consumers, q->scoped);
    const bool is_restored =
        is_there && is.was_temporary && consumers_owner(a->service->consumers, q->scoped) == NULL;
    if (is_there && !is_restored && !is_equivalent(c, q, want, &is))
        return false;
    /* The first declaration of another protocol's queue changes it, and could make it drop messages. */
    if (is_there && !is.is_declared &&
        !authorize(a->service, &c->session->principal, ACTION_CONFIGURE, q->scoped)) {
        bool is_plain = table->num_entries == 0 && !want->exclusive && !want->auto_delete;
        return is_plain || access_queue(c, ACTION_CONFIGURE, q->plain, DECLARE);
    }
    if (!is_there || !is.is_declared) {
        if (!queue_settings_read(arguments, true, &want->settings, &want->type, &error)) {
            fail_argument(c, q, &error);
            return false;
        }
        if (!has_whole_numbers(c, q, table) || !fits_type(c, q, want) ||
            !may_dead_letter(c, q, &want->settings))
            return false;
        bool created;
        enum err e = engine_queue_declare(engine, service_now(a->service), want, &created);
        if (e != OK) {
            channel_fail_err(c, DECLARE, e);
            return false;
        }
        if ((created || is_restored) && want->exclusive)
            consumer_group_own(a->service->consumers, &c->session->group, q->scoped);
    }
    consumers_touch(a->service->consumers, q->scoped);
    return true;
}

/* It names no type, and its vhost's is quorum. */
static bool is_quorum_by_default(struct channel *c, const amqp_queue_declare_t *m) {
    struct vhost_settings s;
    for (int i = 0; i < m->arguments.num_entries; i++) {
        if (span_equal_str(method_span(m->arguments.entries[i].key), "x-queue-type"))
            return false;
    }
    return engine_vhost(c->session->amqp->service->engine, session_vhost(c->session), &s) == OK &&
           queue_type_by_default(s.default_type, m->durable, m->exclusive, m->auto_delete) ==
               QUEUE_QUORUM;
}

/* The arguments as a JSON object, its text in a->json; NULL: the channel failed. */
static struct json *read_arguments(struct channel *c, const struct place *q,
                                   const amqp_queue_declare_t *m) {
    struct amqp *a = c->session->amqp;
    buf_clear(&a->json);
    table_to_json(&m->arguments, NULL, &a->json);
    if (is_quorum_by_default(c, m))
        arguments_add_type(&a->json, QUEUE_QUORUM);
    struct json_error error;
    struct json *arguments =
        a->json.n <= LIMIT_HEADERS ? json_parse(buf_span(&a->json), &error) : NULL;
    if (arguments == NULL)
        channel_fail(c, CODE_PRECONDITION_FAILED, DECLARE,
                     "invalid arguments for queue '%.*s' in vhost '%.*s': too large",
                     TEXT(q->plain), TEXT(session_vhost(c->session)));
    return arguments;
}

/* An earlier release may have created an ordinary queue of that name. */
static bool is_stream_probe(const struct amqp *a, const struct place *q,
                            const struct json *arguments) {
    const struct json *type = json_get(arguments, "x-queue-type");
    struct queue_amqp_view existing;
    return is_stream_probe_name(q->scoped) && json_is(type, JSON_STRING) &&
           span_equal_str(json_string(type), "stream") &&
           engine_queue_amqp(a->service->engine, q->scoped, &existing) != OK;
}

static bool declare_active(struct channel *c, const amqp_queue_declare_t *m,
                           const struct place *q) {
    struct amqp *a = c->session->amqp;
    if (!access_queue(c, ACTION_DECLARE, q->plain, DECLARE))
        return false;
    struct json *arguments = read_arguments(c, q, m);
    if (arguments == NULL)
        return false;
    struct queue_declare want = {
        .name = q->scoped,
        .durable = m->durable && !m->exclusive,
        .exclusive = m->exclusive,
        .auto_delete = m->auto_delete,
    };
    if (!span_equal_str(buf_span(&a->json), "{}"))
        want.arguments = buf_span(&a->json);
    bool ok = is_stream_probe(a, q, arguments) || declare_so(c, q, &want, arguments, &m->arguments);
    json_free(arguments);
    return ok;
}

/* The name that the client gives to a new queue, or one of ours. False: the channel failed. */
static bool name_new(struct channel *c, amqp_bytes_t given, struct place *ret) {
    struct amqp *a = c->session->amqp;
    struct span name = name_strip(a, given);
    if (name.n >= 4 && memcmp(name.p, "amq.", 4) == 0) {
        channel_fail(c, CODE_ACCESS_REFUSED, DECLARE,
                     "queue name '%.*s' contains reserved prefix 'amq.*'", TEXT(name));
        return false;
    }
    if (name.n == 0) {
        name_make("amq.gen-", &a->scratch);
        name = buf_span(&a->scratch);
    }
    return name_read(c, method_bytes(name), DECLARE, &a->name, ret);
}

/* Whether answers can be asked for at all, and whether somebody still waits for them at an address:
 * that is asked by declaring the name of either. */
static void declare_address(struct channel *c, const amqp_queue_declare_t *m) {
    struct span name = method_span(m->queue);
    if (!span_equal_str(name, REPLY_QUEUE) && !reply_is_there(c->session->amqp, name)) {
        channel_fail(c, CODE_NOT_FOUND, DECLARE, "no queue '%.*s' in vhost '%.*s'",
                     TEXT(method_span(m->queue)), TEXT(session_vhost(c->session)));
        return;
    }
    amqp_queue_declare_ok_t ok = {.queue = m->queue, .consumer_count = 1};
    if (!m->nowait)
        channel_send(c, true, AMQP_QUEUE_DECLARE_OK_METHOD, &ok);
}

static void declare(struct channel *c, const amqp_queue_declare_t *m) {
    struct amqp *a = c->session->amqp;
    struct place q;
    struct queue_amqp_view view;
    struct span given = method_span(m->queue);
    if (span_equal_str(given, REPLY_QUEUE) || reply_is_address(given)) {
        declare_address(c, m);
        return;
    }
    if (m->passive) {
        if (!name_find_queue(c, m->queue, ACTION_INSPECT, DECLARE, &a->name, &q, &view))
            return;
        consumers_touch(a->service->consumers, q.scoped);
    } else {
        if (!name_new(c, m->queue, &q) || !declare_active(c, m, &q))
            return;
    }
    remember(c, q.plain);
    amqp_queue_declare_ok_t ok = {
        .queue = method_bytes(q.plain),
        .message_count = counted(ready_in(a, q.scoped)),
        .consumer_count = consumers_count(a->service->consumers, q.scoped),
    };
    if (!m->nowait)
        channel_send(c, true, AMQP_QUEUE_DECLARE_OK_METHOD, &ok);
}

bool queue_declare_waits(struct session *s, struct span in) {
    struct amqp *a = s->amqp;
    struct frame f;
    const char *why;
    const size_t id_at = 7,
                 name_at = 6; /* in the frame; in its payload, behind the id and a number */
    if (in.n < id_at + 4 || in.p[0] != FRAME_METHOD || be_get32(in.p + id_at) != DECLARE ||
        s->phase != OPEN || frame_read(in, s->frame_max, &f, &why) != FRAME_WHOLE)
        return false;
    struct span p = f.payload;
    if (p.n <= name_at || p.n - name_at - 1 < p.p[name_at])
        return false; /* it is ill-formed, and will be told so */
    struct span name = span_of(p.p + name_at + 1, p.p[name_at]);
    if (!scope_name(session_vhost(s), name_strip(a, method_bytes(name)), &a->name))
        return false;
    consumers_reap(a->service->consumers, buf_span(&a->name));
    return !engine_queue_is_free(a->service->engine, buf_span(&a->name));
}

/* -- bind and unbind ------------------------------------------------------------------------- */

/* False: the channel failed. */
static bool read_exchange(struct channel *c, amqp_bytes_t given, uint32_t method,
                          struct place *ret) {
    if (!name_read(c, given, method, &c->session->amqp->scratch, ret))
        return false;
    if (ret->plain.n > 0)
        return access_exchange(c, ACTION_CONSUME, ret->plain, method);
    channel_fail(c, CODE_ACCESS_REFUSED, method, "operation not permitted on the default exchange");
    return false;
}

static struct span arguments_text(struct amqp *a, const amqp_table_t *arguments) {
    buf_clear(&a->json);
    if (arguments->num_entries > 0)
        table_to_json(arguments, NULL, &a->json);
    return buf_span(&a->json);
}

/* The queue that was declared last, not named, stands for an empty key, too. */
static struct binding_new binding_of(struct amqp *a, const struct place *q, const struct place *x,
                                     bool is_last_queue, amqp_bytes_t routing_key,
                                     const amqp_table_t *arguments) {
    struct span key = method_span(routing_key);
    return (struct binding_new){
        .source = x->scoped,
        .destination = q->scoped,
        .key = key.n == 0 && is_last_queue ? q->plain : key,
        .arguments = arguments_text(a, arguments),
    };
}

static void bind(struct channel *c, const amqp_queue_bind_t *m) {
    struct amqp *a = c->session->amqp;
    struct engine *engine = a->service->engine;
    const uint32_t method = AMQP_QUEUE_BIND_METHOD;
    struct place q, x;
    struct queue_amqp_view view;
    struct exchange_view exchange;
    if (!name_find_queue(c, m->queue, ACTION_ROUTE_TO, method, &a->name, &q, &view) ||
        !read_exchange(c, m->exchange, method, &x))
        return;
    if (engine_exchange(engine, x.scoped, &exchange) != OK) {
        channel_fail(c, CODE_NOT_FOUND, method, "no exchange '%.*s' in vhost '%.*s'", TEXT(x.plain),
                     TEXT(session_vhost(c->session)));
        return;
    }
    if (!binding_is_valid(c, x.scoped, &m->arguments, method))
        return;
    const struct binding_new b =
        binding_of(a, &q, &x, name_strip(a, m->queue).n == 0, m->routing_key, &m->arguments);
    enum err e = b.arguments.n > LIMIT_HEADERS ? ERR_TOO_LARGE
                                               : engine_bind(engine, service_now(a->service), &b);
    if (e != OK) {
        channel_fail_err(c, method, e);
        return;
    }
    amqp_queue_bind_ok_t ok = {0};
    if (!m->nowait)
        channel_send(c, true, AMQP_QUEUE_BIND_OK_METHOD, &ok);
}

static void unbind(struct channel *c, const amqp_queue_unbind_t *m) {
    struct amqp *a = c->session->amqp;
    const uint32_t method = AMQP_QUEUE_UNBIND_METHOD;
    struct place q, x;
    if (!name_read_queue(c, m->queue, method, &a->name, &q) ||
        !access_queue(c, ACTION_ROUTE_TO, q.plain, method) || !name_may_use(c, &q, method) ||
        !read_exchange(c, m->exchange, method, &x))
        return;
    const struct binding_new b =
        binding_of(a, &q, &x, name_strip(a, m->queue).n == 0, m->routing_key, &m->arguments);
    enum err e = engine_unbind(a->service->engine, service_now(a->service), &b);
    if (e != OK && e != ERR_NO_EXCHANGE && e != ERR_NO_QUEUE) {
        channel_fail_err(c, method, e);
        return;
    }
    amqp_queue_unbind_ok_t ok = {0};
    channel_send(c, true, AMQP_QUEUE_UNBIND_OK_METHOD, &ok);
}

/* -- purge and delete ------------------------------------------------------------------------ */

static void purge(struct channel *c, const amqp_queue_purge_t *m) {
    struct amqp *a = c->session->amqp;
    struct place q;
    struct queue_amqp_view view;
    if (!name_find_queue(c, m->queue, ACTION_OPERATE, AMQP_QUEUE_PURGE_METHOD, &a->name, &q, &view))
        return;
    purge_begin(c, q.scoped, m->nowait);
}

static bool may_delete(struct channel *c, const struct place *q, const amqp_queue_delete_t *m,
                       uint64_t ready) {
    const char *why = NULL;
    if (m->if_unused && consumers_count(c->session->amqp->service->consumers, q->scoped) > 0)
        why = "in use";
    else if (m->if_empty && ready > 0)
        why = "not empty";
    if (why == NULL)
        return true;
    channel_fail(c, CODE_PRECONDITION_FAILED, AMQP_QUEUE_DELETE_METHOD,
                 "queue '%.*s' in vhost '%.*s' %s", TEXT(q->plain), TEXT(session_vhost(c->session)),
                 why);
    return false;
}

/* A connection may delete its own exclusive queue, which disconnecting would also do. */
static enum action action_to_delete(const struct session *s, const struct place *queue) {
    return consumers_owner(s->amqp->service->consumers, queue->scoped) == &s->group
               ? ACTION_DECLARE
               : ACTION_CONFIGURE;
}

static void delete_queue(struct channel *c, const amqp_queue_delete_t *m) {
    struct amqp *a = c->session->amqp;
    const uint32_t method = AMQP_QUEUE_DELETE_METHOD;
    struct place q;
    if (!name_read_queue(c, m->queue, method, &a->name, &q) ||
        !access_queue(c, action_to_delete(c->session, &q), q.plain, method) ||
        !name_may_use(c, &q, method))
        return;
    uint64_t ready = ready_in(a, q.scoped);
    if (!may_delete(c, &q, m, ready))
        return;
    enum err e = consumers_delete_queue(a->service->consumers, q.scoped, span_str(c->session->user),
                                        "queue.delete over AMQP");
    if (e == ERR_IN_USE) {
        channel_fail(c, CODE_PRECONDITION_FAILED, method,
                     "the queue has a source: remove the source first");
        return;
    }
    if (e != OK && e != ERR_NO_QUEUE) {
        channel_fail_err(c, method, e);
        return;
    }
    amqp_queue_delete_ok_t ok = {.message_count = counted(ready)};
    if (!m->nowait)
        channel_send(c, true, AMQP_QUEUE_DELETE_OK_METHOD, &ok);
}

void queue_method(struct channel *c, const struct method *m) {
    switch (m->id) {
    case AMQP_QUEUE_DECLARE_METHOD:
        declare(c, m->decoded);
        break;
    case AMQP_QUEUE_BIND_METHOD:
        bind(c, m->decoded);
        break;
    case AMQP_QUEUE_UNBIND_METHOD:
        unbind(c, m->decoded);
        break;
    case AMQP_QUEUE_PURGE_METHOD:
        purge(c, m->decoded);
        break;
    case AMQP_QUEUE_DELETE_METHOD:
        delete_queue(c, m->decoded);
        break;
    default:
        channel_unexpected(c, m);
    }
}
