/* The table of policy fields: its rows are complete, it covers struct policy, and openapi.json agrees with it. */
#include "check.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/resolve.h"

#define OPENAPI SOURCE_ROOT "/src/api/openapi.json"

/* The contents are followed by a NUL. */
static struct buf read_file(const char *path) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    FILE *file = fopen(path, "r");
    CHECK(file != NULL);
    for (int c; file && (c = getc(file)) != EOF;)
        buf_add_byte(&text, (uint8_t)c);
    if (file)
        fclose(file);
    buf_add_byte(&text, 0);
    text.n--;
    return text;
}

static bool is_numeric(const struct policy_field *f) {
    return f->type == POLICY_INTEGER || f->type == POLICY_NUMBER || f->type == POLICY_SHARE;
}

/* -- the rows -------------------------------------------------------------------------------- */

/* Also fills the bytes of `covered` that the rows refer to. */
static void check_rows(const struct policy_field *fields, struct policy_values *covered) {
    for (const struct policy_field *f = fields; f->name; f++) {
        bool is_extension = f->storage == POLICY_AS_EXTENSION;
        CHECK(f->type != 0);
        CHECK(!is_numeric(f) || f->min < f->max);
        CHECK((f->type == POLICY_CHOICE) == (f->choices != NULL));
        CHECK(f->type != POLICY_ARRAY || (f->check && f->expected));
        CHECK(f->members == objective_fields ||
              (f->members != NULL) == (f->type == POLICY_OBJECT && !is_extension));
        CHECK(f->storage != POLICY_IN_MEMBERS || f->members);
        CHECK(f->storage != POLICY_AS_INTEGER || f->size == 1 || f->size == 4 || f->size == 8);
        CHECK(!is_extension || f->check || f->type == POLICY_BOOL || is_numeric(f) ||
              f->type == POLICY_CHOICE || (f->type == POLICY_TEXT && f->expected));
        memset((char *)covered + f->offset, 0xff,
               f->storage == POLICY_AS_SPAN ? sizeof(struct span) : f->size);
        if (f->members)
            check_rows(f->members, covered);
    }
}

static void rows_are_complete_and_cover_every_member(void) {
    static struct policy_values covered;
    check_rows(policy_fields, &covered);
    /* Positional, so that a new member does not compile until it is listed here. */
#pragma GCC diagnostic error "-Wmissing-field-initializers"
#define SET                                                                                        \
    { (const uint8_t *)"", 1 }
    static const struct policy_values all = {
        {/* declared, inherited */ 0,
         0,
         1,
         {1, 1, 1, 1, 1, 1, {0}},
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         1,
         {1, 1, 1, 1, 1, 1},
         1},
        {SET, SET, SET, SET, SET, SET, /* extensions */ {NULL, 0}}};
    for (size_t i = 0; i < sizeof all; i++)
        CHECK(((const uint8_t *)&all)[i] == 0 || ((const uint8_t *)&covered)[i] != 0);
}

static void each_setting_has_help_and_a_way_to_be_inherited(void) {
    struct policy_row row = {0};
    while (policy_row_next(&row)) {
        const struct policy_field *f = row.field;
        const bool is_extension = f->storage == POLICY_AS_EXTENSION;
        const bool is_covered = row.parent != NULL && row.parent->help != NULL;
        CHECK(f->members != NULL || (f->help != NULL) != is_covered);
        CHECK((f->help != NULL) == (f->section != 0));
        CHECK(!f->is_inherited || (is_extension ? f->effective.size > 0 : f->bit != 0));
        CHECK(f->effective.size == 0 ||
              (is_extension && (is_numeric(f) || f->type == POLICY_BOOL)));
        char path[POLICY_PATH_BYTES];
        CHECK(strlen(policy_row_path(&row, path)) < POLICY_PATH_BYTES - 1);
    }
    CHECK(row.resolved <= RESOLVED_SETTINGS_MAX);
}

/* -- inheritance and formats ----------------------------------------------------------------- */

static struct json *document_with(const struct policy_row *row, double value) {
    char number[32], text[160];
    if (row->field->type == POLICY_BOOL)
        snprintf(number, sizeof number, "%s", value != 0 ? "true" : "false");
    else
        snprintf(number, sizeof number, "%.10g", value);
    if (row->parent != NULL)
        snprintf(text, sizeof text, "{\"%s\": {\"%s\": %s}}", row->parent->name, row->field->name,
                 number);
    else
        snprintf(text, sizeof text, "{\"%s\": %s}", row->field->name, number);
    return json_parse(span_str(text), &(struct json_error){0});
}

static void check_resolved(const struct policy_row *row, const struct json *own,
                           const struct policy_defaults *defaults, double value,
                           enum policy_origin origin) {
    struct effective_policy p = {.base = policy_default()};
    effective_policy_reset(&p);
    policy_resolve(own, defaults, &p);
    if (policy_resolved_value(&p, row) != value)
        printf("# %s is %g\n", row->field->name, policy_resolved_value(&p, row));
    CHECK(policy_resolved_value(&p, row) == value);
    CHECK_EQ(policy_resolved_origin(&p, row), origin);
}

