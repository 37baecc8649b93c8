#include "cli/transfer/servicebus_config.h"

#include "wire/atom/rule.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define NAMES(...) ((const char *const[]){__VA_ARGS__, NULL})

struct reader {
    struct servicebus_config *config;
    struct config_error *error;
    struct config_unknown **last_unknown;
    struct buf entities, scratch;
};

/* A value and its place. Absent and null values are NULL. */
struct node {
    const struct json *value;
    const char *place;
};

/* -- syntax ---------------------------------------------------------------------------------- */

/* The length of the string or comment at the start of `s`, or 0. An unclosed block comment is left for the JSON parser. */
static size_t token_bytes(struct span s) {
    size_t n = 1;
    if (s.p[0] == '"') {
        while (n < s.n && s.p[n] != '"')
            n += s.p[n] == '\\' ? 2 : 1;
        return n < s.n ? n + 1 : s.n;
    }
    if (s.n < 2 || s.p[0] != '/')
        return 0;
    if (s.p[1] == '/') {
        while (n < s.n && s.p[n] != '\n' && s.p[n] != '\r')
            n++;
        return n;
    }
    const uint8_t *end = s.p[1] == '*' ? memmem(s.p + 2, s.n - 2, "*/", 2) : NULL;
    return end != NULL ? (size_t)(end - s.p) + 2 : 0;
}

/* Overwrites comments and trailing commas with spaces, so that lines and columns stay the same. */
static void blank_extensions(struct buf *text) {
    uint8_t *comma = NULL, previous = '[';
    for (size_t i = 0; i < text->n;) {
        uint8_t c = text->p[i];
        size_t n = token_bytes(span_of(text->p + i, text->n - i));
        if (c == '/' && n == 0)
            return;
        if (c == '/') {
            for (size_t j = i; j < i + n; j++)
                text->p[j] = text->p[j] == '\n' ? '\n' : ' ';
        } else if (c != ' ' && c != '\t' && c != '\r' && c != '\n') {
            if (comma != NULL && (c == '}' || c == ']'))
                *comma = ' ';
            comma = c == ',' && previous != '[' && previous != '{' ? text->p + i : NULL;
            previous = c;
        }
        i += n > 0 ? n : 1;
    }
}

/* -- nodes ----------------------------------------------------------------------------------- */

__attribute__((format(printf, 3, 4))) static bool fail(struct reader *r, const char *place,
                                                       const char *format, ...) {
    char *text = r->error->text;
    int n = snprintf(text, sizeof r->error->text, "%.200s%s", place, place[0] != '\0' ? ": " : "");
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text + n, sizeof r->error->text - (size_t)n, format, arguments);
    va_end(arguments);
    return false;
}

/* Moves the scratch text into the arena, followed by a NUL. */
static struct span keep(struct reader *r) {
    size_t n = r->scratch.n;
    buf_add_byte(&r->scratch, '\0');
    const void *copy = arena_copy(&r->config->arena, r->scratch.p, n + 1);
    buf_clear(&r->scratch);
    return span_of(copy, n);
}

static struct node node_of(struct reader *r, struct node parent, const char *name,
                           const struct json *v) {
    buf_printf(&r->scratch, "%s%s%.100s", parent.place, parent.place[0] != '\0' ? "." : "", name);
    return (struct node){json_is(v, JSON_NULL) ? NULL : v, (const char *)keep(r).p};
}

static struct node member_at(struct reader *r, struct node object, size_t i) {
    return node_of(r, object, (const char *)json_name_at(object.value, i).p,
                   json_member_at(object.value, i));
}

static size_t count_of(struct node n) {
    return n.value != NULL ? json_count(n.value) : 0;
}

static struct node member(struct reader *r, struct node object, const char *name) {
    for (size_t i = 0; json_is(object.value, JSON_OBJECT) && i < count_of(object); i++) {
        if (names_match(json_name_at(object.value, i), span_str(name)))
            return member_at(r, object, i);
    }
    return node_of(r, object, name, NULL);
}

static struct node item(struct reader *r, struct node array, size_t i) {
    buf_printf(&r->scratch, "%s[%zu]", array.place, i);
    return (struct node){json_at(array.value, i), (const char *)keep(r).p};
}

