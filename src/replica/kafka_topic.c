#include "replica/kafka_topic.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "credentials/kafka.h"
#include "replica/kafka_conf.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define REQUEST_MS 2000 /* also bounds how long an inspection delays a shutdown */
#define STARTUP_MS 30000
#define REPLICAS 3

struct kafka_admin {
    rd_kafka_t *client;
    rd_kafka_topic_t *topic;
    rd_kafka_queue_t *events, *results;
};

struct topic_setting {
    const char *name, *value, *reason;
    long min;           /* if not 0: any value from this one up is accepted */
    bool is_restricted; /* some managed services do not let clients set it */
};

static const struct topic_setting settings[] = {
    {"cleanup.policy", "delete", .reason = "Kafka must not compact the log"},
    {"retention.ms", "-1", .reason = "the log is kept until Nixie trims it"},
    {"retention.bytes", "-1", .reason = "the log is kept until Nixie trims it"},
    {"unclean.leader.election.enable", "false",
     .reason = "a lagging replica would lose acknowledged messages", .is_restricted = true},
    {"max.message.bytes", "1048588", .reason = "Nixie writes batches of up to 1 MB", .min = 1000000,
     .is_restricted = true},
    {0},
};

struct kafka_admin *kafka_admin_new(const struct kafka_place *place,
                                    char error[static KAFKA_TROUBLE]) {
    rd_kafka_t *client = kafka_client_new(place, KAFKA_ADMIN, error);
    if (client == NULL)
        return NULL;
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, place->topic, NULL);
    if (topic == NULL) {
        snprintf(error, KAFKA_TROUBLE, "invalid topic: %s",
                 rd_kafka_err2str(rd_kafka_last_error()));
        kafka_client_free(client);
        return NULL;
    }
    struct kafka_admin *a = mem_alloc(sizeof *a);
    *a = (struct kafka_admin){.client = client,
                              .topic = topic,
                              .events = rd_kafka_queue_get_main(client),
                              .results = rd_kafka_queue_new(client)};
    return a;
}

void kafka_admin_free(struct kafka_admin *a) {
    rd_kafka_queue_destroy(a->results);
    rd_kafka_queue_destroy(a->events);
    rd_kafka_topic_destroy(a->topic);
    kafka_client_free(a->client);
    free(a);
}

/* librdkafka delivers a result for every admin request, at the latest when it times out. */
static rd_kafka_event_t *await_result(struct kafka_admin *a) {
    rd_kafka_event_t *event = NULL;
    while (event == NULL)
        event = rd_kafka_queue_poll(a->results, -1);
    return event;
}

/* -- inspecting ------------------------------------------------------------------------------ */

__attribute__((format(printf, 3, 4))) static void set_error(struct kafka_inspection *found,
                                                            enum kafka_topic state,
                                                            const char *format, ...) {
    found->state = state;
    found->error_kind =
        state == KAFKA_TOPIC_UNREACHABLE ? KAFKA_ERROR_CONNECTION : KAFKA_ERROR_TOPIC;
    va_list args;
    va_start(args, format);
    vsnprintf(found->error, sizeof found->error, format, args);
    va_end(args);
}

static void set_request_error(struct kafka_inspection *found, rd_kafka_resp_err_t e) {
    if (e == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART)
        set_error(found, KAFKA_TOPIC_MISSING, "the topic does not exist");
    else if (e == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
             e == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION)
        set_error(found, KAFKA_TOPIC_WRONG, "cannot read the topic's settings: %s",
                  rd_kafka_err2str(e));
    else
        set_error(found, KAFKA_TOPIC_UNREACHABLE, "Kafka does not answer: %s", rd_kafka_err2str(e));
}

/* NULL if the broker does not show the setting. */
static const char *config_value(const rd_kafka_ConfigResource_t *config, const char *name) {
    size_t count;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(config, &count);
    for (size_t i = 0; i < count; i++) {
        if (strcmp(rd_kafka_ConfigEntry_name(entries[i]), name) == 0)
            return rd_kafka_ConfigEntry_value(entries[i]);
    }
    return NULL;
}

