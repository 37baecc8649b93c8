#include "sources/kafka/client.h"

#include "base/clock.h"
#include "base/crash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/number.h"
#include "credentials/kafka.h"
#include "sources/auth.h"
#include "sources/kafka/properties.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define SCRAM_FIXED_VERSION 0x02060100
#define QUEUE_BACKOFF_VERSION 0x02020000
#define DEFAULT_BATCH_BYTES_MAX 1048588
#define SECRET_BUFFER_MAX (4u << 20)
#define ATTEMPTS_MAX 5       /* of 1 to 5 seconds: KAFKA_REQUEST_MS in total */
#define CLOSE_SECONDS_MAX 13 /* longer than a commit to a hung broker */
#define WAKE_INTERVAL_RECORDS 256

/* -- configuration --------------------------------------------------------------------------- */

static const struct kafka_property defaults[] = {
    {"client.id", "nixie"},
    {"allow.auto.create.topics", "false"},
    {"socket.nagle.disable", "true"},
    {"socket.keepalive.enable", "true"},
    {"socket.max.fails", "5"}, /* a short attempt that times out must not close the connection */
    {"reconnect.backoff.max.ms", "1000"},
    {"receive.message.max.bytes",
     "268435456"}, /* a smaller limit would stop a partition at a large record */
    {"log.connection.close", "false"},
    {"sasl.mechanisms", "PLAIN"}, /* librdkafka's default, GSSAPI, runs a shell command */
    {"ssl.endpoint.identification.algorithm", "https"},
    {NULL, NULL},
};

static const char *brokers_of(const struct source_config *config) {
    return config->url + strcspn(config->url, ":") + strlen("://");
}

bool kafka_source_uses_tls(const struct source_config *config) {
    return strncmp(config->url, "kafka+ssl:", strlen("kafka+ssl:")) == 0;
}

static bool brokers_are_valid(const char *list) {
    do {
        bool is_ipv6 = *list == '[';
        list += is_ipv6;
        size_t n = strspn(
            list, is_ipv6 ? "0123456789abcdefABCDEF:."
                          : "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_");
        if (n == 0 || (is_ipv6 && list[n] != ']'))
            return false;
        list += n + is_ipv6;
        if (*list == ':') {
            uint64_t port = 0;
            n = strcspn(++list, ",");
            if (!number_parse(span_of(list, n), UINT16_MAX, &port) || port == 0)
                return false;
            list += n;
        }
    } while (*list++ == ',');
    return list[-1] == '\0';
}

bool kafka_source_check_connection(struct source_context *context) {
    const struct source_config *config = context->config;
    const char *mechanism = source_option(config, "sasl-mechanism");
    bool has_user = source_option(config, "user") != NULL,
         has_cert = source_option(config, "tls-cert") != NULL;
    if (!brokers_are_valid(brokers_of(config)))
        return source_fail(context, "the URL must have the form kafka://HOST:PORT[,HOST:PORT...]");
    if (!kafka_source_uses_tls(config) && (has_cert || source_option(config, "tls-ca") != NULL))
        return source_fail(context, "the TLS options need a kafka+ssl:// URL");
    if (has_cert != (source_option(config, "tls-key") != NULL))
        return source_fail(context, "the options tls-cert and tls-key must be set together");
    if (has_user != (source_option(config, "password") != NULL) || (mechanism != NULL && !has_user))
        return source_fail(context, "SASL needs the options user and password");
    if (config->credentials == NULL)
        return (source_option(config, KAFKA_EXTENSIONS_OPTION) == NULL &&
                source_option(config, KAFKA_PRINCIPAL_OPTION) == NULL) ||
               source_fail(context, "the options %s and %s need the option auth",
                           KAFKA_EXTENSIONS_OPTION, KAFKA_PRINCIPAL_OPTION);
    if (has_user)
        return source_fail(context, "the option auth replaces user and password");
    return kafka_auth_check(config->credentials, context->error);
}

/* Does nothing if `value` is NULL. librdkafka's error text is not used, because it quotes the value. */
static bool set(struct source_context *context, rd_kafka_conf_t *conf, const char *name,
                const char *value) {
    char unused[8];
    return value == NULL ||
           rd_kafka_conf_set(conf, name, value, unused, sizeof unused) == RD_KAFKA_CONF_OK ||
           source_fail(context, "librdkafka %s rejects the value of %s", rd_kafka_version_str(),
                       name);
}

static bool set_all(struct source_context *context, rd_kafka_conf_t *conf,
                    const struct kafka_property *properties) {
    for (const struct kafka_property *p = properties; p != NULL && p->name != NULL; p++)
        if (!set(context, conf, p->name, p->value))
            return false;
    return true;
}

