/* The runs that decide whether a schedule is broken: its last finished one, and those that came later
 * (src/engine/admin/schedules/README.md#following-runs). Pure functions; any thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SCHEDULE_NAME_MAX 64
#define SCHEDULE_RUNS_MAX 8
#define SCHEDULE_FAILING_MS (5 * 60 * 1000)

/* Stored by number: append only. */
enum run_state {
    RUN_PENDING = 0,  /* it waits or is being processed, and has not failed */
    RUN_FAILING = 1,  /* the same, after a failure */
    RUN_REDRIVEN = 2, /* the same, after its death */
    RUN_SUCCEEDED = 3,
    RUN_DEAD = 4, /* also if it has left no letter, or if a policy or a consumer has removed that */
    RUN_DISCARDED = 5, /* or cancelled */
};

struct schedule_run {
    uint64_t id; /* of its message, or of the successor of that */
    int64_t due_at;
    int64_t failed_at; /* the first time; 0 = never */
    enum run_state state;
};

/* Zeros are an empty list. */
struct schedule_runs {
    uint8_t count;
    struct schedule_run items[SCHEDULE_RUNS_MAX]; /* the oldest first */
};

const char *run_state_name(enum run_state state);

static inline bool run_is_unfinished(const struct schedule_run *run) {
    return run->state <= RUN_REDRIVEN;
}

/* Appends a pending run. Both may remove earlier ones. */
void runs_add(struct schedule_runs *runs, uint64_t id, int64_t due_at);
/* A run that has failed takes RUN_PENDING as RUN_FAILING. */
void runs_set_state(struct schedule_runs *runs, size_t index, enum run_state state, int64_t now);

/* The latest run that has ended, or NULL. */
const struct schedule_run *runs_last_finished(const struct schedule_runs *runs);
/* The oldest run that has not ended, or NULL. */
const struct schedule_run *runs_first_unfinished(const struct schedule_runs *runs);
/* The latest run that has died, unless a later one has succeeded; or NULL. */
const struct schedule_run *runs_last_dead(const struct schedule_runs *runs);
/* The latest run that makes the schedule broken, or NULL. */
const struct schedule_run *runs_broken(const struct schedule_runs *runs, int64_t now);
