#include "wire/atom/rule.h"

#include "base/encoding.h"
#include "base/json.h"
#include "model/xsd.h"
#include "wire/atom/description.h"

#define PAIR "KeyValueOfstringanyType"
#define TRUE_SQL "1=1"
#define FALSE_SQL "1=0"

const char *const atom_correlation_names[FIELD_TEXT_COUNT] = {
    "CorrelationId", "MessageId",        "To",         "ReplyTo", "Label",
    "SessionId",     "ReplyToSessionId", "ContentType"};

/* -- reading --------------------------------------------------------------------------------- */

static bool has_type(const struct xml *x, const char *type) {
    return strcmp(x->type, type) == 0;
}

static bool has_integer_type(const struct xml *x) {
    return has_type(x, "int") || has_type(x, "long") || has_type(x, "short") ||
           has_type(x, "byte") || strncmp(x->type, "unsigned", strlen("unsigned")) == 0;
}

static void put_wrapped(struct json_writer *w, const char *name, int64_t ms) {
    json_begin(w, '{');
    json_name(w, name);
    json_put_i64(w, ms);
    json_end(w, '}');
}

static bool put_value(const struct xml *x, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    struct span text = x != NULL ? encoding_trim(x->text) : (struct span){0};
    bool flag;
    int64_t n;
    double real;
    if (x == NULL)
        json_put_null(&w);
    else if (has_type(x, "") || has_type(x, "string") || has_type(x, "guid") ||
             has_type(x, "anyURI"))
        json_put_string(&w, x->text);
    else if (has_type(x, "boolean") && xsd_bool_parse(text, &flag))
        json_put_bool(&w, flag);
    else if (has_integer_type(x) && xsd_integer_parse(text, &n))
        json_put_i64(&w, n);
    /* The JavaScript SDK may label any number an int. */
    else if ((has_integer_type(x) || has_type(x, "double") || has_type(x, "float") ||
              has_type(x, "decimal")) &&
             xsd_double_parse(text, &real))
        json_put_double(&w, real);
    else if (has_type(x, "dateTime") && xsd_time_parse(text, &n))
        put_wrapped(&w, "timestamp_ms", n);
    else if (has_type(x, "duration") && xsd_duration_parse(text, &n))
        put_wrapped(&w, "duration_ms", n);
    else
        return false;
    return true;
}

/* Converts a list of pairs into a JSON object. */
static bool read_pairs(const struct xml *list, struct arena *arena, struct span *ret,
                       struct xml_error *error) {
    if (list == NULL || list->children == NULL)
        return true;
    struct buf out;
    buf_init(&out, SIZE_MAX);
    bool is_good = true;
    for (const struct xml *x = list->children; is_good && x != NULL; x = x->next) {
        struct json_writer w;
        struct span key = xml_child_text(x, "Key"), shown = span_cut_utf8(key, 80);
        buf_add_byte(&out, x == list->children ? '{' : ',');
        json_writer_init(&w, &out);
        json_put_string(&w, key);
        buf_add_byte(&out, ':');
        if (key.n == 0)
            is_good = xml_fail(error, "Each item of %s needs a Key.", list->name);
        else if (!put_value(xml_child(x, "Value"), &out))
            is_good = xml_fail(
                error, "The value of '%.*s' in %s is invalid, or its type is not supported.",
                (int)shown.n, (const char *)shown.p, list->name);
    }
    buf_add_byte(&out, '}');
    struct json_error ignored;
    struct json *parsed = is_good ? json_parse(buf_span(&out), &ignored) : NULL;
    if (is_good && parsed == NULL)
        is_good = xml_fail(error, "%s has the same Key twice.", list->name);
    *ret = span_of(arena_copy(arena, out.p, out.n), out.n);
    json_free(parsed);
    buf_release(&out);
    return is_good;
}

static bool read_filter(const struct xml *x, struct arena *arena, struct routing_rule *rule,
                        struct xml_error *error) {
    if (x == NULL || has_type(x, "TrueFilter"))
        return true;
    if (has_type(x, "FalseFilter")) {
        rule->sql = span_str(FALSE_SQL);
        return true;
    }
    if (has_type(x, "SqlFilter")) {
        rule->sql = xml_child_text(x, "SqlExpression");
        return rule->sql.n > 0
                   ? read_pairs(xml_child(x, "Parameters"), arena, &rule->parameters, error)
                   : xml_fail(error, "A SqlFilter needs a SqlExpression.");
    }
    if (!has_type(x, "CorrelationFilter"))
        return xml_fail(
            error,
            "The Filter's type must be SqlFilter, CorrelationFilter, TrueFilter or FalseFilter.");
    rule->is_correlation = true;
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
        rule->fields[i] = xml_child_text(x, atom_correlation_names[i]);
    return read_pairs(xml_child(x, "Properties"), arena, &rule->properties, error);
}

