/* The schema is interpreted, with one function per keyword.
 *
 * 1 A keyword that cannot be evaluated aborts the validation. It must not count as a mismatch, which `not`
 *   or `if` would turn into success.
 * 2 Every loop spends from one budget, so that no schema can stall the caller. */
#include "model/schema/json_schema.h"

#include "base/hash.h"
#include "base/mem.h"
#include "model/expression.h"
#include "model/schema/decimal.h"
#include "model/schema/json_schema_index.h"

#include <stdlib.h>

enum {
    WORK_MAX = 200 * 1000 * 1000, /* in the units of model/expression.h */
    WORK_PER_STEP = 32,
    WORK_PER_KEYWORD = 256,
    WORK_PER_PATTERN = 16 * 1024,
    DEPTH_MAX = 256,
    PATTERNS_CACHED = 32,
};

struct validator {
    struct schema_index index;
    struct violation violation, abort_reason;
    bool is_aborted;
    int64_t work_left;
    unsigned depth;
    struct {
        const uint8_t *text;
        struct expression *expression;
    } patterns[PATTERNS_CACHED];
    size_t next_pattern;
    struct expression_memory memory;
};

/* One schema applied to one value. */
struct check {
    struct validator *validator;
    struct subschema schema;
    const struct json *value;
    const struct location *at;
    bool *evaluated; /* for each item or member of the value: a keyword has covered it */
    const char *keyword;
};

#define FAIL(c, ...) violation_set(&(c)->validator->violation, (c)->at, __VA_ARGS__)

static bool validate(struct validator *v, struct subschema schema, const struct json *value,
                     const struct location *at, bool *evaluated);

static bool abort_with(struct validator *v, const char *reason, const char *detail) {
    if (!v->is_aborted)
        violation_set(&v->abort_reason, NULL, "cannot be validated: %s%s", reason, detail);
    v->is_aborted = true;
    return false;
}

static bool abort_invalid(const struct check *c) {
    return abort_with(c->validator, "the schema has an invalid or unsupported ", c->keyword);
}

static bool spend(struct validator *v, size_t work) {
    v->work_left -= (int64_t)work;
    return v->work_left >= 0 ? !v->is_aborted : abort_with(v, "it takes too long", "");
}

static const struct json *get(struct validator *v, const struct json *object, struct span name) {
    return spend(v, 8 * json_count(object) + name.n) ? json_get(object, (const char *)name.p)
                                                     : NULL;
}

static const struct json *sibling(const struct check *c, const char *keyword) {
    return get(c->validator, c->schema.json, span_str(keyword));
}

static struct subschema enter(const struct check *c, const struct json *json) {
    (void)spend(c->validator, c->validator->index.count);
    return schema_index_enter(&c->validator->index, c->schema, json);
}

/* Applies a subschema to the same value. */
static bool apply(const struct check *c, const struct json *schema) {
    return validate(c->validator, enter(c, schema), c->value, c->at, c->evaluated);
}

/* Applies a subschema to item or member i. */
static bool apply_to_item(const struct check *c, const struct json *schema, size_t i) {
    struct location at = {.outer = c->at, .index = i};
    if (json_is(c->value, JSON_OBJECT))
        at.name = json_name_at(c->value, i);
    bool ok = validate(c->validator, enter(c, schema), json_item(c->value, i), &at, NULL);
    c->evaluated[i] |= ok;
    return ok;
}

/* Fails with a reason that ends in a part of the schema. */
static bool fail_quoting(const struct check *c, const char *reason, const struct json *quoted) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    json_dump_exact(quoted, &text);
    (void)spend(c->validator, 8 * text.n);
    FAIL(c, "%s %.*s", reason, (int)text.n, (const char *)text.p);
    buf_release(&text);
    return false;
}

/* -- any value ------------------------------------------------------------------------------- */

static bool is_number(const struct json *v) {
    return json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL);
}

static bool read_number(const struct check *c, const struct json *v, struct decimal *ret) {
    if (!is_number(v))
        return abort_invalid(c);
    (void)spend(c->validator, WORK_PER_KEYWORD + (json_is(v, JSON_REAL) ? json_real_text(v).n : 0));
    return decimal_read(v, ret) || abort_with(c->validator, "a number has too many digits", "");
}

