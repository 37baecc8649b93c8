#include "doctor/ignored.h"

#include "base/json_member.h"
#include "model/policy/servicebus_settings.h"
#include "model/rabbitmq/delayed_retry.h"
#include "model/rabbitmq/exchange.h"

#include <string.h>

struct report {
    struct span queue;
    doctor_found *found;
    void *ctx;
};

static void add_finding(const struct report *r, const char *code, enum severity severity,
                        struct span fact, const char *fix) {
    r->found(r->ctx, &(struct finding){.code = code,
                                       .severity = severity,
                                       .queue = r->queue,
                                       .fact = fact,
                                       .fix = span_str(fix)});
}

static void check_servicebus(const struct report *r, const struct doctor_queue *q) {
    struct servicebus_settings s;
    json_free(servicebus_settings_read(q->policy, q->sources->protocols, &s));
    if (!s.requires_session && servicebus_asks_for_sessions(q->sources->protocols))
        add_finding(
            r, "D90", SEVERITY_WARN,
            span_str(
                "requires_session has no effect, because the order is not batch: session receivers are refused"),
            "set order: batch while the queue is empty, or remove requires_session");
    if (s.max_size_mib != servicebus_settings_default().max_size_mib && q->policy->bytes_max == 0)
        add_finding(r, "D91", SEVERITY_INFO,
                    span_str("MaxSizeInMegabytes does not limit the queue"), "set max_bytes");
}

static bool is_delayed_retry(struct span name) {
    return span_starts_with(name, "x-delayed-retry-");
}

/* Arguments without the prefix are the application's own. */
static bool is_unknown_argument(struct span name) {
    return span_starts_with(name, "x-") && !queue_argument_is_known(name) &&
           !is_delayed_retry(name) && !span_equal_str(name, "x-consumer-timeout") &&
           !span_starts_with(name, "x-quorum-") && !span_starts_with(name, "x-ha-");
}

/* The other keys without effect only tune RabbitMQ's storage and replication. */
static bool is_unsupported_key(struct span name) {
    return span_starts_with(name, "federation-") || span_equal_str(name, "max-age");
}

static void add_name(struct span name, struct buf *out) {
    buf_add_str(out, out->n > 0 ? ", " : "RabbitMQ settings without effect: ");
    buf_add_span(out, name);
}

static void add_names(const struct json *members, bool (*is_wanted)(struct span name),
                      struct buf *out) {
    for (size_t i = 0; i < json_count(members); i++) {
        if (is_wanted(json_name_at(members, i)))
            add_name(json_name_at(members, i), out);
    }
}

static void add_ignored_retry_names(const struct json *arguments, const struct json *definition,
                                    struct buf *out) {
    const struct json *objects[] = {arguments, definition};
    for (size_t k = 0; k < sizeof objects / sizeof objects[0]; k++) {
        for (size_t i = 0; i < json_count(objects[k]); i++) {
            if (delayed_retry_ignores(arguments, definition, json_name_at(objects[k], i)))
                add_name(json_name_at(objects[k], i), out);
        }
    }
}

void doctor_check_ignored(const struct doctor_queue *q, struct span arguments,
                          struct span definition, doctor_found *found, void *ctx) {
    const struct report r = {q->name, found, ctx};
    check_servicebus(&r, q);
    struct buf fact;
    buf_init(&fact, SIZE_MAX);
    struct json *own = json_parse_stored(arguments), *keys = json_parse_stored(definition);
    add_ignored_retry_names(own, keys, &fact);
    if (fact.n > 0)
        add_finding(
            &r, "D92", SEVERITY_WARN, buf_span(&fact),
            "check their spelling, and give delayed-retry-min and any delayed-retry-multiplier as positive integers");
    buf_clear(&fact);
    add_names(own, is_unknown_argument, &fact);
    add_names(keys, is_unsupported_key, &fact);
    json_free(own);
    json_free(keys);
    if (fact.n > 0)
        add_finding(&r, "D93", SEVERITY_INFO, buf_span(&fact),
                    "check their spelling, and that the application does not rely on them");
    buf_release(&fact);
}
