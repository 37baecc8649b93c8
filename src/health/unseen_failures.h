/* The notice that a queue's consumers hide their failures, so that failed messages count as succeeded
 * (src/health/README.md#unseen-failures). It is no part of the verdict. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* What a consumer shows of its failures. */
enum feedback {
    FEEDBACK_SETTLEMENTS, /* it settles each message, and nothing else is known */
    FEEDBACK_HOOK,        /* it also has the hook for Celery or Taskiq */
    FEEDBACK_NO_ACK,      /* its messages succeed when they are delivered */
    FEEDBACK_NO_HOOK,     /* it has received a Celery task, and has no hook */
    FEEDBACK_TASKIQ,      /* the same for Taskiq */
    FEEDBACK_LARAVEL,     /* it has received a job over SQS that Laravel may give up */
    FEEDBACK_COUNT
};

static inline bool feedback_hides_failures(enum feedback f) {
    return f != FEEDBACK_SETTLEMENTS && f != FEEDBACK_HOOK;
}

struct unseen_failures {
    /* FEEDBACK_SETTLEMENTS unless a consumer hides its failures. */
    enum feedback reason;
    int64_t changed_at; /* of `reason`, or 0 */
    bool is_announced;  /* the chat was told */
    bool is_dismissed;
};

static inline bool unseen_failures_has_notice(struct unseen_failures u) {
    return feedback_hides_failures(u.reason) && !u.is_dismissed;
}

/* For a reason that hides failures. The name is stored, and is part of the API. */
struct unseen_failures_texts {
    const char *name, *summary, *fix;
};
const struct unseen_failures_texts *unseen_failures_texts(enum feedback reason);
