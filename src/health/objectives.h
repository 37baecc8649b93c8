/* Measures a queue's delays and deaths against the objectives that its owner declares (src/health/README.md#objectives). Pure functions;
 * any thread. */
#pragma once

#include "model/policy/objectives.h"

/* The number of failing messages, less those that may die beside these successes. */
uint64_t beyond_dead_share(const struct objectives *o, uint64_t failing, uint64_t succeeded);

/* The stages in which a due message can be held up. */
enum due_stage { DUE_READY, DUE_BLOCKED, DUE_RUNNING, DUE_RETRYING };
#define DUE_STAGES 4

/* The earliest due time among a queue's messages in each stage; 0 = there is none. */
struct oldest_due {
    int64_t at[DUE_STAGES];
};

/* The time for which the oldest of them has been due, or 0. */
int64_t oldest_due_age_ms(const struct oldest_due *d, int64_t now);
/* The stage that explains that age. */
enum due_stage oldest_due_stage(const struct oldest_due *d, int64_t now);
/* The time since which `finish_ms` has been exceeded, or 0. With an earlier result in `late_since`, that ends at half of the time. */
int64_t finish_late_since(int64_t finish_ms, int64_t age_ms, int64_t late_since, int64_t now);

/* The messages that have finished in some interval. */
struct finish_counts {
    uint64_t finished; /* including the deaths */
    uint64_t died;
};

/* -- the excess of deaths ---------------------------------------------------------------------- */

/* Whole numbers keep a share such as 0.01 from leaving a remainder. */
#define EXCESS_PER_LETTER INT64_C(1000000000)

/* The deaths that a queue's objectives allow. */
struct death_limit {
    bool is_set;
    bool is_hourly;
    double allowed; /* for each hour, or else as a share of the finished messages */
};

/* A share above 0 would allow no death in a queue that `lacks_successes`, so `dead_per_hour` replaces it. */
struct death_limit death_limit_of(const struct objectives *o, bool lacks_successes);
/* The deaths that it allows beside `finished` messages in so many minutes, and the excess that is no incident yet. Both are in units of
 * EXCESS_PER_LETTER. */
int64_t death_limit_allows(struct death_limit limit, uint64_t finished, int64_t minutes);
int64_t death_limit_tolerance(struct death_limit limit);

static inline bool death_limit_is_share(struct death_limit limit) {
    return !limit.is_hourly && limit.allowed > 0;
}

/* The lowest excess, 0 or less. Successes earn credit only for the messages that await a retry, and so may still die. */
int64_t excess_floor(struct death_limit limit, uint64_t retrying);
/* The successes that have earned the credit of that floor. */
struct finish_counts excess_floor_counts(struct death_limit limit, int64_t floor);
/* The excess after a minute with these deaths. It stays between `floor` and 20 letters. */
int64_t excess_after(int64_t amount, uint64_t died, int64_t allowed, int64_t floor);
/* The credit in steps of a few letters. A restart may lose less than one. */
uint64_t excess_credit_to_store(int64_t amount);
/* Rounds up. */
uint64_t excess_in_letters(int64_t amount);

/* The verdict on a share above 0. With any other limit, it follows from the incidents (health/incidents.h). Zeros are the initial state. */
struct death_excess {
    int64_t amount; /* of the completed minutes, in units of EXCESS_PER_LETTER; below 0, a credit */
    int64_t failing_since;      /* 0 while the objective holds */
    int64_t began_at;           /* the first death that it includes, or 0 */
    struct finish_counts total; /* of the completed minutes since then */
    int64_t minute_end;
    struct finish_counts minute;
    int64_t died_at; /* of the last death */
};

/* Completes the current minute if it has ended. Call it before each outcome changes the number of `retrying` messages, so that the result
 * does not depend on how often it is called. */
void excess_advance(struct death_excess *x, double share, uint64_t retrying, int64_t now);
/* Call excess_advance first. A death has a `count` of 1. */
void excess_note_finish(struct death_excess *x, int64_t now, uint64_t count, bool is_death);
/* Takes off one letter that was discarded, or whose redrive has succeeded. */
void excess_note_resolved(struct death_excess *x);
/* The amount if the current minute ended now, but at least 0. */
int64_t excess_projected(const struct death_excess *x, double share);

/* -- the share of the last hour, for display --------------------------------------------------- */

enum { FINISH_BUCKETS = 12, FINISH_BUCKET_MS = 5 * 60 * 1000 };

/* Zeros are the initial state. */
struct finish_window {
    struct finish_counts buckets[FINISH_BUCKETS]; /* the newest first */
    int64_t newest_at;                            /* the start of the first */
};

void finish_window_add(struct finish_window *w, int64_t now, bool is_death);
struct finish_counts finish_window_sum(const struct finish_window *w, int64_t now);