static int compare_numbers(const struct check *c, const struct json *a, const struct json *b) {
    if (json_is(a, JSON_INTEGER) && json_is(b, JSON_INTEGER))
        return (json_integer(a) > json_integer(b)) - (json_integer(a) < json_integer(b));
    struct decimal x, y;
    return read_number(c, a, &x) && read_number(c, b, &y) ? decimal_compare(&x, &y) : 0;
}

static bool is_equal(const struct check *c, const struct json *a, const struct json *b) {
    if (b == NULL || !spend(c->validator, WORK_PER_STEP))
        return false;
    if (is_number(a) && is_number(b))
        return compare_numbers(c, a, b) == 0;
    if (json_kind_of(a) != json_kind_of(b) || json_count(a) != json_count(b))
        return false;
    if (json_is(a, JSON_STRING))
        return spend(c->validator, json_string(a).n / 8) &&
               span_equal(json_string(a), json_string(b));
    for (size_t i = 0; i < json_count(a); i++)
        if (!is_equal(c, json_item(a, i),
                      json_is(a, JSON_ARRAY) ? json_at(b, i)
                                             : get(c->validator, b, json_name_at(a, i))))
            return false;
    return !json_is(a, JSON_BOOL) || json_bool(a) == json_bool(b);
}

static bool has_type(const struct check *c, const struct json *type) {
    static const char *const names[] = {
        [JSON_NULL] = "null",    [JSON_BOOL] = "boolean",  [JSON_INTEGER] = "integer",
        [JSON_REAL] = "number",  [JSON_STRING] = "string", [JSON_ARRAY] = "array",
        [JSON_OBJECT] = "object"};
    struct decimal d;
    for (enum json_kind kind = JSON_NULL; json_is(type, JSON_STRING) && kind <= JSON_OBJECT;
         kind++) {
        if (!span_equal_str(json_string(type), names[kind]))
            continue;
        if (kind == JSON_INTEGER && json_is(c->value, JSON_REAL))
            return read_number(c, c->value, &d) && d.exponent >= 0;
        return kind == JSON_REAL ? is_number(c->value) : json_is(c->value, kind);
    }
    return abort_invalid(c);
}

static bool check_type(const struct check *c, const struct json *type) {
    bool is_list = json_is(type, JSON_ARRAY);
    size_t count = is_list ? json_count(type) : 1;
    for (size_t i = 0; i < count; i++)
        if (has_type(c, is_list ? json_at(type, i) : type))
            return true;
    if (!spend(c->validator, count * WORK_PER_KEYWORD))
        return false;
    struct buf names;
    buf_init(&names, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        buf_add_str(&names, i > 0 ? " or " : "");
        buf_add_span(&names, json_string(is_list ? json_at(type, i) : type));
    }
    buf_add_byte(&names, '\0');
    violation_set_type(&c->validator->violation, c->at, c->value, (const char *)names.p);
    buf_release(&names);
    return false;
}

static bool check_const(const struct check *c, const struct json *expected) {
    return is_equal(c, c->value, expected) || fail_quoting(c, "must be", expected);
}

static bool check_enum(const struct check *c, const struct json *list) {
    for (size_t i = 0; i < json_count(list); i++)
        if (is_equal(c, c->value, json_at(list, i)))
            return true;
    return fail_quoting(c, "must be one of", list);
}

/* -- numbers, strings and sizes -------------------------------------------------------------- */

/* In draft 4, the exclusive keywords are flags for the other two. */
static bool check_bound(const struct check *c, const struct json *bound) {
    bool is_exclusive = c->keyword[0] == 'e', is_max = strstr(c->keyword, "aximum") != NULL;
    if (is_exclusive && json_is(bound, JSON_BOOL))
        return true;
    const struct json *flag = sibling(c, is_max ? "exclusiveMaximum" : "exclusiveMinimum");
    is_exclusive |= json_is(flag, JSON_BOOL) && json_bool(flag);
    int order = compare_numbers(c, c->value, bound);
    if (order == 0 ? !is_exclusive : (order < 0) == is_max)
        return true;
    if (is_max)
        return fail_quoting(c, is_exclusive ? "must be less than" : "must be at most", bound);
    return fail_quoting(c, is_exclusive ? "must be greater than" : "must be at least", bound);
}

