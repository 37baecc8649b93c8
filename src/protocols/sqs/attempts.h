/* ReceiveRequestAttemptId of FIFO queues: what a receive got is remembered for five minutes, so that a client whose
 * reply was lost is given the same again. In memory alone. Loop thread. */
#pragma once

#include "base/hash.h"
#include "base/hash_table.h"
#include "protocols/sqs/handle.h"

#include <stddef.h>

struct attempt {
    struct hash_link by_key; /* first */
    struct hash128 key;
    struct attempt *newer;
    int64_t at, given_at; /* noted; its messages were given, or given again */
    size_t n;             /* 0: it counts no more */
    struct handle handles[10];
};

/* Zeros: there are none. */
struct attempts {
    struct hash_table by_key;
    struct attempt *oldest, *newest;
};
void attempts_release(struct attempts *all);

struct hash128 attempt_key(struct span queue, struct span id);
/* NULL: it is not known, or not any more. */
struct attempt *attempts_find(struct attempts *all, int64_t now, struct hash128 key);
/* In place of what was noted by this key. */
void attempts_note(struct attempts *all, int64_t now, struct hash128 key,
                   const struct handle *handles, size_t n);
