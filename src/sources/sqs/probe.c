/* SQS has no dry run. A permission is tested with a request that is invalid and names no message, so it has no effect
 * whether it is authorized or not. Only a denial is reported. */
#include "sources/sqs/probe.h"

#include "base/mem.h"
#include "sources/sqs/members.h"
#include "sources/sqs/queues.h"

#include <stdlib.h>
#include <sys/param.h>

struct permission {
    const char *action, *name, *parameters, *purpose;
};

static const struct permission receiving = {
    "ReceiveMessage", "sqs:ReceiveMessage",
    "\"MaxNumberOfMessages\":0,\"VisibilityTimeout\":0,\"WaitTimeSeconds\":-1", "receive from"};
static const struct permission deleting = {"DeleteMessageBatch", "sqs:DeleteMessage",
                                           "\"Entries\":[]", "delete from"};
static const struct permission sending = {"SendMessageBatch", "sqs:SendMessage", "\"Entries\":[]",
                                          "send to"};

static void test_permission(struct sqs_client *client, const struct permission *p,
                            struct sqs_queues *list, struct source_report *report) {
    for (size_t start = 0; start < list->count; start += SQS_CONCURRENT_REQUESTS) {
        struct sqs_queue *queues = &list->items[start];
        const size_t count = MIN(list->count - start, SQS_CONCURRENT_REQUESTS);
        struct rest_request *requests[SQS_CONCURRENT_REQUESTS] = {0};
        for (size_t i = 0; i < count; i++) {
            requests[i] = sqs_request_new(client, p->action, queues[i].url);
            buf_printf(&requests[i]->body, ",%s", p->parameters);
        }
        sqs_requests_run(requests, count);
        for (size_t i = 0; i < count; i++) {
            struct sqs_queue *q = &queues[i];
            const bool is_ok = sqs_queue_check(q, requests[i]);
            if (!is_ok && q->failure == SQS_DENIED)
                source_report_note(report, true, "Nixie may not %s %s, which needs %s (%s).",
                                   p->purpose, q->name, p->name, q->error);
            else if (!is_ok && q->failure == SQS_TRANSIENT)
                source_report_note(report, false, "%s could not be tested for %s (%s).", p->name,
                                   q->name, q->error);
            rest_request_free(requests[i]);
        }
    }
}

static bool report_queue(struct source_context *context, const struct sqs_queue *q,
                         struct source_report *report) {
    if (q->error[0] != '\0' && q->failure == SQS_TRANSIENT)
        return source_fail(context, "%s", q->error);
    source_report_topic(report, span_str(q->name), q->is_live, q->attributes.messages);
    if (q->error[0] != '\0')
        source_report_note(
            report, true,
            "Nixie cannot count the messages of %s, which needs sqs:GetQueueAttributes (%s).",
            q->name, q->error);
    if (!q->is_live && q->attributes.dead_letter_queue[0] != '\0')
        source_report_note(
            report, true,
            "%s has its own dead-letter queue, so it may be a work queue. All its messages would become dead letters.",
            q->name);
    const char *dlq = q->attributes.dead_letter_queue;
    if (q->is_live && dlq[0] != '\0' && !source_names_match(context->config->dead, span_str(dlq)))
        source_report_note(
            report, true,
            "The redrive policy of %s leads to %s, which this source does not collect. A pause or a lost reply counts as a receive, and can move a message there.",
            q->name, dlq);
    return sqs_check_fifo_fits(context, q->name);
}

/* The messages cannot be examined without receiving them, but only a redrive policy makes SQS record their origin. */
static void test_origins(struct sqs_client *client, const struct sqs_queue *queues, size_t count,
                         struct source_report *report) {
    struct rest_request *requests[SQS_CONCURRENT_REQUESTS] = {0};
    for (size_t i = 0; i < count; i++)
        requests[i] = sqs_request_new(client, "ListDeadLetterSourceQueues", queues[i].url);
    sqs_requests_run(requests, count);
    for (size_t i = 0; i < count; i++) {
        if (!queues[i].is_live && sqs_request_check(requests[i]) &&
            json_count(member_array(requests[i]->reply, "queueUrls")) == 0)
            source_report_note(
                report, true,
                "No redrive policy leads to %s. If Lambda or SNS fills it, Nixie would take letters that it can redrive only to a queue that you name.",
                queues[i].name);
        rest_request_free(requests[i]);
    }
}

/* Reports each name that discovery has not found, with the answer of SQS. */
static void report_not_found(struct sqs_client *client, struct source_names names,
                             const struct sqs_queues *found, struct source_report *report) {
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        if (strchr(name, '*') != NULL || sqs_queues_index(found, name) < found->count)
            continue;
        struct sqs_queue q;
        sqs_queue_init(&q, span_str(name));
        sqs_queues_find(client, &q, 1);
        if (q.error[0] != '\0' && q.failure == SQS_NO_QUEUE)
            source_report_note(report, true, "No queue matches %s.%s It " SQS_NOT_FOUND " (%s).",
                               name, sqs_name_hint(span_str(name)), q.error);
    }
}

static bool probe_reading(struct sqs_client *client, struct source_context *context,
                          struct sqs_queues *list, struct source_report *report) {
    if (!sqs_queues_discover(client, context, list))
        return false;
    for (size_t i = 0; i < list->count; i++) {
        if (i % SQS_CONCURRENT_REQUESTS == 0) {
            const size_t count = MIN(list->count - i, SQS_CONCURRENT_REQUESTS);
            sqs_queues_describe(client, &list->items[i], count);
            test_origins(client, &list->items[i], count, report);
        }
        if (!report_queue(context, &list->items[i], report))
            return false;
    }
    report_not_found(client, context->config->dead, list, report);
    report_not_found(client, context->config->live, list, report);
    if (list->unmatched != NULL && strchr(list->unmatched, '*') != NULL)
        source_report_note(report, true, "No queue matches %s.%s", list->unmatched,
                           sqs_name_hint(span_str(list->unmatched)));
    if (list->denied[0] != '\0')
        source_report_note(report, true, "Nixie may not look up %s", list->denied);
    if (context->value_bytes_max < SQS_STORED_BYTES_MAX)
        source_report_note(
            report, true,
            "With this log's segment size, a message of more than about %zu KiB stays in SQS.",
            context->value_bytes_max / 1024);
    test_permission(client, &receiving, list, report);
    test_permission(client, &deleting, list, report);
    return true;
}

static void probe_sending(struct sqs_client *client, struct source_context *context,
                          struct sqs_queues *list, struct source_report *report) {
    if (!sqs_queues_discover_allowed(client, context, list))
        source_report_note(report, false,
                           "sqs:SendMessage was tested for only %zu of the allowed queues (%s).",
                           list->count, context->error);
    else
        report_not_found(client, context->config->allow, list, report);
    if (list->denied[0] != '\0') /* sending does not need ListQueues */
        source_report_note(report, strstr(list->denied, "ListQueues") == NULL,
                           "sqs:SendMessage could not be tested for %s", list->denied);
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++)
        if (!source_names_match(context->config->dead, span_str(list->items[i].name)))
            list->items[kept++] = list->items[i];
    list->count = kept;
    test_permission(client, &sending, list, report);
}

bool sqs_probe(struct source_context *context, struct source_report *report) {
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return false;
    struct sqs_queues *list = mem_alloc(sizeof *list);
    bool ok = probe_reading(client, context, list, report);
    if (ok)
        probe_sending(client, context, list, report);
    free(list);
    sqs_client_free(client);
    return ok;
}
