#include "sources/definition.h"

#include "base/glob.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/secrets.h"
#include "credentials/method.h"
#include "model/dialect/mapping.h"
#include "sources/auth.h"
#include "sources/dialects.h"
#include "sources/throttle.h"

#include <assert.h>
#include <stdlib.h>

enum { NAMES_MAX = 64, NAME_BYTES_MAX = 255, VALUE_BYTES_MAX = 2048 };
enum { BACKLOG_DEFAULT = 10000, BACKLOG_MAX = 100000000 };
enum { OBSERVE_SECONDS_DEFAULT = 30 };

static bool has_control_character(struct span text) {
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] < ' ')
            return true;
    return false;
}

/* NULL if the value is absent or invalid. */
static const char *read_text(const struct fields *f, const char *field, const struct json *v,
                             size_t max) {
    struct span text = json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
    if (text.n > 0 && text.n <= max && !has_control_character(text))
        return (const char *)text.p;
    if (v != NULL)
        field_error_add(f->errors, f->prefix, field, text.p ? "out_of_range" : "wrong_type",
                        "must be a string of 1 to %zu bytes without control characters", max);
    return NULL;
}

static struct source_names read_names(const struct fields *f, const char *field) {
    const struct json *v = field_get(f, field);
    struct source_names names = {0};
    if (json_is(v, JSON_ARRAY) && json_count(v) <= NAMES_MAX)
        names = (struct source_names){mem_alloc(NAMES_MAX * sizeof(char *)), json_count(v)};
    else if (v != NULL)
        field_error_add(f->errors, "", field, "wrong_type",
                        "must be an array of at most %d strings", NAMES_MAX);
    for (size_t i = 0; i < names.count; i++)
        names.items[i] = read_text(f, field, json_at(v, i), NAME_BYTES_MAX);
    return names;
}

enum option_kind { OPTION_UNKNOWN, OPTION_PLAIN, OPTION_SECRET };

static enum option_kind option_kind(const struct connector *connector, struct span name) {
    for (const struct source_option *o = connector->options; o && o->name; o++)
        if (glob_match(span_str(o->name), name))
            return o->is_secret ? OPTION_SECRET : OPTION_PLAIN;
    if (connector->is_outbox)
        return OPTION_UNKNOWN;
    if (source_dialect_has_option(name))
        return OPTION_PLAIN;
    const struct credential_option *o = source_auth_option(connector, name);
    return o == NULL ? OPTION_UNKNOWN : o->is_secret ? OPTION_SECRET : OPTION_PLAIN;
}

static void check_options(const struct source_definition *d, struct field_errors *errors) {
    const struct fields f = {.object = d->config.options, .prefix = "options.", .errors = errors};
    if (f.object && !json_is(f.object, JSON_OBJECT)) {
        field_error_add(errors, "", "options", "wrong_type", "must be an object of strings");
        return;
    }
    for (size_t i = 0; i < json_count(f.object); i++) {
        const char *name = (const char *)json_name_at(f.object, i).p;
        const enum option_kind kind = option_kind(d->connector, span_str(name));
        const char *value = read_text(&f, name, json_member_at(f.object, i), VALUE_BYTES_MAX);
        if (kind == OPTION_UNKNOWN)
            field_error_add(errors, f.prefix, name, "unknown_field",
                            "is not an option of %s sources", d->connector->name);
        else if (value && kind == OPTION_SECRET && !secret_name_is_valid(span_str(value)))
            field_error_add(errors, f.prefix, name, "out_of_range",
                            "must be the name of a file in secrets-dir");
    }
}

static void read_queue_table(struct source_config *c, struct field_errors *errors) {
    const char *text = source_option(c, "queues");
    if (text == NULL)
        return;
    c->queues = json_parse(span_str(text), &(struct json_error){0});
    if (!queue_table_is_valid(c->queues))
        field_error_add(errors, "options.", "queues", "wrong_type",
                        "must be a JSON object whose values are names of queues or topics");
}

