/* The dialects of docs/sources/frameworks.md. On Kafka, the newest header decides; elsewhere, the first row that matches. */
#include "model/dialect/table.h"

#include "model/dialect/exception.h"
#include "model/dialect/frameworks.h"

#define QUEUES (DIALECT_RABBITMQ | DIALECT_SQS | DIALECT_OTHER_BROKER)
#define ALL_BROKERS (DIALECT_KAFKA | QUEUES)

#define POSITION_FIELDS                                                                            \
    [DIALECT_TOPIC] = "topic", [DIALECT_PARTITION] = "partition", [DIALECT_OFFSET] = "offset"
#define SPRING_FIELDS                                                                              \
    [DIALECT_TOPIC] = "original-topic", [DIALECT_PARTITION] = "original-partition",                \
    [DIALECT_OFFSET] = "original-offset", [DIALECT_TIMESTAMP] = "original-timestamp",              \
    [DIALECT_ERROR_CLASS] = "exception-fqcn|key-exception-fqcn",                                   \
    [DIALECT_CAUSE_CLASS] = "exception-cause-fqcn",                                                \
    [DIALECT_ERROR] = "exception-message|key-exception-message",                                   \
    [DIALECT_TRACE] = "exception-stacktrace|key-exception-stacktrace"
#define KARAFKA(p, other_header)                                                                   \
    .name = "karafka", .brokers = DIALECT_KAFKA, .marks = p "consumer_group", .is_generic = true,  \
    .prefix = (p),                                                                                 \
    .fields =                                                                                      \
        {POSITION_FIELDS, [DIALECT_CONSUMER] = "consumer_group", [DIALECT_ATTEMPTS] = "attempts"}, \
    .reset =                                                                                       \
        p "topic|" p "partition|" p "offset|" p "consumer_group|" p "attempts|" p other_header

const struct dialect dialect_plain = {
    .fields = {[DIALECT_ERROR_CLASS] = "x-error-class",
               [DIALECT_ERROR] = "x-error",
               [DIALECT_TRACE] = "x-error-detail"},
    .reset = "x-error-class|x-error|x-error-detail",
};

