#include "model/policy/policy_report.h"

#include "model/policy/pubsub_settings.h"
#include "model/policy/resolve.h"
#include "model/policy/sqs_settings.h"
#include "model/rabbitmq/rabbitmq_policy.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

static const struct {
    const char *name, *phrase;
} origins[] = {
    [POLICY_FROM_DEFAULT] = {"default", NULL},
    [POLICY_FROM_QUEUE] = {"queue", NULL},
    [POLICY_FROM_SQS] = {"sqs", "SQS"},
    [POLICY_FROM_PUBSUB] = {"pubsub", "Pub/Sub"},
    [POLICY_FROM_AMQP] = {"amqp", "AMQP"},
    [POLICY_FROM_PATTERN] = {"pattern", "the pattern policy"},
    [POLICY_FROM_SERVER] = {"server", "the server setting"},
};

const char *policy_origin_name(enum policy_origin origin) {
    return origins[origin].name;
}

struct attempt_limit attempt_limit_of(const struct policy *p) {
    if (p->deliveries_max > 0 &&
        (p->deliveries_max < p->max_retries || p->max_retries == LIMIT_POLICY_RETRIES))
        return (struct attempt_limit){"max_deliveries", p->deliveries_max};
    return (struct attempt_limit){"max_retries", p->max_retries};
}

bool policy_ttl_is_capped(const struct policy *p, const struct effective_policy *e) {
    return e->ttl_max_ms >= 0 && (p->ttl_ms == 0 || e->ttl_max_ms < p->ttl_ms);
}

struct report {
    const struct policy_sources *from;
    void (*f)(void *ctx, const struct reported_setting *s);
    void *ctx;
    struct json *own, *defaults;
    bool is_sqs, is_pubsub;
    struct buf value; /* of the next setting */
};

static const struct policy_texts no_texts;

static struct json *policy_tree(const struct policy *p, struct policy_texts texts) {
    struct buf text;
    struct json_writer w;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    policy_to_masked_json(p, &texts, &w);
    struct json *tree = json_parse(buf_span(&text), &(struct json_error){0});
    buf_release(&text);
    return tree;
}

static void emit(struct report *r, struct reported_setting s) {
    s.value = buf_span(&r->value);
    r->f(r->ctx, &s);
    buf_clear(&r->value);
}

/* Reports r->value as `name`, with the server's default for `path` as its origin. */
static void report_inherited(struct report *r, const char *name, const char *path) {
    char setting[64];
    snprintf(setting, sizeof setting, "default.%s", path);
    emit(r, (struct reported_setting){
                .name = name, .origin = POLICY_FROM_SERVER, .source = span_str(setting)});
}

/* Reports a field of the queue's own policy as `name`. */
static void report_field(struct report *r, const char *name, const char *field) {
    const struct json *v = json_get(r->own, field), *fallback = json_get(r->defaults, field);
    const struct policy *p = r->from->policy;
    const unsigned members = policy_members_of(field);
    json_dump(v, &r->value);
    if (members & p->inherited && !(members & p->declared)) {
        report_inherited(r, name, field);
        return;
    }
    struct reported_setting s = {.name = name};
    if (fallback == NULL || members & p->declared || !argument_is_same(v, fallback)) {
        const char *attribute = r->is_sqs ? sqs_attribute_of(field, r->from->policy) : NULL;
        s.origin = attribute ? POLICY_FROM_SQS : POLICY_FROM_QUEUE;
        if (!attribute && r->is_pubsub && (attribute = pubsub_field_of(field, r->from->policy)))
            s.origin = POLICY_FROM_PUBSUB;
        s.source = span_str(attribute ? attribute : field);
    }
    emit(r, s);
}

static void report_inherited_backoff(struct report *r) {
    const struct json *backoff = json_get(r->own, "backoff");
    for (size_t i = 0; i < json_count(backoff); i++) {
        char path[POLICY_PATH_BYTES];
        snprintf(path, sizeof path, "backoff.%s", (const char *)json_name_at(backoff, i).p);
        if (policy_members_of(path) & r->from->policy->inherited) {
            json_dump(json_member_at(backoff, i), &r->value);
            report_inherited(r, path, path);
        }
    }
}

