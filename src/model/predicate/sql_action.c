#include "model/predicate/sql.h"

#include "base/ascii.h"
#include "base/limits.h"
#include "model/metadata/header_table.h"
#include "model/predicate/operators.h"

#define EXACT_INTEGER_MAX 9007199254740992.0 /* 2^53 */

/* -- conversions ------------------------------------------------------------------------------- */

static struct value to_text(struct evaluation *ev, struct value v) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    value_to_json(&v, &text);
    return value_string(evaluation_keep(ev, &text));
}

/* The number or boolean that a string spells, else the string. */
static struct value from_text(struct value text) {
    bool is_true = names_match(text.bytes, span_str("true"));
    if (is_true || names_match(text.bytes, span_str("false")))
        return value_boolean(is_true);
    struct json_error error;
    struct json *number =
        text.bytes.n > 0 && text.bytes.n <= 64 ? json_parse(text.bytes, &error) : NULL;
    struct value v = text;
    bool is_number =
        (json_is(number, JSON_INTEGER) || json_is(number, JSON_REAL)) && sql_value_read(number, &v);
    json_free(number);
    return is_number ? v : text;
}

/* Converts to the type that a property has. A 32-bit integer widens if it must. */
static struct value convert(struct evaluation *ev, struct value v, enum value_type to) {
    if (v.type == VALUE_NULL || to == VALUE_NULL || v.type == to)
        return v;
    if (to == VALUE_STRING && (value_is_number(v) || v.type == VALUE_BOOLEAN))
        return to_text(ev, v);
    if (v.type == VALUE_STRING)
        v = from_text(v);
    if (v.type == to)
        return v;
    bool is_integer = to == VALUE_INT32 || to == VALUE_INT64;
    double real = value_is_number(v) ? value_real(v) : 0;
    if (value_is_number(v) && !is_integer && value_is_number((struct value){.type = to}))
        return (struct value){.type = to == VALUE_FLOAT ? to : VALUE_DOUBLE, .real = real};
    if (value_is_number(v) && !value_is_integer(v) && real >= -EXACT_INTEGER_MAX &&
        real <= EXACT_INTEGER_MAX && (double)(int64_t)real >= real && (double)(int64_t)real <= real)
        v = (struct value){.type = VALUE_INT64, .integer = (int64_t)real};
    if (!is_integer || !value_is_integer(v))
        return evaluation_fail(ev, "the value cannot be converted to the type of the property");
    v.type = v.integer >= INT32_MIN && v.integer <= INT32_MAX ? to : VALUE_INT64;
    return v;
}

/* Takes at most 7 digits and the separator after them, or the end if that is NUL. */
static bool take_part(struct span *text, uint8_t separator, int64_t *ret) {
    size_t n = 0;
    int64_t value = 0;
    for (; n < text->n && n < 7 && is_digit(text->p[n]); n++)
        value = value * 10 + (text->p[n] - '0');
    if (n == 0 || (n < text->n ? text->p[n++] : 0) != separator)
        return false;
    *text = span_of(text->p + n, text->n - n);
    *ret = value;
    return true;
}

/* Milliseconds, or a string [days.]hours:minutes:seconds. */
static struct value to_duration(struct evaluation *ev, struct value v) {
    int64_t days = 0, hours, minutes, seconds;
    struct span text = v.bytes;
    if (v.type == VALUE_STRING) {
        (void)take_part(&text, '.', &days);
        if (take_part(&text, ':', &hours) && take_part(&text, ':', &minutes) &&
            take_part(&text, 0, &seconds))
            v = (struct value){.type = VALUE_INT64,
                               .integer =
                                   1000 * (((days * 24 + hours) * 60 + minutes) * 60 + seconds)};
    }
    if (v.type == VALUE_NULL ||
        (value_is_integer(v) && v.integer > 0 && v.integer <= LIMIT_DELAY_SECONDS * INT64_C(1000)))
        return v;
    return evaluation_fail(ev, "TimeToLive must be a positive duration of at most 365 days");
}

/* -- statements -------------------------------------------------------------------------------- */

static void set_field(struct evaluation *ev, struct message_fields *m, int field, struct value v) {
    v = field == FIELD_TIME_TO_LIVE ? to_duration(ev, v) : convert(ev, v, VALUE_STRING);
    if (v.type == VALUE_STRING && (v.bytes.n > FIELD_TEXT_BYTES_MAX || !span_is_utf8(v.bytes)))
        (void)evaluation_fail(ev, "a system property must be at most 255 bytes of UTF-8");
    m->fields[field] = v;
}

static void add_all_except(struct span list, struct span name, struct buf *out) {
    for (struct table_item item; table_next(&list, &item);)
        if (!names_match(item.key, name))
            buf_add_span(out, item.whole);
}

/* Removes the headers of that name, and appends one with the value, unless that is NULL. */
static void replace_header(struct evaluation *ev, struct message_fields *m, struct span name,
                           const struct value *value) {
    if (!evaluation_spend(ev,
                          (m->headers.n + name.n + (value ? value->bytes.n : 0)) / BYTES_PER_STEP))
        return;
    struct buf list = {.max = SIZE_MAX}, operands = list;
    add_all_except(m->operands, name, &operands);
    m->operands = evaluation_keep(ev, &operands);
    add_all_except(m->headers, name, &list);
    if (value != NULL)
        typed_header_encode(&(struct typed_header){name, *value}, &list);
    m->headers = evaluation_keep(ev, &list);
}

static void set_header(struct evaluation *ev, struct message_fields *m, struct span name,
                       struct value v) {
    struct typed_header old = {.name = name};
    (void)message_property_find(m, name, &old);
    v = convert(ev, v, old.value.type);
    if (v.type == VALUE_TIMESTAMP)
        v.integer /= 1000;
    replace_header(ev, m, old.name, &v);
}

static void run_statement(const struct predicate *nodes, const struct sql_statement *s,
                          struct message_fields *m, struct evaluation *ev) {
    struct value name = predicate_evaluate(nodes, s->name, ev);
    struct value v =
        s->value == SQL_REMOVE ? value_unknown() : predicate_evaluate(nodes, s->value, ev);
    if (s->field >= 0)
        set_field(ev, m, s->field, v);
    else if (name.type != VALUE_STRING || name.bytes.n > NESTED_NAME_MAX)
        (void)evaluation_fail(ev, "the name of a property must be a string of at most 255 bytes");
    else if (s->value == SQL_REMOVE)
        replace_header(ev, m, name.bytes, NULL);
    else
        set_header(ev, m, name.bytes, v);
}

void sql_action_run(const struct sql_action *action, struct span rule_name,
                    struct message_fields *message, struct evaluation *ev) {
    const struct predicate_input input = {.message = message};
    const struct value name = value_string(rule_name);
    ev->input = &input;
    for (size_t i = 0; i < action->count && ev->error == NULL; i++)
        run_statement(action->nodes, &action->statements[i], message, ev);
    ev->input = NULL;
    replace_header(ev, message, span_str("RuleName"), &name);
}
