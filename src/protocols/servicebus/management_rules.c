/* The operations of $management on a subscription's rules. */
#include "protocols/servicebus/management.h"

#include "base/json_merge.h"
#include "protocols/servicebus/entities.h"
#include "wire/amqp1/values.h"
#include "wire/amqp1/writer.h"

/* Descriptors. Those of filters have one digit less. */
#define RULE_DESCRIPTION UINT64_C(0x13700000004)
#define EMPTY_ACTION UINT64_C(0x13700000005)
#define SQL_ACTION UINT64_C(0x13700000006)
#define SQL_FILTER UINT64_C(0x1370000006)
#define TRUE_FILTER UINT64_C(0x1370000007)
#define FALSE_FILTER UINT64_C(0x1370000008)
#define CORRELATION_FILTER UINT64_C(0x1370000009)

enum { COMPATIBILITY_LEVEL = 20 };

static const char *const field_names[FIELD_TEXT_COUNT] = {
    "correlation-id", "message-id",          "to",          "reply-to", "label",
    "session-id",     "reply-to-session-id", "content-type"};

/* The scope of the operations guarantees the form of the path. */
static struct sb_subscription subscription_of(const struct sb_request *r) {
    struct span path = r->link->entity.path;
    struct sb_subscription which = {0};
    path.n -= strlen("/$management");
    return sb_subscription_of(path, &which) ? which : (struct sb_subscription){0};
}

static struct sb_change change_of(const struct sb_request *r, struct sb_reply *reply) {
    const struct sb_link *l = r->link;
    struct service *s = l->sb->service;
    const struct principal *who =
        sb_access_find(l->sb, &l->connection->access, ACTION_CONSUME, &l->entity);
    return (struct sb_change){.engine = s->engine,
                              .now = service_now(s),
                              .act.actor = principal_name(s, who),
                              .error = &reply->error};
}

/* -- adding and removing --------------------------------------------------------------------- */

static bool add_property(const struct amqp1_value *v, struct buf *out) {
    struct amqp1_scalar s;
    if (!amqp1_scalar_read(v, &s) || s.value.type == VALUE_BINARY)
        return false;
    if (s.value.type == VALUE_TIMESTAMP)
        buf_printf(out, "{\"timestamp_ms\":%lld}", (long long)s.time_ms);
    else
        amqp1_scalar_to_json(&s, out);
    return true;
}

static bool read_correlation(const struct amqp1_value *filter, struct routing_rule *rule,
                             struct buf *properties) {
    rule->is_correlation = true;
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++) {
        const struct amqp1_value v = amqp1_map_get(filter, field_names[i]);
        rule->fields[i] = amqp1_text(&v);
        if (v.type != AMQP1_NULL && !amqp1_is_text(&v))
            return false;
    }
    const struct amqp1_value map = amqp1_map_get(filter, "properties");
    if ((map.type != AMQP1_NULL && map.type != AMQP1_MAP) || map.bytes.n > ROUTING_RULES_BYTES_MAX)
        return false;
    struct amqp1_items entries = amqp1_items_of(&map);
    buf_add_byte(properties, '{');
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);) {
        if (!amqp1_is_text(&key) || !span_is_utf8(key.bytes))
            return false;
        json_add_name(key.bytes, properties);
        if (!add_property(&value, properties))
            return false;
    }
    buf_add_byte(properties, '}');
    rule->properties = buf_span(properties);
    return true;
}

static struct span expression_of(const struct amqp1_value *description, const char *name) {
    const struct amqp1_value part = amqp1_map_get(description, name),
                             text = amqp1_map_get(&part, "expression");
    return amqp1_text(&text);
}

bool sb_add_rule(const struct sb_request *r, struct sb_reply *reply) {
    const struct amqp1_value name = sb_argument(r, "rule-name"),
                             description = sb_argument(r, "rule-description");
    const struct amqp1_value correlation = amqp1_map_get(&description, "correlation-filter");
    struct routing_rule rule = {.name = amqp1_text(&name),
                                .sql = expression_of(&description, "sql-filter"),
                                .action = expression_of(&description, "sql-rule-action")};
    if (rule.name.n == 0)
        return sb_fail_argument(&reply->error, "rule-name");
    struct buf properties;
    buf_init(&properties, SIZE_MAX);
    bool is_read = correlation.type == AMQP1_MAP
                       ? read_correlation(&correlation, &rule, &properties)
                       : rule.sql.n > 0;
    const struct sb_change change = change_of(r, reply);
    bool is_done = is_read ? sb_rule_put(&change, subscription_of(r), &rule, false)
                           : sb_fail_argument(&reply->error, "rule-description");
    buf_release(&properties);
    return is_done;
}