static bool check_multiple(const struct check *c, const struct json *divisor) {
    struct decimal a, b;
    if (!read_number(c, c->value, &a) || !read_number(c, divisor, &b))
        return false;
    if (b.count == 0 || b.count > DECIMAL_DIVISOR_DIGITS_MAX)
        return abort_invalid(c);
    return decimal_is_multiple(&a, &b) || fail_quoting(c, "must be a multiple of", divisor);
}

static bool check_count(const struct check *c, size_t count, const struct json *bound, bool is_max,
                        const char *unit) {
    if (!is_number(bound))
        return abort_invalid(c);
    double limit = json_number(bound);
    return (is_max ? (double)count <= limit : (double)count >= limit) ||
           FAIL(c, "must have at %s %.0f %s%s", is_max ? "most" : "least", limit, unit,
                limit == 1 ? "" : "s");
}

static bool check_size(const struct check *c, const struct json *bound) {
    bool is_max = strncmp(c->keyword, "max", 3) == 0;
    if (!json_is(c->value, JSON_STRING))
        return check_count(c, json_count(c->value), bound, is_max,
                           json_is(c->value, JSON_ARRAY) ? "item" : "member");
    struct span text = json_string(c->value);
    size_t count = 0;
    for (size_t i = 0; i < text.n; i++)
        count += (text.p[i] & 0xc0) != 0x80;
    return spend(c->validator, text.n) && check_count(c, count, bound, is_max, "character");
}

static bool matches(struct validator *v, struct span pattern, struct span text) {
    size_t i = 0;
    while (i < PATTERNS_CACHED && v->patterns[i].text != pattern.p)
        i++;
    if (!spend(v, i < PATTERNS_CACHED ? text.n : WORK_PER_PATTERN + WORK_PER_KEYWORD * pattern.n))
        return false;
    if (i == PATTERNS_CACHED) {
        i = v->next_pattern++ % PATTERNS_CACHED;
        expression_free(v->patterns[i].expression);
        v->patterns[i].text = pattern.p;
        v->patterns[i].expression = expression_new_ecma(pattern);
    }
    if (v->patterns[i].expression == NULL)
        return abort_with(v, "the schema has the unsupported pattern ", (const char *)pattern.p);
    bool is_found = expression_search(v->patterns[i].expression, text, &v->memory, &v->work_left);
    return spend(v, WORK_PER_KEYWORD) && is_found;
}

static bool check_pattern(const struct check *c, const struct json *pattern) {
    return matches(c->validator, json_string(pattern), json_string(c->value)) ||
           FAIL(c, "must match %s", (const char *)json_string(pattern).p);
}

/* -- arrays ---------------------------------------------------------------------------------- */

static bool apply_from(const struct check *c, const struct json *schema, size_t first) {
    for (size_t i = first; i < json_count(c->value); i++)
        if (!apply_to_item(c, schema, i))
            return false;
    return true;
}

static bool check_prefix(const struct check *c, const struct json *schemas) {
    for (size_t i = 0; i < json_count(schemas) && i < json_count(c->value); i++)
        if (!apply_to_item(c, json_at(schemas, i), i))
            return false;
    return true;
}

static bool check_items(const struct check *c, const struct json *schema) {
    return json_is(schema, JSON_ARRAY)
               ? check_prefix(c, schema)
               : apply_from(c, schema, json_count(sibling(c, "prefixItems")));
}

static bool check_additional_items(const struct check *c, const struct json *schema) {
    const struct json *items = sibling(c, "items");
    return !json_is(items, JSON_ARRAY) || apply_from(c, schema, json_count(items));
}

static bool check_contains(const struct check *c, const struct json *schema) {
    const struct json *min = sibling(c, "minContains"), *max = sibling(c, "maxContains");
    size_t count = 0;
    for (size_t i = 0; i < json_count(c->value); i++) {
        bool was_evaluated = c->evaluated[i];
        count += apply_to_item(c, schema, i);
        if (c->schema.draft == 2019)
            c->evaluated[i] = was_evaluated;
    }
    if (min == NULL && count == 0)
        return FAIL(c, "must have an item that matches the schema's contains");
    return (min == NULL || check_count(c, count, min, false, "matching item")) &&
           (max == NULL || check_count(c, count, max, true, "matching item"));
}

