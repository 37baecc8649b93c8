/* Definitions, entry by entry: each is made, is there, or is told of in the report. */
#include "api/topology/definitions.h"
#include "api/topology/definitions_state.h"
#include "api/topology/topology_body.h"
#include "api/view.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "engine/vhosts.h"
#include "model/predicate/binding_filter.h"
#include "model/scope.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* -- what all have --------------------------------------------------------------------------- */

struct span import_vhost_of(const struct import *im, const struct json *item) {
    const struct json *v = json_get(item, "vhost");
    return json_is(v, JSON_STRING) ? json_string(v) : im->vhost;
}

static bool is_vhost(const struct import *im, struct span scoped) {
    return import_find_vhost(im, scoped, &(struct vhost_settings){0});
}

/* The outcome of a verb: true when it was done. */
static bool note(struct import *im, enum err e, uint64_t *counter) {
    if (e == OK)
        ++*counter;
    else
        im->error = e;
    return e == OK;
}

static bool is_reserved(struct span name) {
    return name.n == 0 || (name.n >= 4 && memcmp(name.p, "amq.", 4) == 0);
}

/* The entry's members were read into what they are; true when all is well with them and its vhost,
 * and `name` (of the vhost, or what it is told by) has a scoped name in `out`. */
static bool is_good(struct import *im, const char *kind, struct span name, struct span vhost,
                    struct buf *out) {
    uint8_t text[SCOPE_VHOST_BYTES];
    struct span scoped = scope_vhost_of(vhost, text);
    if (im->errors.count > 0) {
        const struct field_error *e = &im->errors.items[0];
        bool is_whole = strncmp(e->message, "invalid arg", 11) == 0;
        if (is_whole)
            import_refuse(im, kind, name, &vhost, "%s", e->message);
        else
            import_refuse(im, kind, name, &vhost, "%s %s", e->field, e->message);
    } else if (!is_vhost(im, scoped)) {
        import_refuse(im, kind, name, &vhost, "there is no such vhost");
    } else if (!scope_name(scoped, name, out)) {
        import_refuse(im, kind, name, &vhost,
                      "with its vhost the name is too long, or begins with two slashes");
    } else {
        return true;
    }
    return false;
}

static struct fields begin(struct import *im, const struct json *item) {
    im->errors.count = 0;
    return (struct fields){.object = item, .prefix = "", .errors = &im->errors};
}

/* -- vhosts ---------------------------------------------------------------------------------- */

static void read_deaths(struct import *im, struct span name, const struct json *metadata,
                        struct vhost_settings *s) {
    const struct json *deaths = json_get(metadata, "client_x_death");
    if (deaths == NULL)
        return;
    for (int i = 0; json_is(deaths, JSON_STRING) && view_client_x_death[i] != NULL; i++) {
        if (span_equal_str(json_string(deaths), view_client_x_death[i])) {
            s->reads_deaths = i == 1;
            return;
        }
    }
    import_refuse(im, "client_x_death of vhost", name, NULL, "it must be opaque or read");
}

static void read_default_type(struct import *im, struct span name, const struct json *metadata,
                              struct vhost_settings *s) {
    struct span type = member_text(metadata, "default_queue_type");
    if (span_equal_str(type, "quorum"))
        s->default_type = QUEUE_QUORUM;
    else if (span_equal_str(type, "classic"))
        s->default_type = QUEUE_CLASSIC;
    else if (type.n > 0 && !span_equal_str(type, "undefined"))
        import_refuse(im, "default queue type of vhost", name, NULL,
                      "it must be classic or quorum: streams are not supported");
}

/* What RabbitMQ keeps of a vhost, and there is not here. */
static void tell_vhost(struct import *im, struct span name, const struct json *item) {
    static const char *const texts[] = {"description", "tags"};
    const struct json *metadata = json_get(item, "metadata");
    if (json_count(json_get(item, "limits")) > 0)
        import_refuse(im, "limits of vhost", name, NULL,
                      "connection and queue limits are not supported");
    if (span_equal_str(name, "/"))
        return; /* what each export says of it */
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const struct json *v = json_get(metadata, texts[i]);
        v = v != NULL ? v : json_get(item, texts[i]);
        if (json_count(v) > 0 || (json_is(v, JSON_STRING) && json_string(v).n > 0))
            import_refuse(im, i == 0 ? "description of vhost" : "tags of vhost", name, NULL,
                          "is not kept");
    }
}

