#include "sources/rabbitmq/rabbitmq.h"

#include "base/mem.h"
#include "sources/rabbitmq/queues.h"
#include "sources/rabbitmq/reader.h"
#include "sources/rabbitmq/writer.h"
#include "sources/transport.h"

#include <stdlib.h>

static const struct source_option options[] = {
    {"password", "password of the user in the URL", true},
    {"management-url", "URL of the management API, to find the queues that match a pattern", false},
    TRANSPORT_OPTIONS,
    {0},
};

static bool check(struct source_context *context) {
    struct rabbit_url url;
    if (context->config->group != NULL)
        return source_fail(context, "RabbitMQ has no consumer groups");
    return rabbit_url_parse(context, &url) && transport_check(context, url.uses_tls) &&
           rabbit_queues_check(context);
}

/* Only counts: reading a message and returning it would count towards its delivery limit. */
static bool report_queue(struct rabbit_client *c, const struct rabbit_queue *q,
                         struct source_report *report) {
    struct rabbit_queue_state state;
    if (!rabbit_inspect_queue(c, span_str(q->name), &state))
        return false;
    if (!state.is_missing)
        source_report_topic(report, span_str(q->name), q->is_live, state.messages);
    if (state.messages < 0)
        source_report_note(report, true, "%s", c->context->error);
    if (state.consumers > 0)
        source_report_note(report, !q->is_live,
                           "%s already has consumers, which share its messages with this source.",
                           q->name);
    return true;
}

static bool probe(struct source_context *context, struct source_report *report) {
    struct rabbit_client *c = rabbit_connect(context, false);
    struct rabbit_queues *list = mem_alloc(sizeof *list);
    bool ok = c != NULL && rabbit_queues_discover(c, list);
    for (size_t i = 0; ok && i < list->count; i++)
        ok = report_queue(c, &list->items[i], report);
    if (ok && list->unmatched != NULL)
        source_report_note(report, true, "No queue matches %s.", list->unmatched);
    free(list);
    rabbit_close(c);
    return ok;
}

static bool plan(struct source_context *context, const struct source_origin *targets, size_t count,
                 struct source_report *report) {
    struct rabbit_client *c = rabbit_connect(context, false);
    bool ok = c != NULL;
    for (size_t i = 0; ok && i < count; i++) {
        const struct span name = targets[i].topic;
        struct rabbit_queue_state state = {.is_missing = true};
        ok = name.n == 0 || name.n > RABBIT_NAME_MAX || rabbit_inspect_queue(c, name, &state);
        if (ok && state.is_missing)
            source_report_note(report, true, "The queue %.*s does not exist.", (int)name.n, name.p);
        else if (ok && state.messages >= 0 && state.consumers == 0)
            source_report_note(
                report, true,
                "The queue %.*s has no consumer, so a sample cannot show whether the fix works.",
                (int)name.n, name.p);
    }
    rabbit_close(c);
    return ok;
}

const struct connector rabbitmq_connector = {
    .name = "rabbitmq",
    .schemes = {"amqp", "amqps"},
    .options = options,
    .removes_records = true,
    .check = check,
    .probe = probe,
    .reader_open = rabbit_reader_open,
    .receive = rabbit_reader_receive,
    .acknowledge = rabbit_reader_acknowledge,
    .progress = rabbit_reader_progress,
    .reader_close = rabbit_reader_close,
    .writer_open = rabbit_writer_open,
    .send = rabbit_writer_send,
    .writer_close = rabbit_writer_close,
    .plan = plan,
};
