/* GET /definitions: all of the topology in RabbitMQ's form, for another server of this kind or that.
 * What belongs to a connection is left out, and what each vhost has by itself. The texts are copied
 * in pieces, with other work between them; another thread makes the file of them.
 *
 * RabbitMQ ends its import at the first thing that it does not know. What it cannot take stands beside
 * that, where it does not look: members `nixie_arguments` and `nixie_definition` of an entry, which are
 * then what holds here, and sections `nixie_bindings` and `nixie_policies`. */
#include "api/front.h"
#include "api/parameters.h"
#include "api/topology/definitions_narrow.h"
#include "api/view.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "engine/topology_walk.h"
#include "model/predicate/binding_filter.h"
#include "model/scope.h"
#include "model/topic.h"
#include "net/loop.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/* Of the copy, and of the reply, which is sent at once. */
#define DEFINITIONS_BYTES_MAX ((size_t)96 * 1024 * 1024)

/* A timer of no time would fire again in the same turn. */
enum { SLICE_US = 1000, NEXT_TURN_MS = 1 };

enum kind { VHOST, POLICY, QUEUE, EXCHANGE, BINDING };
enum { TEXTS = 6 };

/* One thing, copied. */
struct entry {
    enum kind kind;
    union {
        struct vhost_settings vhost;
        struct {
            enum policy_applies applies;
            int64_t priority;
        } policy;
        struct {
            bool durable, auto_delete, internal, to_exchange;
            bool is_delayed;
            bool needs_type; /* its vhost would make it another */
            bool is_refused; /* by RabbitMQ, whatever its arguments */
            int type;
        } thing;
    };
    struct {
        size_t at, n;
    } texts[TEXTS]; /* in export.texts: the vhost, then by kind as each writer reads them */
};

struct export {
    struct loop_aside aside; /* first: see write_aside */
    struct later later;
    struct connection *connection; /* NULL when it is gone */
    struct loop_timer timer;       /* while it is copied, in pieces: */
    struct engine *engine;
    struct loop *loop;
    struct buf vhost_text;
    struct span vhost; /* p is NULL: all */
    enum kind kind;    /* that it has come to */
    uint64_t after;    /* and where among those */
    bool is_copying;
    struct buf texts, out, narrowed;
    struct entry *entries;
    size_t count, cap;
    struct json_writer w;
    bool is_own; /* what is written now, RabbitMQ does not look at */
};

/* -- the copy -------------------------------------------------------------------------------- */

static bool is_wanted(const struct export *x, struct span vhost) {
    return x->vhost.p == NULL || span_equal(x->vhost, vhost);
}

static bool is_reserved(struct span name) {
    return name.n == 0 || (name.n >= 4 && memcmp(name.p, "amq.", 4) == 0);
}

static void add(struct export *x, struct entry e, const struct span texts[], size_t n) {
    if (x->count == x->cap) {
        x->cap = x->cap > 0 ? x->cap * 2 : 64;
        x->entries = mem_grow(x->entries, x->cap * sizeof *x->entries);
    }
    for (size_t i = 0; i < n; i++) {
        e.texts[i].at = x->texts.n;
        e.texts[i].n = texts[i].n;
        buf_add_span(&x->texts, texts[i]);
    }
    x->entries[x->count++] = e;
}

static bool copy_vhost(void *ctx, struct span vhost, const struct vhost_settings *s) {
    if (is_wanted(ctx, vhost))
        add(ctx, (struct entry){.kind = VHOST, .vhost = *s}, &vhost, 1);
    return true;
}

static bool copy_policy(void *ctx, const struct pattern_policy *p) {
    const struct span texts[] = {p->vhost, p->name, p->pattern, p->definition};
    const struct entry e = {.kind = POLICY, .policy = {p->applies, p->priority}};
    if (is_wanted(ctx, p->vhost))
        add(ctx, e, texts, 4);
    return true;
}

/* Queues that the server named are for the client that asked: RabbitMQ takes none, nor do we. HTTP makes
 * queues named as if they were of a vhost that nobody made. */
static bool is_kept(const struct export *x, struct span scoped, struct queue_amqp_view *ret) {
    struct queue_view q;
    if (engine_queue_brief(x->engine, scoped, &q) == OK && q.effective->archive.first_id != 0)
        return false; /* a snapshot is meaningless without its messages */
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return !is_reserved(name) && is_wanted(x, vhost) && engine_vhost_is_there(x->engine, vhost) &&
           engine_queue_amqp(x->engine, scoped, ret) == OK && !ret->exclusive;
}