void import_vhost_as(struct import *im, struct span name, const struct json *item) {
    uint8_t text[SCOPE_VHOST_BYTES];
    struct span vhost = scope_vhost_of(name, text);
    if (!scope_vhost_is_valid(vhost) || vhost.n > VHOST_NAME_MAX) {
        import_refuse(
            im, "vhost", name, NULL,
            "a vhost name must be 1 to %d bytes; a slash after the first character counts as 3",
            VHOST_NAME_MAX);
        return;
    }
    const struct json *metadata = json_get(item, "metadata");
    struct vhost_settings there, wanted;
    bool is_there = import_find_vhost(im, vhost, &there);
    wanted = there;
    read_deaths(im, name, metadata, &wanted);
    read_default_type(im, name, metadata, &wanted);
    bool is_same = is_there && wanted.reads_deaths == there.reads_deaths &&
                   wanted.default_type == there.default_type;
    uint64_t *counter = is_same    ? &im->vhosts.there
                        : is_there ? &im->vhosts.changed
                                   : &im->vhosts.made;
    const enum err e = is_same ? OK : import_put_vhost(im, vhost, &wanted);
    if (!note(im, e, counter))
        return;
    tell_vhost(im, name, item);
}

void import_vhost(struct import *im, const struct json *item) {
    const struct fields f = begin(im, item);
    import_vhost_as(im, field_string(&f, "name", LIMIT_QUEUE_NAME), item);
}

/* -- exchanges ------------------------------------------------------------------------------- */

static void compare_exchange(struct import *im, const struct exchange_new *x,
                             const struct exchange_view *there, struct span name,
                             struct span vhost) {
    const char *differs = NULL;
    char argument[64];
    if (x->type != there->type || x->is_delayed != there->is_delayed)
        differs = "type";
    else if (x->durable != there->durable)
        differs = "durable";
    else if (x->auto_delete != there->auto_delete)
        differs = "auto_delete";
    else if (x->internal != there->internal)
        differs = "internal";
    else if (arguments_difference(x->arguments, there->arguments, argument))
        differs = argument;
    if (differs == NULL)
        im->exchanges.there++;
    else
        import_refuse(im, "exchange", name, &vhost, "it already exists with a different %s",
                      differs);
}

void import_exchange(struct import *im, const struct json *item) {
    const struct fields f = begin(im, item);
    struct exchange_new x;
    struct span vhost = import_vhost_of(im, item);
    exchange_read(&x, &f, &im->texts);
    struct span name = x.name;
    if (is_reserved(name) && im->errors.count == 0)
        return; /* each vhost has them */
    if (!is_good(im, "exchange", name, vhost, &im->source))
        return;
    x.name = buf_span(&im->source);
    struct exchange_view there;
    if (import_find_exchange(im, x.name, &there))
        compare_exchange(im, &x, &there, name, vhost);
    else
        (void)note(im, import_put_exchange(im, &x), &im->exchanges.made);
}

/* -- queues ---------------------------------------------------------------------------------- */

struct telling {
    struct import *im;
    const char *kind;
    struct span name, vhost;
    bool (*is_told)(const char *name);
    const char *why;
};

static bool tell_member(void *ctx, const char *member, const struct json *value) {
    struct telling *t = ctx;
    (void)value;
    if (t->is_told(member))
        import_refuse(t->im, t->kind, t->name, &t->vhost, "%s %s", member, t->why);
    return true;
}

/* Misspelt ones among them. */
static bool is_unknown_argument(const char *name) {
    return !queue_argument_is_idle(name) && !queue_argument_is_known(span_str(name));
}

static void tell_arguments(struct import *im, const struct json *arguments, struct span name,
                           struct span vhost) {
    struct telling t = {.im = im,
                        .kind = "queue",
                        .name = name,
                        .vhost = vhost,
                        .is_told = queue_argument_is_idle,
                        .why = "is stored but has no effect"};
    if (!json_is(arguments, JSON_OBJECT))
        return; /* none, or PHP's empty list */
    (void)json_each(arguments, tell_member, &t);
    t.is_told = is_unknown_argument;
    t.why = "is not recognized and has no effect";
    (void)json_each(arguments, tell_member, &t);
}