const struct dialect dialects[] = {
    {
        .name = "spring-kafka",
        .is_stable = true,
        .brokers = DIALECT_KAFKA,
        .is_proof_final = true,
        .prefix = "kafka_dlt-",
        .fields = {SPRING_FIELDS},
        .parse_error = exception_unwrap_java,
        .read = spring_kafka_read,
        .reset = "kafka_dlt-*|kafka_deliveryAttempt",
    },
    {
        .name = "spring-retry-topics",
        .brokers = DIALECT_KAFKA,
        .is_proof_final = true,
        .prefix = "kafka_",
        .fields = {SPRING_FIELDS},
        .parse_error = exception_unwrap_java,
        .read = spring_retry_read,
        .reset = "kafka_original-*|kafka_exception-*|kafka_key-exception-*|retry_topic-*",
    },
    {
        .name = "spring-cloud-stream",
        .brokers = DIALECT_KAFKA,
        .is_generic = true,
        .prefix = "x-",
        .fields = {SPRING_FIELDS},
        .parse_error = exception_unwrap_java,
        .reset = "x-original-*|x-exception-*",
    },
    {
        .name = "connect",
        .is_stable = true,
        .brokers = DIALECT_KAFKA,
        .prefix = "__connect.errors.",
        .fields = {POSITION_FIELDS, [DIALECT_CONSUMER] = "connector.name",
                   [DIALECT_ERROR_CLASS] = "exception.class.name",
                   [DIALECT_ERROR] = "exception.message", [DIALECT_TRACE] = "exception.stacktrace"},
        .parse_error = exception_unwrap_java,
        .reset = "__connect.errors.*",
    },
    {
        .name = "streams",
        .is_stable = true,
        .brokers = DIALECT_KAFKA,
        .prefix = "__streams.errors.",
        .fields = {POSITION_FIELDS, [DIALECT_ERROR_CLASS] = "exception",
                   [DIALECT_ERROR] = "message", [DIALECT_TRACE] = "stacktrace"},
        .parse_error = exception_unwrap_java,
        .reset = "__streams.errors.*",
    },
    {
        .name = "smallrye",
        .brokers = DIALECT_KAFKA,
        .is_prepended = true,
        .prefix = "dead-letter-",
        .fields = {POSITION_FIELDS, [DIALECT_ERROR_CLASS] = "exception-class-name",
                   [DIALECT_ERROR] = "reason"},
        .parse_error = smallrye_parse_error,
        .reset = "dead-letter-*|deserialization-failure-*",
    },
    {
        .name = "smallrye",
        .brokers = DIALECT_KAFKA,
        .is_prepended = true,
        .prefix = "delayed-retry-",
        .fields = {POSITION_FIELDS, [DIALECT_ATTEMPTS] = "count",
                   [DIALECT_ERROR_CLASS] = "exception-class-name", [DIALECT_ERROR] = "reason"},
        .parse_error = smallrye_parse_error,
        .reset = "delayed-retry-*",
    },
    {
        .name = "share-group",
        .is_stable = true,
        .brokers = DIALECT_KAFKA,
        .prefix = "__dlq.errors.",
        .fields = {POSITION_FIELDS, [DIALECT_CONSUMER] = "group",
                   [DIALECT_ATTEMPTS] = "delivery.count", [DIALECT_ERROR] = "message"},
        .reset = "__dlq.errors.*",
    },
    {KARAFKA("original_", "key"), .prepare = karafka_prepare},
    {KARAFKA("source_", "trace_id")}, /* since Karafka 2.5 */
    {
        .name = "nservicebus",
        .brokers = QUEUES,
        .marks = "NServiceBus.FailedQ|NServiceBus.ExceptionInfo.*",
        .signs = "NServiceBus.MessageId",
        .body_text = "\"NServiceBus.",
        .body_headers = "Headers",
        .json_header = "NServiceBus.AmazonSQS.Headers",
        .fields = {[DIALECT_TOPIC] = "NServiceBus.FailedQ",
                   [DIALECT_ERROR_CLASS] = "NServiceBus.ExceptionInfo.ExceptionType",
                   [DIALECT_ERROR] = "NServiceBus.ExceptionInfo.Message",
                   [DIALECT_TRACE] = "NServiceBus.ExceptionInfo.StackTrace"},
        .reset = "NServiceBus.FailedQ|NServiceBus.ExceptionInfo.*|NServiceBus.TimeOfFailure|"
                 "NServiceBus.Retries|NServiceBus.Retries.Timestamp|NServiceBus.FLRetries",
        .content = "Headers.\"NServiceBus.MessageId\"|Body|S3BodyKey",
    },
    {
        .name = "masstransit",
        .brokers = QUEUES,
        .marks = "MT-Reason|MT-Fault-*",
        .signs = "$.messageType",
        .body_text = "\"urn:message:",
        .body_headers = "headers",
        .fields = {[DIALECT_ERROR_CLASS] = "MT-Fault-ExceptionType",
                   [DIALECT_ERROR] = "MT-Fault-Message",
                   [DIALECT_TRACE] = "MT-Fault-StackTrace"},
        .read = masstransit_read,
        .reset = "MT-Reason|MT-Fault-*|MT-Redelivery-Count",
        .retry_count = "MT-Redelivery-Count",
        .content = "message|messageType|conversationId", /* a redelivery changes messageId */
    },
    {
        .name = "rebus",
        .brokers = QUEUES,
        .marks = "rbs2-error-details|rbs2-source-queue",
        .signs = "rbs2-msg-id",
        .body_text = "\"rbs2-",
        .body_headers = "headers",
        .fields = {[DIALECT_TOPIC] = "rbs2-source-queue", [DIALECT_TRACE] = "rbs2-error-details"},
        .parse_error = exception_parse_dotnet,
        .reset = "rbs2-error-details|rbs2-source-queue|rbs2-delivery-count|rbs2-defer-count",
        .retry_count = "rbs2-defer-count",
        .body_state = "headers.rbs2-time-to-be-received",
        .prepare = rebus_prepare,
        .content = "headers.rbs2-msg-id|body",
    },
    {
        .name = "easynetq",
        .brokers = DIALECT_RABBITMQ,
        .marks = "$.Exception",
        .body_text = "\"BasicProperties\"",
        .wrapped_headers = easynetq_headers,
        .needs_no_broker_origin = true,
        .fields = {[DIALECT_TOPIC] = "$.Queue",
                   [DIALECT_EXCHANGE] = "$.Exchange",
                   [DIALECT_ROUTING_KEY] = "$.RoutingKey",
                   [DIALECT_TRACE] = "$.Exception"},
        .parse_error = exception_parse_dotnet,
        .unwrap = "Message",
        .prepare = easynetq_prepare,
    },
    {
        .name = "symfony",
        .is_stable = true,
        .brokers = ALL_BROKERS,
        .marks = "X-Message-Stamp-*",
        .matches_value = symfony_is_envelope,
        .json_header = "X-Symfony-Messenger",
        .read = symfony_read,
        .reset = SYMFONY_RESET(SYMFONY_HEADER),
        .prepare = symfony_prepare,
        .digest = symfony_digest,
    },
    {
        .name = "spring",
        .is_stable = true,
        .brokers = QUEUES,
        .marks = "x-original-routingKey|x-exception-*",
        .is_generic = true,
        .fields = {[DIALECT_EXCHANGE] = "x-original-exchange",
                   [DIALECT_ROUTING_KEY] = "x-original-routingKey",
                   [DIALECT_ERROR_CLASS] = "x-exception-fqcn",
                   [DIALECT_ERROR] = "x-exception-message",
                   [DIALECT_TRACE] = "x-exception-stacktrace"},
        .parse_error = exception_take_first_cause,
        .read = spring_amqp_read,
        .reset = "x-original-exchange|x-original-routingKey|x-exception-*",
    },
    {
        .name = "rascal",
        .is_stable = true,
        .brokers = DIALECT_RABBITMQ,
        .marks = "rascal",
        .fields = {[DIALECT_EXCHANGE] = "rascal.originalExchange",
                   [DIALECT_ROUTING_KEY] = "rascal.originalRoutingKey",
                   [DIALECT_ERROR_CLASS] = "rascal.error.code",
                   [DIALECT_ERROR] = "rascal.error.message"},
        .read = rascal_read,
        .reset = "rascal.recovery|rascal.error|rascal.redeliveries",
    },
    {
        .name = "watermill",
        .brokers = ALL_BROKERS,
        .marks = "topic_poisoned|reason_poisoned",
        .fields = {[DIALECT_TOPIC] = "topic_poisoned",
                   [DIALECT_ERROR] = "reason_poisoned",
                   [DIALECT_HANDLER] = "handler_poisoned"},
        .reset = "topic_poisoned|reason_poisoned|handler_poisoned|subscriber_poisoned|"
                 "_watermill_requeuer_retries|_watermill_delayed_*",
    },
    {
        .name = "lambda-destination",
        .brokers = DIALECT_SQS,
        .marks = "$.requestContext.functionArn",
        .body_text = "\"approximateInvokeCount\"",
        .needs_no_broker_origin = true,
        .fields = {[DIALECT_CONSUMER] = "$.requestContext.functionArn",
                   [DIALECT_ATTEMPTS] = "$.requestContext.approximateInvokeCount",
                   [DIALECT_ERROR_CLASS] = "$.responsePayload.errorType|$.requestContext.condition",
                   [DIALECT_ERROR] = "$.responsePayload.errorMessage",
                   [DIALECT_TRACE] = "$.responsePayload.stackTrace|$.responsePayload.trace"},
        .unwrap = "requestPayload",
        .wraps_json = true,
    },
    {
        .name = "eventbridge",
        .brokers = DIALECT_SQS,
        .marks = "ERROR_CODE",
        .is_generic = true,
        .needs_no_broker_origin = true,
        .fields = {[DIALECT_CONSUMER] = "TARGET_ARN",
                   [DIALECT_ERROR_CLASS] = "ERROR_CODE",
                   [DIALECT_ERROR] = "ERROR_MESSAGE"},
        .read = eventbridge_read,
        .reset = "ERROR_CODE|ERROR_MESSAGE|RULE_ARN|TARGET_ARN|RETRY_ATTEMPTS|"
                 "EXHAUSTED_RETRY_CONDITION",
        .prepare = eventbridge_prepare,
    },
    {
        .name = "sns-lambda",
        .brokers = DIALECT_SQS,
        .marks = "ErrorCode",
        .is_generic = true,
        .needs_no_broker_origin = true,
        .fields = {[DIALECT_ERROR_CLASS] = "ErrorCode", [DIALECT_ERROR] = "ErrorMessage"},
        .reset = "ErrorCode|ErrorMessage|RequestID",
    },
    {
        .name = "celery",
        .is_stable = true,
        .brokers = QUEUES,
        .marks = "",
        .signs = "argsrepr",
        .body_text = "\"argsrepr\"",
        .body_headers = "headers",
        .is_generic = true,
        .fields = {[DIALECT_TASK] = "task"},
        .reset = "expires",
        .counter = "retries",
        .retry_count = "retries",
        .prepare = celery_prepare,
        .content = "headers.id|body",
    },
    {
        .name = "laravel",
        .brokers = QUEUES,
        .marks = "",
        .signs = "$.displayName",
        .body_text = "\"maxTries\"",
        .fields = {[DIALECT_TASK] = "$.displayName"},
        .reset = "laravel.attempts",
        .body_state = "attempts|retryUntil",
        .prepare = laravel_prepare,
        .content = "data|job|uuid",
    },
    {
        .name = "dramatiq",
        .brokers = QUEUES,
        .marks = "",
        .signs = "$.actor_name",
        .body_text = "\"message_timestamp\"",
        .retry_count = "$.options.retries",
        .body_state = "options.traceback|options.requeue_timestamp",
        .prepare = dramatiq_prepare,
        .content = "message_id|actor_name|args|kwargs",
    },
};

const size_t dialect_count = sizeof dialects / sizeof dialects[0];

bool dialect_is_proof_final(struct span name) {
    for (const struct dialect *d = dialects; d < dialects + dialect_count; d++) {
        if (d->is_proof_final && span_equal_str(name, d->name))
            return true;
    }
    return false;
}
