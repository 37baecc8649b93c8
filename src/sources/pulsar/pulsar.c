#include "sources/pulsar/pulsar.h"

#include "sources/pulsar/evidence.h"
#include "sources/pulsar/inspect.h"
#include "sources/pulsar/names.h"
#include "sources/pulsar/probe.h"
#include "sources/pulsar/reader.h"
#include "sources/pulsar/topic_limits.h"
#include "sources/pulsar/writer.h"

static const struct source_option options[] = {
    {"token", "authentication token", true},
    TRANSPORT_OPTIONS,
    {"admin-url", "of the admin API, which reports subscriptions and their cursors", false},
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
    if (config->credentials != NULL && source_option(config, "token") != NULL)
        return source_fail(context, "set only one of the options auth and token");
    if (pulsar_chunk_timeout_ms(config) < 0)
        return source_fail(context, "the option chunk-timeout must be from 1 to 86400 seconds");
    if (config->since != 0 && !config->copies)
        return source_fail(context, "a Pulsar subscription cannot pass older messages without "
                                    "releasing them for deletion, so `since` needs `copy`");
    return transport_check(context, url.uses_tls) && pulsar_admin_check(context, url.uses_tls) &&
           check_names(context, config->dead) && check_names(context, config->live) &&
           check_names(context, config->allow);
}

const struct connector pulsar_connector = {
    .name = "pulsar",
    .schemes = {"pulsar", "pulsar+ssl"},
    .is_stable = true,
    .options = options,
    .auth_methods = {"oauth2"},
    .removes_records = true,
    .hides_retries = true,
    .is_log = true,
    .check = check,
    .probe = pulsar_probe,
    .reader_open = pulsar_reader_open,
    .receive = pulsar_receive,
    .acknowledge = pulsar_acknowledge,
    .progress = pulsar_progress,
    .list_queues = pulsar_list_queues,
    .matches = pulsar_topic_matches,
    .reader_close = pulsar_reader_close,
    .writer_open = pulsar_writer_open,
    .send = pulsar_send,
    .writer_close = pulsar_writer_close,
    .read_limits = pulsar_read_limits,
    .read_load = pulsar_read_load,
    .inspect = pulsar_inspect,
    .observe = pulsar_observe,
};
