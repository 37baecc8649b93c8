#include "sources/rabbitmq/router.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/dialects.h"
#include "sources/rabbitmq/management.h"

#include <stdio.h>
#include <stdlib.h>

enum { ANSWER_MS = 30000 };
enum { NAMES_MS = 1000 }; /* short, because a new queue would receive copies until it is noticed */

/* -- recent answers -------------------------------------------------------------------------- */

static bool recall(const struct rabbit_answers *a, struct span name, bool *ret_value) {
    const uint64_t hash = hash64(name, 1);
    const size_t slot = hash % (sizeof a->slots / sizeof a->slots[0]);
    if (a->slots[slot].hash == hash)
        *ret_value = a->slots[slot].value;
    return a->slots[slot].hash == hash;
}

static void remember(struct rabbit_answers *a, struct span name, bool value) {
    const uint64_t hash = hash64(name, 1);
    const size_t slot = hash % (sizeof a->slots / sizeof a->slots[0]);
    a->slots[slot].hash = hash;
    a->slots[slot].value = value;
}

void rabbit_router_reset(struct rabbit_router *r) {
    json_free(r->queues);
    *r = (struct rabbit_router){.client = r->client, .expires_at = clock_awake_ms() + ANSWER_MS};
}

/* -- the queue's own exchange ---------------------------------------------------------------- */

struct span rabbit_exchange_name(struct span queue, char out[static RABBIT_NAME_MAX + 1]) {
    const int n =
        snprintf(out, RABBIT_NAME_MAX + 1, RABBIT_EXCHANGE_PREFIX "%.*s", (int)queue.n, queue.p);
    return span_of(out, n <= RABBIT_NAME_MAX ? (size_t)n : 0);
}

/* RabbitMQ checks the permissions to remove a binding even if it does not exist. These need the same as publishing to the
 * exchange and binding the queue to it. */
static void write_binding_tests(struct rabbit_client *c, uint16_t channel, struct span queue,
                                amqp_bytes_t exchange) {
    const amqp_bytes_t key = method_str("permission-test");
    method_write(
        &c->out, channel, AMQP_EXCHANGE_UNBIND_METHOD,
        &(amqp_exchange_unbind_t){.destination = exchange, .source = exchange, .routing_key = key});
    method_write(&c->out, channel, AMQP_QUEUE_UNBIND_METHOD,
                 &(amqp_queue_unbind_t){
                     .queue = method_bytes(queue), .exchange = exchange, .routing_key = key});
}

static uint32_t write_exchange_test(struct rabbit_client *c, uint16_t channel,
                                    const struct rabbit_request *r) {
    char name[RABBIT_NAME_MAX + 1];
    const amqp_bytes_t exchange = method_bytes(rabbit_exchange_name(r->queue, name));
    rabbit_count_write(c, channel, r);
    write_binding_tests(c, channel, r->queue, exchange);
    /* Permissions apply to names, and no queue has this one. */
    method_write(&c->out, channel, AMQP_QUEUE_DELETE_METHOD,
                 &(amqp_queue_delete_t){.queue = exchange, .if_unused = true, .if_empty = true});
    return AMQP_QUEUE_DELETE_OK_METHOD;
}

struct rabbit_request rabbit_exchange_test_request(struct span queue) {
    return (struct rabbit_request){.write = write_exchange_test, .queue = queue};
}

/* The earlier methods ensure that no exchange is left without its binding. RabbitMQ deletes it with the queue. */
static uint32_t write_exchange(struct rabbit_client *c, uint16_t channel,
                               const struct rabbit_request *r) {
    char name[RABBIT_NAME_MAX + 1];
    const amqp_bytes_t exchange = method_bytes(rabbit_exchange_name(r->queue, name));
    rabbit_count_write(c, channel, r);
    write_binding_tests(c, channel, r->queue, exchange);
    method_write(&c->out, channel, AMQP_EXCHANGE_DECLARE_METHOD,
                 &(amqp_exchange_declare_t){.exchange = exchange,
                                            .type = method_str("fanout"),
                                            .durable = true,
                                            .auto_delete = true});
    amqp_queue_bind_t bind = {.queue = method_bytes(r->queue), .exchange = exchange};
    method_write(&c->out, channel, AMQP_QUEUE_BIND_METHOD, &bind);
    return AMQP_QUEUE_BIND_OK_METHOD;
}

/* -- the default exchange -------------------------------------------------------------------- */

/* Publishing would block during a resource alarm. The permission to write to the destination is checked first. */
static uint32_t write_default_test(struct rabbit_client *c, uint16_t channel,
                                   const struct rabbit_request *r) {
    amqp_exchange_unbind_t unbind = {.destination = method_bytes(r->queue),
                                     .source =
                                         method_str(RABBIT_EXCHANGE_PREFIX "permission-test")};
    method_write(&c->out, channel, AMQP_EXCHANGE_UNBIND_METHOD, &unbind);
    return AMQP_EXCHANGE_UNBIND_OK_METHOD;
}

