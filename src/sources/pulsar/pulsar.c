#include "sources/pulsar/pulsar.h"

#include "base/hash.h"
#include "sources/pulsar/client.h"
#include "sources/pulsar/reader.h"
#include "sources/pulsar/writer.h"

#include <stdio.h>

static const struct source_option options[] = {
    {"token", "authentication token", true},
    TRANSPORT_OPTIONS,
    {"header-error-class", "property that contains the error class", false},
    {"header-error", "property that contains the error message", false},
    {"chunk-timeout", "seconds to wait for a missing chunk (default 600)", false},
    {0},
};

static bool check_names(struct source_context *context, struct source_names names) {
    char full[PULSAR_NAME_SIZE];
    for (size_t i = 0; i < names.count; i++)
        if (!pulsar_full_name(context->config, span_str(names.items[i]), full))
            return source_fail(
                context,
                "%s must be TOPIC or persistent://TENANT/NAMESPACE/TOPIC, with * only in TOPIC",
                names.items[i]);
    return true;
}

static bool check(struct source_context *context) {
    const struct source_config *config = context->config;
    struct pulsar_url url;
    if (!pulsar_url_parse(config->url, &url))
        return source_fail(context,
                           "the URL must be pulsar[+ssl]://HOST[:PORT][,...][/TENANT/NAMESPACE]");
    if (pulsar_chunk_timeout_ms(config) < 0)
        return source_fail(context, "the option chunk-timeout must be from 1 to 86400 seconds");
    return transport_check(context, url.uses_tls) && check_names(context, config->dead) &&
           check_names(context, config->live) && check_names(context, config->allow);
}

struct listing {
    struct source_report *report;
    bool is_live;
    uint64_t seen[PULSAR_TOPICS_MAX];
    size_t count;
};

static void report_topic(void *ctx, const char *topic) {
    struct listing *l = ctx;
    uint64_t hash = hash64(span_str(topic), 0);
    for (size_t i = 0; i < l->count; i++)
        if (l->seen[i] == hash)
            return;
    if (l->count == PULSAR_TOPICS_MAX)
        return;
    l->seen[l->count++] = hash;
    source_report_topic(l->report, span_str(topic), l->is_live, -1);
}

static bool probe(struct source_context *context, struct source_report *report) {
    struct pulsar_client client;
    struct listing dead = {.report = report}, live = {.report = report, .is_live = true};
    bool ok = pulsar_client_init(&client, context) &&
              pulsar_discover(&client, false, report_topic, &dead) &&
              pulsar_discover(&client, true, report_topic, &live);
    pulsar_client_release(&client);
    if (!ok)
        return false;
    char subscription[PULSAR_NAME_SIZE];
    pulsar_own_subscription(context->config, subscription);
    source_report_note(
        report, false,
        "Nixie acknowledges messages on the subscription %s. Pulsar then deletes them, "
        "unless another subscription or a retention policy keeps them.",
        subscription);
    if (context->config->dead.count > 0)
        source_report_note(report, true,
                           "Pulsar deletes a dead-letter topic that has no subscription. Set "
                           "initialSubscriptionName to %s in the consumers' dead-letter policy.",
                           subscription);
    return true;
}

static bool plan_target(struct pulsar_client *client, const struct source_origin *target,
                        struct source_report *report) {
    char topic[PULSAR_NAME_SIZE], retry[2 * PULSAR_NAME_SIZE];
    uint32_t partitions;
    if (!pulsar_full_name(client->context->config, target->topic, topic))
        return true;
    if (!pulsar_partition_count(client, topic, &partitions)) {
        source_report_note(report, true, "Cannot send: %s.", client->context->error);
        return client->error >= 0;
    }
    if (pulsar_is_retry_topic(target->topic))
        return true;
    source_report_note(report, true, "Every subscription of %s receives the messages again.",
                       topic);
    if (target->consumer.n == 0)
        return true;
    snprintf(retry, sizeof retry, "%s-%.*s-RETRY", topic, (int)target->consumer.n,
             (const char *)target->consumer.p);
    if (!pulsar_partition_count(client, retry, &partitions))
        return client->error >= 0;
    source_report_note(report, false, "A redrive to %s reaches only the subscription that failed.",
                       retry);
    return true;
}

static bool plan(struct source_context *context, const struct source_origin *targets, size_t count,
                 struct source_report *report) {
    struct pulsar_client client;
    bool ok = pulsar_client_init(&client, context);
    for (size_t i = 0; ok && i < count; i++)
        ok = plan_target(&client, &targets[i], report);
    pulsar_client_release(&client);
    return ok;
}

const struct connector pulsar_connector = {
    .name = "pulsar",
    .schemes = {"pulsar", "pulsar+ssl"},
    .options = options,
    .removes_records = true,
    .check = check,
    .probe = probe,
    .reader_open = pulsar_reader_open,
    .receive = pulsar_receive,
    .acknowledge = pulsar_acknowledge,
    .progress = pulsar_progress,
    .reader_close = pulsar_reader_close,
    .writer_open = pulsar_writer_open,
    .send = pulsar_send,
    .writer_close = pulsar_writer_close,
    .plan = plan,
};