/* Equal values have equal hashes. */
static uint64_t hash_of(struct validator *v, const struct json *value) {
    if (json_is(value, JSON_STRING))
        return spend(v, json_string(value).n) ? hash64(json_string(value), 0) : 0;
    double number = is_number(value) ? json_number(value) + 0.0 : 0; /* -0 + 0 is 0 */
    uint64_t hash = hash64(span_of(&number, sizeof number), 0);
    for (size_t i = 0; i < json_count(value) && spend(v, WORK_PER_KEYWORD); i++)
        hash += hash64(json_is(value, JSON_OBJECT) ? json_name_at(value, i) : span_of(&i, sizeof i),
                       hash_of(v, json_item(value, i)));
    return hash;
}

static bool check_unique(const struct check *c, const struct json *flag) {
    size_t count = json_bool(flag) ? json_count(c->value) : 0;
    uint64_t *hashes = mem_alloc((count + 1) * sizeof *hashes);
    bool ok = true;
    for (size_t i = 0; ok && i < count; i++) {
        hashes[i] = hash_of(c->validator, json_at(c->value, i));
        ok = spend(c->validator, WORK_PER_KEYWORD + i);
        for (size_t j = 0; ok && j < i; j++)
            if (hashes[i] == hashes[j] && is_equal(c, json_at(c->value, i), json_at(c->value, j)))
                ok = FAIL(c, "must have unique items");
    }
    free(hashes);
    return ok;
}

/* -- objects --------------------------------------------------------------------------------- */

static bool check_properties(const struct check *c, const struct json *schemas) {
    for (size_t i = 0; i < json_count(c->value); i++) {
        const struct json *schema = get(c->validator, schemas, json_name_at(c->value, i));
        if (schema != NULL && !apply_to_item(c, schema, i))
            return false;
    }
    return true;
}

static bool check_pattern_properties(const struct check *c, const struct json *schemas) {
    for (size_t p = 0; p < json_count(schemas) && !c->validator->is_aborted; p++)
        for (size_t i = 0; i < json_count(c->value); i++)
            if (matches(c->validator, json_name_at(schemas, p), json_name_at(c->value, i)) &&
                !apply_to_item(c, json_member_at(schemas, p), i))
                return false;
    return true;
}

/* For the `additional` and `unevaluated` keywords, which differ by their place in the table. */
static bool check_remaining(const struct check *c, const struct json *schema) {
    for (size_t i = 0; i < json_count(c->value); i++)
        if (!c->evaluated[i] && !apply_to_item(c, schema, i))
            return false;
    return true;
}

static struct json *string_new(struct span text) {
    struct buf quoted;
    struct json_writer w;
    buf_init(&quoted, SIZE_MAX);
    json_writer_init(&w, &quoted);
    json_put_string(&w, text);
    struct json *string = json_parse(buf_span(&quoted), &(struct json_error){0});
    buf_release(&quoted);
    return string;
}

static bool check_names(const struct check *c, const struct json *schema) {
    for (size_t i = 0; i < json_count(c->value); i++) {
        const struct location at = {.outer = c->at, .name = json_name_at(c->value, i)};
        struct json *name = string_new(at.name);
        bool ok = spend(c->validator, at.name.n) &&
                  validate(c->validator, enter(c, schema), name, &at, NULL);
        json_free(name);
        if (!ok)
            return violation_set(&c->validator->violation, &at, "is not an allowed name");
    }
    return true;
}

static bool check_required(const struct check *c, const struct json *names) {
    for (size_t i = 0; i < json_count(names); i++) {
        if (!json_is(json_at(names, i), JSON_STRING))
            return abort_invalid(c);
        const struct location at = {.outer = c->at, .name = json_string(json_at(names, i))};
        if (get(c->validator, c->value, at.name) == NULL)
            return violation_set(&c->validator->violation, &at, "is required");
    }
    return true;
}