bool sb_remove_rule(const struct sb_request *r, struct sb_reply *reply) {
    const struct amqp1_value name = sb_argument(r, "rule-name");
    const struct sb_change change = change_of(r, reply);
    return amqp1_is_text(&name) ? sb_rule_delete(&change, subscription_of(r), name.bytes)
                                : sb_fail_argument(&reply->error, "rule-name");
}

/* -- listing --------------------------------------------------------------------------------- */

static void put_value(const struct value *v, struct buf *out) {
    if (v->type == VALUE_STRING)
        amqp1_put_string(out, v->bytes);
    else if (v->type == VALUE_INT64)
        amqp1_put_long(out, v->integer);
    else if (v->type == VALUE_TIMESTAMP)
        amqp1_put_timestamp(out, v->integer);
    else if (v->type == VALUE_DOUBLE)
        amqp1_put_double(out, v->real);
    else if (v->type == VALUE_BOOLEAN)
        amqp1_put_bool(out, v->integer != 0);
    else
        amqp1_put_null(out);
}

static void put_correlation(const struct routing_rule *rule, struct buf *out) {
    amqp1_put_descriptor(out, CORRELATION_FILTER);
    size_t list = amqp1_begin_list(out);
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
        put_value(&(struct value){.type = rule->fields[i].p ? VALUE_STRING : VALUE_NULL,
                                  .bytes = rule->fields[i]},
                  out);
    struct json_error error;
    struct json *properties = rule->properties.n > 0 ? json_parse(rule->properties, &error) : NULL;
    size_t map = amqp1_begin_map(out);
    for (size_t i = 0; i < json_count(properties); i++) {
        struct value v;
        if (!sql_value_read(json_member_at(properties, i), &v))
            continue;
        amqp1_put_string(out, json_name_at(properties, i));
        put_value(&v, out);
    }
    amqp1_end(out, map);
    amqp1_end(out, list);
    json_free(properties);
}

/* A described list, which is empty without an expression. */
static void put_sql(uint64_t descriptor, struct span expression, struct buf *out) {
    amqp1_put_descriptor(out, descriptor);
    size_t list = amqp1_begin_list(out);
    if (expression.n > 0) {
        amqp1_put_string(out, expression);
        amqp1_put_int(out, COMPATIBILITY_LEVEL);
    }
    amqp1_end(out, list);
}

struct page {
    struct buf *out;
    int64_t left;
};

static bool put_rule(void *ctx, const struct routing_rule *rule) {
    struct page *page = ctx;
    struct buf *out = page->out;
    size_t map = amqp1_begin_map(out);
    amqp1_put_string(out, span_str("rule-description"));
    amqp1_put_descriptor(out, RULE_DESCRIPTION);
    size_t list = amqp1_begin_list(out);
    if (rule->is_correlation)
        put_correlation(rule, out);
    else if (rule->sql.n == 0 || span_equal_str(rule->sql, "1=1"))
        put_sql(TRUE_FILTER, span_str(""), out);
    else if (span_equal_str(rule->sql, "1=0"))
        put_sql(FALSE_FILTER, span_str(""), out);
    else
        put_sql(SQL_FILTER, rule->sql, out);
    put_sql(rule->action.n > 0 ? SQL_ACTION : EMPTY_ACTION, rule->action, out);
    amqp1_put_string(out, rule->name);
    amqp1_end(out, list);
    amqp1_end(out, map);
    return --page->left > 0;
}

bool sb_enumerate_rules(const struct sb_request *r, struct sb_reply *reply) {
    struct page page = {.out = reply->body};
    int64_t skip;
    if (!sb_argument_integer(r, "skip", 0, &skip, &reply->error) ||
        !sb_argument_integer(r, "top", 1, &page.left, &reply->error))
        return false;
    size_t map = sb_reply_begin(reply, "rules"), list = amqp1_begin_list(reply->body);
    bool exists = sb_rules_list(r->link->sb->service->engine, subscription_of(r), (size_t)skip,
                                put_rule, &page);
    amqp1_end(reply->body, list);
    amqp1_end(reply->body, map);
    return exists || sb_fail_not_found(&reply->error, r->link->entity.path);
}
