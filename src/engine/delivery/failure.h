/* Handles a delivery that did not succeed: collects the facts, asks outcome.h for the decision, and records a retry or a death. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

#define ERROR_CONNECTION_LOST                                                                      \
    "the worker died or lost its connection before the message was settled"

/* One failure of a message in processing: back to pending with its backoff, or dead. */
struct failure {
    enum event event;    /* EVENT_FAILED, EVENT_LEASE_EXPIRED */
    bool is_generic;     /* as in struct settle; implied by an expired lease */
    bool is_worker_lost; /* its worker seems to have died or stalled */
    bool had_neighbors;  /* another message of that worker may be the cause */
    bool permanent;
    bool is_rejection;
    bool is_requeue;      /* a rejection that asks for another delivery */
    bool has_retry_route; /* see struct attempt */
    int64_t delay_ms;     /* -1 = the backoff */
    int64_t delay_min_ms;
    enum pushback pushback;
    struct span error_class, error, detail, fingerprint;
    struct span worker, worker_version; /* if a report names them; else those of the claim apply */
};
void fail_message(struct engine *e, struct slot *s, int64_t now, const struct failure *reported);

/* A consumer requeues a message in processing, or rejects it for good. */
void return_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* True for a task that its framework's worker holds until a later time, without running it. */
bool task_is_scheduled(struct engine *e, const struct slot *s, int64_t now);
void reject_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* Replaces both in a queue with `retry_rejected`. */
void fail_rejected(struct engine *e, struct slot *s, int64_t now, const struct settle *item,
                   bool has_retry_route);
/* The masked error class, copied because the message may be gone when the breaker opens. Empty if it cannot open. */
struct span breaker_cause(struct engine *e, const struct slot *s, struct span error_class,
                          uint8_t storage[static LIMIT_ERROR_CLASS]);
