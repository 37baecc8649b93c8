#include "model/policy/policy_extensions.h"

#include "base/json_member.h"
#include "base/limits.h"
#include "model/policy/defaults.h"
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
    p->keep_sent_ms = member_integer(members, "keep_sent_seconds", p->keep_sent_ms / 1000) * 1000;
    for (enum queue_role role = QUEUE_ROLE_WORK; QUEUE_ROLE_NAMES[role]; role++)
        if (span_equal_str(member_text(members, "role"), QUEUE_ROLE_NAMES[role]))
            p->role = role;
    p->attempt_max_ms = member_integer(members, "max_attempt_seconds", 0) * 1000;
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

static bool flag_of(const struct json *members, const char *name, bool otherwise) {
    return policy_extension(members, name) != NULL ? member_is_true(members, name) : otherwise;
}

/* The share of failing messages whose attempts together reach the breaker's share. */
static uint32_t share_of_breaker(const struct effective_policy *p) {
    const uint64_t limit = MIN(p->base.max_retries, effective_delivery_limit(p, false));
    const double share = p->base.breaker.share_ppm / 1e6, attempts = (double)MIN(limit, 10);
    return (uint32_t)MAX(1e6 * share / (attempts * (1 - share) + share) + 0.5, 1000);
}

void policy_protect_compile(const struct json *members, const struct policy_defaults *defaults,
                            struct effective_policy *p) {
    const bool is_dlq = effective_is_dlq(p);
    p->protects = flag_of(members, "protect", defaults->protects && !is_dlq);
    p->retries_rejected =
        flag_of(members, "retry_rejected",
                defaults->has_retry_rejected && !is_dlq ? defaults->retries_rejected : p->protects);
    /* A length limit drops no retry, so those of `protect` would displace healthy messages. */
    p->ready.omits_retries = p->protects;
    p->ready.counts_delayed &= !p->protects;
    const int64_t outage_s =
        defaults->outage_ms != 0 ? defaults->outage_ms / 1000 : OUTAGE_SECONDS_DEFAULT;
    p->outage_ms = member_integer(members, "outage_seconds", outage_s) * 1000;
    const struct json *share = policy_extension(members, "outage_share");
    if (share != NULL)
        p->outage_share_ppm = (uint32_t)(json_number(share) * 1e6 + 0.5);
    else if (p->base.breaker.is_on && !p->protects)
        p->outage_share_ppm = share_of_breaker(p);
    else if (defaults->outage_share_ppm != 0)
        p->outage_share_ppm = defaults->outage_share_ppm;
    else
        p->outage_share_ppm = OUTAGE_SHARE_PPM_DEFAULT;
}

void policy_inherit_time_limit(const struct policy_defaults *defaults, struct effective_policy *p) {
    if (defaults->attempt_max_ms == 0 || p->attempt_max_ms != 0 || p->ack_timeout_ms != 0 ||
        p->is_push)
        return;
    const int64_t own_lease_ms = p->base.declared & MEMBER_LEASE ? p->base.lease_ms : 0;
    p->attempt_max_ms = MAX(defaults->attempt_max_ms, own_lease_ms);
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
    } else if (x->type == POLICY_SHARE) {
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

bool policy_extensions_need_format_7(struct span stored) {
    struct json *members = json_parse_stored(stored);
    const bool does =
        json_get(members, "outage_share") != NULL || json_get(members, "outage_seconds") != NULL;
    json_free(members);
    return does;
}

bool policy_extensions_need_format_8(struct span stored) {
    struct json *members = json_parse_stored(stored);
    const bool does = json_get(members, "objectives") != NULL ||
                      json_get(members, "schedules") != NULL ||
                      json_get(members, "error_mapping") != NULL;
    json_free(members);
    return does;
}

bool policy_extensions_need_format_9(struct span stored) {
    struct json *members = json_parse_stored(stored);
    const struct json *objectives = json_get(members, "objectives");
    const bool does = json_get(objectives, "success_seconds") != NULL ||
                      json_get(objectives, "dead_per_hour") != NULL;
    json_free(members);
    return does;
}