static bool set_secret(struct source_context *context, rd_kafka_conf_t *conf, const char *name,
                       const char *option) {
    if (source_option(context->config, option) == NULL)
        return true;
    struct buf secret;
    buf_init(&secret, SECRET_BUFFER_MAX);
    bool ok = source_secret(context, option, &secret);
    buf_add_byte(&secret, '\0');
    ok = ok && set(context, conf, name, (const char *)secret.p);
    explicit_bzero(secret.p, secret.n);
    buf_release(&secret);
    return ok;
}

rd_kafka_conf_t *kafka_source_conf(struct source_context *context,
                                   const struct kafka_property *properties) {
    static const char *const protocols[2][2] = {{"plaintext", "ssl"},
                                                {"sasl_plaintext", "sasl_ssl"}};
    const struct source_config *config = context->config;
    const char *user = source_option(config, "user");
    const bool uses_sasl = user != NULL || config->credentials != NULL;
    const struct kafka_property connection[] = {
        {"bootstrap.servers", brokers_of(config)},
        {"security.protocol", protocols[uses_sasl][kafka_source_uses_tls(config)]},
        {"sasl.username", user},
        {"sasl.mechanisms", source_option(config, "sasl-mechanism")},
        {"fetch.queue.backoff.ms", rd_kafka_version() >= QUEUE_BACKOFF_VERSION ? "2" : NULL},
        {NULL, NULL},
    };
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    if (set_all(context, conf, defaults) && set_all(context, conf, connection) &&
        kafka_source_apply_properties(context, conf) && set_all(context, conf, properties) &&
        set_secret(context, conf, "sasl.password", "password") &&
        set_secret(context, conf, "ssl.ca.pem", "tls-ca") &&
        set_secret(context, conf, "ssl.key.pem", "tls-key"))
        return conf;
    rd_kafka_conf_destroy(conf);
    return NULL;
}

/* -- the handle ------------------------------------------------------------------------------ */

static void on_error(rd_kafka_t *rk, int code, const char *text, void *opaque) {
    (void)opaque;
    struct kafka_client *client = kafka_auth_owner(rk);
    char reason[SOURCE_TEXT_MAX];
    const rd_kafka_resp_err_t error = kafka_auth_explain(rk, code, text, reason);
    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        client->is_down = true;
    } else if (!client->is_denied) {
        const char *mechanism = source_option(client->context->config, "sasl-mechanism");
        bool is_old_scram = error == RD_KAFKA_RESP_ERR__AUTHENTICATION && mechanism != NULL &&
                            strcmp(mechanism, "PLAIN") != 0 &&
                            rd_kafka_version() < SCRAM_FIXED_VERSION;
        client->is_denied =
            error == RD_KAFKA_RESP_ERR__AUTHENTICATION || error == RD_KAFKA_RESP_ERR__SSL;
        snprintf(
            client->connection_error, sizeof client->connection_error, "%s%.400s",
            is_old_scram
                ? "SCRAM with Kafka 4 needs librdkafka 2.6.1 or newer, even if the password is correct: "
                : "",
            reason);
    }
}

/* Before librdkafka 2.8, ssl.certificate.pem drops the intermediate certificates, so the chain is passed as a file in
 * memory. The caller closes *fd once the client has been created. */
static bool set_certificate_chain(struct source_context *context, rd_kafka_conf_t *conf, int *fd) {
    if (source_option(context->config, "tls-cert") == NULL)
        return true;
    struct buf chain;
    buf_init(&chain, SECRET_BUFFER_MAX);
    bool ok = source_secret(context, "tls-cert", &chain);
    if (ok) {
        *fd = memfd_create("tls-cert", MFD_CLOEXEC);
        if (*fd < 0 || write(*fd, chain.p, chain.n) != (ssize_t)chain.n)
            ok = source_fail(context, "cannot load the client certificate: %s", strerror(errno));
    }
    if (chain.n > 0) /* the secret may include the key */
        explicit_bzero(chain.p, chain.n);
    buf_release(&chain);
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", *fd);
    return ok && set(context, conf, "ssl.certificate.location", path);
}

/* Without a token, librdkafka would only time out. */
static bool await_credential(struct source_context *context) {
    const struct source_config *config = context->config;
    struct credential credential = {0};
    const bool ok = config->credentials == NULL ||
                    source_credential(context, config->credentials, config->url, &credential);
    credential_release(&credential);
    return ok;
}

