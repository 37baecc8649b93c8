/* The rule functions of protocols/servicebus/entities.h. */
#include "protocols/servicebus/entities.h"

#include "base/json_merge.h"
#include "engine/topics.h"
#include "engine/topology_checks.h"
#include "model/predicate/binding_filter.h"

struct stored_rules {
    struct sb_entity topic, queue;
    struct binding_new binding; /* zeroed if there is none */
    struct json *array;
};

/* A binding without rules passes everything, like $Default. */
static bool load(const struct engine *e, struct sb_subscription which, struct stored_rules *ret,
                 struct sb_error *error) {
    if (!sb_subscription_find(e, which, &ret->topic, &ret->queue, error))
        return false;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    ret->binding = (struct binding_new){0};
    if (!engine_subscription_binding(e, ret->topic.name, ret->queue.name, &ret->binding))
        buf_add_str(&text, "[]");
    else if (!binding_rules_text(ret->binding.arguments, &text))
        buf_add_str(&text, "[{\"name\":\"" SB_DEFAULT_RULE "\"}]");
    struct json_error invalid;
    ret->array = json_parse(buf_span(&text), &invalid);
    buf_release(&text);
    return true;
}

/* The number of rules if none has that name. */
static size_t index_of(const struct json *array, struct span name) {
    size_t i = 0;
    for (; i < json_count(array); i++) {
        const struct json *stored = json_get(json_at(array, i), "name");
        if (json_is(stored, JSON_STRING) && names_match(json_string(stored), name))
            break;
    }
    return i;
}

static bool check_array(struct span text, struct sb_error *error) {
    struct json_error invalid;
    struct json *array = json_parse(text, &invalid);
    struct rule_error why = {
        .member = "", .cause.text = "its texts must be UTF-8, and the names of its values unique"};
    struct routing_rules *rules = array != NULL ? routing_rules_compile(array, &why) : NULL;
    bool is_valid = rules != NULL;
    routing_rules_free(rules);
    json_free(array);
    if (is_valid)
        return true;
    if (why.index == SIZE_MAX)
        return sb_fail(error, SB_QUOTA_EXCEEDED, "A subscription may have at most %d rules.",
                       ROUTING_RULES_MAX);
    if (strcmp(why.member, "sql") == 0 || strcmp(why.member, "action") == 0)
        return sb_fail(error, SB_ARGUMENT_ERROR,
                       "There was an error parsing the SQL %s at offset %zu: %s.",
                       why.member[0] == 's' ? "filter" : "action", why.cause.at, why.cause.text);
    return sb_fail(error, SB_ARGUMENT_ERROR, "The rule is invalid: %s%s%s.", why.member,
                   why.member[0] ? " " : "", why.cause.text);
}

/* Sets the rules in `arguments` to `array` with the item at `index` replaced, added, or removed if `rule` is NULL. */
static bool write_arguments(const struct json *array, size_t index, const struct routing_rule *rule,
                            struct buf *arguments, struct sb_error *error) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_byte(&text, '[');
    bool is_valid = true;
    for (size_t i = 0; i < json_count(array) || i == index; i++) {
        if (i == index && rule == NULL)
            continue;
        buf_add_str(&text, text.n > 1 ? "," : "");
        if (i == index)
            is_valid = routing_rule_write(rule, &text);
        else
            json_dump(json_at(array, i), &text);
    }
    buf_add_byte(&text, ']');
    is_valid = check_array(is_valid ? buf_span(&text) : span_str(""), error);
    if (is_valid)
        json_set_member(arguments, BINDING_RULES_ARGUMENT, buf_span(&text));
    buf_release(&text);
    return is_valid && (arguments->n <= ROUTING_RULES_BYTES_MAX ||
                        sb_fail(error, SB_QUOTA_EXCEEDED,
                                "The rules of a subscription may take at most 128 KiB."));
}

bool sb_rules_begin(const struct routing_rule *rule, struct buf *arguments,
                    struct sb_error *error) {
    const struct routing_rule everything = {.name = span_str(SB_DEFAULT_RULE)};
    return write_arguments(NULL, 0, rule != NULL ? rule : &everything, arguments, error);
}

