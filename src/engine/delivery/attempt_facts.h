/* Collects all that is known about a delivery that did not succeed, for its decision and its record. Internal to src/engine/delivery/. */
#pragma once

#include "engine/delivery/failure.h"
#include "model/dialect/failed_task.h"

#define CLASS_REPUBLISHED "republished" /* of a retry by a copy, without a reported error */

/* What the failure path needs from a message's record, which it reads once. */
struct failed_message {
    struct failed_task task;
    struct buf key;
};

struct attempt_facts {
    const struct failure *told;
    struct attempt attempt;        /* without the breaker's state and the protection's judgement */
    enum outcome outcome;          /* what it counts as */
    struct rule rule;              /* where `attempt.rule` points */
    struct failed_message message; /* read only if the queue or the decision needs it */
    /* The best texts that are known, and their worker if a report names it. They may be in e->facts. */
    struct record_event error;
    bool has_error;     /* the consumer or a report has given them */
    bool is_generic;    /* they name no error of the application */
    bool had_neighbors; /* it was lost together with other messages */
    bool is_probe;      /* of a half-open breaker */
    int64_t resumes_at; /* if it was an early probe (recovery.h), the time of its next attempt */
};

/* The caller releases `ret->message`. */
void attempt_facts_collect(struct engine *e, const struct slot *s, int64_t now,
                           const struct failure *told, struct attempt_facts *ret);
/* The only call of the failure path to model/dialect/. `ret_is_timer` may be NULL. */
struct failed_message failed_message_read(struct engine *e, const struct slot *s, struct span trace,
                                          bool *ret_is_timer);
void failed_message_release(struct failed_message *m);
