/* POST /definitions: RabbitMQ's definitions, taken in. */
#include "api/topology/definitions.h"
#include "api/parameters.h"
#include "api/queues/dry_run.h"
#include "api/view.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "net/refusals.h"

#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* -- names ----------------------------------------------------------------------------------- */

/* Where it is, or where it would go. Two names of one hash would be one name: then the report of a
 * dry run says less than is done. */
static size_t place_of(const struct names *s, uint64_t hash) {
    size_t i = hash & (s->cap - 1);
    while (s->places[i].hash != 0 && s->places[i].hash != hash)
        i = (i + 1) & (s->cap - 1);
    return i;
}

static uint64_t hash_of(char kind, struct span name) {
    return hash64(name, (uint64_t)(unsigned char)kind) | 1;
}

static void put(struct names *s, struct name_entry entry) {
    size_t i = place_of(s, entry.hash);
    s->n += s->places[i].hash == 0;
    s->places[i] = entry;
}

void names_put(struct names *s, char kind, struct span name, const void *value) {
    if (s->n >= s->cap / 2) {
        struct names grown = {.cap = s->cap > 0 ? s->cap * 2 : 64};
        grown.places = mem_alloc(grown.cap * sizeof *grown.places);
        for (size_t i = 0; i < s->cap; i++) {
            if (s->places[i].hash != 0)
                put(&grown, s->places[i]);
        }
        free(s->places);
        *s = grown;
    }
    put(s, (struct name_entry){hash_of(kind, name), value});
}

const void *names_get(const struct names *s, char kind, struct span name) {
    return s->cap > 0 ? s->places[place_of(s, hash_of(kind, name))].value : NULL;
}

void names_add(struct names *s, char kind, struct span name) {
    names_put(s, kind, name, "");
}

bool names_have(const struct names *s, char kind, struct span name) {
    return names_get(s, kind, name) != NULL;
}

/* -- the report ------------------------------------------------------------------------------ */

void import_refuse(struct import *im, const char *kind, struct span name, const struct span *vhost,
                   const char *format, ...) {
    if (im->not_carried++ >= NOT_CARRIED_MAX)
        return;
    struct buf *text = &im->what;
    buf_clear(text);
    buf_printf(text, "%s '", kind);
    buf_add_span(text, name);
    buf_add_str(text, "'");
    if (vhost != NULL) {
        buf_add_str(text, " in vhost '");
        buf_add_span(text, *vhost);
        buf_add_str(text, "'");
    }
    json_begin(&im->w, '{');
    view_text(&im->w, "what", buf_span(text));
    char why[REASON_BYTES + 4];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(why, sizeof why, format, args);
    va_end(args);
    assert(n >= 0);
    view_text(&im->w, "why", span_cut_utf8(span_str(why), sizeof why - 4));
    json_end(&im->w, '}');
}

void import_warn(struct import *im, struct span text) {
    if (im->warning_count == NOT_CARRIED_MAX)
        return;
    if (im->warning_count++ > 0)
        buf_add_byte(&im->warnings, ',');
    struct json_writer w;
    json_writer_init(&w, &im->warnings);
    json_put_string(&w, text);
}

static void put_section(struct json_writer *w, const char *name, const struct section *s) {
    json_name(w, name);
    json_begin(w, '{');
    view_number(w, "made", s->made);
    view_number(w, "changed", s->changed);
    view_number(w, "there", s->there);
    json_end(w, '}');
}

static void put_queue_removals(void *ctx, struct span queue,
                               const struct policy_removals *removals) {
    dry_run_put_removals(ctx, queue, removals);
}

static void put_removals(struct import *im) {
    struct json_writer *w = &im->removals_writer;
    engine_pattern_removals(im->engine, im->now, &im->draft, put_queue_removals, w);
    json_end(w, ']');
    if (!span_equal_str(buf_span(&im->removals), "[]")) {
        json_name(&im->w, "removals");
        json_put_raw(&im->w, buf_span(&im->removals));
    }
}

static void put_report(struct import *im) {
    struct json_writer *w = &im->w;
    json_end(w, ']');
    view_number(w, "not_carried_count", im->not_carried);
    if (im->warning_count > 0) {
        json_name(w, "warnings");
        json_begin(w, '[');
        json_put_raw(w, buf_span(&im->warnings));
        json_end(w, ']');
    }
    put_removals(im);
    put_section(w, "vhosts", &im->vhosts);
    put_section(w, "exchanges", &im->exchanges);
    put_section(w, "queues", &im->queues);
    put_section(w, "bindings", &im->bindings);
    put_section(w, "policies", &im->policies);
    json_end(w, '}');
}