static void check_settings(const rd_kafka_ConfigResource_t *config,
                           struct kafka_inspection *found) {
    for (const struct topic_setting *s = settings; s->name != NULL; s++) {
        const char *value = config_value(config, s->name);
        if (value == NULL ||
            (s->min > 0 ? strtol(value, NULL, 10) >= s->min : strcmp(value, s->value) == 0))
            continue;
        set_error(found, KAFKA_TOPIC_WRONG, "the topic has %s=%s and needs %s: %s", s->name, value,
                  s->value, s->reason);
        return;
    }
}

static void check_replication(const rd_kafka_ConfigResource_t *config,
                              const rd_kafka_metadata_partition_t *p,
                              struct kafka_inspection *found) {
    const char *value = config_value(config, "min.insync.replicas");
    long required = value != NULL ? strtol(value, NULL, 10) : 2;
    const char *risk = p->leader < 0 || p->isr_cnt < required
                           ? "writes wait until more replicas are in sync"
                       : required < 2           ? "one broker failure can lose records"
                       : p->isr_cnt == required ? "one more broker failure stops writes"
                                                : NULL;
    if (risk != NULL)
        snprintf(found->warning, sizeof found->warning,
                 "%d of %d replicas are in sync, with min.insync.replicas=%ld: %s", p->isr_cnt,
                 p->replica_cnt, required, risk);
}

static void inspect_config(struct kafka_admin *a, const rd_kafka_metadata_partition_t *partition,
                           struct kafka_inspection *found) {
    rd_kafka_ConfigResource_t *resource =
        rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, rd_kafka_topic_name(a->topic));
    rd_kafka_AdminOptions_t *options = kafka_admin_options(a->client, REQUEST_MS);
    rd_kafka_DescribeConfigs(a->client, &resource, 1, options, a->results);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_ConfigResource_destroy(resource);

    rd_kafka_event_t *event = await_result(a);
    size_t count;
    const rd_kafka_ConfigResource_t **configs =
        rd_kafka_DescribeConfigs_result_resources(event, &count);
    if (count == 0) {
        set_request_error(found, rd_kafka_event_error(event));
    } else if (rd_kafka_ConfigResource_error(configs[0]) != RD_KAFKA_RESP_ERR_NO_ERROR) {
        set_request_error(found, rd_kafka_ConfigResource_error(configs[0]));
    } else {
        check_settings(configs[0], found);
        check_replication(configs[0], partition, found);
    }
    rd_kafka_event_destroy(event);
}

static void inspect_metadata(struct kafka_admin *a, const rd_kafka_metadata_t *metadata,
                             struct kafka_inspection *found) {
    const struct credential_provider *provider = kafka_auth_provider(a->client);
    if (!kafka_auth_allows_brokers(provider, metadata, found->error)) {
        found->state = KAFKA_TOPIC_UNREACHABLE;
        found->error_kind = KAFKA_ERROR_AUTHENTICATION;
        return;
    }
    if (metadata->topic_cnt == 0) {
        set_request_error(found, RD_KAFKA_RESP_ERR__PARTIAL);
        return;
    }
    const rd_kafka_metadata_topic_t *topic = &metadata->topics[0];
    for (int i = 0; i < topic->partition_cnt; i++) {
        if (topic->partitions[i].id == 0) {
            inspect_config(a, &topic->partitions[i], found);
            return;
        }
    }
    set_request_error(found, topic->err);
}

