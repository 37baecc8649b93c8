/* A connector's access to its configuration. */
#include "sources/connector.h"

#include "base/secrets.h"
#include "credentials/provider.h"

#include <stdarg.h>
#include <stdio.h>

bool source_names_match(struct source_names patterns, struct span name) {
    for (size_t i = 0; i < patterns.count; i++)
        if (source_pattern_matches(span_str(patterns.items[i]), name))
            return true;
    return false;
}

const char *source_option(const struct source_config *config, const char *name) {
    const struct json *value = json_get(config->options, name);
    return value ? (const char *)json_string(value).p : NULL;
}

bool source_secret(struct source_context *context, const char *option, struct buf *out) {
    const char *name = source_option(context->config, option);
    if (name == NULL)
        return true;
    struct secret_error error;
    char *value = secret_read(span_str(name), &error);
    if (value == NULL) /* the name is not quoted: it may be a password given by mistake */
        return source_fail(context, "cannot read the secret that the option %s names: %s", option,
                           error.reason);
    bool fits = strlen(value) < out->max - out->n;
    if (fits)
        buf_add_str(out, value);
    secret_free(value);
    return fits || source_fail(context, "%s: the secret %s is too long", option, name);
}

bool source_fail(struct source_context *context, const char *format, ...) {
    char text[SOURCE_TEXT_MAX] = ""; /* an argument may be the previous error */
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (context->config != NULL) {
        credential_redact(context->config->credentials, text);
        credential_redact(context->config->registry_credentials, text);
    }
    memcpy(context->error, text, sizeof text);
    return false;
}

void source_destination_report(struct source_destination *d, enum source_finding kind,
                               const char *format, ...) {
    char text[2 * SOURCE_TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (kind == FINDING_BLIND && d->blind[0] == '\0')
        snprintf(d->blind, sizeof d->blind, "%.*s", SOURCE_TEXT_MAX - 1, text);
    if (kind == FINDING_NO_WAY_BACK && d->no_way_back[0] == '\0')
        snprintf(d->no_way_back, sizeof d->no_way_back, "%.*s", SOURCE_TEXT_MAX - 1, text);
    buf_add_byte(&d->findings, (uint8_t)kind);
    buf_add(&d->findings, text, strlen(text) + 1);
}

void source_cohort_conclude(struct source_cohort *cohort, enum evidence evidence,
                            const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(cohort->reason, sizeof cohort->reason, format, args);
    va_end(args);
    cohort->evidence = evidence;
}

void source_delivery_settle(struct source_delivery *d, enum source_outcome outcome,
                            struct span result) {
    d->outcome = outcome;
    result = span_cut_utf8(result.n > 0 ? result : span_str(""), sizeof d->result - 1);
    snprintf(d->result, sizeof d->result, "%.*s", (int)result.n, result.p);
}

void source_deliveries_settle(struct source_delivery *deliveries, size_t count,
                              enum source_outcome outcome, const char *result) {
    for (size_t i = 0; i < count; i++)
        source_delivery_settle(&deliveries[i], outcome, span_str(result));
}

void source_destination_check_partitions(struct source_destination *d) {
    bool is_unknown = false;
    for (const struct source_record *r = d->examples; r < d->examples + d->example_count; r++)
        is_unknown |=
            r->key.n > 0 && r->origin.partition < 0 && source_origin_may_be(&r->origin, d->topic);
    if (is_unknown)
        source_destination_report(
            d, FINDING_NOTE,
            "The letters for %.*s name no partition, so their keys select it as in the Java client. With other producers, a record "
            "can reach another partition than the rest of its key; map the partition to prevent that.",
            (int)d->topic.n, d->topic.p);
}
