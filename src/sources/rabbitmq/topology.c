#include "sources/rabbitmq/topology.h"

#include "base/json_member.h"
#include "engine/topology.h"
#include "model/rabbitmq/delayed_retry.h"
#include "model/rabbitmq/exchange.h"

#include <stdio.h>
#include <sys/param.h>

enum { STEPS_MAX = 32 }; /* queues in a trace, and exchanges in one step of it */

bool rabbit_topology_load(struct rabbit_topology *t, const struct rabbit_client *c) {
    if (t->config != NULL)
        return t->bindings != NULL;
    t->config = c->context->config;
    if (!rabbit_has_management(t->config)) {
        snprintf(t->error, sizeof t->error, "the option management-url is not set");
        return false;
    }
    t->queues = rabbit_management_list(
        c, "queues", "name,type,auto_delete,arguments,policy,effective_policy_definition");
    if (t->queues != NULL)
        t->exchanges = rabbit_management_list(c, "exchanges", "name,type,arguments,policy");
    if (t->exchanges != NULL)
        t->bindings = rabbit_management_list(
            c, "bindings", "source,destination,destination_type,routing_key,arguments");
    if (t->bindings == NULL)
        memcpy(t->error, c->context->error, sizeof t->error);
    return t->bindings != NULL;
}

void rabbit_topology_release(struct rabbit_topology *t) {
    json_free(t->queues);
    json_free(t->exchanges);
    json_free(t->bindings);
    *t = (struct rabbit_topology){0};
}

/* -- settings -------------------------------------------------------------------------------- */

/* The argument wins. A policy's key is the argument's name without "x-". */
static struct span text_setting(const struct json *queue, const char *argument) {
    const struct span own = member_text(json_get(queue, "arguments"), argument);
    return own.p != NULL
               ? own
               : member_text(json_get(queue, "effective_policy_definition"), argument + 2);
}

/* The lower one wins. */
static int64_t limit_setting(const struct json *queue, const char *argument) {
    const struct json *values[] = {
        json_get(json_get(queue, "arguments"), argument),
        json_get(json_get(queue, "effective_policy_definition"), argument + 2)};
    int64_t limit = -1;
    for (size_t i = 0; i < 2; i++)
        if (json_is(values[i], JSON_INTEGER) && json_integer(values[i]) >= 0 &&
            (limit < 0 || json_integer(values[i]) < limit))
            limit = json_integer(values[i]);
    return limit;
}

/* Unlimited retries have no end to wait for, so the default limit applies to them too. */
static int64_t delayed_retry_ms(const struct json *queue) {
    const struct requeue_delay delay = delayed_retry_read(
        json_get(queue, "arguments"), json_get(queue, "effective_policy_definition"));
    const int64_t limit = limit_setting(queue, "x-delivery-limit");
    const int64_t ms =
        requeue_retries_total_ms(&delay, limit >= 0 ? (uint64_t)limit : QUORUM_DELIVERY_LIMIT);
    return MIN(ms, RABBIT_RETRY_MS_MAX);
}

static bool read_settings(const struct json *q, struct rabbit_settings *ret) {
    if (q == NULL ||
        (member_text(q, "policy").n > 0 && json_get(q, "effective_policy_definition") == NULL))
        return false;
    const struct span overflow = text_setting(q, "x-overflow");
    *ret = (struct rabbit_settings){
        .ttl_ms = limit_setting(q, "x-message-ttl"),
        .max_length = limit_setting(q, "x-max-length"),
        .max_bytes = limit_setting(q, "x-max-length-bytes"),
        .delayed_retry_ms = delayed_retry_ms(q),
        .drops_head = overflow.n == 0 || span_equal_str(overflow, "drop-head"),
        .dead_letters_overflow = span_equal_str(overflow, "reject-publish-dlx") &&
                                 text_setting(q, "x-dead-letter-exchange").p != NULL,
        .dead_letter_exchange = text_setting(q, "x-dead-letter-exchange"),
        .dead_letter_key = text_setting(q, "x-dead-letter-routing-key")};
    return true;
}

bool rabbit_topology_settings(const struct rabbit_topology *t, struct span queue,
                              struct rabbit_settings *ret) {
    return read_settings(rabbit_management_find(t->queues, queue), ret);
}

enum rabbit_answer rabbit_queue_settings(const struct rabbit_client *c, struct span queue,
                                         struct rabbit_settings *ret) {
    struct json *q;
    enum rabbit_answer answer = rabbit_management_definition(c, queue, &q);
    if (answer == RABBIT_ANSWERED && !read_settings(q, ret))
        answer = RABBIT_UNTOLD;
    ret->dead_letter_exchange = ret->dead_letter_key = (struct span){0};
    json_free(q);
    return answer;
}

/* -- routes ---------------------------------------------------------------------------------- */

struct trace {
    const struct rabbit_topology *topology;
    struct rabbit_hop hops[STEPS_MAX];
    size_t hop_count;
    struct span exchanges[STEPS_MAX]; /* of the current step */
    size_t exchange_count;
    struct rabbit_fate fate;
};