bool kafka_client_open(struct kafka_client *client, struct source_context *context,
                       rd_kafka_type_t type, rd_kafka_conf_t *conf) {
    *client = (struct kafka_client){.context = context};
    if (conf == NULL)
        return false;
    rd_kafka_conf_set_error_cb(conf, on_error);
    int fd = -1;
    if (await_credential(context) && set_certificate_chain(context, conf, &fd)) {
        char error[SOURCE_TEXT_MAX];
        client->rk = kafka_auth_new(type, conf, context->config->credentials, client, error);
        if (client->rk == NULL)
            source_fail(context, "cannot create a Kafka client: %s", error);
    } else {
        rd_kafka_conf_destroy(conf);
    }
    if (fd >= 0)
        close(fd);
    return client->rk != NULL;
}

static void *destroy_handle(void *rk) {
    crash_register_thread("kafka-close");
    kafka_auth_destroy(rk, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
    return NULL;
}

/* rd_kafka_destroy has no time limit, and some versions can block forever, for example after a partition was
 * deleted. Leaking the handle is better than a source that never reconnects or a server that never exits. */
void kafka_client_close(struct kafka_client *client) {
    if (client->rk == NULL)
        return;
    pthread_t thread;
    const struct timespec deadline = {.tv_sec = clock_now_ms() / 1000 + CLOSE_SECONDS_MAX};
    if (pthread_create(&thread, NULL, destroy_handle, client->rk) != 0) {
        destroy_handle(client->rk);
    } else if (pthread_timedjoin_np(thread, NULL, &deadline) != 0) {
        log_warn("kafka: a client did not close within %d seconds and is abandoned",
                 CLOSE_SECONDS_MAX);
        pthread_detach(thread);
    }
    client->rk = NULL;
}

/* -- requests -------------------------------------------------------------------------------- */

static bool is_transient(rd_kafka_resp_err_t error) {
    return error < 0 /* raised by the client */ ||
           error == RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION ||
           error == RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE ||
           error == RD_KAFKA_RESP_ERR_NOT_COORDINATOR ||
           error == RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS;
}

bool kafka_client_fail(struct kafka_client *client, const char *action, rd_kafka_resp_err_t error) {
    rd_kafka_poll(client->rk, 0);
    bool has_cause = error < 0 && client->connection_error[0] != '\0';
    return source_fail(client->context, "cannot %s: %s", action,
                       has_cause ? client->connection_error : rd_kafka_err2str(error));
}

/* librdkafka's blocking calls cannot be interrupted, so a request is a series of attempts with growing timeouts. */
static bool should_retry(struct kafka_client *client, rd_kafka_resp_err_t error, int attempt) {
    rd_kafka_poll(client->rk, 0);
    bool is_unreachable = client->is_denied || (client->is_down && attempt > 1);
    if (!error) {
        client->is_denied = client->is_down = false;
        client->connection_error[0] = '\0';
    }
    return is_transient(error) && attempt < ATTEMPTS_MAX && !is_unreachable &&
           !source_is_stopping(client->context);
}

/* librdkafka reports a connection that the broker closed only if it was sending at that moment. */
static bool is_disconnect(const char *connection_error) {
    return connection_error[0] == '\0' || strstr(connection_error, "Send failed") != NULL;
}

struct kafka_shared {
    atomic_bool has_connected; /* so the login options suit the broker */
};

void *kafka_shared_new(void) {
    return mem_alloc(sizeof(struct kafka_shared));
}

/* A broker that expects SASL or TLS closes the connection without an error message. */
static void report_no_metadata(struct kafka_client *client, rd_kafka_resp_err_t error) {
    const struct source_config *config = client->context->config;
    const struct kafka_shared *shared = config->shared;
    kafka_client_fail(client, "connect to Kafka", error);
    if (shared != NULL && atomic_load(&shared->has_connected))
        return;
    if (error < 0 && is_disconnect(client->connection_error) &&
        source_option(config, "user") == NULL && config->credentials == NULL)
        source_fail(client->context,
                    "%s. If the broker requires SASL, set the options user and password, or auth%s",
                    client->context->error,
                    kafka_source_uses_tls(config) ? "" : "; for TLS, use a kafka+ssl:// URL");
}

static const rd_kafka_metadata_t *request_metadata(struct kafka_client *client, bool of_all_topics,
                                                   rd_kafka_topic_t *topic) {
    const rd_kafka_metadata_t *metadata = NULL;
    rd_kafka_resp_err_t error;
    int attempt = 0;
    do
        error = rd_kafka_metadata(client->rk, of_all_topics, topic, &metadata, ++attempt * 1000);
    while (should_retry(client, error, attempt));
    struct kafka_shared *shared = client->context->config->shared;
    if (!error && shared != NULL)
        atomic_store(&shared->has_connected, true);
    if (!error && topic != NULL && metadata->topic_cnt != 1) {
        rd_kafka_metadata_destroy(metadata);
        error = RD_KAFKA_RESP_ERR__BAD_MSG;
    }
    if (error)
        report_no_metadata(client, error);
    else if (kafka_auth_allows_brokers(kafka_auth_provider(client->rk), metadata,
                                       client->context->error))
        return metadata;
    else
        rd_kafka_metadata_destroy(metadata);
    return NULL;
}

const rd_kafka_metadata_t *kafka_client_metadata(struct kafka_client *client,
                                                 rd_kafka_topic_t *topic) {
    return request_metadata(client, topic == NULL, topic);
}

const rd_kafka_metadata_t *kafka_client_open_topics(struct kafka_client *client) {
    return request_metadata(client, false, NULL);
}

bool kafka_client_offsets(struct kafka_client *client, int64_t which,
                          rd_kafka_topic_partition_list_t *partitions) {
    if (partitions->cnt == 0)
        return true;
    bool is_group = which == RD_KAFKA_OFFSET_STORED;
    rd_kafka_resp_err_t error;
    int attempt = 0;
    do {
        for (int i = 0; i < partitions->cnt; i++) {
            partitions->elems[i].offset = which;
            partitions->elems[i].err = RD_KAFKA_RESP_ERR_NO_ERROR;
        }
        error = (is_group ? rd_kafka_committed : rd_kafka_offsets_for_times)(client->rk, partitions,
                                                                             ++attempt * 1000);
        for (int i = 0; !error && i < partitions->cnt; i++) {
            error = partitions->elems[i].err;
            if (!error && which < 0 && !is_group && partitions->elems[i].offset < 0)
                error = RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        }
    } while (should_retry(client, error, attempt));
    return !error ||
           kafka_client_fail(
               client, is_group ? "read the group's offsets" : "read partition offsets", error);
}

/* Keeps the offsets for which the request has no result. */
static bool override_offsets(struct kafka_client *client, int64_t which,
                             rd_kafka_topic_partition_list_t *partitions) {
    rd_kafka_topic_partition_list_t *found = rd_kafka_topic_partition_list_copy(partitions);
    bool ok = kafka_client_offsets(client, which, found);
    for (int i = 0; ok && i < found->cnt; i++)
        if (found->elems[i].offset >= 0)
            (void)rd_kafka_topic_partition_list_set_offset(partitions, found->elems[i].topic,
                                                           found->elems[i].partition,
                                                           found->elems[i].offset);
    rd_kafka_topic_partition_list_destroy(found);
    return ok;
}

bool kafka_client_start_offsets(struct kafka_client *client, bool resumes_group, int64_t start,
                                rd_kafka_topic_partition_list_t *partitions) {
    /* The end is read before the time is looked up, so that no record can arrive unnoticed in between. */
    return kafka_client_offsets(client, start < 0 ? start : RD_KAFKA_OFFSET_END, partitions) &&
           (start < 0 || override_offsets(client, start, partitions)) &&
           (!resumes_group || override_offsets(client, RD_KAFKA_OFFSET_STORED, partitions));
}

bool kafka_client_watermarks(struct kafka_client *client, const char *topic, int32_t partition,
                             int64_t *ret_low, int64_t *ret_high) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic, partition);
    bool ok = kafka_client_offsets(client, RD_KAFKA_OFFSET_BEGINNING, list);
    int64_t low = list->elems[0].offset;
    ok = ok && kafka_client_offsets(client, RD_KAFKA_OFFSET_END, list);
    if (ok) {
        *ret_low = low;
        *ret_high = list->elems[0].offset;
    }
    rd_kafka_topic_partition_list_destroy(list);
    return ok;
}