bool rabbit_test_default_exchange(struct rabbit_client *c, bool *ret_is_permitted) {
    struct rabbit_request request = {.write = write_default_test, .queue = span_str("amq.default")};
    if (!rabbit_requests_run(c, &request, 1))
        return false;
    *ret_is_permitted =
        request.code != CODE_ACCESS_REFUSED || strstr(request.error, "'amq.default'") == NULL;
    return true;
}

/* Celery would send a retry to a new queue with the key as its name. */
static bool takes_key_for_queue(const struct rabbit_router *r, const struct source_record *record) {
    return span_equal_str(span_str(source_dialect_framework(r->client->context->config, record)),
                          "celery");
}

/* False if the broker must be asked. */
static bool look_up_key(struct rabbit_router *r, struct span key, bool *ret_names_queue) {
    if (r->queues == NULL)
        return recall(&r->names_queue, key, ret_names_queue);
    *ret_names_queue = rabbit_management_find(r->queues, key) != NULL;
    return true;
}

static void refresh_names(struct rabbit_router *r) {
    if (clock_awake_ms() < r->names_expire_at)
        return;
    r->names_expire_at = clock_awake_ms() + NAMES_MS;
    r->names_queue = (struct rabbit_answers){0};
    json_free(r->queues);
    r->queues = rabbit_has_management(r->client->context->config)
                    ? rabbit_management_list(r->client, "queues", "name")
                    : NULL;
}

/* A queue that has the key as its name would receive a copy. */
bool rabbit_router_choose_default(struct rabbit_router *r, struct span queue,
                                  struct rabbit_route *routes, size_t count) {
    refresh_names(r);
    struct rabbit_request *requests = mem_alloc(count * sizeof *requests);
    struct rabbit_request **request_of = mem_alloc(count * sizeof(struct rabbit_request *)),
                          *end = requests;
    for (size_t i = 0; i < count; i++) {
        const struct span key = routes[i].key;
        bool must_change = false;
        if (span_equal(key, queue)) {
            routes[i].path = RABBIT_BY_NAME;
        } else if (key.n > 0 && takes_key_for_queue(r, routes[i].record)) {
            routes[i].path = RABBIT_NEW_KEY;
        } else if (look_up_key(r, key, &must_change)) {
            routes[i].path = must_change ? RABBIT_NEW_KEY : RABBIT_BY_BCC;
        } else {
            for (request_of[i] = requests;
                 request_of[i] < end && !span_equal(request_of[i]->queue, key);)
                request_of[i]++;
            if (request_of[i] == end)
                *end++ = rabbit_count_request(key);
        }
    }
    const bool ok = rabbit_requests_run(r->client, requests, (size_t)(end - requests));
    for (size_t i = 0; ok && i < count; i++) {
        if (request_of[i] == NULL)
            continue;
        const bool names_queue = !rabbit_queue_is_missing(request_of[i]);
        remember(&r->names_queue, routes[i].key, names_queue);
        routes[i].path = names_queue ? RABBIT_NEW_KEY : RABBIT_BY_BCC;
    }
    free(request_of);
    free(requests);
    return ok;
}

bool rabbit_router_choose(struct rabbit_router *r, struct span queue, struct rabbit_route *routes,
                          size_t count) {
    if (clock_awake_ms() >= r->expires_at)
        rabbit_router_reset(r);
    bool has_other_key = false, has_exchange = false;
    for (size_t i = 0; i < count; i++)
        has_other_key |= !span_equal(routes[i].key, queue);
    char name[RABBIT_NAME_MAX + 1];
    enum rabbit_path path = RABBIT_BY_EXCHANGE;
    if (has_other_key && rabbit_exchange_name(queue, name).n > 0 &&
        !recall(&r->has_exchange, queue, &has_exchange)) {
        struct rabbit_request request = {.write = write_exchange, .queue = queue};
        if (!rabbit_requests_run(r->client, &request, 1))
            return false;
        has_exchange = request.code == 0;
        if (rabbit_queue_is_missing(&request))
            path = RABBIT_NO_QUEUE;
        else
            remember(&r->has_exchange, queue, has_exchange);
    }
    if (has_other_key && !has_exchange && path != RABBIT_NO_QUEUE)
        return rabbit_router_choose_default(r, queue, routes, count);
    for (size_t i = 0; i < count; i++)
        routes[i].path = span_equal(routes[i].key, queue) ? RABBIT_BY_NAME : path;
    return true;
}
