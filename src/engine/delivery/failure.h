/* Ends a delivery that did not succeed, in three steps: attempt_facts.h collects the facts, outcome.h decides, and failure_record.h
 * records the retry or the death. Internal to src/engine/. */
#pragma once

#include "engine/delivery/outcome.h"
#include "engine/messages.h"
#include "engine/store/context.h"

#define ERROR_CONNECTION_LOST                                                                      \
    "the worker died or lost its connection before the message was settled"

/* What its consumer, or the end of its lease, has said about a delivery. */
struct failure {
    enum outcome outcome;
    enum tried tried;     /* of a return */
    enum requeue requeue; /* the same */
    bool asks_retry;      /* as in struct settle */
    bool is_generic;      /* it names no error of the application */
    bool
        may_be_untouched; /* its protocol ends the deliveries that a consumer skips in the same way */
    bool is_worker_lost; /* its worker seems to have died or stalled */
    bool had_neighbors;  /* another message of that worker may be the cause */
    int64_t delay_ms;    /* -1 = the backoff */
    int64_t delay_min_ms;
    enum pushback pushback;
    struct span error_class, error, detail, fingerprint;
};

/* All are for a message in processing. The item's action is SETTLE_FAIL, SETTLE_RETURN or SETTLE_REJECT. */
void fail_message(struct engine *e, struct slot *s, int64_t now, const struct failure *told);
void fail_by_settlement(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* The worker or the server was stopped during the attempt. That is a release, unless the message's limit is exact. */
void interrupt_message(struct engine *e, struct slot *s, int64_t now);
/* See outcome_counts_every_run. */
bool message_counts_every_run(const struct engine *e, const struct slot *s);