/* True when it is as the entry says, or was made so. */
static bool declare(struct import *im, const struct queue_declare *q, struct span name,
                    struct span vhost) {
    struct queue_amqp_view there;
    char argument[64];
    im->waits = !im->is_dry && !engine_queue_is_free(im->engine, q->name);
    if (im->waits)
        return false;
    bool is_there = import_find_queue(im, q->name, &there);
    uint64_t *counter = is_there ? &im->queues.changed : &im->queues.made;
    if (!is_there || !there.is_declared)
        return note(im, import_put_queue(im, q), counter);
    const char *differs = NULL;
    if (there.exclusive)
        differs = "exclusive";
    else if (q->durable != there.durable)
        differs = "durable";
    else if (q->auto_delete != there.auto_delete)
        differs = "auto_delete";
    else if (arguments_difference(q->arguments, there.arguments, argument))
        differs = argument;
    if (differs == NULL)
        im->queues.there++;
    else
        import_refuse(im, "queue", name, &vhost, "it already exists with a different %s", differs);
    return differs == NULL;
}

/* One that names none is of its vhost's type. */
static void take_default_type(struct import *im, const struct json *item, struct span vhost,
                              struct queue_declare *q) {
    uint8_t text[SCOPE_VHOST_BYTES];
    struct vhost_settings s;
    const struct json *arguments = json_get(item, whole_member(item, "arguments"));
    if (json_get(item, "type") != NULL || json_get(arguments, "x-queue-type") != NULL ||
        !import_find_vhost(im, scope_vhost_of(vhost, text), &s))
        return;
    q->type = queue_type_by_default(s.default_type, q->durable, false, q->auto_delete);
    if (q->type == QUEUE_CLASSIC)
        return;
    arguments_add_type(&im->texts, QUEUE_QUORUM);
    q->arguments = buf_span(&im->texts);
}

void import_queue(struct import *im, const struct json *item) {
    const struct fields f = begin(im, item);
    struct queue_declare q;
    struct span vhost = import_vhost_of(im, item);
    queue_read(&q, &f, &im->texts);
    struct span name = q.name;
    if (name.n > 0 && is_reserved(name) && im->errors.count == 0) {
        import_refuse(im, "queue", name, &vhost,
                      "it is a server-named queue, which its client will not reuse");
        return;
    }
    if (!is_good(im, "queue", name, vhost, &im->source))
        return;
    q.name = buf_span(&im->source);
    take_default_type(im, item, vhost, &q);
    if (!declare(im, &q, name, vhost))
        return;
    tell_arguments(im, json_get(item, whole_member(item, "arguments")), name, vhost);
}

/* -- bindings -------------------------------------------------------------------------------- */

static bool is_exchange(struct import *im, struct span scoped) {
    struct exchange_view x;
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return import_find_exchange(im, scoped, &x) || (vhost_predeclares(name) && is_vhost(im, vhost));
}

static bool is_queue(struct import *im, struct span scoped) {
    return import_find_queue(im, scoped, &(struct queue_amqp_view){0});
}

/* RabbitMQ exports bindings of queues that it does not export, because they are a connection's. */
static void refuse_no_queue(struct import *im, const char *kind, struct span name,
                            struct span vhost) {
    if (!is_reserved(name))
        import_refuse(im, kind, name, &vhost, "there is no such queue");
}

/* RabbitMQ exports a void value, which matches any value of a header, as the string "undefined". The export does not
 * show which of the two was meant. */
static void report_void_arguments(struct import *im, const char *kind, struct span name,
                                  struct span vhost, const struct json *arguments) {
    for (size_t i = 0; json_is(arguments, JSON_OBJECT) && i < json_count(arguments); i++) {
        struct span header = span_cut_utf8(json_name_at(arguments, i), 64);
        if (!argument_is_text(json_member_at(arguments, i), span_str("undefined")))
            continue;
        buf_clear(&im->what);
        buf_printf(
            &im->what,
            "%s '%.*s' in vhost '%.*s': argument '%.*s' is imported as the string \"undefined\"; to match any value of the header, change it to null and import again",
            kind, (int)name.n, (const char *)name.p, (int)vhost.n, (const char *)vhost.p,
            (int)header.n, (const char *)header.p);
        import_warn(im, buf_span(&im->what));
    }
}

