/* No test receives a message: returning it would count towards its delivery limit. */
#include "sources/rabbitmq/probe.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "sources/rabbitmq/copy.h"
#include "sources/rabbitmq/router.h"

#include <stdlib.h>

/* RabbitMQ checks the permission before it rejects the invalid priority. */
static uint32_t write_read_test(struct rabbit_client *c, uint16_t channel,
                                const struct rabbit_request *r) {
    amqp_table_entry_t priority = {
        method_str("x-priority"),
        {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = method_str("permission-test")}};
    rabbit_count_write(c, channel, r);
    method_write(&c->out, channel, AMQP_BASIC_QOS_METHOD, &(amqp_basic_qos_t){.prefetch_count = 1});
    amqp_basic_consume_t consume = {.queue = method_bytes(r->queue), .arguments = {1, &priority}};
    method_write(&c->out, channel, AMQP_BASIC_CONSUME_METHOD, &consume);
    return AMQP_BASIC_CONSUME_OK_METHOD;
}

/* Permissions apply to names, and no exchange has the name of the copy. */
static uint32_t write_copy_test(struct rabbit_client *c, uint16_t channel,
                                const struct rabbit_request *r) {
    const amqp_bytes_t name = method_bytes(r->queue);
    method_write(&c->out, channel, AMQP_EXCHANGE_UNBIND_METHOD,
                 &(amqp_exchange_unbind_t){.destination = name, .source = name});
    method_write(&c->out, channel, AMQP_EXCHANGE_DELETE_METHOD,
                 &(amqp_exchange_delete_t){.exchange = name, .if_unused = true});
    return AMQP_EXCHANGE_DELETE_OK_METHOD;
}

static void report_queue(const struct rabbit_queue *q, const struct rabbit_request *r,
                         struct source_report *report) {
    if (q->copy[0] != '\0') {
        source_report_topic(report, span_str(q->name), false, -1);
        source_report_note(
            report, false,
            "The queue %s receives copies of new dead letters for %s, except those sent through the default exchange. Earlier ones are not copied. Delete it after the trial, or it goes on filling for three days.",
            q->copy, q->name);
        if (r->code == CODE_ACCESS_REFUSED)
            source_report_note(
                report, true,
                "Copying needs the configure, write and read permissions for the queue %s.",
                q->copy);
        return;
    }
    if (!rabbit_queue_is_missing(r))
        source_report_topic(report, span_str(q->name), q->is_live, r->messages);
    if (rabbit_count_is_refused(r))
        source_report_note(
            report, true,
            "Collecting needs the read permission for the queue %s. " RABBIT_COUNT_PERMISSION
            ": %s",
            q->name, r->error);
    else if (r->code == CODE_ACCESS_REFUSED)
        source_report_note(report, true,
                           "Collecting needs the read permission for the queue %s: %s", q->name,
                           r->error);
    else if (r->messages < 0)
        source_report_note(report, true, "%s", r->error);
    if (r->consumers > 0)
        source_report_note(
            report, !q->is_live,
            "%s already has consumers, which share its messages with this source. If the source exists already, it is one of them.",
            q->name);
}

static bool report_queues(struct rabbit_client *c, const struct rabbit_queues *list,
                          struct source_report *report) {
    struct rabbit_request *requests = mem_alloc((list->count + 1) * sizeof *requests);
    for (size_t i = 0; i < list->count; i++) {
        const struct rabbit_queue *q = &list->items[i];
        requests[i] =
            (struct rabbit_request){.write = q->copy[0] != '\0' ? write_copy_test : write_read_test,
                                    .queue = span_str(rabbit_queue_consumed_name(q))};
    }
    const bool ok = rabbit_requests_run(c, requests, list->count);
    for (size_t i = 0; ok && i < list->count; i++)
        report_queue(&list->items[i], &requests[i], report);
    if (ok && list->unmatched != NULL)
        source_report_note(report, true, "No queue matches %s.", list->unmatched);
    free(requests);
    return ok;
}

static bool report_sending(struct rabbit_client *c, struct source_report *report) {
    bool may_send;
    if (!rabbit_test_default_exchange(c, &may_send))
        return false;
    if (!may_send)
        source_report_note(
            report, c->context->config->allow.count > 0,
            "A redrive or a return needs the write permission for the exchange amq.default.");
    if (c->context->config->allow.count > 0)
        source_report_note(
            report, false,
            "To keep routing keys, a redrive declares the exchange " RABBIT_EXCHANGE_PREFIX
            "QUEUE and binds the queue to it, if the user is permitted to.");
    return true;
}

/* Only the management API shows the kind of a queue. */
static bool check_kinds(struct rabbit_client *c, struct rabbit_topology *t,
                        const struct rabbit_queues *list, struct source_report *report) {
    if (!rabbit_topology_load(t, c))
        source_report_note(report, rabbit_has_management(c->context->config),
                           "Queue settings and dead-letter routes cannot be checked: %s.",
                           t->error);
    for (size_t i = 0; i < list->count; i++) {
        const char *name = rabbit_queue_consumed_name(&list->items[i]);
        const struct json *queue = rabbit_management_find(t->queues, span_str(name));
        const struct json *auto_delete = json_get(queue, "auto_delete");
        if (json_is(auto_delete, JSON_BOOL) && json_bool(auto_delete))
            return source_fail(
                c->context,
                "%s is an auto-delete queue, which RabbitMQ would delete with its messages when Nixie stops consuming",
                name);
        if (span_equal_str(member_text(queue, "type"), "stream"))
            source_report_note(
                report, true,
                "%s is a stream, so Nixie misses all messages that arrive while it is not consuming, including those stored now.",
                name);
        struct rabbit_settings settings;
        if (!list->items[i].is_live && rabbit_topology_settings(t, span_str(name), &settings) &&
            settings.dead_letter_exchange.p != NULL)
            source_report_note(
                report, true,
                "%s has its own dead-letter exchange, so it may be a work or wait queue. All its messages would become dead letters.",
                name);
    }
    return true;
}

bool rabbit_probe(struct source_context *context, struct source_report *report) {
    struct rabbit_client *c = rabbit_connect(context, false);
    struct rabbit_queues *list = mem_alloc(sizeof *list);
    struct rabbit_topology topology = {0};
    const bool ok = c != NULL && rabbit_queues_discover(c, list) &&
                    rabbit_copies_check(c, &topology, list) &&
                    check_kinds(c, &topology, list, report) && report_queues(c, list, report) &&
                    report_sending(c, report);
    rabbit_topology_release(&topology);
    free(list);
    rabbit_close(c);
    return ok;
}