static bool check_kind(struct reader *r, struct node n, enum json_kind kind) {
    return n.value == NULL || json_is(n.value, kind) ||
           fail(r, n.place, "must be %s", kind == JSON_ARRAY ? "an array" : "an object");
}

static void add_unknown(struct reader *r, struct node n) {
    if (n.value == NULL)
        return;
    struct config_unknown *u = arena_alloc(&r->config->arena, sizeof *u);
    *u = (struct config_unknown){.place = n.place};
    *r->last_unknown = u;
    r->last_unknown = &u->next;
}

/* Notes the members that are not among `names`. */
static bool check_object(struct reader *r, struct node n, const char *const *names) {
    if (!check_kind(r, n, JSON_OBJECT))
        return false;
    for (size_t i = 0; i < count_of(n); i++) {
        const char *const *name = names;
        while (*name != NULL && !names_match(json_name_at(n.value, i), span_str(*name)))
            name++;
        if (*name == NULL)
            add_unknown(r, member_at(r, n, i));
    }
    return true;
}

/* An absent or empty text has a NULL pointer. */
static bool read_text(struct reader *r, struct node n, struct span *ret) {
    if (json_is(n.value, JSON_OBJECT) || json_is(n.value, JSON_ARRAY))
        return fail(r, n.place, "must be a single value");
    if (n.value == NULL || json_is(n.value, JSON_STRING)) {
        *ret =
            n.value != NULL && json_string(n.value).n > 0 ? json_string(n.value) : (struct span){0};
    } else {
        json_dump_exact(n.value, &r->scratch);
        *ret = keep(r);
    }
    return true;
}

static bool read_required(struct reader *r, struct node n, struct span *ret) {
    return read_text(r, n, ret) && (ret->n > 0 || fail(r, n.place, "is required"));
}

static bool read_name(struct reader *r, struct node object, struct span *ret) {
    struct node name = member(r, object, "Name");
    if (!read_required(r, name, ret))
        return false;
    return (ret->p != NULL && ret->n <= LIMIT_QUEUE_NAME && memchr(ret->p, 0, ret->n) == NULL) ||
           fail(r, name.place, "must have at most %d bytes, and no NUL", LIMIT_QUEUE_NAME);
}

/* -- rules ----------------------------------------------------------------------------------- */

static bool read_correlation(struct reader *r, struct node filter, struct routing_rule *rule) {
    const char *names[FIELD_TEXT_COUNT + 2] = {"Properties"};
    memcpy(names + 1, atom_correlation_names, sizeof atom_correlation_names);
    struct node properties = member(r, filter, "Properties");
    if (filter.value == NULL)
        return fail(r, filter.place, "is required");
    if (!check_object(r, filter, names) || !check_kind(r, properties, JSON_OBJECT))
        return false;
    rule->is_correlation = true;
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++) {
        if (!read_text(r, member(r, filter, atom_correlation_names[i]), &rule->fields[i]))
            return false;
    }
    if (count_of(properties) > 0) {
        json_dump_exact(properties.value, &r->scratch);
        rule->properties = keep(r);
    }
    return true;
}

static bool compile_rule(struct reader *r, struct node n, const struct routing_rule *rule) {
    struct json_error ignored;
    struct rule_error error = {0};
    buf_add_byte(&r->scratch, '[');
    bool is_text = routing_rule_write(rule, &r->scratch);
    buf_add_byte(&r->scratch, ']');
    struct json *array = is_text ? json_parse(buf_span(&r->scratch), &ignored) : NULL;
    buf_clear(&r->scratch);
    if (array == NULL)
        return fail(r, n.place, "is not a valid rule");
    struct routing_rules *rules = routing_rules_compile(array, &error);
    bool is_good = rules != NULL || fail(r, n.place, "invalid %s: %s",
                                         strcmp(error.member, "action") == 0 ? "action" : "filter",
                                         error.cause.text);
    routing_rules_free(rules);
    json_free(array);
    return is_good;
}

