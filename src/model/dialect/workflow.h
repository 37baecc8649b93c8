/* The part that a task plays in its framework's own scheduling. Messages are untrusted; `headers` is a JSON object or empty, and
 * `payload` may be unread. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Both append the name of a task, and return false for other messages, for which they are fast. The first knows Celery and Taskiq. The
 * second knows Celery's wrapper and its task protocol 1, Dramatiq and Laravel. */
bool task_name_in_headers(struct span headers, struct buf *out);
bool task_name_in_payload(struct span headers, struct span payload, struct buf *out);

/* True if the framework republishes the task because it is waiting, and not because it failed. */
bool task_is_timer(struct span headers, struct span payload);

/* The count of retries in the headers of a Celery task; 0 for other messages. Fast if it is 0. */
uint32_t celery_retries(struct span headers);
/* The time until which a Celery worker holds the task without running it; 0 if there is none. */
int64_t celery_eta(struct span headers);
/* The same for a broker without headers, where they are in a wrapper around the payload. Fast for other payloads. */
int64_t celery_wrapped_eta(struct span payload);
/* The time after which a worker discards such a task without running it; 0 if there is none, or it has no zone. */
int64_t celery_wrapped_expiry(struct span payload);
/* True for a task of protocol 1 or 2 on a broker with headers. Fast for other messages. */
bool celery_is_task(struct span headers, struct span payload);
/* The same for Taskiq. */
bool taskiq_is_task(struct span headers);

/* True if the payload itself, without a wrapper, is a job of Laravel. */
bool laravel_is_job(struct span payload);
/* True for such a job, unless it shows that Laravel keeps retrying it after that many deliveries. Fast for other payloads. */
bool laravel_may_give_up(struct span payload, uint64_t deliveries_max);

/* Dramatiq keeps these in the payload. All are 0 for other messages. */
struct dramatiq_options {
    bool is_task;
    uint32_t retries;
    int64_t eta; /* a worker holds the message in the delay queue until then */
};
/* Fast for other payloads. */
struct dramatiq_options dramatiq_options_read(struct span payload);

enum celery_kind {
    CELERY_NONE,
    CELERY_TASK,
    CELERY_CHORD_MEMBER /* a chord waits for the task, or for its chain */
};
enum celery_kind celery_kind_of(struct span headers, struct span payload);
