#include "health/unseen_failures.h"

#include <assert.h>

static const struct unseen_failures_texts texts[FEEDBACK_COUNT] = {
    [FEEDBACK_NO_ACK] =
        {"no_ack",
         "Nixie cannot see failures: a consumer takes messages without acknowledging them (no-ack "
         "or receive-and-delete), so a failed message is lost and counts as succeeded",
         "acknowledge each message after its work, and reject it on failure; in NestJS, set noAck: "
         "false, and in Service Bus, use peek-lock"},
    [FEEDBACK_NO_HOOK] =
        {"celery_without_hook",
         "Nixie cannot see failures: a Celery worker runs without Nixie's hook, so a failed task "
         "is acknowledged and counts as succeeded",
         "call nixie.hooks.celery(app) in each worker"},
};

const struct unseen_failures_texts *unseen_failures_texts(enum feedback reason) {
    assert(feedback_hides_failures(reason));
    return &texts[reason];
}

enum feedback unseen_failures_parse_reason(struct span name) {
    for (enum feedback f = 0; f < FEEDBACK_COUNT; f++) {
        if (feedback_hides_failures(f) && span_equal_str(name, texts[f].name))
            return f;
    }
    return FEEDBACK_SETTLEMENTS;
}