static bool read_rule(struct reader *r, struct node n, struct routing_rule *rule) {
    struct node p = member(r, n, "Properties"), type = member(r, p, "FilterType"),
                sql = member(r, p, "SqlFilter"), action = member(r, p, "Action");
    struct span type_name = {0};
    *rule = (struct routing_rule){0};
    if (!check_object(r, n, NAMES("Name", "Properties")) || !read_name(r, n, &rule->name) ||
        !check_object(r, p, NAMES("FilterType", "SqlFilter", "CorrelationFilter", "Action")) ||
        !check_object(r, sql, NAMES("SqlExpression")) ||
        !check_object(r, action, NAMES("SqlExpression")) || !read_text(r, type, &type_name) ||
        !read_text(r, member(r, action, "SqlExpression"), &rule->action))
        return false;
    bool is_sql = names_match(type_name, span_str("Sql"));
    if (!is_sql && !names_match(type_name, span_str("Correlation")))
        return fail(r, type.place, "must be \"Sql\" or \"Correlation\"");
    return (is_sql ? read_required(r, member(r, sql, "SqlExpression"), &rule->sql)
                   : read_correlation(r, member(r, p, "CorrelationFilter"), rule)) &&
           compile_rule(r, n, rule);
}

static bool read_rules(struct reader *r, struct node list, struct config_entity *e) {
    if (!check_kind(r, list, JSON_ARRAY))
        return false;
    e->rule_count = count_of(list);
    if (e->rule_count > ROUTING_RULES_MAX)
        return fail(r, list.place, "may have at most %d rules", ROUTING_RULES_MAX);
    e->rules =
        e->rule_count > 0 ? arena_alloc(&r->config->arena, e->rule_count * sizeof *e->rules) : NULL;
    for (size_t i = 0; i < e->rule_count; i++) {
        struct node n = item(r, list, i);
        if (!read_rule(r, n, &e->rules[i]))
            return false;
        for (size_t j = 0; j < i; j++) {
            if (names_match(e->rules[j].name, e->rules[i].name))
                return fail(r, n.place, "has the same name as Rules[%zu]", j);
        }
    }
    return true;
}

/* -- entities -------------------------------------------------------------------------------- */

/* The emulator's defaults differ from the service's. */
static struct servicebus_settings default_settings(void) {
    struct servicebus_settings s = servicebus_settings_default();
    s.max_delivery_count = 3;
    s.ttl_ms = 3600000;
    s.duplicate_window_ms = 20000;
    return s;
}

static bool read_settings(struct reader *r, struct node properties, struct config_entity *e) {
    if (!check_kind(r, properties, JSON_OBJECT))
        return false;
    for (size_t i = 0; i < count_of(properties); i++) {
        struct node n = member_at(r, properties, i);
        const char *name = atom_setting_find(e->kind, json_name_at(properties.value, i));
        struct span text = {0};
        if (name == NULL)
            add_unknown(r, n);
        else if (!read_text(r, n, &text))
            return false;
        const char *expected = text.n > 0 ? atom_setting_set(&e->settings, name, text) : NULL;
        if (expected != NULL)
            return fail(r, n.place, "must be %s", expected);
    }
    const char *problem = servicebus_settings_check(&e->settings);
    return problem == NULL || fail(r, properties.place, "%s", problem);
}

static bool read_entity(struct reader *r, struct node n, struct config_entity *e) {
    const char *children = e->kind == ATOM_TOPIC          ? "Subscriptions"
                           : e->kind == ATOM_SUBSCRIPTION ? "Rules"
                                                          : NULL;
    e->place = n.place;
    e->settings = default_settings();
    if (r->entities.n / sizeof *e == CONFIG_ENTITIES_MAX)
        return fail(r, n.place, "a file may have at most %d entities", CONFIG_ENTITIES_MAX);
    if (!check_object(r, n, NAMES("Name", "Properties", children)) || !read_name(r, n, &e->path) ||
        !read_settings(r, member(r, n, "Properties"), e) ||
        (e->kind == ATOM_SUBSCRIPTION && !read_rules(r, member(r, n, "Rules"), e)))
        return false;
    if (e->kind == ATOM_SUBSCRIPTION) {
        buf_add_span(&r->scratch, e->topic);
        buf_add_str(&r->scratch, "/Subscriptions/");
        buf_add_span(&r->scratch, e->path);
        e->path = keep(r);
    }
    buf_add(&r->entities, e, sizeof *e);
    return true;
}

