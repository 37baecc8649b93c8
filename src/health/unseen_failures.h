/* The notice that a queue's consumers hide their failures, so that failed messages count as succeeded
 * (src/health/README.md#unseen-failures). It is no part of the verdict. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* What a consumer shows of its failures. */
enum feedback {
    FEEDBACK_SETTLEMENTS, /* it settles each message, and nothing else is known */
    FEEDBACK_HOOK,        /* it also has the Celery hook */
    FEEDBACK_NO_ACK,      /* its messages succeed when they are delivered */
    FEEDBACK_NO_HOOK,     /* it has received a Celery task, and has no hook */
};
#define FEEDBACK_COUNT 4

static inline bool feedback_hides_failures(enum feedback f) {
    return f == FEEDBACK_NO_ACK || f == FEEDBACK_NO_HOOK;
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
/* FEEDBACK_SETTLEMENTS for an unknown name. */
enum feedback unseen_failures_parse_reason(struct span name);