static bool check_dependencies(const struct check *c, const struct json *dependencies) {
    for (size_t i = 0; i < json_count(dependencies); i++) {
        const struct json *needed = json_member_at(dependencies, i);
        if (get(c->validator, c->value, json_name_at(dependencies, i)) != NULL &&
            !(json_is(needed, JSON_ARRAY) ? check_required(c, needed) : apply(c, needed)))
            return false;
    }
    return true;
}

/* -- combinations ---------------------------------------------------------------------------- */

static bool check_reference(const struct check *c, const struct json *reference) {
    struct validator *v = c->validator;
    const char *uri = (const char *)json_string(reference).p;
    if (!spend(v, WORK_PER_STEP * (v->index.count + json_string(reference).n)))
        return false;
    struct subschema target = schema_index_resolve(&v->index, c->schema, uri);
    if (target.json == NULL)
        return abort_with(v, "the schema has the unresolved reference ", uri);
    return validate(v, target, c->value, c->at, c->evaluated);
}

static bool check_all(const struct check *c, const struct json *schemas) {
    for (size_t i = 0; i < json_count(schemas); i++)
        if (!apply(c, json_at(schemas, i)))
            return false;
    return true;
}

/* If no alternative matches, the violation is that of the one which got furthest. Of those that fail at the
 * same depth, one for null is the least likely to be meant. */
static bool check_alternatives(const struct check *c, const struct json *schemas) {
    struct violation *last = &c->validator->violation, best = {0};
    size_t count = 0;
    if (json_count(schemas) == 0)
        return abort_invalid(c);
    for (size_t i = 0; i < json_count(schemas); i++) {
        if (apply(c, json_at(schemas, i)))
            count++;
        else if (best.path[0] == '\0' || last->depth > best.depth ||
                 strcmp(best.reason, "must be of type null") == 0)
            best = *last;
    }
    if (count == 0)
        *last = best;
    if (count > 1 && strcmp(c->keyword, "oneOf") == 0)
        return FAIL(c, "must match only one alternative of the schema's oneOf");
    return count > 0;
}

static bool check_not(const struct check *c, const struct json *schema) {
    return !validate(c->validator, enter(c, schema), c->value, c->at, NULL) ||
           fail_quoting(c, "must not match", schema);
}

static bool check_condition(const struct check *c, const struct json *condition) {
    const struct json *branch = sibling(c, apply(c, condition) ? "then" : "else");
    return branch == NULL || apply(c, branch);
}

static bool check_unsupported(const struct check *c, const struct json *argument) {
    (void)argument;
    return abort_with(c->validator, "the schema uses the unsupported keyword ", c->keyword);
}

/* -- schemas --------------------------------------------------------------------------------- */

enum {
    BOOLEAN = 1 << JSON_BOOL,
    NUMBER = 1 << JSON_INTEGER | 1 << JSON_REAL,
    STRING = 1 << JSON_STRING,
    ARRAY = 1 << JSON_ARRAY,
    OBJECT = 1 << JSON_OBJECT,
    SCHEMA = BOOLEAN | OBJECT,
    ANY = 0xff,
};

/* In order of evaluation. `additionalProperties` precedes the keywords that apply subschemas to the same
 * value, because it must not see what they cover. */