static void copy_queue(void *ctx, struct span scoped) {
    struct span vhost, name;
    struct queue_amqp_view amqp;
    if (!is_kept(ctx, scoped, &amqp))
        return;
    scope_split(scoped, &vhost, &name);
    struct vhost_settings s;
    bool has_vhost = engine_vhost(((struct export *)ctx)->engine, vhost, &s) == OK;
    const struct span texts[] = {vhost, name, amqp.arguments};
    const struct entry e = {.kind = QUEUE,
                            .thing = {.durable = amqp.durable,
                                      .auto_delete = amqp.auto_delete,
                                      .needs_type = has_vhost && amqp.type != s.default_type,
                                      .type = (int)amqp.type}};
    add(ctx, e, texts, 3);
}

static void copy_exchange(void *ctx, const struct exchange_view *v) {
    struct span vhost, name;
    scope_split(v->name, &vhost, &name);
    const struct span texts[] = {vhost, name, v->arguments};
    const struct entry e = {.kind = EXCHANGE,
                            .thing = {.durable = v->durable,
                                      .auto_delete = v->auto_delete,
                                      .internal = v->internal,
                                      .is_delayed = v->is_delayed,
                                      .type = (int)v->type}};
    if (is_wanted(ctx, vhost) && !is_reserved(name))
        add(ctx, e, texts, 3);
}

/* RabbitMQ binds only queues that are not replicated to such an exchange, and without a key. */
static bool is_refused(const struct export *x, const struct binding_new *b, enum queue_type to) {
    struct exchange_view source;
    return engine_exchange(x->engine, b->source, &source) == OK &&
           source.type == EXCHANGE_LOCAL_RANDOM &&
           (b->key.n > 0 || b->to_exchange || to == QUEUE_QUORUM);
}

static void copy_binding(void *ctx, const struct binding_new *b) {
    struct span vhost, source_vhost, source, destination;
    struct queue_amqp_view amqp = {0};
    scope_split(b->source, &source_vhost, &source);
    scope_split(b->destination, &vhost, &destination);
    const struct span texts[] = {vhost, source, destination, b->key, b->arguments, source_vhost};
    if (!is_wanted(ctx, vhost) || source.n == 0 ||
        (!b->to_exchange && !is_kept(ctx, b->destination, &amqp)))
        return;
    /* RabbitMQ would ignore a filter and route every message. */
    const struct entry e = {.kind = BINDING,
                            .thing = {.to_exchange = b->to_exchange,
                                      .is_refused = is_refused(ctx, b, amqp.type) ||
                                                    binding_is_filtered(b->arguments) ||
                                                    !span_equal(vhost, source_vhost)}};
    add(ctx, e, texts, 6);
}

/* A piece of it. False when there is more. */
static bool copy_some(struct export *x) {
    const struct engine *e = x->engine;
    if (x->kind == VHOST) {
        engine_vhosts(e, copy_vhost, x);
        engine_pattern_policies(e, copy_policy, x);
        x->kind = QUEUE;
        return false;
    }
    x->after = x->kind == QUEUE      ? engine_walk_queues(e, x->after, copy_queue, x)
               : x->kind == EXCHANGE ? engine_walk_exchanges(e, x->after, copy_exchange, x)
                                     : engine_walk_bindings(e, x->after, copy_binding, x);
    if (x->after != 0)
        return false;
    return x->kind++ == BINDING;
}

/* False when it is to go on in another turn. */
static bool copy_slice(struct export *x) {
    const int64_t end = clock_monotonic_us() + SLICE_US;
    while (x->texts.n <= DEFINITIONS_BYTES_MAX) {
        if (copy_some(x))
            return true;
        if (clock_monotonic_us() >= end)
            return false;
    }
    return true;
}

/* -- the file -------------------------------------------------------------------------------- */

static struct span text_at(const struct export *x, const struct entry *e, size_t i) {
    return span_of(x->texts.p + e->texts[i].at, e->texts[i].n);
}

/* As RabbitMQ takes them, and where that is not all, whole beside it. */
static void put_both(struct export *x, const char *name, const char *whole, struct span text,
                     enum narrow_to to) {
    text = text.n > 0 ? text : span_str("{}");
    buf_clear(&x->narrowed);
    bool is_whole = x->is_own || narrow(text, to, &x->narrowed);
    json_name(&x->w, name);
    json_put_raw(&x->w, x->is_own ? text : buf_span(&x->narrowed));
    if (is_whole)
        return;
    json_name(&x->w, whole);
    json_put_raw(&x->w, text);
}

/* In its metadata, of which RabbitMQ keeps what it knows; what is the same there is left out. */
static void put_vhost(struct export *x, const struct entry *e) {
    struct json_writer *w = &x->w;
    json_begin(w, '{');
    view_vhost_name(w, "name", text_at(x, e, 0));
    bool is_quorum = e->vhost.default_type == QUEUE_QUORUM;
    if (e->vhost.reads_deaths || is_quorum) {
        json_name(w, "metadata");
        json_begin(w, '{');
        if (e->vhost.reads_deaths)
            view_str(w, "client_x_death", view_client_x_death[1]);
        if (is_quorum)
            view_str(w, "default_queue_type", queue_type_name(e->vhost.default_type));
        json_end(w, '}');
    }
    json_end(w, '}');
}