/* -- what is not carried --------------------------------------------------------------------- */

static void refuse_parameter(struct import *im, const struct json *item) {
    static const struct {
        const char *component, *kind, *why;
    } known[] = {
        {"operator_policy", "operator policy", "operator policies are not supported"},
        {"shovel", "shovel", "shovels are not supported; nixie redrive moves dead letters"},
        {"federation-upstream", "federation upstream", "federation is not supported"},
        {"federation-upstream-set", "federation upstream set", "federation is not supported"},
        {"vhost-limits", "limits", "connection and queue limits are not supported"},
    };
    struct span vhost = import_vhost_of(im, item), component = member_text(item, "component");
    const char *kind = "parameter", *why = "it is not recognized";
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (span_equal_str(component, known[i].component)) {
            kind = known[i].kind;
            why = known[i].why;
        }
    }
    import_refuse(im, kind, member_text(item, "name"), &vhost, "%s", why);
}

static void refuse_global_parameter(struct import *im, const struct json *item) {
    static const char *const names[] = {"cluster_name", "internal_cluster_id", "cluster_tags"};
    struct span name = member_text(item, "name");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (span_equal_str(name, names[i]))
            return;
    }
    import_refuse(im, "global parameter", name, NULL, "it is not recognized");
}

/* -- all of it ------------------------------------------------------------------------------- */

/* Members that an entry may have: others are told, misspelt ones among them. */
static const char *const of_vhost[] = {
    "name", "metadata", "limits", "description", "tags", "tracing", "default_queue_type", NULL};
static const char *const of_policy[] = {
    "vhost", "name", "pattern", "apply-to", "definition", "nixie_definition", "priority", NULL};
static const char *const of_exchange[] = {"name",      "vhost",           "type",
                                          "durable",   "auto_delete",     "internal",
                                          "arguments", "nixie_arguments", NULL};
static const char *const of_queue[] = {"name",      "vhost",           "type",
                                       "durable",   "auto_delete",     "exclusive",
                                       "arguments", "nixie_arguments", NULL};
static const char *const of_binding[] = {
    "source",    "vhost",           "destination",    "destination_type", "routing_key",
    "arguments", "nixie_arguments", "properties_key", "source_vhost",     NULL};

/* In the order of the work: what an entry needs comes before it. */
static const struct {
    const char *name;
    void (*import)(struct import *im, const struct json *item);
    const char *kind;
    const char *const *members; /* NULL: not looked at */
} sections[] = {
    {"vhosts", import_vhost, "vhost", of_vhost},
    {"users", import_user, "user", NULL},
    {"permissions", import_permission, "permissions", NULL},
    {"topic_permissions", import_topic_permission, "topic permissions", NULL},
    {"parameters", refuse_parameter, "parameter", NULL},
    {"global_parameters", refuse_global_parameter, "global parameter", NULL},
    {"policies", import_policy, "policy", of_policy},
    {"exchanges", import_exchange, "exchange", of_exchange},
    {"queues", import_queue, "queue", of_queue},
    {"bindings", import_binding, "binding of", of_binding},
    /* of a dump from here: what RabbitMQ could not take */
    {"nixie_policies", import_policy, "policy", of_policy},
    {"nixie_bindings", import_binding, "binding of", of_binding},
};
enum { SECTIONS = sizeof sections / sizeof sections[0] };

struct members {
    const char *const *known;
    struct buf *unknown; /* their names, with commas */
};

static bool look_at_member(void *ctx, const char *name, const struct json *value) {
    struct members *m = ctx;
    (void)value;
    for (size_t i = 0; m->known[i] != NULL; i++) {
        if (strcmp(name, m->known[i]) == 0)
            return true;
    }
    buf_printf(m->unknown, "%s%s", m->unknown->n > 0 ? ", " : "", name);
    return m->unknown->n < REASON_BYTES;
}

static void tell_members(struct import *im, size_t section, const struct json *item) {
    struct members m = {.known = sections[section].members, .unknown = &im->texts};
    if (m.known == NULL)
        return;
    buf_clear(m.unknown);
    (void)json_each(item, look_at_member, &m);
    if (m.unknown->n == 0)
        return;
    struct span vhost = import_vhost_of(im, item), name = member_text(item, "name");
    if (name.n == 0)
        name = member_text(item, "destination");
    import_refuse(im, sections[section].kind, name, m.known == of_vhost ? NULL : &vhost,
                  "not recognized: %.*s", (int)m.unknown->n, (const char *)m.unknown->p);
}

