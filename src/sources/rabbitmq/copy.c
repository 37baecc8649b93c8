#include "sources/rabbitmq/copy.h"

#include "base/json_member.h"
#include "sources/rabbitmq/requests.h"

#include <stdio.h>

/* A copy that nobody reads must not fill the broker, and outlives its source only for a while. */
enum { COPY_LENGTH_MAX = 100000, COPY_EXPIRES_MS = 3 * 86400 * 1000 };

static bool is_binding_of(const struct json *binding, const char *queue) {
    return span_equal_str(member_text(binding, "destination"), queue) &&
           span_equal_str(member_text(binding, "destination_type"), "queue") &&
           member_text(binding, "source").n > 0;
}

/* Other types, such as a consistent hash, may divide the messages among their queues. */
static bool delivers_to_all(struct span type) {
    return span_equal_str(type, "direct") || span_equal_str(type, "fanout") ||
           span_equal_str(type, "topic") || span_equal_str(type, "headers");
}

/* False if the name is too long. */
static bool name_copy(const struct source_config *config, struct rabbit_queue *q) {
    return snprintf(q->copy, sizeof q->copy, RABBIT_COPY_PREFIX "%s.%s", config->name, q->name) <=
           RABBIT_NAME_MAX;
}

static bool check_queue(struct source_context *context, const struct rabbit_topology *t,
                        struct rabbit_queue *q) {
    if (!name_copy(context->config, q))
        return source_fail(context, "the name of the queue %s is too long for a copy", q->name);
    bool is_bound = false;
    for (size_t i = 0; i < json_count(t->bindings); i++) {
        const struct json *binding = json_at(t->bindings, i);
        if (!is_binding_of(binding, q->name))
            continue;
        const struct span exchange = member_text(binding, "source");
        if (exchange.n > RABBIT_NAME_MAX ||
            member_text(binding, "routing_key").n > RABBIT_NAME_MAX ||
            !delivers_to_all(member_text(rabbit_management_find(t->exchanges, exchange), "type")))
            return source_fail(
                context,
                "cannot copy %s: a second queue could take messages of the exchange %.*s away from it",
                q->name, (int)exchange.n, exchange.p);
        is_bound = true;
    }
    return is_bound ||
           source_fail(
               context,
               "cannot copy %s: it is bound to no exchange, and the default exchange cannot feed a second queue",
               q->name);
}

bool rabbit_copies_check(struct rabbit_client *c, struct rabbit_topology *t,
                         struct rabbit_queues *list) {
    if (!c->context->config->copies)
        return true;
    bool ok = rabbit_topology_load(t, c);
    for (size_t i = 0; ok && i < list->count; i++)
        ok = list->items[i].is_live || check_queue(c->context, t, &list->items[i]);
    return ok;
}

static uint32_t write_queue(struct rabbit_client *c, uint16_t channel,
                            const struct rabbit_request *r) {
    amqp_table_entry_t arguments[] = {
        {method_str("x-max-length"), {.kind = AMQP_FIELD_KIND_I32, .value.i32 = COPY_LENGTH_MAX}},
        {method_str("x-expires"), {.kind = AMQP_FIELD_KIND_I32, .value.i32 = COPY_EXPIRES_MS}},
    };
    amqp_queue_declare_t declare = {
        .queue = method_bytes(r->queue), .durable = true, .arguments = {2, arguments}};
    method_write(&c->out, channel, AMQP_QUEUE_DECLARE_METHOD, &declare);
    return AMQP_QUEUE_DECLARE_OK_METHOD;
}

static uint32_t write_binding(struct rabbit_client *c, uint16_t channel,
                              const struct rabbit_request *r) {
    const struct json *binding = r->argument, *arguments = json_get(binding, "arguments");
    amqp_queue_bind_t bind = {.queue = method_bytes(r->queue),
                              .exchange = method_bytes(member_text(binding, "source")),
                              .routing_key = method_bytes(member_text(binding, "routing_key"))};
    if (json_is(arguments, JSON_OBJECT))
        bind.arguments = table_from_json(c->pool, arguments);
    method_write(&c->out, channel, AMQP_QUEUE_BIND_METHOD, &bind);
    return AMQP_QUEUE_BIND_OK_METHOD;
}

static uint32_t write_unbinding(struct rabbit_client *c, uint16_t channel,
                                const struct rabbit_request *r) {
    const struct json *binding = r->argument, *arguments = json_get(binding, "arguments");
    amqp_queue_unbind_t unbind = {.queue = method_bytes(r->queue),
                                  .exchange = method_bytes(member_text(binding, "source")),
                                  .routing_key = method_bytes(member_text(binding, "routing_key"))};
    if (json_is(arguments, JSON_OBJECT))
        unbind.arguments = table_from_json(c->pool, arguments);
    method_write(&c->out, channel, AMQP_QUEUE_UNBIND_METHOD, &unbind);
    return AMQP_QUEUE_UNBIND_OK_METHOD;
}