static bool read_entities(struct reader *r, struct node list, enum atom_kind kind,
                          struct span topic) {
    if (!check_kind(r, list, JSON_ARRAY))
        return false;
    for (size_t i = 0; i < count_of(list); i++) {
        struct node n = item(r, list, i);
        struct config_entity e = {.kind = kind, .topic = topic};
        if (!read_entity(r, n, &e) ||
            (kind == ATOM_TOPIC &&
             !read_entities(r, member(r, n, "Subscriptions"), ATOM_SUBSCRIPTION, e.path)))
            return false;
    }
    return true;
}

static bool read_root(struct reader *r) {
    const struct node root = {r->config->tree, ""}, user = member(r, root, "UserConfig"),
                      namespaces = member(r, user, "Namespaces");
    if (user.value == NULL)
        return fail(r, "", "not a Config.json of the Service Bus emulator: it has no UserConfig");
    if (!check_object(r, user, NAMES("Namespaces", "Logging")) ||
        !check_kind(r, namespaces, JSON_ARRAY))
        return false;
    if (count_of(namespaces) != 1)
        return fail(r, namespaces.place, "must have exactly one namespace");
    struct node space = item(r, namespaces, 0);
    return check_object(r, space, NAMES("Name", "Queues", "Topics")) &&
           read_entities(r, member(r, space, "Queues"), ATOM_QUEUE, (struct span){0}) &&
           read_entities(r, member(r, space, "Topics"), ATOM_TOPIC, (struct span){0});
}

static int compare_paths(const void *a, const void *b) {
    struct span x = ((const struct config_entity *)a)->path,
                y = ((const struct config_entity *)b)->path;
    int order = strncasecmp((const char *)x.p, (const char *)y.p, x.n < y.n ? x.n : y.n);
    return order != 0 ? order : (x.n > y.n) - (x.n < y.n);
}

static bool sort_entities(struct reader *r) {
    struct servicebus_config *c = r->config;
    c->count = r->entities.n / sizeof *c->entities;
    if (c->count == 0)
        return true;
    c->entities = arena_copy(&c->arena, r->entities.p, r->entities.n);
    qsort(c->entities, c->count, sizeof *c->entities, compare_paths);
    for (size_t i = 1; i < c->count; i++) {
        if (compare_paths(&c->entities[i - 1], &c->entities[i]) == 0)
            return fail(r, c->entities[i].place, "has the same name as %s",
                        c->entities[i - 1].place);
    }
    return true;
}

bool servicebus_config_read(struct servicebus_config *config, struct span text,
                            struct config_error *ret_error) {
    struct reader r = {.config = config, .error = ret_error, .last_unknown = &config->unknown};
    struct json_error syntax;
    struct buf json;
    buf_init(&json, SIZE_MAX);
    buf_add_span(&json, text);
    blank_extensions(&json);
    config->tree = json_parse(buf_span(&json), &syntax);
    buf_release(&json);
    *ret_error = (struct config_error){0};
    if (config->tree == NULL) {
        ret_error->line = syntax.line;
        ret_error->column = syntax.column;
        return fail(&r, "", "%s", syntax.text);
    }
    buf_init(&r.entities, SIZE_MAX);
    buf_init(&r.scratch, SIZE_MAX);
    bool is_good = read_root(&r) && sort_entities(&r);
    buf_release(&r.entities);
    buf_release(&r.scratch);
    return is_good;
}

const struct config_entity *servicebus_config_find(const struct servicebus_config *config,
                                                   struct span path) {
    const struct config_entity key = {.path = path};
    return config->count > 0 && path.n > 0
               ? bsearch(&key, config->entities, config->count, sizeof key, compare_paths)
               : NULL;
}

void servicebus_config_release(struct servicebus_config *config) {
    json_free(config->tree);
    arena_release(&config->arena);
}