static bool is_section(const char *name) {
    for (size_t i = 0; i < SECTIONS; i++) {
        if (strcmp(name, sections[i].name) == 0)
            return true;
    }
    return false;
}

/* Of what it says beside them, how the file came about and what import_own_vhost reads. */
static bool is_known_beside(const char *name) {
    static const char *const others[] = {"rabbit_version",
                                         "rabbitmq_version",
                                         "rabbitmq_definition_format",
                                         "product_name",
                                         "product_version",
                                         "explanation",
                                         "original_cluster_name",
                                         "original_vhost_name",
                                         "metadata",
                                         "limits",
                                         "default_queue_type",
                                         "description",
                                         "tags"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (strcmp(name, others[i]) == 0)
            return true;
    }
    return false;
}

struct checking {
    struct field_errors *errors;
    const char *unknown; /* the first */
    bool is_any_known;
};

static bool check_member(void *ctx, const char *name, const struct json *value) {
    struct checking *c = ctx;
    bool is_known = is_section(name) || is_known_beside(name);
    c->is_any_known = c->is_any_known || is_known;
    if (!is_known && c->unknown == NULL)
        c->unknown = name;
    if (!is_section(name) || json_is(value, JSON_NULL))
        return true; /* null is how some programs write that there are none */
    if (!json_is(value, JSON_ARRAY))
        field_error_add(c->errors, "", name, "wrong_type", "must be an array");
    for (size_t k = 0; json_is(value, JSON_ARRAY) && k < json_count(value); k++) {
        if (!json_is(json_at(value, k), JSON_OBJECT))
            field_error_add(c->errors, "", name, "wrong_type", "must contain objects");
    }
    return true;
}

/* Newer versions of RabbitMQ say more: that is told in the report. What has nothing but unknown members
 * is something else. */
static void check(const struct json *definitions, struct field_errors *errors) {
    struct checking c = {.errors = errors};
    (void)json_each(definitions, check_member, &c);
    if (c.unknown != NULL && !c.is_any_known)
        field_error_add(errors, "", c.unknown, "unknown_field",
                        "is not part of RabbitMQ's definitions");
}

static bool tell_unknown(void *ctx, const char *name, const struct json *value) {
    (void)value;
    if (!is_section(name) && !is_known_beside(name))
        import_refuse(ctx, "member", span_str(name), NULL, "is not recognized");
    return true;
}

/* The export of one vhost says which, in members of its own, and what is set for it. */
static void import_own_vhost(struct import *im) {
    struct span name = member_text(im->definitions, "original_vhost_name");
    im->now = service_now(im->api->service);
    if (name.n > 0 && span_equal(name, im->vhost))
        import_vhost_as(im, name, im->definitions);
}

/* -- in slices ------------------------------------------------------------------------------- */

/* A timer of no time would fire again in the same turn. */
enum { SLICE_US = 1000, NEXT_TURN_MS = 1, DISK_BEHIND_MS = 2 };

static void import_free(struct import *im) {
    *im->link = im->next;
    if (im->next != NULL)
        im->next->link = im->link;
    im->api->import_count--;
    if (im->connection != NULL)
        connection_set_later(im->connection, NULL);
    loop_timer_close(&im->timer);
    json_free(im->definitions);
    pattern_draft_release(&im->draft);
    free(im->planned.places);
    arena_release(&im->planned_values);
    free(im->users.places);
    struct buf *const buffers[] = {&im->report,   &im->vhost_text,  &im->actor, &im->reason,
                                   &im->source,   &im->destination, &im->texts, &im->what,
                                   &im->warnings, &im->removals};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++)
        buf_release(buffers[i]);
    free(im);
}

void definitions_release(struct api *api) {
    while (api->imports != NULL)
        import_free(api->imports);
}

/* True when it is done. */
static bool do_slice(struct import *im) {
    const int64_t end = clock_monotonic_us() + SLICE_US;
    im->now = service_now(im->api->service);
    while (im->error == OK && im->section < SECTIONS) {
        const struct json *items = json_get(im->definitions, sections[im->section].name);
        if (im->item >= json_count(items)) {
            im->section++;
            im->item = 0;
            continue;
        }
        const struct json *item = json_at(items, im->item);
        sections[im->section].import(im, item);
        if (im->waits)
            return false;
        im->item++;
        tell_members(im, im->section, item);
        if (clock_monotonic_us() >= end)
            return false;
    }
    return true;
}

/* Into the reply, and the import is over. */
static void finish(struct import *im, struct reply *r) {
    if (im->error == OK) {
        put_report(im);
        buf_add_span(r->body, buf_span(&im->report));
    } else {
        reply_error(r, im->error);
    }
    import_free(im);
}