/* RabbitMQ sorts the arguments of a binding. */
static bool has_same_arguments(const struct json *a, const struct json *b) {
    const struct json *arguments[] = {json_get(a, "arguments"), json_get(b, "arguments")};
    struct buf texts[] = {{.max = SIZE_MAX}, {.max = SIZE_MAX}};
    for (size_t i = 0; i < 2; i++)
        if (json_is(arguments[i], JSON_OBJECT))
            json_dump(arguments[i], &texts[i]);
    const bool is_same = span_equal(buf_span(&texts[0]), buf_span(&texts[1]));
    buf_release(&texts[0]);
    buf_release(&texts[1]);
    return is_same;
}

static bool has_binding_like(const struct rabbit_topology *t, const char *queue,
                             const struct json *model) {
    for (size_t i = 0; i < json_count(t->bindings); i++) {
        const struct json *b = json_at(t->bindings, i);
        if (is_binding_of(b, queue) &&
            span_equal(member_text(b, "source"), member_text(model, "source")) &&
            span_equal(member_text(b, "routing_key"), member_text(model, "routing_key")) &&
            has_same_arguments(b, model))
            return true;
    }
    return false;
}

static void add_requests(const struct rabbit_topology *t, const struct rabbit_queue *q,
                         struct buf *queues, struct buf *bindings) {
    struct rabbit_request request = {.write = write_queue, .queue = span_str(q->copy)};
    buf_add(queues, &request, sizeof request);
    request.write = write_binding;
    for (size_t i = 0; i < json_count(t->bindings); i++) {
        request.argument = json_at(t->bindings, i);
        if (is_binding_of(request.argument, q->name))
            buf_add(bindings, &request, sizeof request);
    }
}

static bool run(struct rabbit_client *c, const struct buf *list) {
    struct rabbit_request *requests = (void *)list->p;
    const size_t count = list->n / sizeof *requests;
    bool ok = rabbit_requests_run(c, requests, count);
    for (size_t i = 0; ok && i < count; i++)
        ok = requests[i].code == 0 ||
             source_fail(c->context, "cannot set up a copy: %s", requests[i].error);
    return ok;
}

/* A binding that only the copy still has would keep messages from an alternate exchange, or from being returned. */
static bool remove_stale_bindings(struct rabbit_client *c, const struct rabbit_topology *t,
                                  struct rabbit_queues *list) {
    struct buf requests = {.max = SIZE_MAX};
    for (struct rabbit_queue *q = list->items; q < list->items + list->count; q++) {
        if (q->is_live || !name_copy(t->config, q))
            continue;
        struct rabbit_request request = {.write = write_unbinding, .queue = span_str(q->copy)};
        for (size_t i = 0; i < json_count(t->bindings); i++) {
            request.argument = json_at(t->bindings, i);
            if (is_binding_of(request.argument, q->copy) &&
                !has_binding_like(t, q->name, request.argument))
                buf_add(&requests, &request, sizeof request);
        }
    }
    const bool ok = run(c, &requests);
    buf_release(&requests);
    return ok;
}

/* A missing queue must not stop the copying of the others. */
static void omit_missing_queues(const struct rabbit_topology *t, struct rabbit_queues *list) {
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].is_live ||
            rabbit_management_find(t->queues, span_str(list->items[i].name)))
            list->items[kept++] = list->items[i];
    list->count = kept;
    const struct source_names dead = t->config->dead;
    for (size_t i = 0; i < dead.count; i++)
        if (strchr(dead.items[i], '*') == NULL && !rabbit_queues_contain(list, dead.items[i]))
            list->unmatched = dead.items[i];
}

bool rabbit_copies_declare(struct rabbit_client *c, struct rabbit_topology *t,
                           struct rabbit_queues *list) {
    if (!c->context->config->copies)
        return true;
    if (!rabbit_topology_load(t, c) || !remove_stale_bindings(c, t, list))
        return false;
    omit_missing_queues(t, list);
    if (!rabbit_copies_check(c, t, list))
        return false;
    struct buf queues = {.max = SIZE_MAX}, bindings = {.max = SIZE_MAX};
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].copy[0] != '\0')
            add_requests(t, &list->items[i], &queues, &bindings);
    const bool ok = run(c, &queues) && run(c, &bindings);
    buf_release(&queues);
    buf_release(&bindings);
    return ok;
}
