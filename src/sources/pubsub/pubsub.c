#include "sources/pubsub/pubsub.h"

#include "sources/pubsub/client.h"
#include "sources/pubsub/probe.h"
#include "sources/pubsub/reader.h"
#include "sources/pubsub/writer.h"

static const struct source_option options[] = {
    {"credentials", "key file of a service account, in JSON", true},
    {"token", "access token, instead of a key file", true},
    {"endpoint", "URL of a regional endpoint, an emulator or another Nixie", false},
    {"monitoring-endpoint", "URL of Cloud Monitoring, which shows whether a sample was taken",
     false},
    TRANSPORT_OPTIONS,
    {0},
};

static const char *default_auth(const struct source_config *config) {
    return source_option(config, "credentials") != NULL ? "google" : NULL;
}

static bool check(struct source_context *context) {
    if (context->config->group != NULL)
        return source_fail(context,
                           "Pub/Sub has no consumer groups; name subscriptions in dead or live");
    if (context->config->since != 0 && !context->config->copies)
        return source_fail(
            context,
            "Pub/Sub cannot skip older messages without removing them, so since requires copy");
    return pubsub_client_check(context);
}

const struct connector pubsub_connector = {
    .name = "pubsub",
    .schemes = {"pubsub"},
    .options = options,
    .scope_options = {"endpoint"},
    .auth_methods = {"google"},
    .default_auth = default_auth,
    .derives_endpoint = true,
    .removes_records = true,
    .check = check,
    .probe = pubsub_probe,
    .reader_open = pubsub_reader_open,
    .receive = pubsub_reader_receive,
    .acknowledge = pubsub_reader_acknowledge,
    .progress = pubsub_reader_progress,
    .list_queues = pubsub_reader_list_queues,
    .reader_close = pubsub_reader_close,
    .writer_open = pubsub_writer_open,
    .send = pubsub_writer_send,
    .writer_close = pubsub_writer_close,
    .inspect = pubsub_writer_inspect,
    .observe = pubsub_writer_observe,
};