static void report_attempts(struct report *r) {
    if (!effective_retries_forever(r->from->effective)) {
        report_field(r, "max_attempts", attempt_limit_of(r->from->policy).name);
        return;
    }
    buf_add_str(&r->value, "null");
    emit(r, (struct reported_setting){
                .name = "max_attempts",
                .origin = r->is_sqs ? POLICY_FROM_SQS : POLICY_FROM_PUBSUB,
                .source = span_str(r->is_sqs ? "CreateQueue" : "CreateSubscription")});
}

/* Reports r->value with the origin of a compiled setting. */
static void report_compiled(struct report *r, const char *name, enum compiled_setting setting) {
    const struct effective_policy *e = r->from->effective;
    const struct json *own = json_get(r->own, name);
    struct reported_setting s = {.name = name,
                                 .origin = (enum policy_origin)e->origins[setting],
                                 .overrides = own != NULL && !json_is(own, JSON_NULL)};
    if (s.origin == POLICY_FROM_PATTERN)
        s.source = e->pattern;
    else if (s.origin == POLICY_FROM_AMQP)
        s.source = span_str(rabbitmq_argument_of(setting, e));
    else if (s.origin == POLICY_FROM_PUBSUB)
        s.source = span_str("expiration_policy");
    else if (s.origin == POLICY_FROM_QUEUE && setting == COMPILED_DEAD_TOPIC)
        s.source = span_str("dead_letter_topic");
    else if (s.origin == POLICY_FROM_QUEUE)
        s.source = span_str("protocols.servicebus");
    emit(r, s);
}

/* A negative number is null. */
static void report_number(struct report *r, const char *name, enum compiled_setting setting,
                          int64_t n, int64_t unit) {
    struct json_writer w;
    json_writer_init(&w, &r->value);
    if (n < 0)
        json_put_null(&w);
    else if (n % unit == 0)
        json_put_i64(&w, n / unit);
    else
        json_put_double(&w, (double)n / (double)unit);
    report_compiled(r, name, setting);
}

static void report_text(struct report *r, const char *name, enum compiled_setting setting,
                        bool is_set, struct span text) {
    struct json_writer w;
    json_writer_init(&w, &r->value);
    if (is_set)
        json_put_string(&w, text);
    else
        json_put_null(&w);
    report_compiled(r, name, setting);
}

static void report_flag(struct report *r, const char *name, enum compiled_setting setting,
                        bool value) {
    buf_add_str(&r->value, value ? "true" : "false");
    report_compiled(r, name, setting);
}

#define IS_MEMBER(f, member) ((f)->effective.offset == offsetof(struct effective_policy, member))

static void report_resolved(struct report *r, const struct policy_row *row,
                            enum policy_origin origin) {
    const double value = policy_resolved_value(r->from->effective, row);
    if (row->field->type == POLICY_BOOL)
        buf_add_str(&r->value, value != 0 ? "true" : "false");
    else
        buf_printf(&r->value, "%.9g", value);
    char path[POLICY_PATH_BYTES];
    const char *name = policy_row_path(row, path);
    if (origin == POLICY_FROM_SERVER)
        report_inherited(r, name, name);
    else
        emit(r, (struct reported_setting){.name = name});
}

/* Reports a resolved setting that the queue does not declare, if it has an effect. */
static void report_if_in_effect(struct report *r, const struct policy_row *row) {
    const struct effective_policy *e = r->from->effective;
    const struct policy_field *f = row->field;
    const enum policy_origin origin = policy_resolved_origin(e, row);
    const bool is_in_effect =
        IS_MEMBER(f, outage_share_ppm) || IS_MEMBER(f, outage_ms)
            ? e->protects || (e->base.breaker.is_on && !e->has_webhook_breaker)
            : origin != POLICY_FROM_DEFAULT || policy_resolved_value(e, row) != f->fallback;
    if (is_in_effect && origin != POLICY_FROM_QUEUE)
        report_resolved(r, row, origin);
}

