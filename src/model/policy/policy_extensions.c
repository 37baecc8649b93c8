#include "model/policy/policy_extensions.h"

#include "base/json_member.h"
#include "base/limits.h"
#include "model/policy/effective_policy.h"
#include "model/policy/fields.h"

#include <sys/param.h>

#define DUMP_BYTES_MAX (2 * 1024 * 1024)

bool policy_expires_moved(const struct json *members) {
    return member_is_true(members, "expire_moved");
}

struct span policy_dead_letter_topic(const struct json *members) {
    return member_text(members, "dead_letter_topic");
}

struct span policy_forward_to(const struct json *members) {
    return member_text(members, "forward_to");
}

void policy_extensions_compile(const struct json *members, struct effective_policy *p) {
    const struct archive_policy archive = archive_policy_read(policy_extension(members, "archive"));
    if (archive.is_set) { /* no pattern policy may drop or forward its messages */
        effective_policy_reset(p);
        p->archive = archive;
        p->discards_evicted = true;
        p->origins[COMPILED_DISCARDS] = POLICY_FROM_QUEUE;
        return;
    }
    for (enum queue_role role = QUEUE_ROLE_WORK; QUEUE_ROLE_NAMES[role]; role++)
        if (span_equal_str(member_text(members, "role"), QUEUE_ROLE_NAMES[role]))
            p->role = role;
    p->rewinds = member_is_true(members, "rewind") && p->base.order == ORDER_BATCH;
    if (policy_extension(members, "error_queue") != NULL) {
        p->is_error_queue = member_is_true(members, "error_queue");
        p->origins[COMPILED_ERROR_QUEUE] = POLICY_FROM_QUEUE;
    }
    p->forward_to = policy_forward_to(members);
    struct span topic = policy_dead_letter_topic(members);
    if (topic.n == 0)
        return;
    p->dead_topic = (struct dead_topic){.is_set = true, .is_own = true, .name = topic};
    p->origins[COMPILED_DEAD_TOPIC] = POLICY_FROM_QUEUE;
    p->origins[COMPILED_DEAD_KEY] = p->origins[COMPILED_DEAD_WAIT] = POLICY_FROM_DEFAULT;
}

/* The first extension at or after `f`, or NULL. */
static const struct policy_field *next_extension(const struct policy_field *f) {
    while (f->name && f->storage != POLICY_AS_EXTENSION)
        f++;
    return f->name ? f : NULL;
}

static void check_extension(const struct fields *policy, const struct policy_field *x,
                            const struct json *v) {
    struct field_errors *errors = policy->errors;
    if (x->check) {
        x->check(v, errors);
    } else if (x->type == POLICY_CHOICE) {
        (void)field_choice(policy, x->name, x->choices, 0);
    } else if (x->type == POLICY_INTEGER) {
        bool is_integer = json_is(v, JSON_INTEGER);
        if (!is_integer || json_number(v) < x->min || json_number(v) > x->max)
            field_error_add(errors, "", x->name, is_integer ? "out_of_range" : "wrong_type",
                            "must be an integer from %.0f to %.0f", x->min, x->max);
    } else if (x->type == POLICY_SHARE || x->type == POLICY_NUMBER) {
        (void)field_number(policy, x->name, x->min, x->max, 0);
    } else if (x->type == POLICY_TEXT) {
        struct span text = json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
        if (text.n == 0 || text.n > (size_t)x->max || memchr(text.p, 0, text.n) != NULL)
            field_error_add(errors, "", x->name, "wrong_type", "must be %s of 1 to %.0f bytes",
                            x->expected, x->max);
    } else if (!json_is(v, JSON_BOOL)) {
        field_error_add(errors, "", x->name, "wrong_type", "must be true or false");
    }
}

void policy_extensions_read(const struct fields *policy, struct buf *out) {
    struct buf text;
    buf_init(&text, DUMP_BYTES_MAX);
    for (const struct policy_field *x = policy_fields; (x = next_extension(x)); x++) {
        const struct json *v = json_get(policy->object, x->name);
        if (v == NULL || json_is(v, JSON_NULL))
            continue;
        check_extension(policy, x, v);
        if (policy->errors->count > 0)
            continue;
        buf_printf(&text, "%c\"%s\":", text.n ? ',' : '{', x->name);
        json_dump(v, &text);
        if (text.n >= LIMIT_POLICY_TEXT)
            field_error_add(policy->errors, policy->prefix, x->name, "too_long",
                            "must be less than %d bytes as JSON", LIMIT_POLICY_TEXT);
    }
    if (text.n > 0 && policy->errors->count == 0) {
        buf_add_span(out, buf_span(&text));
        buf_add_byte(out, '}');
    }
    buf_release(&text);
}

struct span policy_extensions_without(const struct json *members, const char *name,
                                      struct buf *storage) {
    for (const struct policy_field *x = policy_fields; (x = next_extension(x)); x++) {
        const struct json *v = policy_extension(members, x->name);
        if (v == NULL || strcmp(x->name, name) == 0)
            continue;
        buf_printf(storage, "%c\"%s\":", storage->n ? ',' : '{', x->name);
        json_dump(v, storage);
    }
    if (storage->n > 0)
        buf_add_byte(storage, '}');
    return buf_span(storage);
}

struct span policy_extensions_inherit_mask(struct span stored, const struct json *former,
                                           struct buf *storage) {
    const struct span start = span_str("{\"mask\":"); /* it is the first extension */
    const struct json *mask = policy_extension(former, "mask");
    if (mask == NULL || (stored.n >= start.n && span_equal(span_of(stored.p, start.n), start)))
        return stored;
    buf_add_span(storage, start);
    json_dump(mask, storage);
    buf_add_byte(storage, stored.n > 0 ? ',' : '}');
    if (stored.n > 0)
        buf_add(storage, stored.p + 1, stored.n - 1);
    return buf_span(storage);
}
