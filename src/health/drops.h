/* The messages that a queue drops for their time to live or a length limit. They leave no dead letter and never become old, so their
 * streak stands in for late messages (src/health/README.md#dropped-messages). Pure functions; one owner. */
#pragma once

#include "base/bytes.h"

struct drop_counts {
    uint64_t expired, over_length;
};

/* The drops since the last success, or since a worker returned. `since` is 0 if there are none. */
struct drop_streak {
    int64_t since, last_at;
    /* The queue's totals before the first drop. */
    struct drop_counts before;
    /* When the queue was last seen without a worker, or 0. */
    int64_t unattended_at;
    /* A worker's return has ended an earlier streak, but nothing has succeeded since. */
    bool follows_return;
};

/* A streak with its current figures. */
struct drop_facts {
    int64_t since, last_at;
    struct drop_counts counts;
    bool lacks_workers;
    /* 0 unless the drops have continued for `finish_ms`. */
    int64_t late_since;
};

/* `totals` are the queue's, without this drop. */
void drop_streak_add(struct drop_streak *s, int64_t now, struct drop_counts totals);
/* Zeros if there is no streak, or no `finish_ms`. */
struct drop_facts drop_facts_of(const struct drop_streak *s, struct drop_counts totals,
                                int64_t finish_ms);

/* Appends a clause with the counts and their reasons. */
void drops_describe(const struct drop_facts *f, struct buf *out);
