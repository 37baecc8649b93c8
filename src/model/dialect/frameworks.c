#include "model/dialect/frameworks.h"

#include "model/arn.h"
#include "model/dialect/exception.h"
#include "model/dialect/task_limit.h"
#include "model/dialect/text.h"

/* -- Kafka ----------------------------------------------------------------------------------- */

/* Spring Kafka writes the group and the attempts under the same names with and without retry topics. */
void spring_kafka_read(struct dialect_view *view, struct dialect_failure *f) {
    f->texts[DIALECT_CONSUMER] = dialect_text(view, "kafka_dlt-original-consumer-group");
    f->attempts = dialect_number(dialect_value(view, NULL, "kafka_deliveryAttempt"), INT32_MAX);
}

void spring_retry_read(struct dialect_view *view, struct dialect_failure *f) {
    spring_kafka_read(view, f);
    int64_t next = dialect_number(dialect_value(view, NULL, "retry_topic-attempts"), INT32_MAX);
    if (next > 1)
        f->attempts = next - 1;
}

/* Without a message, SmallRye writes the class as the reason. */
void smallrye_parse_error(struct dialect_failure *f) {
    exception_unwrap_java(f);
    if (span_equal(f->texts[DIALECT_ERROR], f->texts[DIALECT_ERROR_CLASS]))
        f->texts[DIALECT_ERROR] = (struct span){0};
}

/* Before version 2.5, Karafka replaces the key with the number of the partition. It records the key since 2.4.4. */
void karafka_prepare(struct dialect_view *view, struct dialect_message *m) {
    if (m->key.n == 0 || !span_equal(m->key, dialect_text(view, "original_partition")))
        return;
    const struct span key = dialect_text(view, "original_key");
    if (key.p == NULL)
        m->refusal = "Karafka replaced the key without recording it; add the header original_key, "
                     "which is empty for no key";
    else
        m->key = key.n > 0 ? key : (struct span){0};
}

/* -- queues ---------------------------------------------------------------------------------- */

/* Spring names the exchange and the key, which identify a queue only for the default exchange. */
void spring_amqp_read(struct dialect_view *view, struct dialect_failure *f) {
    const struct source_origin *origin = view->letter.origin;
    if (f->texts[DIALECT_ROUTING_KEY].p == NULL)
        return;
    f->is_republished = true;
    if (view->letter.reason == REASON_REJECTED) {
        f->texts[DIALECT_TOPIC] = origin->topic;
    } else if (f->texts[DIALECT_EXCHANGE].n == 0) {
        f->texts[DIALECT_TOPIC] = f->texts[DIALECT_ROUTING_KEY];
    } else {
        f->texts[DIALECT_TOPIC] = text_without_suffix(origin->read_from, ".dlq");
        f->is_topic_inferred = true;
    }
}

/* "rabbitmq://host/vhost/queue?options", or "sb://host/entity", where the entity may have slashes. */
static void read_input_address(struct span address, struct dialect_failure *f) {
    struct span path = text_before(text_after(text_after(address, "://"), "/"), "?");
    if (text_starts_with(address, span_str("sb:"))) {
        f->texts[DIALECT_CONSUMER] = text_after(path, "/Subscriptions/");
        path = text_before(path, "/Subscriptions/");
    } else {
        while (text_after(path, "/").p != NULL)
            path = text_after(path, "/");
    }
    f->texts[DIALECT_TOPIC] = path;
}

void masstransit_read(struct dialect_view *view, struct dialect_failure *f) {
    const struct span reason = dialect_text(view, "MT-Reason"),
                      read_from = view->letter.origin->read_from;
    if (reason.n > 0)
        f->texts[DIALECT_TOPIC] =
            text_without_suffix(read_from, span_equal_str(reason, "fault") ? "_error" : "_skipped");
    if (f->texts[DIALECT_TOPIC].n == 0)
        read_input_address(dialect_text(view, "MT-Fault-InputAddress"), f);
    f->is_republished = f->texts[DIALECT_TOPIC].n > 0;
}

void rebus_prepare(struct dialect_view *view, struct dialect_message *m) {
    struct buf body = {.max = SIZE_MAX};
    if (task_limit_remove(TASK_DEADLINE, (struct span){0}, m->value, &body) == TASK_PART_PAYLOAD) {
        m->value = dialect_keep(view, buf_span(&body));
        m->note = "their time to be received is removed, because Rebus deletes an expired message";
    }
    buf_release(&body);
}

/* Unless RabbitMQ dead-lettered it, Rascal forwarded it. An earlier expiry took place in a delay queue. */
void rascal_read(struct dialect_view *view, struct dialect_failure *f) {
    const struct dialect_letter *letter = &view->letter;
    if (span_equal_str(letter->origin->dialect, "x-death") && letter->reason != REASON_EXPIRED)
        return;
    f->texts[DIALECT_TOPIC] = dialect_text(view, "rascal.originalQueue");
    f->is_republished = f->texts[DIALECT_TOPIC].n > 0;
}

void celery_prepare(struct dialect_view *view, struct dialect_message *m) {
    if (dialect_text(view, "expires").n > 0)
        m->note = "their expiry time is removed, because Celery discards an expired task";
}

void dramatiq_prepare(struct dialect_view *view, struct dialect_message *m) {
    struct buf body = {.max = SIZE_MAX};
    if (!view->keeps_retry_count &&
        task_limit_remove(TASK_RETRY_COUNT, (struct span){0}, m->value, &body) == TASK_PART_PAYLOAD)
        m->value = dialect_keep(view, buf_span(&body));
    buf_release(&body);
}

void laravel_prepare(struct dialect_view *view, struct dialect_message *m) {
    if (dialect_text(view, "$.attempts").n > 0)
        (void)dialect_set_json(view, &m->value, "attempts", span_str("0"));
    if (dialect_text(view, "$.retryUntil").n > 0 &&
        dialect_set_json(view, &m->value, "retryUntil", span_str("null")))
        m->note = "their retryUntil is removed, because Laravel does not run a job after it";
}

/* "REGION:ACCOUNT", or an empty text if it is no ARN. */
static struct span arn_scope(struct span arn) {
    const struct span rest = text_after(text_after(text_after(arn, ":"), ":"), ":"),
                      resource = text_after(text_after(rest, ":"), ":");
    return resource.n > 0 ? span_of(rest.p, rest.n - resource.n - 1) : (struct span){0};
}

/* A rule's target can receive the event again if it is a queue. In another account or region, its name would lead to a
 * different queue. A schedule's letter holds an API request instead. */
void eventbridge_read(struct dialect_view *view, struct dialect_failure *f) {
    int64_t retries = dialect_number(dialect_value(view, NULL, "RETRY_ATTEMPTS"), INT32_MAX - 1);
    f->attempts = retries >= 0 ? retries + 1 : -1;
    struct span queue;
    const struct span target = f->texts[DIALECT_CONSUMER];
    f->is_republished = queue_of_arn(target, &queue) &&
                        span_equal(arn_scope(dialect_text(view, "RULE_ARN")), arn_scope(target));
    if (f->is_republished)
        f->texts[DIALECT_TOPIC] = queue;
}

void eventbridge_prepare(struct dialect_view *view, struct dialect_message *m) {
    if (span_equal_str(dialect_text(view, "IS_PAYLOAD_TRUNCATED"), "true"))
        m->refusal = "EventBridge Scheduler truncated the payload (IS_PAYLOAD_TRUNCATED)";
}
