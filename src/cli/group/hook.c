#include "cli/group/hook.h"

#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "model/content/placeholder.h"
#include "model/dialect/workflow.h"

bool hook_is_missing(const struct json *message) {
    static const char *const without_worker[] = {"expired", "max_length", "unroutable", "manual",
                                                 NULL};
    return message != NULL && !span_is_one_of(reply_text(message, "reason"), without_worker) &&
           error_is_placeholder(reply_text(message, "error_class"),
                                reply_text(message, "last_error"), reply_text(message, "detail"));
}

static bool is_celery_task(const struct json *message) {
    struct buf headers = {.max = TEXT_BYTES_MAX};
    if (json_get(message, "headers") != NULL)
        json_dump(json_get(message, "headers"), &headers);
    const bool is_task = celery_is_task(buf_span(&headers), reply_text(message, "payload"));
    buf_release(&headers);
    return is_task;
}

/* By the message's framework, or else by its broker. */
static const char *advice_for(const struct json *message, const struct json *source) {
    static const struct {
        const char *kind, *advice;
    } brokers[] = {
        {"rabbitmq", "add the hook for its RabbitMQ client, such as nixie.hooks.pika or reportAmqp "
                     "(docs/workers/hooks.md)"},
        {"sqs", "add the hook for its SQS client, such as nixie.hooks.sqs or sqsHandler "
                "(docs/workers/hooks.md)"},
        {"pubsub", "add a hook, such as nixie.hooks.pubsub (docs/workers/hooks.md)"},
        {"servicebus", "add a hook, such as nixie.hooks.servicebus (docs/workers/hooks.md)"},
    };
    const struct span dialect = reply_text(json_get(message, "source"), "dialect");
    if (span_equal_str(dialect, "celery") || is_celery_task(message))
        return "call the hook nixie.hooks.celery(app) in each worker (docs/workers/celery.md)";
    if (span_equal_str(dialect, "dramatiq"))
        return "call the hook nixie.hooks.dramatiq(broker) in each worker (docs/workers/hooks.md)";
    for (size_t i = 0; i < sizeof brokers / sizeof *brokers; i++)
        if (span_equal_str(reply_text(source, "kind"), brokers[i].kind))
            return brokers[i].advice;
    if (json_get(message, "source") != NULL)
        return "add a hook (docs/workers/hooks.md), or set the headers x-error-class, x-error and "
               "x-error-detail";
    return "add a hook to an AMQP, SQS, Pub/Sub or Service Bus consumer (docs/workers/hooks.md), or "
           "send error and detail over HTTP";
}

void hook_print_advice(const struct json *message, const struct json *source) {
    struct buf text = {.max = TEXT_BYTES_MAX};
    buf_printf(&text, "To get them, %s.", advice_for(message, source));
    out_line(span_str(""));
    out_line(span_str("The worker reported no error message or stack trace, so this cause may mix "
                      "several bugs."));
    out_line(buf_span(&text));
    buf_release(&text);
}
