/* Tells whether a published message is a consumer's copy of another one: its retry, or its report of a final failure. Messages are
 * untrusted. Pure functions; any thread. */
#pragma once

#include "model/message.h"

struct attempt_marks {
    uint64_t content; /* a hash of the key and of the application's message, or of its task id */
    uint64_t ids;     /* a hash of ids that a copy may keep or replace */
    uint64_t retries; /* the sum of the headers that count attempts */
    bool has_retry_stamp;   /* Symfony's or Dramatiq's, whose count is not read */
    bool is_audit;          /* NServiceBus has processed it */
    bool is_failure;        /* it has a framework's headers for an error queue */
    bool is_in_error_queue; /* set by the caller */
};

/* A quick check: if it is false, the message has neither `retries` nor a stamp. */
bool attempt_may_be_retry(const struct message_new *m);
struct attempt_marks attempt_marks_read(const struct message_new *m);

/* How long a framework's delayed retries took before a dead letter's final failure; 0 if its header list shows none.
 * `age_ms` is the time from its publication to its death, or 0 if that is unknown. */
int64_t attempt_retry_ms(struct span headers, int64_t age_ms);

/* False for a first attempt, which follows no message. */
static inline bool attempt_is_marked(const struct attempt_marks *m) {
    return m->retries > 0 || m->has_retry_stamp || m->is_failure;
}

/* Equal content is not enough: an audit copy, the next stage of a pipeline and the next run of a periodic job have it too.
 * Failure headers that the original has as well may be left over, so they count only on the way into an error queue. */
static inline bool attempt_follows(const struct attempt_marks *copy,
                                   const struct attempt_marks *original) {
    return copy->content == original->content &&
           (copy->retries > original->retries || copy->has_retry_stamp ||
            (copy->is_failure && !original->is_failure) ||
            (copy->is_in_error_queue && !original->is_in_error_queue));
}
