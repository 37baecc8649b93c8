#include "sources/servicebus/servicebus.h"

#include "sources/servicebus/admin.h"
#include "sources/servicebus/client.h"
#include "sources/servicebus/entities.h"
#include "sources/servicebus/evidence.h"
#include "sources/servicebus/inspect.h"
#include "sources/servicebus/limits.h"
#include "sources/servicebus/probe.h"
#include "sources/servicebus/reader.h"
#include "sources/servicebus/writer.h"

static const struct source_option options[] = {
    {"connection-string", "connection string with a shared access key or signature", true},
    {"key-name", "name of a shared access policy, instead of a connection string", false},
    {"key", "key of that policy", true},
    {"token", "Entra ID access token or shared access signature, instead of a key", true},
    {"token-lifetime", "seconds for which tokens signed with a key are valid; default 3600", false},
    {"message-id", "new (default) or keep: the id of a redriven message", false},
    {"error-queues", "pattern of the entities in dead that are read directly", false},
    {"collect-rate", "dead letters to read per second; default 500", false},
    {"admin-url", "of the administration API, or off; default https://HOST", false},
    {"tls", "on (default), or off for an emulator or a local Nixie", false},
    TRANSPORT_OPTIONS,
    {0},
};

static bool check_choice(struct source_context *context, const char *option, const char *a,
                         const char *b) {
    const char *value = source_option(context->config, option);
    return value == NULL || strcmp(value, a) == 0 || strcmp(value, b) == 0 ||
           source_fail(context, "the option %s must be %s or %s", option, a, b);
}

static bool check(struct source_context *context) {
    if (context->config->group != NULL)
        return source_fail(context, "Service Bus has no consumer groups; name a subscription as "
                                    "TOPIC/Subscriptions/NAME in dead or live");
    if (context->config->since != 0 && !context->config->copies)
        return source_fail(context, "Service Bus delivers dead letters in order and cannot skip "
                                    "older ones, so `since` needs `copy`");
    if (bus_collect_rate(context->config) == 0)
        return source_fail(context, "the option collect-rate must be from 1 to 1000000");
    return check_choice(context, "tls", "on", "off") &&
           check_choice(context, "message-id", "new", "keep") && bus_client_check(context) &&
           bus_admin_check(context) && bus_credentials_check(context) &&
           bus_entities_check(context);
}

const struct connector servicebus_connector = {
    .name = "servicebus",
    .schemes = {"servicebus"},
    .options = options,
    .scope_options = {"error-queues"},
    .auth_methods = {"azure"},
    .derives_endpoint = true,
    .removes_records = true,
    .check = check,
    .probe = bus_probe,
    .reader_open = bus_reader_open,
    .receive = bus_reader_receive,
    .acknowledge = bus_reader_acknowledge,
    .progress = bus_reader_progress,
    .list_queues = bus_reader_list_queues,
    .reader_close = bus_reader_close,
    .writer_open = bus_writer_open,
    .send = bus_writer_send,
    .writer_close = bus_writer_close,
    .read_limits = bus_limits_read,
    .read_load = bus_load_read,
    .inspect = bus_inspect,
    .observe = bus_observe,
};
