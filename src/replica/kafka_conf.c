#include "replica/kafka_conf.h"

#include "base/mem.h"
#include "base/secrets.h"
#include "credentials/cluster.h"
#include "credentials/kafka.h"
#include "credentials/kafka_properties.h"

#include <stdio.h>

#define SCRAM_FIXED_VERSION 0x02060100

struct property {
    const char *name, *value;
};

static const struct property producer[] = {
    {"enable.idempotence", "true"}, /* order, and nothing twice */
    {"acks", "all"},
    {"linger.ms", "0"},          /* what comes is a batch already */
    {"message.timeout.ms", "0"}, /* never: behind a hole nothing counts */
    {"message.max.bytes", "1000000"},
    {"queue.buffering.max.kbytes", "1048576"},
    {"compression.type", "none"},
    {NULL, NULL},
};

static const struct property consumer[] = {
    {"isolation.level", "read_uncommitted"},
    {"check.crcs", "true"},
    {"fetch.error.backoff.ms", "50"},
    {"fetch.wait.max.ms", "50"}, /* so soon it is known that all was read */
    {"queued.max.messages.kbytes", "131072"},
    {NULL, NULL},
};

static const struct property admin[] = {
    {"topic.metadata.refresh.interval.ms", "300000"}, /* each inspection refreshes it */
    {NULL, NULL},
};

/* Applied last: a properties file that is shared with other programs must not change these. */
static const struct property fixed[] = {
    {"allow.auto.create.topics", "false"},
    {"auto.offset.reset", "error"},
    {"enable.partition.eof", "true"},
    {"delivery.report.only.error", "true"},
    {NULL, NULL},
};

static const struct property both[] = {
    {"socket.nagle.disable", "true"},
    {"reconnect.backoff.max.ms", "1000"},
    /* A broker that hangs is noticed, and so is another that leads in its place: the old one may answer
     * readers still, late. */
    {"socket.timeout.ms", "3000"},
    {"topic.metadata.refresh.interval.ms", "1000"},
    {"log.connection.close", "false"},
    {NULL, NULL},
};

static const struct property with_provider[] = {
    {"security.protocol", "sasl_ssl"},
    {"sasl.mechanisms", "OAUTHBEARER"},
    {NULL, NULL},
};

static bool set(rd_kafka_conf_t *conf, const char *name, const char *value,
                char trouble[static KAFKA_TROUBLE]) {
    return rd_kafka_conf_set(conf, name, value, trouble, KAFKA_TROUBLE) == RD_KAFKA_CONF_OK;
}

static bool set_all(rd_kafka_conf_t *conf, const struct property *p,
                    char trouble[static KAFKA_TROUBLE]) {
    while (p->name != NULL && set(conf, p->name, p->value, trouble))
        p++;
    return p->name == NULL;
}

/* The `nixie.` lines are for credentials/cluster.h. */
static bool set_lines(rd_kafka_conf_t *conf, const char *properties, bool has_provider,
                      char error[static KAFKA_TROUBLE]) {
    char *text = mem_strdup(properties != NULL ? properties : "");
    bool ok = true;
    for (struct kafka_properties p = {.rest = text}; ok && kafka_properties_next(&p);) {
        ok = false;
        if (p.value == NULL) /* the rest of the line may be a password */
            snprintf(error, KAFKA_TROUBLE,
                     "expected name=value in the line that starts with \"%.*s\"",
                     (int)strcspn(p.name, ": \t"), p.name);
        else if (has_provider && span_starts_with(span_str(p.name), "sasl.") &&
                 strcmp(p.value, "OAUTHBEARER") != 0)
            snprintf(error, KAFKA_TROUBLE, "%s cannot be combined with nixie.auth", p.name);
        else
            ok = span_starts_with(span_str(p.name), CLUSTER_OPTION_PREFIX) ||
                 set(conf, p.name, p.value, error);
    }
    secret_free(text);
    return ok;
}

