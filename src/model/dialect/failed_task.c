#include "model/dialect/failed_task.h"

#include "model/dialect/attempt.h"
#include "model/dialect/workflow.h"

/* The same text is in clients/nixie-queue/nixie/_final_note.py. */
#define FINAL_NOTE "\nThe task has declared this failure final.\n"

static bool is_retry_copy(struct span headers) {
    const struct message_new copy = {.headers = headers, .payload = span_str("")};
    if (!attempt_may_be_retry(&copy))
        return false;
    const struct attempt_marks marks = attempt_marks_read(&copy);
    return marks.retries > 0 || marks.has_retry_stamp;
}

struct failed_task failed_task_read(struct span headers, struct span payload,
                                    struct span reported_trace) {
    const struct dramatiq_options dramatiq = dramatiq_options_read(payload);
    struct failed_task t = {.name.max = SIZE_MAX,
                            .due_at = dramatiq.is_task ? dramatiq.eta : celery_eta(headers),
                            .is_retry_copy = is_retry_copy(headers),
                            .is_dramatiq = dramatiq.is_task,
                            .is_final = span_ends_with(reported_trace, FINAL_NOTE)};
    (void)(task_name_in_headers(headers, &t.name) ||
           task_name_in_payload(headers, payload, &t.name));
    return t;
}