/* A request only times out when the login fails; the cause arrives as an error event. */
static void drain_events(struct kafka_admin *a, struct kafka_inspection *found) {
    for (rd_kafka_event_t *event; (event = rd_kafka_queue_poll(a->events, 0)) != NULL;) {
        if (found->state == KAFKA_TOPIC_UNREACHABLE &&
            found->error_kind != KAFKA_ERROR_AUTHENTICATION &&
            rd_kafka_event_error(event) != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
            found->error_kind = kafka_describe_error(a->client, event, found->error);
        rd_kafka_event_destroy(event);
    }
}

struct kafka_inspection kafka_topic_inspect(struct kafka_admin *a) {
    struct kafka_inspection found = {.state = KAFKA_TOPIC_GOOD};
    const rd_kafka_metadata_t *metadata;
    rd_kafka_resp_err_t e = rd_kafka_metadata(a->client, 0, a->topic, &metadata, REQUEST_MS);
    if (e == RD_KAFKA_RESP_ERR_NO_ERROR) {
        inspect_metadata(a, metadata, &found);
        rd_kafka_metadata_destroy(metadata);
    } else {
        set_request_error(&found, e);
    }
    drain_events(a, &found);
    return found;
}

/* is_new: the topic was just created, and some brokers may not know it yet. */
static enum kafka_topic inspect_with_retries(struct kafka_admin *a, bool is_new,
                                             char error[static KAFKA_TROUBLE]) {
    int64_t deadline_ms = clock_awake_ms() + STARTUP_MS;
    for (;;) {
        struct kafka_inspection found = kafka_topic_inspect(a);
        bool is_transient = found.state == KAFKA_TOPIC_UNREACHABLE
                                ? found.error_kind == KAFKA_ERROR_CONNECTION
                                : is_new && found.state == KAFKA_TOPIC_MISSING;
        if (!is_transient || clock_awake_ms() >= deadline_ms) {
            if (found.warning[0] != '\0')
                log_warn("kafka: %s", found.warning);
            memcpy(error, found.error, KAFKA_TROUBLE);
            return found.state;
        }
        nanosleep(&(struct timespec){.tv_nsec = 50000000}, NULL);
    }
}

enum kafka_topic kafka_topic_check(const struct kafka_place *place,
                                   char error[static KAFKA_TROUBLE]) {
    struct kafka_admin *a = kafka_admin_new(place, error);
    if (a == NULL)
        return KAFKA_TOPIC_WRONG;
    enum kafka_topic state = inspect_with_retries(a, false, error);
    kafka_admin_free(a);
    return state;
}

/* -- creating -------------------------------------------------------------------------------- */

static rd_kafka_resp_err_t create(struct kafka_admin *a, int replicas, bool sets_restricted,
                                  char error[static KAFKA_TROUBLE]) {
    rd_kafka_NewTopic_t *topic =
        rd_kafka_NewTopic_new(rd_kafka_topic_name(a->topic), 1, replicas, error, KAFKA_TROUBLE);
    if (topic == NULL)
        return RD_KAFKA_RESP_ERR__INVALID_ARG;
    for (const struct topic_setting *s = settings; s->name != NULL; s++) {
        if (sets_restricted || !s->is_restricted)
            rd_kafka_NewTopic_set_config(topic, s->name, s->value);
    }
    if (sets_restricted)
        rd_kafka_NewTopic_set_config(topic, "min.insync.replicas",
                                     replicas == REPLICAS ? "2" : "1");
    rd_kafka_AdminOptions_t *options = kafka_admin_options(a->client, STARTUP_MS);
    rd_kafka_CreateTopics(a->client, &topic, 1, options, a->results);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_NewTopic_destroy(topic);

    rd_kafka_event_t *event = await_result(a);
    size_t count;
    const rd_kafka_topic_result_t **results = rd_kafka_CreateTopics_result_topics(event, &count);
    rd_kafka_resp_err_t e =
        count > 0 ? rd_kafka_topic_result_error(results[0]) : rd_kafka_event_error(event);
    if (e != RD_KAFKA_RESP_ERR_NO_ERROR)
        snprintf(error, KAFKA_TROUBLE, "cannot create the topic: %s",
                 count > 0 ? rd_kafka_topic_result_error_string(results[0])
                           : rd_kafka_event_error_string(event));
    rd_kafka_event_destroy(event);
    return e;
}

/* Metadata lists only running brokers, so the controller decides how many replicas are possible. */
static bool create_with_fallbacks(struct kafka_admin *a, char error[static KAFKA_TROUBLE]) {
    int replicas = REPLICAS;
    bool sets_restricted = true;
    for (;;) {
        rd_kafka_resp_err_t e = create(a, replicas, sets_restricted, error);
        if (e == RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR && replicas > 1)
            replicas--;
        else if ((e == RD_KAFKA_RESP_ERR_POLICY_VIOLATION ||
                  e == RD_KAFKA_RESP_ERR_INVALID_CONFIG) &&
                 sets_restricted)
            sets_restricted = false;
        else
            return e == RD_KAFKA_RESP_ERR_NO_ERROR;
    }
}

bool kafka_topic_make(const struct kafka_place *place, char error[static KAFKA_TROUBLE]) {
    struct kafka_admin *a = kafka_admin_new(place, error);
    if (a == NULL)
        return false;
    bool ok =
        create_with_fallbacks(a, error) && inspect_with_retries(a, true, error) == KAFKA_TOPIC_GOOD;
    kafka_admin_free(a);
    return ok;
}