/* The released list has these two before the others, which are in the order of the table. */
static bool comes_first(const struct policy_field *f) {
    return IS_MEMBER(f, attempt_max_ms) || IS_MEMBER(f, protects);
}

static void report_all_resolved(struct report *r) {
    for (struct policy_row row = {0}; policy_row_next(&row);)
        if (comes_first(row.field))
            report_if_in_effect(r, &row);
    for (struct policy_row row = {0}; policy_row_next(&row);)
        if (row.field->effective.size > 0 && !comes_first(row.field))
            report_if_in_effect(r, &row);
}

static void report_all_compiled(struct report *r) {
    static const char *const overflows[] = {[READY_DROP_OLDEST] = "drop_oldest",
                                            [READY_REJECT] = "reject",
                                            [READY_REJECT_AND_DEAD_LETTER] =
                                                "reject_and_dead_letter"};
    const struct effective_policy *e = r->from->effective;
    const struct dead_topic *topic = &e->dead_topic;
    int levels = e->priority_levels == PRIORITY_CAPPED       ? e->priority_max + 1
                 : e->priority_levels == PRIORITY_TWO_LEVELS ? 2
                                                             : -1;
    report_number(r, "max_ttl_seconds", COMPILED_TTL, e->ttl_max_ms, 1000);
    report_number(r, "max_ready_messages", COMPILED_READY_MESSAGES, (int64_t)e->ready.messages, 1);
    report_number(r, "max_ready_bytes", COMPILED_READY_BYTES, (int64_t)e->ready.bytes, 1);
    report_text(r, "ready_overflow", COMPILED_OVERFLOW, true,
                span_str(overflows[e->ready.overflow]));
    report_number(r, "max_returns", COMPILED_RETURNS, e->returns_max, 1);
    report_number(r, "priority_levels", COMPILED_PRIORITY, levels, 1);
    report_text(r, "dead_topic", COMPILED_DEAD_TOPIC, topic->is_set, topic->name);
    report_text(r, "dead_routing_key", COMPILED_DEAD_KEY, topic->has_key, topic->key);
    report_flag(r, "wait_for_dead_route", COMPILED_DEAD_WAIT, topic->waits_for_route);
    report_flag(r, "discard_evicted", COMPILED_DISCARDS, e->discards_evicted);
    report_number(r, "idle_expiry_seconds", COMPILED_IDLE_EXPIRY, e->idle_expiry_ms, 1000);
    report_flag(r, "transient", COMPILED_TRANSIENT, e->is_transient);
    if (e->requeue_delay.kinds != 0) {
        report_number(r, "requeue_delay_seconds", COMPILED_REQUEUE_DELAY, e->requeue_delay.min_ms,
                      1000);
        report_number(r, "max_requeue_delay_seconds", COMPILED_REQUEUE_DELAY,
                      e->requeue_delay.max_ms, 1000);
        if (requeue_retry_multiplier(&e->requeue_delay) > 0)
            report_number(r, "requeue_delay_multiplier", COMPILED_REQUEUE_DELAY,
                          requeue_retry_multiplier(&e->requeue_delay), 1);
    }
    if (e->origins[COMPILED_ERROR_QUEUE] == POLICY_FROM_PATTERN)
        report_flag(r, "error_queue", COMPILED_ERROR_QUEUE, e->is_error_queue);
}