rd_kafka_event_t *kafka_client_await(struct kafka_client *client, rd_kafka_queue_t *queue,
                                     const char *action) {
    int64_t deadline = clock_awake_ms() + KAFKA_REQUEST_MS;
    while (!source_is_stopping(client->context) && clock_awake_ms() < deadline) {
        rd_kafka_event_t *event = rd_kafka_queue_poll(queue, 100);
        if (event != NULL)
            return event;
    }
    kafka_client_fail(client, action, RD_KAFKA_RESP_ERR__TIMED_OUT);
    return NULL;
}

static struct kafka_topic_settings parse_topic_settings(const rd_kafka_ConfigResource_t *resource) {
    struct kafka_topic_settings settings = {.batch_bytes_max = DEFAULT_BATCH_BYTES_MAX,
                                            .retention_ms = -1};
    if (resource == NULL)
        return settings;
    rd_kafka_resp_err_t error = rd_kafka_ConfigResource_error(resource);
    settings.is_known = !error;
    settings.validates_acks = error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    size_t count = 0;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &count);
    for (size_t i = 0; i < count; i++) {
        const char *name = rd_kafka_ConfigEntry_name(entries[i]),
                   *value = rd_kafka_ConfigEntry_value(entries[i]);
        uint64_t number;
        if (strcmp(name, "cleanup.policy") == 0 && value != NULL)
            settings.is_compacted = strstr(value, "compact") != NULL;
        else if (strcmp(name, "leader.replication.throttled.replicas") == 0)
            settings.validates_acks = true;
        else if (strcmp(name, "max.message.bytes") == 0 &&
                 number_parse(span_str(value), INT32_MAX, &number))
            settings.batch_bytes_max = number;
        else if (strcmp(name, "retention.ms") == 0 &&
                 number_parse(span_str(value), INT64_MAX, &number))
            settings.retention_ms = (int64_t)number;
    }
    return settings;
}