/* A rule neither subscribes a queue nor removes its routing keys. */
static bool check_bindings(const struct sb_change *c, const struct stored_rules *old) {
    size_t count = engine_subscription_binding_count(c->engine, old->topic.name, old->queue.name);
    return count == 1 ||
           sb_fail(c->error, SB_NOT_ALLOWED,
                   "Rules need exactly one binding from the topic, but the queue has %zu.", count);
}

static bool store(const struct sb_change *c, const struct stored_rules *old, size_t index,
                  const struct routing_rule *rule) {
    struct buf arguments;
    buf_init(&arguments, SIZE_MAX);
    buf_add_span(&arguments, old->binding.arguments);
    bool is_valid = write_arguments(old->array, index, rule, &arguments, c->error), existed;
    const struct subscription s = {.topic = old->topic.name,
                                   .queue = old->queue.name,
                                   .keys = {old->binding.key},
                                   .key_count = 1,
                                   .arguments = buf_span(&arguments)};
    const struct binding_new binding = {.key = s.keys[0], .arguments = s.arguments};
    enum err err = !is_valid       ? OK
                   : c->is_dry_run ? engine_binding_check(c->engine, &binding)
                                   : engine_subscribe(c->engine, c->now, &s, &c->act, &existed);
    buf_release(&arguments);
    if (err == ERR_INVALID)
        return sb_fail(c->error, SB_NOT_ALLOWED,
                       "A subscription with an attribute filter cannot have rules.");
    return is_valid && sb_check(c->error, err, old->queue.path);
}

/* Removes the named rule if `rule` is NULL. */
static bool change(const struct sb_change *c, struct sb_subscription which, struct span name,
                   const struct routing_rule *rule, bool must_exist) {
    struct stored_rules old;
    if (!load(c->engine, which, &old, c->error))
        return false;
    size_t index = index_of(old.array, name);
    bool is_done;
    if ((index < json_count(old.array)) == must_exist)
        is_done = check_bindings(c, &old) && store(c, &old, index, rule);
    else if (must_exist)
        is_done = sb_fail_not_found(c->error, name);
    else
        is_done = sb_fail(c->error, SB_ENTITY_EXISTS, "The messaging entity '%.*s' already exists.",
                          SB_TEXT(name));
    json_free(old.array);
    return is_done;
}

bool sb_rule_put(const struct sb_change *c, struct sb_subscription which,
                 const struct routing_rule *rule, bool is_update) {
    struct sb_entity topic = {0}, queue = {0};
    if (c->is_dry_run &&
        (sb_subscription_is_unbound(c->engine, which) ||
         !sb_subscription_find(c->engine, which, &topic, &queue, &(struct sb_error){0})))
        return store(c, &(struct stored_rules){0}, 0, rule);
    return change(c, which, rule->name, rule, is_update);
}

bool sb_rule_delete(const struct sb_change *c, struct sb_subscription which, struct span name) {
    return change(c, which, name, NULL, true);
}

static bool describe(const struct json *object, sb_rule_visit *f, void *ctx) {
    struct buf storage;
    struct routing_rule rule;
    buf_init(&storage, SIZE_MAX);
    routing_rule_read(object, &storage, &rule);
    bool goes_on = f(ctx, &rule);
    buf_release(&storage);
    return goes_on;
}

bool sb_rule_get(struct engine *e, struct sb_subscription which, struct span name, sb_rule_visit *f,
                 void *ctx) {
    struct stored_rules rules;
    struct sb_error error;
    if (!load(e, which, &rules, &error))
        return false;
    size_t index = index_of(rules.array, name);
    bool exists = index < json_count(rules.array);
    if (exists)
        (void)describe(json_at(rules.array, index), f, ctx);
    json_free(rules.array);
    return exists;
}

bool sb_rules_list(struct engine *e, struct sb_subscription which, size_t skip, sb_rule_visit *f,
                   void *ctx) {
    struct stored_rules rules;
    struct sb_error error;
    if (!load(e, which, &rules, &error))
        return false;
    for (size_t i = skip; i < json_count(rules.array); i++)
        if (!describe(json_at(rules.array, i), f, ctx))
            break;
    json_free(rules.array);
    return true;
}