void policy_report(const struct policy_sources *from,
                   void (*f)(void *ctx, const struct reported_setting *s), void *ctx) {
    const struct effective_policy *e = from->effective;
    const struct policy defaults = policy_default();
    struct report r = {.from = from,
                       .f = f,
                       .ctx = ctx,
                       .own = policy_tree(from->policy, *from->texts),
                       .defaults = policy_tree(&defaults, no_texts),
                       .is_sqs = protocol_settings_has(from->protocols, &sqs_schema),
                       .is_pubsub = protocol_settings_has(from->protocols, &pubsub_schema)};
    buf_init(&r.value, SIZE_MAX);
    report_attempts(&r);
    for (size_t i = 0; i < json_count(r.own); i++) {
        const char *name = (const char *)json_name_at(r.own, i).p;
        if (strcmp(name, "ttl_seconds") == 0 && policy_ttl_is_capped(from->policy, e))
            report_number(&r, name, COMPILED_TTL, e->ttl_max_ms, 1000);
        else if (strcmp(name, "dead_target") == 0 && e->dead_topic.is_set && from->texts->target.n)
            report_text(&r, name, COMPILED_DEAD_TOPIC, false, span_of(NULL, 0));
        else
            report_field(&r, name, name);
    }
    /* The row `backoff` names the queue as its origin as soon as the queue declares one member. */
    if (from->policy->declared & MEMBERS_BACKOFF)
        report_inherited_backoff(&r);
    report_all_resolved(&r);
    report_all_compiled(&r);
    buf_release(&r.value);
    json_free(r.own);
    json_free(r.defaults);
}

void policy_report_undeclared(const struct policy_sources *from,
                              void (*f)(void *ctx, const struct reported_setting *s), void *ctx) {
    struct report r = {.from = from,
                       .f = f,
                       .ctx = ctx,
                       .own = policy_tree(from->policy, no_texts),
                       .value.max = SIZE_MAX};
    report_inherited_backoff(&r);
    for (struct policy_row row = {0}; policy_row_next(&row);) {
        if (row.field->effective.size == 0)
            continue;
        const enum policy_origin origin = policy_resolved_origin(from->effective, &row);
        const bool has_built_in = row.field->type == POLICY_BOOL || row.field->fallback != 0;
        if (origin == POLICY_FROM_DEFAULT ? has_built_in : origin != POLICY_FROM_QUEUE)
            report_resolved(&r, &row, origin);
    }
    buf_release(&r.value);
    json_free(r.own);
}

struct description {
    const char *name;
    struct buf *out;
};

static void describe(void *ctx, const struct reported_setting *s) {
    const struct description *d = ctx;
    if (strcmp(s->name, d->name) == 0 && origins[s->origin].phrase != NULL)
        buf_printf(d->out, " (from %s %.*s)", origins[s->origin].phrase, (int)s->source.n,
                   (const char *)s->source.p);
}

void policy_describe_origin(const struct policy_sources *from, const char *name, struct buf *out) {
    policy_report(from, describe, &(struct description){name, out});
}

static void add_value(const char *prefix, const struct json *v, struct buf *out) {
    buf_add_str(out, prefix);
    if (v != NULL)
        json_dump(v, out);
    else
        buf_add_str(out, "null");
}

static void describe_member(const char *name, const struct json *old, const struct json *new,
                            struct buf *out) {
    enum { VALUES_BYTES_MAX = 256 };
    if (old != NULL && new != NULL && argument_is_same(old, new))
        return;
    buf_printf(out, "%s%s", out->n > 0 ? ", " : "", name);
    if (strcmp(name, "schedules") == 0) /* a later mask could not cover their payloads here */
        return;
    size_t mark = out->n;
    add_value(": ", old, out);
    add_value(" -> ", new, out);
    if (out->n - mark > VALUES_BYTES_MAX || memmem(out->p + mark, out->n - mark, "://", 3) != NULL)
        out->n = mark;
}

void policy_describe_change(const struct policy *old, const struct policy_texts *old_texts,
                            const struct policy *new, const struct policy_texts *new_texts,
                            struct buf *out) {
    struct json *before = policy_tree(old, *old_texts), *after = policy_tree(new, *new_texts);
    for (size_t i = 0; i < json_count(after); i++) {
        const char *name = (const char *)json_name_at(after, i).p;
        describe_member(name, json_get(before, name), json_member_at(after, i), out);
    }
    for (size_t i = 0; i < json_count(before); i++) {
        const char *name = (const char *)json_name_at(before, i).p;
        if (json_get(after, name) == NULL)
            describe_member(name, json_member_at(before, i), NULL, out);
    }
    if (out->n == 0)
        buf_add_str(out, "policy"); /* only a secret has changed */
    json_free(after);
    json_free(before);
}