static void on_timer(struct loop_timer *t) {
    struct import *im = (struct import *)t;
    struct api *api = im->api;
    if (service_defers_background(api->service)) {
        loop_timer_start(t, DISK_BEHIND_MS);
        return;
    }
    if (!do_slice(im)) {
        loop_timer_start(t, NEXT_TURN_MS);
        return;
    }
    struct connection *k = im->connection;
    struct reply r;
    reply_init(&r, &api->later_body);
    finish(im, &r);
    if (k != NULL)
        call_answer(k, &r);
}

/* It goes on: half of it is of no use to whoever sent it. */
static void on_closed(struct later *l) {
    struct import *im = (struct import *)(void *)((char *)l - offsetof(struct import, later));
    im->connection = NULL;
}

/* Most are done before their request is. */
static void begin(struct call *c, struct import *im) {
    import_know_users(im);
    json_writer_init(&im->removals_writer, &im->removals);
    json_begin(&im->removals_writer, '[');
    json_writer_init(&im->w, &im->report);
    json_begin(&im->w, '{');
    json_name(&im->w, "dry_run");
    json_put_bool(&im->w, im->is_dry);
    json_name(&im->w, "not_carried");
    json_begin(&im->w, '[');
    (void)json_each(im->definitions, tell_unknown, im);
    import_own_vhost(im);
    if (do_slice(im)) {
        finish(im, &c->reply);
        return;
    }
    im->connection = c->connection;
    im->later = (struct later){.closed = on_closed};
    connection_set_later(c->connection, &im->later);
    c->waits = true;
    loop_timer_start(&im->timer, NEXT_TURN_MS);
}

/* -- the request ----------------------------------------------------------------------------- */

static struct span keep(struct buf *b, struct span text) {
    buf_init(b, SIZE_MAX);
    buf_add_span(b, text);
    return buf_span(b);
}

static struct import *import_new(struct call *c, struct json *definitions) {
    struct api *api = c->api;
    struct import *im = mem_alloc(sizeof *im);
    im->api = api;
    im->engine = call_engine(c);
    im->definitions = definitions;
    buf_init(&im->report, SIZE_MAX);
    buf_init(&im->source, LIMIT_QUEUE_NAME);
    buf_init(&im->destination, LIMIT_QUEUE_NAME);
    buf_init(&im->texts, SIZE_MAX);
    buf_init(&im->warnings, SIZE_MAX);
    buf_init(&im->removals, SIZE_MAX);
    buf_init(&im->what, SIZE_MAX);
    loop_timer_init(c->service->loop, &im->timer, on_timer);
    im->next = api->imports;
    if (im->next != NULL)
        im->next->link = &im->next;
    im->link = &api->imports;
    api->imports = im;
    api->import_count++;
    return im;
}

/* The import that is asked for, which has the JSON now; NULL when the reply is set. */
static struct import *read_request(struct call *c, const struct json *json) {
    static const char *const names[] = {"vhost", "dry_run", "reason", NULL};
    struct span values[3];
    struct field_errors *errors = &c->api->errors;
    struct act act;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct span vhost = parameter_text(values[0], "vhost", LIMIT_QUEUE_NAME, errors);
    bool is_dry = parameter_flag(values[1], "dry_run", errors);
    act.reason = parameter_text(values[2], "reason", LIMIT_AUDIT_REASON, errors);
    if (!json_is(json, JSON_OBJECT))
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
    else
        check(json, errors);
    if (!call_actor(c, &act.actor) || !call_is_valid(c))
        return NULL;
    struct import *im = import_new(c, call_take_body(c));
    im->is_dry = is_dry;
    if (vhost.p == NULL)
        vhost = member_text(json, "original_vhost_name");
    im->vhost = keep(&im->vhost_text, vhost.n > 0 ? vhost : span_str("/"));
    im->act.actor = keep(&im->actor, act.actor);
    im->act.reason = keep(&im->reason, act.reason);
    return im;
}

void handle_definitions_post(struct call *c) {
    const struct json *json;
    if (c->api->import_count >= LIMIT_IMPORTS) {
        refusal_note(c->service->loop, SERVER_LIMIT_IMPORTS, connection_peer(c->connection));
        reply_problem(&c->reply, 503, "too many imports",
                      "the limit on concurrent imports is reached");
        c->reply.retry_after_s = 1;
        return;
    }
    if (!call_body(c, true, &json))
        return;
    struct import *im = read_request(c, json);
    if (im != NULL)
        begin(c, im);
}
