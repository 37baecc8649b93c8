#include "sources/rabbitmq/rabbitmq.h"

#include "sources/rabbitmq/management.h"
#include "sources/rabbitmq/probe.h"
#include "sources/rabbitmq/queues.h"
#include "sources/rabbitmq/reader.h"
#include "sources/rabbitmq/writer.h"
#include "sources/transport.h"

static const struct source_option options[] = {
    {"password", "password of the user in the URL", true},
    {"management-url", "URL of the management API, to list queues and to check their settings",
     false},
    TRANSPORT_OPTIONS,
    {0},
};

static bool check(struct source_context *context) {
    struct rabbit_url url;
    if (context->config->group != NULL)
        return source_fail(context, "RabbitMQ has no consumer groups");
    if (context->config->credentials != NULL && source_option(context->config, "password") != NULL)
        return source_fail(context, "set only one of the options auth and password");
    if (context->config->since != 0)
        return source_fail(
            context,
            "RabbitMQ cannot skip older messages without removing them, so since is not supported");
    if (context->config->copies && !rabbit_has_management(context->config))
        return source_fail(
            context,
            "RabbitMQ cannot show a message without delivering it, so copy needs the option management-url, to bind a second queue like the dead-letter queue");
    return rabbit_url_parse(context, &url) && transport_check(context, url.uses_tls) &&
           rabbit_management_check(context) && rabbit_queues_check(context);
}

const struct connector rabbitmq_connector = {
    .name = "rabbitmq",
    .schemes = {"amqp", "amqps"},
    .is_stable = true,
    .options = options,
    .auth_methods = {"oauth2"},
    .removes_records = true,
    .hides_retries = true,
    .check = check,
    .probe = rabbit_probe,
    .reader_open = rabbit_reader_open,
    .receive = rabbit_reader_receive,
    .acknowledge = rabbit_reader_acknowledge,
    .progress = rabbit_reader_progress,
    .list_queues = rabbit_reader_list_queues,
    .reader_close = rabbit_reader_close,
    .writer_open = rabbit_writer_open,
    .send = rabbit_writer_send,
    .writer_close = rabbit_writer_close,
    .read_limits = rabbit_writer_read_limits,
    .read_load = rabbit_writer_read_load,
    .inspect = rabbit_writer_inspect,
    .observe = rabbit_writer_observe,
};
