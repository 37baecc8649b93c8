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
    [FEEDBACK_TASKIQ] =
        {"taskiq",
         "Nixie cannot see failures: Taskiq acknowledges a failed task, which counts as succeeded",
         "make each worker reject its failed tasks, as in docs/workers/hooks.md#taskiq"},
    [FEEDBACK_LARAVEL] =
        {"laravel_sqs",
         "Nixie may not see failures: Laravel deletes a job after its last try, so it counts as "
         "succeeded, and Nixie cannot see a worker's --tries",
         "let Nixie limit the tries instead of Laravel, as in docs/guides/protect.md#laravel"},
};

const struct unseen_failures_texts *unseen_failures_texts(enum feedback reason) {
    assert(feedback_hides_failures(reason));
    return &texts[reason];
}