/* A second binding would route by rules that the subscription does not show. */
static bool has_other_rules(const struct import *im, const struct binding_new *b) {
    struct span arguments;
    if (b->to_exchange || !import_find_subscription(im, b, &arguments))
        return false;
    struct buf stored = {.max = SIZE_MAX}, wanted = {.max = SIZE_MAX};
    (void)binding_rules_text(arguments, &stored);
    (void)binding_rules_text(b->arguments, &wanted);
    bool differs = !span_equal(buf_span(&stored), buf_span(&wanted));
    buf_release(&stored);
    buf_release(&wanted);
    return differs;
}

void import_binding(struct import *im, const struct json *item) {
    const struct fields f = begin(im, item);
    struct binding_new b;
    struct span vhost = import_vhost_of(im, item);
    struct span source_vhost = field_string(&f, "source_vhost", LIMIT_QUEUE_NAME);
    binding_read(&b, &f, &im->texts);
    if (b.source.n == 0 && im->errors.count == 0)
        return; /* every queue is bound to the default exchange */
    struct span name = b.destination;
    const char *kind = b.to_exchange ? "binding of exchange" : "binding of queue";
    if (!is_good(im, kind, name, vhost, &im->destination) ||
        !is_good(im, kind, b.source, source_vhost.n > 0 ? source_vhost : vhost, &im->source))
        return;
    report_void_arguments(im, kind, name, vhost, json_get(item, "arguments"));
    struct span source = b.source;
    b.source = buf_span(&im->source);
    b.destination = buf_span(&im->destination);
    if (!is_exchange(im, b.source))
        import_refuse(im, kind, name, &vhost, "there is no exchange '%.*s'", (int)source.n,
                      (const char *)source.p);
    else if (b.to_exchange && !is_exchange(im, b.destination))
        import_refuse(im, kind, name, &vhost, "there is no such exchange");
    else if (!b.to_exchange && !is_queue(im, b.destination))
        refuse_no_queue(im, kind, name, vhost);
    else if (engine_is_bound(im->engine, &b))
        im->bindings.there++;
    else if (has_other_rules(im, &b))
        import_refuse(im, kind, name, &vhost,
                      "it subscribes to '%.*s' with other rules, which are unchanged",
                      (int)source.n, (const char *)source.p);
    else
        (void)note(im, import_put_binding(im, &b), &im->bindings.made);
}

/* -- policies -------------------------------------------------------------------------------- */

struct comparison {
    const struct pattern_policy *wanted;
    bool is_there, is_same;
};

static bool compare_policy(void *ctx, const struct pattern_policy *p) {
    struct comparison *c = ctx;
    const struct pattern_policy *w = c->wanted;
    if (!span_equal(p->name, w->name) || !span_equal(p->vhost, w->vhost))
        return true;
    c->is_there = true;
    c->is_same = p->applies == w->applies && p->priority == w->priority &&
                 span_equal(p->pattern, w->pattern) &&
                 arguments_equal(p->definition, w->definition);
    return false;
}

static bool is_unknown_key(const char *name) {
    return !policy_key_is_known(name);
}

void import_policy(struct import *im, const struct json *item) {
    const struct fields f = begin(im, item);
    struct pattern_policy p;
    struct span vhost = import_vhost_of(im, item);
    pattern_policy_read(&p, &f, &im->texts);
    p.name = field_string(&f, "name", LIMIT_QUEUE_NAME);
    if (p.name.n == 0)
        field_error_add(&im->errors, "", "name", "required", "is required");
    if (!is_good(im, "policy", p.name, vhost, &im->source))
        return;
    uint8_t text[SCOPE_VHOST_BYTES];
    p.vhost = scope_vhost_of(vhost, text);
    struct comparison c = {.wanted = &p};
    engine_pattern_policies(im->engine, compare_policy, &c);
    uint64_t *counter = c.is_same    ? &im->policies.there
                        : c.is_there ? &im->policies.changed
                                     : &im->policies.made;
    if (!note(im, c.is_same ? OK : import_put_policy(im, &p), counter))
        return;
    struct telling t = {.im = im,
                        .kind = "policy",
                        .name = p.name,
                        .vhost = vhost,
                        .is_told = is_unknown_key,
                        .why = "has no effect"};
    (void)json_each(json_get(item, whole_member(item, "definition")), tell_member,
                    &t); /* an object, not empty */
}