/* The extremes also show that the member of the effective policy is large enough. */
static void the_queue_comes_before_the_server_and_that_before_the_built_in_value(void) {
    for (struct policy_row row = {0}; policy_row_next(&row);) {
        const struct policy_field *f = row.field;
        if (f->effective.size == 0)
            continue;
        const double high = f->type == POLICY_BOOL ? 1 : f->max;
        struct json *own = document_with(&row, f->min), *server = document_with(&row, high);
        struct field_errors errors = {0};
        const struct policy_defaults defaults = policy_defaults_from_json(server, &errors);
        CHECK_EQ(errors.count, 0);
        check_resolved(&row, NULL, NULL, f->fallback, POLICY_FROM_DEFAULT);
        check_resolved(&row, NULL, &defaults, f->is_inherited ? high : f->fallback,
                       f->is_inherited ? POLICY_FROM_SERVER : POLICY_FROM_DEFAULT);
        check_resolved(&row, own, &defaults, f->min, POLICY_FROM_QUEUE);
        check_resolved(&row, server, NULL, high, POLICY_FROM_QUEUE);
        json_free(own);
        json_free(server);
    }
}

/* -- openapi.json ---------------------------------------------------------------------------- */

static const struct json *resolve(const struct json *schemas, const struct json *schema) {
    const struct json *ref = json_get(schema, "$ref");
    return ref ? json_get(schemas, strrchr((const char *)json_string(ref).p, '/') + 1) : schema;
}

static bool has_number(const struct json *schema, const char *name, double value) {
    return json_get(schema, name) && json_number(json_get(schema, name)) == value;
}

static bool describes(const struct json *schema, const struct policy_field *f) {
    static const char *const types[] = {
        [POLICY_INTEGER] = "integer", [POLICY_NUMBER] = "number", [POLICY_SHARE] = "number",
        [POLICY_BOOL] = "boolean",    [POLICY_CHOICE] = "string", [POLICY_TEXT] = "string",
        [POLICY_ARRAY] = "array",     [POLICY_OBJECT] = "object", [POLICY_WAITS] = "array",
        [POLICY_REASONS] = "array"};
    if (json_get(schema, "oneOf") != NULL) /* the other form of an objective is `off` */
        schema = json_at(json_get(schema, "oneOf"), 0);
    bool is_nullable = f->is_nullable || f->storage == POLICY_AS_EXTENSION;
    if (!schema || !span_equal_str(json_string(json_get(schema, "type")), types[f->type]) ||
        (json_get(schema, "nullable") != NULL) != is_nullable)
        return false;
    if (f->type == POLICY_WAITS)
        schema = json_get(schema, "items");
    if (is_numeric(f) || f->type == POLICY_WAITS)
        return has_number(schema, "minimum", f->min) && has_number(schema, "maximum", f->max);
    if (f->type == POLICY_TEXT || f->type == POLICY_ARRAY)
        return has_number(schema, f->type == POLICY_TEXT ? "maxLength" : "maxItems", f->max);
    const struct json *choices = json_get(schema, "enum");
    size_t n = 0;
    for (; f->choices && f->choices[n]; n++)
        if (n >= json_count(choices) ||
            !span_equal_str(json_string(json_at(choices, n)), f->choices[n]))
            return false;
    return n == json_count(choices);
}

/* The manual takes a setting's default from its description. */
static bool states_default(const struct json *schema, const struct policy_field *f) {
    char sentence[64];
    if (f->is_nullable || (f->storage == POLICY_AS_EXTENSION && f->fallback == 0))
        return true;
    if (f->choices)
        snprintf(sentence, sizeof sentence, "Default: %s.", f->choices[(int)f->fallback]);
    else if (is_numeric(f))
        snprintf(sentence, sizeof sentence, "Default: %.10g.", f->fallback);
    else
        return true;
    const struct span text = json_string(json_get(schema, "description"));
    if (memmem(text.p, text.n, sentence, strlen(sentence)) != NULL)
        return true;
    sentence[strlen(sentence) - 1] = ','; /* the sentence may continue */
    return memmem(text.p, text.n, sentence, strlen(sentence)) != NULL;
}

static void check_schema(const struct json *schemas, const struct json *object,
                         const struct policy_field *fields) {
    const struct json *properties = json_get(object, "properties");
    size_t count = fields == policy_fields; /* `protocols` */
    for (const struct policy_field *f = fields; f->name; f++, count++) {
        const struct json *schema = resolve(schemas, json_get(properties, f->name));
        const bool agrees = describes(schema, f) && states_default(schema, f);
        if (!agrees)
            printf("# openapi.json differs in %s\n", f->name);
        CHECK(agrees);
        if (f->members)
            check_schema(schemas, schema, f->members);
    }
    CHECK_EQ(json_count(properties), count);
}

static void openapi_agrees(void) {
    struct buf text = read_file(OPENAPI);
    struct json *document = json_parse(buf_span(&text), &(struct json_error){0});
    const struct json *schemas = json_get(json_get(document, "components"), "schemas");
    check_schema(schemas, json_get(schemas, "Policy"), policy_fields);
    json_free(document);
    buf_release(&text);
}

int main(void) {
    RUN(rows_are_complete_and_cover_every_member);
    RUN(each_setting_has_help_and_a_way_to_be_inherited);
    RUN(the_queue_comes_before_the_server_and_that_before_the_built_in_value);
    RUN(openapi_agrees);
    return check_done();
}
