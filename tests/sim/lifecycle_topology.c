/* The random topology of the world of the life cycle. */
#include "sim/lifecycle_world.h"

#include "engine/topology.h"

#include <stdio.h>

#define DEAD_TOPIC "dead" /* to the DLQ and the parking lot */
#define ROUTE_TO(exchange, key)                                                                    \
    "\"x-dead-letter-exchange\":\"" exchange "\",\"x-dead-letter-routing-key\":\"" key "\""
#define AT_LEAST_ONCE                                                                              \
    ",\"x-queue-type\":\"quorum\",\"x-overflow\":\"reject-publish\",\"x-dead-letter-strategy\":\"at-least-once\""
#define RETRY_DELAY_MAX_MS 600000
#define MASK "\"mask\":[\"payload.card\"]"

static const char *const NAMES[QUEUES] = {"a", "b", "c", "dlq", "lot", "errors", "delay", "relay"};

struct span lifecycle_queue_name(int queue) {
    return span_str(queue == NO_QUEUE ? "" : NAMES[queue]);
}

int lifecycle_queue_index(struct span name) {
    for (int queue = 0; queue < QUEUES; queue++)
        if (span_equal(name, lifecycle_queue_name(queue)))
            return queue;
    return NO_QUEUE;
}

bool lifecycle_expect(struct world *w, const char *operation, enum err result) {
    w->report->operations++;
    if (result != OK && !(result == ERR_DISK_FULL && log_stats(w->log).full))
        world_fail(w, "%s: %s", operation, err_text(result));
    return result == OK;
}

static void declare_arguments(struct world *w, struct span name, const struct queue_setup *q) {
    struct queue_declare d = {
        .name = name, .durable = !q->is_transient, .arguments = span_str(q->arguments)};
    struct json_error json_error;
    struct settings_error error;
    struct json *arguments = json_parse(d.arguments, &json_error);
    if (!queue_settings_read(arguments, true, &d.settings, &d.type, &error))
        world_fail(w, "declare: %s", error.text);
    bool is_new;
    lifecycle_expect(w, "declare", engine_queue_declare(w->engine, w->now, &d, &is_new));
    json_free(arguments);
}

void lifecycle_declare(struct world *w, int queue) {
    const struct queue_setup *q = &w->lifecycle->queues[queue];
    const struct span name = lifecycle_queue_name(queue);
    const struct policy_texts texts = {.target = lifecycle_queue_name(q->target),
                                       .extensions = span_str(q->extensions)};
    bool is_new;
    struct policy policy = q->policy;
    enum err err =
        engine_queue_put(w->engine, w->now, name, &policy, &texts, &(struct act){0}, &is_new);
    if (err == ERR_NOT_EMPTY && q->was_deleted) { /* a resend has restored it without its order */
        policy.order = ORDER_NONE;
        err = engine_queue_put(w->engine, w->now, name, &policy, &texts, &(struct act){0}, &is_new);
    }
    if (!lifecycle_expect(w, "put", err))
        return;
    if (q->arguments[0])
        declare_arguments(w, name, q);
    const struct binding_new binding = {
        .source = span_str(queue < WORK_QUEUES ? FAN_OUT_TOPIC : DEAD_TOPIC), .destination = name};
    if (queue > 0 && queue <= PARKING_LOT)
        lifecycle_expect(w, "bind", engine_bind(w->engine, w->now, &binding));
}

static void choose_work_queue(struct world *w, struct queue_setup *q) {
    static const char *const routes[] = {"",
                                         "",
                                         "," ROUTE_TO("", "dlq"),
                                         "," ROUTE_TO(DEAD_TOPIC, ""),
                                         "," ROUTE_TO("", "delay"),
                                         "," ROUTE_TO("", "missing")};
    q->policy.order = dice(w, 2) ? ORDER_NONE : dice(w, 2) ? ORDER_BLOCK : ORDER_PARK;
    q->policy.messages_max = dice(w, 3) ? 0 : 2 + dice(w, 6);
    q->policy.bytes_max = dice(w, 4) ? 0 : 100 + dice(w, 200);
    q->policy.ttl_ms = dice(w, 3) ? 0 : 8000;
    if (dice(w, 2))
        snprintf(q->extensions, sizeof q->extensions, "{" MASK "}");
    if (dice(w, 3) == 0) {
        q->target = dice(w, 3) ? DLQ : NO_QUEUE;
        return;
    }
    const char *route = routes[dice(w, sizeof routes / sizeof *routes)];
    q->is_transient = dice(w, 3) == 0;
    q->ready_max = dice(w, 2) ? ENTRIES_MAX : 1 + dice(w, 4);
    q->drops = !route[0];
    snprintf(q->arguments, sizeof q->arguments, "{\"x-max-length\":%d%s}", (int)q->ready_max,
             route);
}

static void choose_queues(struct world *w, struct queue_setup *queues) {
    for (int i = 0; i < QUEUES; i++) {
        queues[i] = (struct queue_setup){.policy = policy_default(), .target = NO_QUEUE};
        queues[i].policy.max_retries = (uint8_t)(1 + dice(w, 2));
        queues[i].policy.keep_succeeded_max = 0;
    }
    for (int i = 0; i < WORK_QUEUES; i++) {
        choose_work_queue(w, &queues[i]);
        queues[RELAY].drops = queues[DELAY].drops |= queues[i].drops;
    }
    if (dice(w, 2))
        snprintf(queues[DLQ].arguments, sizeof queues->arguments,
                 "{\"x-message-ttl\":5000," ROUTE_TO("", "lot") "%s}",
                 dice(w, 2) ? AT_LEAST_ONCE : "");
    w->lifecycle->delay_fans_out = dice(w, 2) == 0;
    snprintf(queues[ERROR_QUEUE].extensions, sizeof queues->extensions, "{\"error_queue\":true}");
    const char *next = dice(w, 2) ? FAN_OUT_TOPIC : "a";
    snprintf(queues[RELAY].extensions, sizeof queues->extensions, "{%s\"forward_to\":\"%s\"}",
             dice(w, 2) ? MASK "," : "", next);
    const int delay_ms = dice(w, 2) ? 2000 : 1 + (int)dice(w, RETRY_DELAY_MAX_MS);
    w->lifecycle->retry_delay_ms = delay_ms;
    snprintf(queues[DELAY].arguments, sizeof queues->arguments, "{\"x-message-ttl\":%d,%s}",
             delay_ms,
             w->lifecycle->delay_fans_out ? ROUTE_TO(FAN_OUT_TOPIC, "") : ROUTE_TO("", "a"));
}

void lifecycle_create_topology(struct world *w) {
    choose_queues(w, w->lifecycle->queues);
    for (int i = 0; i < 2; i++) {
        const struct exchange_new topic = {.name = span_str(i ? FAN_OUT_TOPIC : DEAD_TOPIC),
                                           .type = EXCHANGE_FANOUT,
                                           .durable = true};
        lifecycle_expect(w, "topic", engine_exchange_declare(w->engine, w->now, &topic));
    }
    for (int i = 0; i < QUEUES; i++) {
        const struct queue_setup *q = &w->lifecycle->queues[i];
        world_note(w, "%s: order %d, max %d, target %d %s %s", NAMES[i], q->policy.order,
                   (int)q->policy.messages_max, q->target, q->extensions, q->arguments);
        lifecycle_declare(w, i);
    }
}
