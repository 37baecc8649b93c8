/* Tells when a comparison (comparison.h) is worth making, and for how long its result may be shown. Loop thread. */
#pragma once

#include "diagnosis/differences/differences.h"

struct engine;

/* The failed messages and the masks that a result depends on. */
struct comparison_basis {
    uint64_t cause;
    uint64_t ids[DIFFERENCES_LETTERS_MAX];
    size_t id_count;
    struct buf queues;  /* whose masks applied, or would have; each is a length byte and a name */
    uint64_t mask_hash; /* of their masks */
};

/* True while those masks are unchanged, and more than half of the messages still belong to the cause. */
bool basis_holds(const struct comparison_basis *b, const struct engine *e);

/* A cause whose queue still has successes of the time in which it failed. */
struct comparable_cause {
    uint64_t key;
    uint64_t messages;            /* dead and retrying */
    uint64_t arrivals, successes; /* totals of the cause and of its queue */
    int64_t keep_succeeded_ms;
};
/* False if the cause is not comparable. */
bool engine_comparable_cause(const struct engine *e, int64_t now, uint64_t key,
                             struct comparable_cause *ret);
/* f must not change the engine. */
void engine_comparable_causes(const struct engine *e, int64_t now,
                              void (*f)(void *ctx, const struct comparable_cause *c), void *ctx);