bool atom_rule_read(const struct xml *description, struct arena *arena, struct routing_rule *ret,
                    struct xml_error *error) {
    const struct xml *action = xml_child(description, "Action");
    struct routing_rule rule = {.name = xml_child_text(description, "Name"),
                                .action = xml_child_text(action, "SqlExpression")};
    if (!read_filter(xml_child(description, "Filter"), arena, &rule, error) ||
        (rule.action.n > 0 &&
         !read_pairs(xml_child(action, "Parameters"), arena, &rule.action_parameters, error)))
        return false;
    *ret = rule;
    return true;
}

/* -- writing --------------------------------------------------------------------------------- */

static void begin_value(struct buf *out, const char *type) {
    buf_printf(out, "<Value i:type=\"d6p1:%s\" xmlns:d6p1=\"http://www.w3.org/2001/XMLSchema\">",
               type);
}

static void add_value(struct buf *out, const struct json *v) {
    const struct json *time = json_get(v, "timestamp_ms"), *duration = json_get(v, "duration_ms");
    if (json_is(v, JSON_STRING)) {
        begin_value(out, "string");
        xml_add_text(out, json_string(v));
    } else if (json_is(time, JSON_INTEGER)) {
        begin_value(out, "dateTime");
        xsd_time_add(out, json_integer(time));
    } else if (json_is(duration, JSON_INTEGER)) {
        begin_value(out, "duration");
        xsd_duration_add(out, json_integer(duration));
    } else if (json_is(v, JSON_INTEGER)) {
        int64_t n = json_integer(v);
        begin_value(out, n >= INT32_MIN && n <= INT32_MAX ? "int" : "long");
        buf_add_i64(out, n);
    } else if (json_is(v, JSON_REAL) || json_is(v, JSON_BOOL)) {
        begin_value(out, json_is(v, JSON_REAL) ? "double" : "boolean");
        json_dump_exact(v, out);
    } else {
        buf_add_str(out, "<Value i:nil=\"true\">");
    }
    buf_add_str(out, "</Value>");
}

static void add_pairs(struct buf *out, const char *element, struct span object) {
    struct json_error ignored;
    struct json *pairs = object.n > 0 ? json_parse(object, &ignored) : NULL;
    if (pairs != NULL && json_count(pairs) > 0) {
        buf_printf(out, "<%s>", element);
        for (size_t i = 0; i < json_count(pairs); i++) {
            buf_add_str(out, "<" PAIR ">");
            xml_add_element(out, "Key", json_name_at(pairs, i));
            add_value(out, json_member_at(pairs, i));
            buf_add_str(out, "</" PAIR ">");
        }
        buf_printf(out, "</%s>", element);
    }
    json_free(pairs);
}

static void add_sql(struct buf *out, const char *element, const char *type, struct span sql,
                    struct span parameters) {
    buf_printf(out, "<%s i:type=\"%s\">", element, type);
    xml_add_element(out, "SqlExpression", sql);
    xml_add_number(out, "CompatibilityLevel", 20);
    add_pairs(out, "Parameters", parameters);
    buf_printf(out, "</%s>", element);
}

static void add_filter(struct buf *out, const struct routing_rule *rule) {
    if (!rule->is_correlation) {
        struct span sql = rule->sql.n > 0 ? rule->sql : span_str(TRUE_SQL);
        const char *type = span_equal_str(sql, TRUE_SQL)    ? "TrueFilter"
                           : span_equal_str(sql, FALSE_SQL) ? "FalseFilter"
                                                            : "SqlFilter";
        add_sql(out, "Filter", type, sql, rule->parameters);
        return;
    }
    buf_add_str(out, "<Filter i:type=\"CorrelationFilter\">");
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++) {
        if (rule->fields[i].p != NULL)
            xml_add_element(out, atom_correlation_names[i], rule->fields[i]);
    }
    add_pairs(out, "Properties", rule->properties);
    buf_add_str(out, "</Filter>");
}

void atom_rule_add(struct buf *out, const char *element, const struct routing_rule *rule) {
    buf_printf(out, "<%s " ATOM_DESCRIPTION_NAMESPACES ">", element);
    add_filter(out, rule);
    if (rule->action.n > 0)
        add_sql(out, "Action", "SqlRuleAction", rule->action, rule->action_parameters);
    else
        buf_add_str(out, "<Action i:type=\"EmptyRuleAction\"/>");
    atom_time_add(out, "CreatedAt", 0);
    xml_add_element(out, "Name", rule->name);
    buf_printf(out, "</%s>", element);
}
