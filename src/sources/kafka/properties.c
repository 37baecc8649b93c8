/* A source's author chooses the secret, so only listed properties are accepted: none of them opens a file, loads a
 * library or runs a command. Errors quote nothing from the file, which may be any secret. */
#include "sources/kafka/properties.h"

#include "credentials/kafka_properties.h"

#include <strings.h>

static const char *const tuning[] = {
    "api.version.fallback.ms",
    "api.version.request",
    "api.version.request.timeout.ms",
    "broker.address.family",
    "broker.address.ttl",
    "broker.version.fallback",
    "client.dns.lookup",
    "client.id",
    "client.rack",
    "connections.max.idle.ms",
    "metadata.max.age.ms",
    "receive.message.max.bytes",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "request.timeout.ms",
    "retry.backoff.ms",
    "socket.connection.setup.timeout.ms",
    "socket.keepalive.enable",
    "socket.nagle.disable",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "ssl.cipher.suites",
    "ssl.curves.list",
    "ssl.key.password",
    "ssl.sigalgs.list",
    "topic.metadata.refresh.interval.ms",
    NULL,
};

/* With the option `auth`, these could send its token to an unverified host. */
static const char *const security[] = {
    "enable.ssl.certificate.verification",
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.password",
    "sasl.username",
    "security.protocol",
    "ssl.endpoint.identification.algorithm",
    NULL,
};

static bool is_password_mechanism(const char *name) {
    return span_is_one_of(span_str(name),
                          (const char *const[]){"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", NULL});
}

/* Returns the end of an error message, or NULL. */
static const char *apply(const struct source_config *config, const struct kafka_properties *p,
                         rd_kafka_conf_t *conf) {
    const struct span name = span_str(p->name);
    char unused[8];
    if (p->value == NULL)
        return "is not of the form name=value";
    if (!span_is_one_of(name, tuning) && !span_is_one_of(name, security))
        return "has a property that a source may not set; docs/sources/kafka.md lists the others";
    if (span_is_one_of(name, security) && config->credentials != NULL)
        return "has a security property, which cannot be combined with the option auth";
    if (span_starts_with(name, "sasl.mechanism") && !is_password_mechanism(p->value))
        return "must have the mechanism PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
    if (span_equal_str(name, "security.protocol") && strcasestr(p->value, "ssl") == NULL &&
        span_starts_with(span_str(config->url), "kafka+ssl:"))
        return "turns off TLS, which the URL requires";
    if (rd_kafka_conf_set(conf, p->name, p->value, unused, sizeof unused) != RD_KAFKA_CONF_OK)
        return "is rejected by this version of librdkafka";
    return NULL;
}

bool kafka_source_apply_properties(struct source_context *context, rd_kafka_conf_t *conf) {
    struct buf text = {.max = SIZE_MAX};
    bool ok = source_secret(context, "properties", &text);
    buf_add_byte(&text, '\0');
    for (struct kafka_properties p = {.rest = (char *)text.p}; ok && kafka_properties_next(&p);) {
        const char *problem = apply(context->config, &p, conf);
        ok = problem == NULL ||
             source_fail(context, "line %u of the properties %s", p.line, problem);
    }
    explicit_bzero(text.p, text.n);
    buf_release(&text);
    return ok;
}