static void put_policy(struct export *x, const struct entry *e) {
    struct json_writer *w = &x->w;
    json_begin(w, '{');
    view_vhost_name(w, "vhost", text_at(x, e, 0));
    view_text(w, "name", text_at(x, e, 1));
    view_text(w, "pattern", text_at(x, e, 2));
    view_str(w, "apply-to", policy_applies_name(e->policy.applies));
    json_name(w, "priority");
    json_put_i64(w, e->policy.priority);
    put_both(x, "definition", "nixie_definition", text_at(x, e, 3), NARROW_POLICY);
    json_end(w, '}');
}

static bool names_type(struct span arguments) {
    struct json *v = json_parse_stored(arguments);
    bool is_there = json_get(v, "x-queue-type") != NULL;
    json_free(v);
    return is_there;
}

static void put_queue(struct export *x, const struct entry *e) {
    struct json_writer *w = &x->w;
    json_begin(w, '{');
    view_text(w, "name", text_at(x, e, 1));
    view_vhost_name(w, "vhost", text_at(x, e, 0));
    view_flag(w, "durable", e->thing.durable);
    view_flag(w, "auto_delete", e->thing.auto_delete);
    struct buf named;
    buf_init(&named, SIZE_MAX);
    buf_add_span(&named, text_at(x, e, 2));
    if (e->thing.needs_type && !names_type(buf_span(&named)))
        arguments_add_type(&named, (enum queue_type)e->thing.type);
    put_both(x, "arguments", "nixie_arguments", buf_span(&named),
             e->thing.type == QUEUE_QUORUM ? NARROW_QUORUM : NARROW_CLASSIC);
    buf_release(&named);
    json_end(w, '}');
}

static void put_exchange(struct export *x, const struct entry *e) {
    struct json_writer *w = &x->w;
    json_begin(w, '{');
    view_text(w, "name", text_at(x, e, 1));
    view_vhost_name(w, "vhost", text_at(x, e, 0));
    view_str(w, "type", topic_type_name((enum exchange_type)e->thing.type, e->thing.is_delayed));
    view_flag(w, "durable", e->thing.durable);
    view_flag(w, "auto_delete", e->thing.auto_delete);
    view_flag(w, "internal", e->thing.internal);
    put_both(x, "arguments", "nixie_arguments", text_at(x, e, 2), NARROW_VALUES);
    json_end(w, '}');
}

static void put_binding(struct export *x, const struct entry *e) {
    struct json_writer *w = &x->w;
    json_begin(w, '{');
    view_text(w, "source", text_at(x, e, 1));
    view_vhost_name(w, "vhost", text_at(x, e, 0));
    if (!span_equal(text_at(x, e, 5), text_at(x, e, 0))) /* a subscription in another project */
        view_vhost_name(w, "source_vhost", text_at(x, e, 5));
    view_text(w, "destination", text_at(x, e, 2));
    view_str(w, "destination_type", e->thing.to_exchange ? "exchange" : "queue");
    view_text(w, "routing_key", text_at(x, e, 3));
    put_both(x, "arguments", "nixie_arguments", text_at(x, e, 4), NARROW_VALUES);
    json_end(w, '}');
}

/* A binding matches by all its arguments; a policy needs a setting. */
static bool is_for_rabbitmq(struct export *x, const struct entry *e) {
    if (e->kind != BINDING && e->kind != POLICY)
        return true;
    if (e->kind == BINDING && e->thing.is_refused)
        return false;
    buf_clear(&x->narrowed);
    bool is_whole = narrow(text_at(x, e, e->kind == BINDING ? 4 : 3),
                           e->kind == BINDING ? NARROW_VALUES : NARROW_POLICY, &x->narrowed);
    return is_whole || (e->kind == POLICY && x->narrowed.n > 2);
}

static const struct {
    const char *name, *own; /* own: of what RabbitMQ cannot take */
    void (*put)(struct export *x, const struct entry *e);
} kinds[] = {
    [VHOST] = {"vhosts", NULL, put_vhost},
    [POLICY] = {"policies", "nixie_policies", put_policy},
    [QUEUE] = {"queues", NULL, put_queue},
    [EXCHANGE] = {"exchanges", NULL, put_exchange},
    [BINDING] = {"bindings", "nixie_bindings", put_binding},
};

