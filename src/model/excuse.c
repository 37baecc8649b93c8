#include "model/excuse.h"

#define FREE "the failure was free because "

static const struct {
    const char *name, *summary;
} excuses[EXCUSE_COUNT] = {
    [EXCUSE_NONE] = {"none", NULL},
    [EXCUSE_RULE] = {"rule", FREE "a rule of the queue matched it"},
    [EXCUSE_BREAKER] = {"breaker", FREE "the circuit breaker was not closed"},
    [EXCUSE_PUSHBACK] = {"pushback", FREE "the endpoint was throttling or gone"},
    [EXCUSE_PREFETCHED] = {"prefetched", FREE "the consumer had not begun with the message"},
    [EXCUSE_NEIGHBOR] = {"neighbor", FREE "another message may have crashed the worker"},
    [EXCUSE_BATCH] = {"batch", FREE "another message of the batch may have hung the worker"},
    [EXCUSE_OUTAGE] = {"outage", FREE "an outage of its queue or key could not be ruled out"},
    [EXCUSE_WORKER] = {"worker", FREE "the worker or its version was suspected"},
};

const char *excuse_name(enum excuse excuse) {
    return excuses[excuse].name;
}

const char *excuse_summary(enum excuse excuse) {
    return excuses[excuse].summary;
}

enum excuse excuse_parse(struct span name) {
    for (enum excuse excuse = EXCUSE_NONE; excuse < EXCUSE_COUNT; excuse++)
        if (span_equal_str(name, excuses[excuse].name))
            return excuse;
    return EXCUSE_NONE;
}