bool kafka_client_topic_settings(struct kafka_client *client, const char *const *topics,
                                 size_t count, struct kafka_topic_settings *ret_settings) {
    assert(count > 0 && count <= KAFKA_SETTINGS_TOPICS_MAX);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client->rk);
    rd_kafka_ConfigResource_t *resources[KAFKA_SETTINGS_TOPICS_MAX];
    for (size_t i = 0; i < count; i++)
        resources[i] = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topics[i]);
    rd_kafka_DescribeConfigs(client->rk, resources, count, NULL, queue);
    rd_kafka_ConfigResource_destroy_array(resources, count);
    rd_kafka_event_t *event = kafka_client_await(client, queue, "read a topic's settings");
    bool ok = event != NULL;
    size_t result_count = 0;
    const rd_kafka_ConfigResource_t **results = /* in the order of the request */
        ok && !rd_kafka_event_error(event)
            ? rd_kafka_DescribeConfigs_result_resources(event, &result_count)
            : NULL;
    for (size_t i = 0; ok && i < count; i++)
        ret_settings[i] = parse_topic_settings(i < result_count ? results[i] : NULL);
    rd_kafka_event_destroy(event);
    rd_kafka_queue_destroy(queue);
    return ok;
}

/* -- consuming ------------------------------------------------------------------------------- */

static char *copy_property(rd_kafka_t *rk, const char *name) {
    size_t size = 0;
    (void)rd_kafka_conf_get(rd_kafka_conf(rk), name, NULL, &size);
    char *value = mem_alloc(++size);
    (void)rd_kafka_conf_get(rd_kafka_conf(rk), name, value, &size);
    return value;
}

/* Before librdkafka 2.2, a broker thread that finds the fetch queue full sleeps for a second, which limits a consumer
 * to one queue of records per second. Setting the same credentials again wakes the threads and has no other effect. */
static void wake_broker_threads(struct kafka_client *client) {
    client->consumed = 0;
    if (rd_kafka_version() >= QUEUE_BACKOFF_VERSION)
        return;
    char *user = copy_property(client->rk, "sasl.username"),
         *password = copy_property(client->rk, "sasl.password");
    rd_kafka_error_destroy(rd_kafka_sasl_set_credentials(client->rk, user, password));
    explicit_bzero(password, strlen(password));
    free(password);
    free(user);
}

rd_kafka_message_t *kafka_client_consume(struct kafka_client *client, rd_kafka_queue_t *queue,
                                         int wait_ms) {
    rd_kafka_message_t *message = rd_kafka_consume_queue(queue, 0);
    if (client->consumed >= (message != NULL ? WAKE_INTERVAL_RECORDS : 1))
        wake_broker_threads(client);
    if (message == NULL && wait_ms > 0)
        message = rd_kafka_consume_queue(queue, wait_ms);
    client->consumed += message != NULL;
    return message;
}

bool kafka_error_is_corruption(rd_kafka_resp_err_t error) {
    return error == RD_KAFKA_RESP_ERR__BAD_MSG || error == RD_KAFKA_RESP_ERR__BAD_COMPRESSION ||
           error == RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED;
}

bool kafka_error_is_missing_topic(rd_kafka_resp_err_t error) {
    return error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
           error == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION ||
           error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
}
