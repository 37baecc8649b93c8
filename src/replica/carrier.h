/* What carries the records of all nodes and puts them in order: one partition. Kafka is one (kafka.h), the
 * simulator's is another.
 *
 * What was sent may come late, twice, or not at all, and an error says nothing: only what is read back is
 * known to stand there (judge.h). */
#pragma once

#include "base/bytes.h"

struct carried {
    int64_t offset;
    struct span key, value;
};

enum carrier_got {
    CARRIER_RECORD,
    CARRIER_NOTHING, /* now */
    CARRIER_END,     /* all that there is was read; said once each time */
    CARRIER_LOST,    /* the offset is out of range, or an earlier record has changed */
    CARRIER_BROKEN,  /* nothing can be sent with it any more: a new one can */
    CARRIER_FAILED,  /* for good: carrier_calls.trouble says why */
};

struct carrier_calls {
    /* Copies both and returns at once; any thread. What one thread sends keeps its order. False: too much waits
     * already, and nothing was sent. */
    bool (*send)(void *self, struct span key, struct span value);
    /* Goes on with that offset; -1: with the first there is. */
    void (*read_from)(void *self, int64_t offset);
    /* The next record, valid until the next call. Never waits: the carrier calls `wake` when there is more. */
    enum carrier_got (*next)(void *self, struct carried *ret);
    /* Forgets what is before the offset, some time soon. Doing it again is harmless. */
    void (*trim)(void *self, int64_t offset);
    const char *(*trouble)(void *self);
    void (*free)(void *self); /* what was sent may still arrive */
};

struct carrier {
    const struct carrier_calls *calls;
    void *self;
};