rd_kafka_t *kafka_client_new(const struct kafka_place *place, enum kafka_role role,
                             char error[static KAFKA_TROUBLE]) {
    static const struct property *const by_role[] = {
        [KAFKA_PRODUCER] = producer, [KAFKA_CONSUMER] = consumer, [KAFKA_ADMIN] = admin};
    struct credential_provider *provider;
    if (!cluster_credentials_read(place->properties, place->brokers, &provider, error))
        return NULL;
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_ERROR | RD_KAFKA_EVENT_DR);
    const bool ok = set(conf, "bootstrap.servers", place->brokers, error) &&
                    set_all(conf, both, error) && set_all(conf, by_role[role], error) &&
                    (provider == NULL || set_all(conf, with_provider, error)) &&
                    set_lines(conf, place->properties, provider != NULL, error) &&
                    set_all(conf, fixed, error) &&
                    (place->brokers != NULL || set(conf, "bootstrap.servers", NULL, error));
    if (!ok || place->brokers == NULL) { /* a client that connects nowhere needs no token */
        credential_provider_free(provider);
        provider = NULL;
    }
    if (!ok) {
        rd_kafka_conf_destroy(conf);
        return NULL;
    }
    if (provider != NULL)
        provider = cluster_credentials_join(provider);
    rd_kafka_t *client =
        kafka_auth_new(role == KAFKA_CONSUMER ? RD_KAFKA_CONSUMER : RD_KAFKA_PRODUCER, conf,
                       provider, NULL, error);
    if (client == NULL && provider != NULL)
        cluster_credentials_leave();
    if (client == NULL && strstr(error, "No provider for SASL mechanism GSSAPI") != NULL)
        snprintf(error, KAFKA_TROUBLE,
                 "this build of nixie has no Kerberos (GSSAPI), which is the default of "
                 "sasl.mechanisms. Set another mechanism, or use the Debian package");
    return client;
}

void kafka_client_free(rd_kafka_t *client) {
    const bool has_provider = kafka_auth_provider(client) != NULL;
    kafka_auth_destroy(client, 0);
    if (has_provider)
        cluster_credentials_leave();
}

bool kafka_properties_check(char *properties, char error[static KAFKA_TROUBLE]) {
    const struct kafka_place place = {.properties = properties};
    for (enum kafka_role role = KAFKA_PRODUCER; role <= KAFKA_CONSUMER; role++) {
        rd_kafka_t *client = kafka_client_new(&place, role, error);
        if (client == NULL)
            return false;
        kafka_client_free(client);
    }
    return true;
}

rd_kafka_AdminOptions_t *kafka_admin_options(rd_kafka_t *client, int timeout_ms) {
    rd_kafka_AdminOptions_t *options = rd_kafka_AdminOptions_new(client, RD_KAFKA_ADMIN_OP_ANY);
    char unused[8]; /* both calls fail only for a timeout above an hour */
    (void)rd_kafka_AdminOptions_set_request_timeout(options, timeout_ms, unused, sizeof unused);
    /* Without this, socket.timeout.ms ends the request first. */
    (void)rd_kafka_AdminOptions_set_operation_timeout(options, timeout_ms, unused, sizeof unused);
    return options;
}

/* Older versions repeat the client nonce, and Kafka 4 reports that as invalid credentials. */
static bool has_broken_scram(rd_kafka_t *client) {
    char mechanism[32] = "";
    size_t size = sizeof mechanism;
    (void)rd_kafka_conf_get(rd_kafka_conf(client), "sasl.mechanisms", mechanism, &size);
    return rd_kafka_version() < SCRAM_FIXED_VERSION && strncmp(mechanism, "SCRAM", 5) == 0;
}

enum kafka_error_kind kafka_describe_error(rd_kafka_t *client, rd_kafka_event_t *event,
                                           char ret_text[static KAFKA_TROUBLE]) {
    char reason[KAFKA_TROUBLE];
    const rd_kafka_resp_err_t e = kafka_auth_explain(client, rd_kafka_event_error(event),
                                                     rd_kafka_event_error_string(event), reason);
    if (rd_kafka_event_error_is_fatal(event)) {
        snprintf(ret_text, KAFKA_TROUBLE, "the producer failed: %.480s", reason);
        return KAFKA_ERROR_PRODUCE;
    }
    if (e != RD_KAFKA_RESP_ERR__AUTHENTICATION && e != RD_KAFKA_RESP_ERR__SSL) {
        snprintf(ret_text, KAFKA_TROUBLE, "Kafka does not answer: %.480s", reason);
        return KAFKA_ERROR_CONNECTION;
    }
    if (e == RD_KAFKA_RESP_ERR__AUTHENTICATION && has_broken_scram(client))
        snprintf(ret_text, KAFKA_TROUBLE,
                 "librdkafka %s cannot do SCRAM with Kafka 4, even with the right password. Use "
                 "librdkafka 2.6.1 or newer (Debian 13, not Debian 12), or PLAIN over TLS: %.300s",
                 rd_kafka_version_str(), reason);
    else
        snprintf(ret_text, KAFKA_TROUBLE, "Kafka denied access: %.480s", reason);
    return KAFKA_ERROR_AUTHENTICATION;
}