static void check_url(struct source_definition *d, struct field_errors *errors) {
    const char *url = d->config.url;
    d->connector = url ? connector_find(url) : NULL;
    if (d->connector == NULL) {
        field_error_add(errors, "", "url", url ? "out_of_range" : "required",
                        "must be the URL of a supported broker, such as kafka://host:9092");
        return;
    }
    const char *colon = strchr(strstr(url, "://") + 1, ':');
    if (colon && strchr(colon, '@'))
        field_error_add(errors, "", "url", "not_allowed",
                        "must not contain a password; name a secret in the options");
}

static void check_outbox(const struct source_definition *d, struct field_errors *errors) {
    static const char *const for_brokers[] = {
        "dead", "live", "watch",    "group",           "dlt", "backlog",
        "copy", "max",  "since_ms", "observe_seconds", NULL};
    if (d->config.outbox == NULL)
        field_error_add(errors, "", "outbox", "required",
                        "is required for %s: the name of the table", d->connector->name);
    if (d->config.allow.count == 0)
        field_error_add(errors, "", "allow", "required",
                        "is required for an outbox: the queues that its rows may name");
    for (const char *const *name = for_brokers; *name != NULL; name++)
        if (json_get(d->json, *name) != NULL)
            field_error_add(errors, "", *name, "not_allowed", "is not supported for an outbox");
}

static void check_purpose(const struct source_definition *d, struct field_errors *errors) {
    const struct source_config *c = &d->config;
    if (d->connector->is_outbox) {
        check_outbox(d, errors);
        return;
    }
    if (c->outbox != NULL)
        field_error_add(errors, "", "outbox", "not_allowed", "requires a postgres:// URL");
    /* With only `allow`, a source sends the letters that were skipped or imported. */
    if (c->dead.count + c->live.count + c->watch.count + c->allow.count == 0)
        field_error_add(errors, "", "dead", "required",
                        "is required unless live, watch or allow is given");
    if (c->watch.count > 0 && d->connector->watch == NULL)
        field_error_add(errors, "", "watch", "not_allowed", "is not supported for %s",
                        d->connector->name);
    if (c->dlt && !d->connector->writes_back)
        field_error_add(errors, "", "dlt", "not_allowed", "is not supported for %s",
                        d->connector->name);
    else if (c->dlt && (c->live.count == 0 || source_names_match(c->live, span_str(c->dlt))))
        field_error_add(errors, "", "dlt", "conflict",
                        "requires live, and must not be one of its topics");
    for (size_t i = 0; i < c->live.count; i++)
        if (source_names_match(c->dead, span_str(c->live.items[i])))
            field_error_add(errors, "", "live", "conflict", "must not match a pattern in dead");
}

static void read_members(struct source_definition *d, struct field_errors *errors) {
    const struct fields f = {.object = d->json, .prefix = "", .errors = errors};
    struct source_config *c = &d->config;
    c->name = d->name;
    c->url = read_text(&f, "url", field_get(&f, "url"), VALUE_BYTES_MAX);
    c->dead = read_names(&f, "dead");
    c->allow = read_names(&f, "allow");
    c->live = read_names(&f, "live");
    c->watch = read_names(&f, "watch");
    c->group = read_text(&f, "group", field_get(&f, "group"), NAME_BYTES_MAX);
    c->dlt = read_text(&f, "dlt", field_get(&f, "dlt"), NAME_BYTES_MAX);
    c->outbox = read_text(&f, "outbox", field_get(&f, "outbox"), NAME_BYTES_MAX);
    c->options = field_get(&f, "options");
    c->observe_ms = 1000 * field_int(&f, "observe_seconds", 1, LIMIT_OBSERVE_SECONDS, 0);
    c->copies = field_bool(&f, "copy", false);
    c->since = field_int(&f, "since_ms", 1, LIMIT_TIME_MS, 0);
    c->collect_max = (uint64_t)field_int(&f, "max", 1, LIMIT_ID, 0);
    d->backlog = (uint64_t)field_int(&f, "backlog", 1, BACKLOG_MAX, BACKLOG_DEFAULT);
    if (errors->count == 0)
        check_url(d, errors);
    if (d->connector == NULL)
        return;
    if (d->connector->shared_new != NULL)
        c->shared = d->connector->shared_new();
    check_options(d, errors);
    if (errors->count == 0)
        read_queue_table(c, errors);
    check_purpose(d, errors);
    if (errors->count == 0)
        source_auth_init(c, d->connector);
}