static const struct keyword {
    const char *name;
    unsigned values;    /* the kinds that it constrains */
    unsigned arguments; /* the kinds that it may have */
    bool (*check)(const struct check *c, const struct json *argument);
} keywords[] = {
    {"$dynamicRef", ANY, ANY, check_unsupported},
    {"$recursiveRef", ANY, ANY, check_unsupported},
    {"type", ANY, STRING | ARRAY, check_type},
    {"const", ANY, ANY, check_const},
    {"enum", ANY, ARRAY, check_enum},
    {"minimum", NUMBER, NUMBER, check_bound},
    {"maximum", NUMBER, NUMBER, check_bound},
    {"exclusiveMinimum", NUMBER, NUMBER | BOOLEAN, check_bound},
    {"exclusiveMaximum", NUMBER, NUMBER | BOOLEAN, check_bound},
    {"multipleOf", NUMBER, NUMBER, check_multiple},
    {"minLength", STRING, NUMBER, check_size},
    {"maxLength", STRING, NUMBER, check_size},
    {"pattern", STRING, STRING, check_pattern},
    {"minItems", ARRAY, NUMBER, check_size},
    {"maxItems", ARRAY, NUMBER, check_size},
    {"prefixItems", ARRAY, ARRAY, check_prefix},
    {"items", ARRAY, SCHEMA | ARRAY, check_items},
    {"additionalItems", ARRAY, SCHEMA, check_additional_items},
    {"contains", ARRAY, SCHEMA, check_contains},
    {"uniqueItems", ARRAY, BOOLEAN, check_unique},
    {"required", OBJECT, ARRAY, check_required},
    {"minProperties", OBJECT, NUMBER, check_size},
    {"maxProperties", OBJECT, NUMBER, check_size},
    {"propertyNames", OBJECT, SCHEMA, check_names},
    {"properties", OBJECT, OBJECT, check_properties},
    {"patternProperties", OBJECT, OBJECT, check_pattern_properties},
    {"additionalProperties", OBJECT, SCHEMA, check_remaining},
    {"dependencies", OBJECT, OBJECT, check_dependencies},
    {"dependentRequired", OBJECT, OBJECT, check_dependencies},
    {"dependentSchemas", OBJECT, OBJECT, check_dependencies},
    {"$ref", ANY, STRING, check_reference},
    {"allOf", ANY, ARRAY, check_all},
    {"anyOf", ANY, ARRAY, check_alternatives},
    {"oneOf", ANY, ARRAY, check_alternatives},
    {"not", ANY, SCHEMA, check_not},
    {"if", ANY, SCHEMA, check_condition},
    {"unevaluatedItems", ARRAY, SCHEMA, check_remaining},
    {"unevaluatedProperties", OBJECT, SCHEMA, check_remaining},
};

static bool check_keywords(struct check *c) {
    bool is_only_reference = c->schema.draft <= 7 && sibling(c, "$ref") != NULL;
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        const struct keyword *k = &keywords[i];
        if (!(k->values & 1U << json_kind_of(c->value)) ||
            (is_only_reference && k->check != check_reference))
            continue;
        const struct json *argument = sibling(c, k->name);
        c->keyword = k->name;
        if (argument != NULL &&
            !(k->arguments & 1U << json_kind_of(argument) ? k->check(c, argument)
                                                          : abort_invalid(c)))
            return false;
    }
    return true;
}

/* On success, adds the items that the schema covers to `evaluated`, which may be NULL. */
static bool validate(struct validator *v, struct subschema schema, const struct json *value,
                     const struct location *at, bool *evaluated) {
    size_t count = json_count(value);
    if (!spend(v, WORK_PER_KEYWORD + WORK_PER_STEP * v->depth + count))
        return false;
    if (json_is(schema.json, JSON_BOOL))
        return json_bool(schema.json) || violation_set(&v->violation, at, "is not allowed");
    if (!json_is(schema.json, JSON_OBJECT))
        return abort_with(v, "the schema is invalid", "");
    if (schema.draft == 0)
        return abort_with(v, "the schema has an unsupported ", "$schema");
    if (v->depth == DEPTH_MAX)
        return abort_with(v, "the schema is nested too deeply", "");
    struct check c = {.validator = v,
                      .schema = schema,
                      .value = value,
                      .at = at,
                      .evaluated = mem_alloc((count + 1) * sizeof(bool))};
    v->depth++;
    bool ok = check_keywords(&c);
    v->depth--;
    for (size_t i = 0; ok && evaluated != NULL && i < count; i++)
        evaluated[i] |= c.evaluated[i];
    free(c.evaluated);
    return ok;
}

bool json_schema_validate(struct span schemas, const struct json *value,
                          struct violation *ret_violation) {
    struct validator v = {.work_left = WORK_MAX};
    bool ok = schema_index_init(&v.index, schemas)
                  ? validate(&v, v.index.root, value, NULL, NULL) && !v.is_aborted
                  : abort_with(&v, "the schema is invalid or too large", "");
    if (!ok)
        *ret_violation = v.is_aborted ? v.abort_reason : v.violation;
    for (size_t i = 0; i < PATTERNS_CACHED; i++)
        expression_free(v.patterns[i].expression);
    expression_memory_release(&v.memory);
    schema_index_release(&v.index);
    return ok;
}