static void reach_queue(struct trace *t, struct rabbit_hop hop) {
    t->fate.loops |= span_equal(hop.queue, t->hops[0].queue);
    for (size_t i = 0; i < t->hop_count; i++)
        if (span_equal(t->hops[i].queue, hop.queue))
            return;
    if (t->hop_count == STEPS_MAX || hop.key.n > ENVELOPE_TEXT || hop.exchange.n > ENVELOPE_TEXT)
        t->fate.is_uncertain = true;
    else
        t->hops[t->hop_count++] = hop;
}

static void reach_exchange(struct trace *t, struct span name) {
    for (size_t i = 0; i < t->exchange_count; i++)
        if (span_equal(t->exchanges[i], name))
            return;
    if (t->exchange_count == STEPS_MAX)
        t->fate.is_uncertain = true;
    else
        t->exchanges[t->exchange_count++] = name;
}

static void follow_bindings(struct trace *t, struct span name, struct rabbit_hop hop) {
    const struct json *exchange = rabbit_management_find(t->topology->exchanges, name);
    const struct span type = member_text(exchange, "type");
    const bool is_fanout = span_equal_str(type, "fanout"), is_topic = span_equal_str(type, "topic");
    if (!is_fanout && !is_topic && !span_equal_str(type, "direct")) {
        t->fate.is_uncertain |= exchange != NULL;
        return;
    }
    bool is_routed = false;
    for (size_t i = 0; i < json_count(t->topology->bindings); i++) {
        const struct json *binding = json_at(t->topology->bindings, i);
        if (!span_equal(member_text(binding, "source"), name))
            continue;
        const struct span pattern = member_text(binding, "routing_key");
        if (!is_fanout &&
            !(is_topic ? topic_matches(pattern, hop.key) : span_equal(pattern, hop.key)))
            continue;
        is_routed = true;
        hop.queue = member_text(binding, "destination");
        if (span_equal_str(member_text(binding, "destination_type"), "queue"))
            reach_queue(t, hop);
        else
            reach_exchange(t, hop.queue);
    }
    const struct span alternate =
        member_text(json_get(exchange, "arguments"), "alternate-exchange");
    if (!is_routed && alternate.n > 0)
        reach_exchange(t, alternate);
    else if (!is_routed) /* a policy may name an alternate exchange */
        t->fate.is_uncertain |= member_text(exchange, "policy").n > 0;
}

static void publish(struct trace *t, struct rabbit_hop hop) {
    t->exchange_count = 0;
    if (hop.exchange.n > 0) {
        reach_exchange(t, hop.exchange);
    } else if (hop.exchange.p != NULL &&
               rabbit_management_find(t->topology->queues, hop.key) != NULL) {
        hop.queue = hop.key;
        reach_queue(t, hop);
    }
    for (size_t i = 0; i < t->exchange_count; i++)
        follow_bindings(t, t->exchanges[i], hop);
}

struct rabbit_fate rabbit_topology_trace(const struct rabbit_topology *topology, struct span queue,
                                         struct span key) {
    struct trace t = {.topology = topology, .hops = {{.queue = queue, .key = key}}, .hop_count = 1};
    for (size_t i = 0; i < t.hop_count; i++) {
        struct rabbit_settings s;
        if (i > 0 && source_names_match(topology->config->dead, t.hops[i].queue)) {
            t.fate.is_collected = true;
        } else if (!rabbit_topology_settings(topology, t.hops[i].queue, &s)) {
            t.fate.is_uncertain = true;
        } else {
            if (i > 0 && s.ttl_ms > 0 && s.dead_letter_exchange.p != NULL)
                t.fate.wait_ms += MIN(s.ttl_ms, RABBIT_RETRY_MS_MAX);
            publish(&t, (struct rabbit_hop){.exchange = s.dead_letter_exchange,
                                            .key = s.dead_letter_key.p != NULL ? s.dead_letter_key
                                                                               : t.hops[i].key});
        }
        if (i == 0 && t.hop_count == 2 && !t.fate.is_uncertain)
            t.fate.next = t.hops[1];
    }
    return t.fate;
}

struct span rabbit_topology_find_queue(const struct rabbit_topology *topology, struct span exchange,
                                       struct span key) {
    struct trace t = {.topology = topology};
    publish(&t, (struct rabbit_hop){.exchange = exchange, .key = key});
    const bool is_certain = t.hop_count == 1 && !t.fate.is_uncertain &&
                            !source_names_match(topology->config->dead, t.hops[0].queue);
    return is_certain ? t.hops[0].queue : (struct span){0};
}

bool rabbit_topology_follow_expiry(const struct rabbit_topology *t, struct rabbit_hop *hop) {
    const struct rabbit_hop next = rabbit_topology_trace(t, hop->queue, hop->key).next;
    struct rabbit_settings s;
    if (source_names_match(t->config->dead, next.queue) ||
        !rabbit_topology_settings(t, next.queue, &s) || s.ttl_ms >= 0)
        return false;
    *hop = next;
    return true;
}
