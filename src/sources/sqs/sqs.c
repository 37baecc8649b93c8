#include "sources/sqs/sqs.h"

#include "base/mem.h"
#include "sources/sqs/message.h"
#include "sources/sqs/queues.h"
#include "sources/sqs/reader.h"
#include "sources/sqs/writer.h"

#include <stdlib.h>

static const struct source_option options[] = {
    {"credentials", "JSON with AccessKeyId, SecretAccessKey and optionally SessionToken", true},
    {"region", "region for signatures, if the host name does not contain it", false},
    {"visibility-timeout", "seconds until SQS offers an unstored message again (default 60)",
     false},
    TRANSPORT_OPTIONS,
    {0},
};

static bool check_names(struct source_context *context, struct source_names names) {
    for (size_t i = 0; i < names.count; i++)
        if (!sqs_check_fifo_fits(context, names.items[i]))
            return false;
    return true;
}

static bool check(struct source_context *context) {
    uint64_t seconds;
    if (context->config->group != NULL)
        return source_fail(context, "SQS has no consumer groups");
    if (source_option(context->config, "credentials") == NULL)
        return source_fail(context, "the option credentials must name a secret");
    return sqs_endpoint_check(context) && sqs_visibility_timeout(context, &seconds) &&
           check_names(context, context->config->dead) &&
           check_names(context, context->config->live);
}

static bool probe(struct source_context *context, struct source_report *report) {
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return false;
    struct sqs_queues *list = mem_alloc(sizeof *list);
    bool ok = sqs_queues_discover(client, context, list);
    for (struct sqs_queue *q = list->items; ok && q < list->items + list->count; q++) {
        ok = sqs_queue_count(client, q) && sqs_check_fifo_fits(context, q->name);
        source_report_topic(report, span_str(q->name), q->is_live, q->messages);
        if (!q->is_live && q->has_redrive_policy)
            source_report_note(
                report, true,
                "%s has its own dead-letter queue, so it may be a work queue. All its messages would become dead letters.",
                q->name);
    }
    if (ok && list->unmatched != NULL)
        source_report_note(report, true, "No queue matches %s.", list->unmatched);
    if (ok && context->value_bytes_max < SQS_STORED_BYTES_MAX)
        source_report_note(
            report, true,
            "With this log's segment size, a message of more than about %zu KiB stays in SQS.",
            context->value_bytes_max / 1024);
    free(list);
    sqs_client_free(client);
    return ok;
}

static bool plan(struct source_context *context, const struct source_origin *targets, size_t count,
                 struct source_report *report) {
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return false;
    bool ok = true;
    for (size_t i = 0; ok && i < count; i++) {
        struct span name = targets[i].topic;
        struct sqs_queue q;
        ok = sqs_queue_find(client, name, &q);
        if (ok && q.url[0] == '\0')
            source_report_note(report, true, "The queue %.*s does not exist.", (int)name.n, name.p);
        else if (ok && sqs_name_is_fifo(name))
            source_report_note(report, false,
                               "In %s, a redriven message follows the newer messages of its group.",
                               q.name);
    }
    sqs_client_free(client);
    return ok;
}

const struct connector sqs_connector = {
    .name = "sqs",
    .schemes = {"sqs", "sqs+http"},
    .options = options,
    .removes_records = true,
    .check = check,
    .probe = probe,
    .reader_open = sqs_reader_open,
    .receive = sqs_reader_receive,
    .acknowledge = sqs_reader_acknowledge,
    .progress = sqs_reader_progress,
    .reader_close = sqs_reader_close,
    .writer_open = sqs_writer_open,
    .send = sqs_writer_send,
    .writer_close = sqs_writer_close,
    .plan = plan,
};