/* Those of a kind; entries stand by kind. The second time, those that were left. */
static void put_section(struct export *x, enum kind kind, size_t begin, size_t end, bool is_own) {
    bool has_any = !is_own;
    x->is_own = is_own;
    if (has_any) {
        json_name(&x->w, kinds[kind].name);
        json_begin(&x->w, '[');
    }
    for (size_t i = begin; i < end && x->out.n <= DEFINITIONS_BYTES_MAX; i++) {
        const struct entry *e = &x->entries[i];
        if (is_for_rabbitmq(x, e) == is_own)
            continue;
        if (!has_any) {
            json_name(&x->w, kinds[kind].own);
            json_begin(&x->w, '[');
            has_any = true;
        }
        kinds[kind].put(x, e);
    }
    if (has_any)
        json_end(&x->w, ']');
}

static void write_aside(struct loop_aside *a) {
    static const char *const empty[] = {"users", "permissions", "topic_permissions", "parameters",
                                        "global_parameters"}; /* users are the server's options */
    struct export *x = (struct export *)a;
    struct json_writer *w = &x->w;
    json_writer_init(w, &x->out);
    json_begin(w, '{');
    view_str(w, "product_name", "Nixie");
    view_str(w, "product_version", NIXIE_VERSION);
    for (size_t i = 0; i < sizeof empty / sizeof empty[0]; i++) {
        json_name(w, empty[i]);
        json_begin(w, '[');
        json_end(w, ']');
    }
    size_t i = 0;
    for (enum kind kind = VHOST; kind <= BINDING; kind++) {
        size_t begin = i;
        while (i < x->count && x->entries[i].kind == kind)
            i++;
        put_section(x, kind, begin, i, false);
        if (kinds[kind].own != NULL)
            put_section(x, kind, begin, i, true);
    }
    json_end(w, '}');
}

/* -- the request ----------------------------------------------------------------------------- */

static void export_free(struct export *x) {
    buf_release(&x->texts);
    buf_release(&x->out);
    buf_release(&x->narrowed);
    buf_release(&x->vhost_text);
    free(x->entries);
    free(x);
}

static void on_written(struct loop_aside *a) {
    struct export *x = (struct export *)a;
    struct connection *k = x->connection;
    if (k != NULL) {
        struct reply r = {.status = 200, .content_type = "application/json", .body = &x->out};
        if (x->out.n > DEFINITIONS_BYTES_MAX || x->texts.n > DEFINITIONS_BYTES_MAX)
            reply_problem(
                &r, 413, "too large",
                "the definitions are too large for one response; export one vhost at a time");
        connection_set_later(k, NULL);
        call_answer(k, &r);
    }
    export_free(x);
}

static void on_closed(struct later *l) {
    struct export *x = (struct export *)(void *)((char *)l - offsetof(struct export, later));
    x->connection = NULL;
    if (!x->is_copying)
        return; /* another thread has it */
    loop_timer_close(&x->timer);
    export_free(x);
}

/* All is copied, or too much, which is said when it comes back. */
static void go_on(struct export *x) {
    if (!copy_slice(x)) {
        loop_timer_start(&x->timer, NEXT_TURN_MS);
        return;
    }
    x->is_copying = false;
    loop_timer_close(&x->timer);
    loop_aside(x->loop, &x->aside);
}

static void on_timer(struct loop_timer *t) {
    go_on((struct export *)(void *)((char *)t - offsetof(struct export, timer)));
}

static void begin(struct call *c, struct span vhost) {
    struct export *x = mem_alloc(sizeof *x);
    x->aside = (struct loop_aside){.work = write_aside, .done = on_written};
    x->later = (struct later){.closed = on_closed};
    x->connection = c->connection;
    x->engine = call_engine(c);
    x->loop = c->service->loop;
    x->is_copying = true;
    struct buf *const buffers[] = {&x->texts, &x->out, &x->narrowed, &x->vhost_text};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++)
        buf_init(buffers[i], SIZE_MAX);
    if (vhost.p != NULL) {
        buf_add_span(&x->vhost_text, vhost);
        x->vhost = buf_span(&x->vhost_text);
    }
    loop_timer_init(x->loop, &x->timer, on_timer);
    connection_set_later(c->connection, &x->later);
    c->waits = true;
    go_on(x);
}

void handle_definitions(struct call *c) {
    static const char *const names[] = {"vhost", NULL};
    struct span values[1];
    uint8_t text[SCOPE_VHOST_BYTES];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct span vhost = parameter_text(values[0], "vhost", LIMIT_QUEUE_NAME, errors);
    vhost = scope_vhost_of(vhost, text);
    if (!call_is_valid(c))
        return;
    if (vhost.p != NULL && !engine_vhost_is_there(call_engine(c), vhost))
        reply_error(&c->reply, ERR_NO_VHOST);
    else
        begin(c, vhost);
}
