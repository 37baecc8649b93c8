#include "sources/kafka/options.h"

#include "base/number.h"
#include "sources/kafka/client.h"
#include "sources/registry.h"

#include <stdio.h>

#define REFRESH_MS_DEFAULT 5000
#define REFRESH_MS_MIN 100
#define REFRESH_MS_MAX 3600000

const struct source_option kafka_options[] = {
    {"originals", "which originals to fetch: all, pointers or none", false},
    {"start", "where a new source starts reading: earliest or latest", false},
    {"timestamp", "timestamp of a redriven record: now or original", false},
    {"refresh-ms", "interval between searches for new topics and partitions", false},
    {"stall-after", "time after which a watched partition counts as stalled", false},
    {"sasl-mechanism", "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512", false},
    {"user", "SASL user name", false},
    {"password", "SASL password", true},
    {"sasl-extensions", "NAME=VALUE pairs to send with the token of the option auth", false},
    {"google-principal", "email address of the identity, with auth=google", false},
    {"properties", "further librdkafka properties, one per line", true},
    {"tls-ca", "trusted CA certificates (PEM)", true},
    {"tls-cert", "client certificate (PEM)", true},
    {"tls-key", "key of the client certificate (PEM)", true},
    REGISTRY_OPTIONS,
    {NULL, NULL, false},
};

bool kafka_option_is(const struct source_config *config, const char *name, const char *value) {
    const char *actual = source_option(config, name);
    return actual != NULL && strcmp(actual, value) == 0;
}

int64_t kafka_options_refresh_ms(const struct source_config *config) {
    const char *text = source_option(config, "refresh-ms");
    uint64_t ms = REFRESH_MS_DEFAULT;
    return text == NULL || number_parse(span_str(text), REFRESH_MS_MAX, &ms) ? (int64_t)ms : -1;
}

void kafka_options_group(const struct source_config *config, char out[static SOURCE_TEXT_MAX]) {
    if (config->group != NULL)
        snprintf(out, SOURCE_TEXT_MAX, "%s", config->group);
    else
        snprintf(out, SOURCE_TEXT_MAX, "nixie.%s", config->name);
}

/* `choices` is separated by ", ". */
static bool check_choice(struct source_context *context, const char *name, const char *choices) {
    const char *value = source_option(context->config, name);
    for (const char *p = choices; *p != '\0'; p += strspn(p, ", ")) {
        size_t n = strcspn(p, ",");
        if (value == NULL || span_equal_str(span_of(p, n), value))
            return true;
        p += n;
    }
    return source_fail(context, "the option %s must be one of: %s", name, choices);
}

bool kafka_options_check(struct source_context *context) {
    const struct source_config *config = context->config;
    if (config->dlt != NULL && !kafka_topic_name_is_valid(span_str(config->dlt)))
        return source_fail(context, "dlt is not a valid Kafka topic name");
    if (kafka_options_refresh_ms(config) < REFRESH_MS_MIN)
        return source_fail(context, "the option refresh-ms must be from %d to %d", REFRESH_MS_MIN,
                           REFRESH_MS_MAX);
    return check_choice(context, "originals", "all, pointers, none") &&
           check_choice(context, "start", "earliest, latest") &&
           check_choice(context, "timestamp", "now, original") &&
           check_choice(context, "sasl-mechanism", "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512") &&
           registry_check(context) && kafka_source_check_connection(context);
}

enum kafka_topic_use kafka_topic_use_of(const struct source_config *config, const char *topic) {
    struct span name = span_str(topic);
    if (!kafka_topic_name_is_valid(name) ||
        strncmp(topic, "__", 2) == 0) /* Kafka's internal topics */
        return KAFKA_TOPIC_IGNORED;
    if (source_names_match(config->dead, name) && !kafka_topic_is_retry(name))
        return KAFKA_TOPIC_DEAD;
    return source_names_match(config->live, name) ? KAFKA_TOPIC_LIVE : KAFKA_TOPIC_IGNORED;
}

int64_t kafka_options_start(const struct source_config *config, enum kafka_topic_use use) {
    if (use == KAFKA_TOPIC_DEAD && config->since > 0)
        return config->since;
    return kafka_option_is(config, "start", "latest") ? RD_KAFKA_OFFSET_END
                                                      : RD_KAFKA_OFFSET_BEGINNING;
}

bool kafka_options_resumes_group(const struct source_config *config, enum kafka_topic_use use) {
    return use == KAFKA_TOPIC_LIVE || config->group != NULL;
}
