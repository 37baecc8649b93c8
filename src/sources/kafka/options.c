#include "sources/kafka/options.h"

#include "base/number.h"
#include "sources/kafka/client.h"
#include "sources/registry.h"

#define REFRESH_MS_DEFAULT 5000
#define REFRESH_MS_MIN 100
#define REFRESH_MS_MAX 3600000

const struct source_option kafka_options[] = {
    [KAFKA_FIELD_TOPIC] = {"header-topic", "header with the source topic", false},
    [KAFKA_FIELD_PARTITION] = {"header-partition", "header with the source partition", false},
    [KAFKA_FIELD_OFFSET] = {"header-offset", "header with the source offset", false},
    [KAFKA_FIELD_TIMESTAMP] = {"header-timestamp", "header with the original timestamp", false},
    [KAFKA_FIELD_CONSUMER] = {"header-consumer", "header with the consumer group", false},
    [KAFKA_FIELD_ATTEMPTS] = {"header-attempts", "header with the number of attempts", false},
    [KAFKA_FIELD_ERROR_CLASS] = {"header-error-class", "header with the error class", false},
    [KAFKA_FIELD_ERROR_MESSAGE] = {"header-error", "header with the error message", false},
    [KAFKA_FIELD_STACK_TRACE] = {"header-stack-trace", "header with the stack trace", false},
    {"originals", "which originals to fetch: all, pointers or none", false},
    {"start", "where a new group starts a live topic: earliest or latest", false},
    {"timestamp", "timestamp of a redriven record: now or original", false},
    {"refresh-ms", "interval between searches for new topics and partitions", false},
    {"stall-after", "time after which a watched partition counts as stalled", false},
    {"sasl-mechanism", "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512", false},
    {"user", "SASL user name", false},
    {"password", "SASL password", true},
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

struct kafka_mapping kafka_options_mapping(const struct source_config *config) {
    struct kafka_mapping mapping;
    for (size_t i = 0; i < KAFKA_FIELD_COUNT; i++)
        mapping.headers[i] = span_str(source_option(config, kafka_options[i].name));
    return mapping;
}

int64_t kafka_options_refresh_ms(const struct source_config *config) {
    const char *text = source_option(config, "refresh-ms");
    uint64_t ms = REFRESH_MS_DEFAULT;
    return text == NULL || number_parse(span_str(text), REFRESH_MS_MAX, &ms) ? (int64_t)ms : -1;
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
