#include "sources/sqs/sqs.h"

#include "sources/sqs/destination.h"
#include "sources/sqs/endpoint.h"
#include "sources/sqs/message.h"
#include "sources/sqs/originals.h"
#include "sources/sqs/probe.h"
#include "sources/sqs/queues.h"
#include "sources/sqs/reader.h"
#include "sources/sqs/writer.h"

#define ACCOUNT_DIGITS 12
#define GROUP_BYTES_MAX 128

static const struct source_option options[] = {
    {"credentials", "JSON with AccessKeyId, SecretAccessKey and optionally SessionToken", true},
    {"region", "region for signatures, if the host name does not contain it", false},
    {"account", "AWS account that owns the queues, if it is not that of the credentials", false},
    {"visibility-timeout", "seconds until SQS offers an unstored message again (default 60)",
     false},
    {"default-message-group", "FIFO group of letters that have none, such as EventBridge's", false},
    TRANSPORT_OPTIONS,
    {0},
};

static bool check_names(struct source_context *context, struct source_names names) {
    for (size_t i = 0; i < names.count; i++) {
        if (source_option(context->config, "account") && strchr(names.items[i], '*'))
            return source_fail(
                context,
                "SQS cannot list the queues of another account; name each queue instead of %s, or use aws-role",
                names.items[i]);
        if (!sqs_check_fifo_fits(context, names.items[i]))
            return false;
    }
    return true;
}

static bool check_account(struct source_context *context) {
    const char *account = source_option(context->config, "account");
    return account == NULL ||
           (strlen(account) == ACCOUNT_DIGITS && strspn(account, "0123456789") == ACCOUNT_DIGITS) ||
           source_fail(context, "the option account must have %d digits", ACCOUNT_DIGITS);
}

static bool check_default_group(struct source_context *context) {
    const struct span group = span_str(sqs_default_group(context->config));
    return (group.n <= GROUP_BYTES_MAX && rest_is_visible_ascii(group)) ||
           source_fail(
               context,
               "the option default-message-group must have at most %d visible ASCII characters",
               GROUP_BYTES_MAX);
}

static const char *default_auth(const struct source_config *config) {
    return source_option(config, "credentials") != NULL ? "aws" : NULL;
}

static bool check(struct source_context *context) {
    uint64_t seconds;
    struct sqs_endpoint endpoint;
    if (context->config->copies)
        return source_fail(
            context,
            "SQS cannot copy messages: it has no peek, and a receive hides a message, counts as a delivery and blocks its FIFO group; use max for a trial");
    if (context->config->since != 0)
        return source_fail(
            context,
            "SQS cannot select messages by time, so since would have to receive and hide the older ones; use max for a trial");
    if (context->config->group != NULL)
        return source_fail(context, "SQS has no consumer groups");
    return sqs_check_credentials(context) && check_account(context) &&
           check_default_group(context) && sqs_endpoint_read(context, &endpoint) &&
           transport_check(context, endpoint.uses_tls) &&
           sqs_visibility_timeout(context, &seconds) &&
           check_names(context, context->config->dead) &&
           check_names(context, context->config->live);
}

const struct connector sqs_connector = {
    .name = "sqs",
    .schemes = {"sqs", "sqs+http"},
    .options = options,
    .scope_options = {"account"},
    .auth_methods = {"aws"},
    .default_auth = default_auth,
    .removes_records = true,
    .shared_new = sqs_originals_new,
    .shared_free = sqs_originals_free,
    .check = check,
    .probe = sqs_probe,
    .reader_open = sqs_reader_open,
    .receive = sqs_reader_receive,
    .acknowledge = sqs_reader_acknowledge,
    .progress = sqs_reader_progress,
    .list_queues = sqs_reader_list_queues,
    .reader_close = sqs_reader_close,
    .writer_open = sqs_writer_open,
    .send = sqs_writer_send,
    .writer_close = sqs_writer_close,
    .read_limits = sqs_writer_read_limits,
    .read_load = sqs_writer_read_load,
    .inspect = sqs_inspect,
    .observe = sqs_observe,
};