struct source_definition *source_definition_new(struct span name, const struct json *object,
                                                struct field_errors *errors) {
    assert(errors->count == 0 && name.n > 0);
    if (!json_is(object, JSON_OBJECT)) {
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
        return NULL;
    }
    fields_known(&(struct fields){.object = object, .prefix = "", .errors = errors},
                 source_members);
    if (has_control_character(name))
        field_error_add(errors, "", "name", "out_of_range", "must not contain control characters");
    struct source_definition *d = mem_alloc(sizeof *d);
    d->config.throttle = source_throttle_new();
    d->name = mem_alloc(name.n + 1);
    memcpy(d->name, name.p, name.n);
    buf_init(&d->text, SIZE_MAX);
    source_members_write(object, &d->text);
    struct json_error error;
    d->json = d->text.n <= SOURCE_DEFINITION_MAX ? json_parse(buf_span(&d->text), &error) : NULL;
    if (d->json)
        read_members(d, errors);
    else
        field_error_add(errors, "", "body", "too_long", "must be at most %zu bytes",
                        SOURCE_DEFINITION_MAX);
    if (errors->count == 0)
        return d;
    source_definition_free(d);
    return NULL;
}

void source_definition_free(struct source_definition *d) {
    if (d == NULL)
        return;
    source_auth_release(&d->config);
    if (d->config.shared != NULL)
        d->connector->shared_free(d->config.shared);
    source_throttle_free(d->config.throttle);
    free(d->config.dead.items);
    free(d->config.allow.items);
    free(d->config.live.items);
    free(d->config.watch.items);
    json_free(d->config.queues);
    json_free(d->json);
    buf_release(&d->text);
    free(d->name);
    free(d);
}

int64_t source_observe_ms(const struct source_definition *d, int64_t job_observe_ms) {
    return job_observe_ms > 0 ? job_observe_ms : d->config.observe_ms;
}

static bool is_same_text(const char *a, const char *b) {
    return span_equal(span_str(a), span_str(b));
}

/* The URL without its scheme and user. */
static const char *address_of(const char *url) {
    const char *host = strstr(url, "://") + strlen("://");
    const char *at = memrchr(host, '@', strcspn(host, "/"));
    return at != NULL ? at + 1 : host;
}

static bool has_same_scope(const struct source_definition *old, const struct source_definition *d) {
    const struct source_config *a = &old->config, *b = &d->config;
    for (const char *const *option = d->connector->scope_options; *option != NULL; option++)
        if (!is_same_text(source_option(a, *option), source_option(b, *option)))
            return false;
    return is_same_text(address_of(a->url), address_of(b->url)) && is_same_text(a->group, b->group);
}

static bool has_name(struct source_names names, const char *name) {
    for (size_t i = 0; i < names.count; i++)
        if (is_same_text(names.items[i], name))
            return true;
    return false;
}

enum source_backlog source_backlog_after_change(const struct source_definition *old,
                                                const struct source_definition *d,
                                                uint64_t collected) {
    const struct source_config *a = &old->config, *b = &d->config;
    const bool ends_copying = a->copies && !b->copies && d->connector->removes_records;
    const bool was_at_max = a->collect_max > 0 && collected >= a->collect_max;
    if (ends_copying || was_at_max || b->since < a->since || !has_same_scope(old, d))
        return BACKLOG_IN_ALL_QUEUES;
    for (size_t i = 0; i < b->dead.count; i++)
        if (!has_name(a->dead, b->dead.items[i]))
            return BACKLOG_IN_NEW_QUEUES;
    return BACKLOG_NONE;
}

int64_t source_observation_ms(int64_t observe_ms, int64_t retry_ms) {
    return observe_ms > 0 ? observe_ms : 1000 * OBSERVE_SECONDS_DEFAULT + retry_ms;
}

uint64_t source_secrets_version(const struct source_definition *d) {
    const struct json *options = d->config.options;
    uint64_t version = 0;
    for (size_t i = 0; i < json_count(options); i++) {
        if (option_kind(d->connector, json_name_at(options, i)) == OPTION_SECRET)
            version = 31 * version + secret_version(json_string(json_member_at(options, i)));
    }
    return version;
}
