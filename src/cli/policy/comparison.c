#include "cli/policy/comparison.h"

#include "cli/text.h"
#include "model/policy/fields.h"
#include "model/policy/protocol_settings.h"
#include "model/rabbitmq/exchange.h"

void json_dump_or_null(const struct json *v, struct buf *out) {
    if (v != NULL)
        json_dump(v, out);
    else
        buf_add_str(out, "null");
}

bool json_is_same(const struct json *a, const struct json *b) {
    struct buf x, y;
    buf_init(&x, TEXT_BYTES_MAX);
    buf_init(&y, TEXT_BYTES_MAX);
    json_dump_or_null(a, &x);
    json_dump_or_null(b, &y);
    bool same = span_equal(buf_span(&x), buf_span(&y));
    buf_release(&x);
    buf_release(&y);
    return same;
}

static void put_value(struct json_writer *w, const char *name, const struct json *v) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    json_dump_or_null(v, &text);
    json_name(w, name);
    json_put_raw(w, buf_span(&text));
    buf_release(&text);
}

static void put_difference(struct comparison *c, const char *name) {
    struct buf path;
    buf_init(&path, TEXT_BYTES_MAX);
    if (c->outer != NULL)
        buf_printf(&path, "%s.", c->outer);
    buf_add_str(&path, name);
    json_begin(c->w, '{');
    json_name(c->w, "member");
    json_put_string(c->w, buf_span(&path));
    if (!c->is_new)
        put_value(c->w, "old", json_get(c->old, name));
    put_value(c->w, "new", json_get(c->new, name));
    json_end(c->w, '}');
    buf_release(&path);
    c->differences++;
}

static bool compare_member(void *ctx, const char *name, const struct json *value);

/* What only the old one has. */
static bool compare_old_member(void *ctx, const char *name, const struct json *value) {
    struct comparison *c = ctx;
    if (json_get(c->new, name) == NULL && !json_is(value, JSON_NULL))
        put_difference(c, name);
    return true;
}

void comparison_run(struct comparison *c) {
    (void)json_each(c->new, compare_member, c);
    /* At the top those would be members that this program does not know. */
    if (c->outer != NULL && !c->is_new && json_is(c->old, JSON_OBJECT))
        (void)json_each(c->old, compare_old_member, c);
}

static bool compare_member(void *ctx, const char *name, const struct json *value) {
    struct comparison *c = ctx;
    const struct json *old = json_get(c->old, name);
    if (json_is_same(old, value))
        return true;
    if (c->outer == NULL && json_is(old, JSON_OBJECT) && json_is(value, JSON_OBJECT)) {
        struct comparison inner = {
            .old = old, .new = value, .outer = name, .is_new = c->is_new, .w = c->w};
        comparison_run(&inner);
        c->differences += inner.differences;
    } else {
        put_difference(c, name);
    }
    return true;
}

/* Optional members are absent from a policy that does not set them. */
void comparison_add_removed_extensions(struct comparison *c) {
    for (const struct policy_field *f = policy_fields; f->name != NULL; f++) {
        if (f->storage == POLICY_AS_EXTENSION && json_get(c->old, f->name) != NULL &&
            json_get(c->new, f->name) == NULL)
            put_difference(c, f->name);
    }
}

static bool is_declared_alike(const struct policy_entry *e, const struct json *amqp) {
    struct buf arguments;
    char name[64];
    if (!json_is(json_get(amqp, "arguments"), JSON_OBJECT))
        return false;
    buf_init(&arguments, TEXT_BYTES_MAX);
    json_dump(json_get(amqp, "arguments"), &arguments);
    bool is_alike = !arguments_difference(buf_span(&arguments), buf_span(&e->amqp_arguments), name);
    buf_release(&arguments);
    return is_alike;
}

void comparison_add_protocols(struct comparison *policy, const struct policy_entry *e,
                              const struct json *present) {
    const struct json *amqp = json_get(e->protocols, "amqp");
    if (!json_is(amqp, JSON_OBJECT) || is_declared_alike(e, json_get(present, "amqp")))
        amqp = json_get(present, "amqp"); /* an existing declaration stays */
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_str(&text, "{\"amqp\":");
    json_dump_or_null(amqp, &text);
    protocol_settings_export(buf_span(&e->stored_protocols), &text);
    buf_add_byte(&text, '}');
    struct json *wanted = json_parse(buf_span(&text), &(struct json_error){0});
    struct comparison c = {.old = present,
                           .new = wanted,
                           .outer = "protocols",
                           .is_new = policy->is_new,
                           .w = policy->w};
    comparison_run(&c);
    policy->differences += c.differences;
    json_free(wanted);
    buf_release(&text);
}

void comparison_add_member(struct comparison *c, const char *name) {
    (void)compare_member(c, name, json_get(c->new, name));
}
