/* The reasons why a failed delivery uses no attempt. engine/delivery/outcome.c has the effects of each. Any thread. */
#pragma once

#include "base/bytes.h"

enum excuse {
    EXCUSE_NONE,       /* the failure counts */
    EXCUSE_RULE,       /* a `release` or `pause` rule matches it */
    EXCUSE_BREAKER,    /* the circuit breaker is not closed */
    EXCUSE_PUSHBACK,   /* the endpoint is throttling or gone */
    EXCUSE_PREFETCHED, /* the consumer had not begun with the message */
    EXCUSE_NEIGHBOR,   /* another message may have crashed the worker */
    EXCUSE_BATCH,      /* another message of its batch may have hung the worker */
    EXCUSE_OUTAGE,     /* nothing shows that the queue works for the message */
    EXCUSE_WORKER,     /* the worker or its version is suspected instead */
};
#define EXCUSE_COUNT (EXCUSE_WORKER + 1)

/* The name in the log and in the API. */
const char *excuse_name(enum excuse excuse);
/* One sentence, without a final period. Not for EXCUSE_NONE. */
const char *excuse_summary(enum excuse excuse);
/* EXCUSE_NONE if the name is unknown. */
enum excuse excuse_parse(struct span name);
