#include "model/schedule/runs.h"

#include <string.h>
#include <sys/param.h>

const char *run_state_name(enum run_state state) {
    static const char *const names[] = {
        [RUN_PENDING] = "pending",     [RUN_FAILING] = "failing", [RUN_REDRIVEN] = "redriven",
        [RUN_SUCCEEDED] = "succeeded", [RUN_DEAD] = "dead",       [RUN_DISCARDED] = "discarded"};
    return names[state];
}

static bool has_died(const struct schedule_run *run) {
    return run->state == RUN_DEAD || run->state == RUN_REDRIVEN;
}

static void remove_range(struct schedule_runs *runs, size_t first, size_t end) {
    memmove(&runs->items[first], &runs->items[end], (runs->count - end) * sizeof *runs->items);
    runs->count = (uint8_t)(runs->count - (end - first));
}

/* In a backlog, the oldest runs are the next to show an outcome, and the newest is the one to wait for. */
static size_t least_telling(const struct schedule_runs *runs) {
    for (size_t i = 0; i < runs->count; i++)
        if (runs->items[i].state == RUN_DISCARDED)
            return i;
    return runs->count / 2;
}

void runs_add(struct schedule_runs *runs, uint64_t id, int64_t due_at) {
    size_t last_death = 0;
    for (size_t i = 0; i < runs->count; i++)
        if (has_died(&runs->items[i]))
            last_death = i;
    remove_range(runs, 0, last_death);
    if (runs->count == SCHEDULE_RUNS_MAX) {
        const size_t index = least_telling(runs);
        remove_range(runs, index, index + 1);
    }
    runs->items[runs->count++] = (struct schedule_run){.id = id, .due_at = due_at};
}

void runs_set_state(struct schedule_runs *runs, size_t index, enum run_state state, int64_t now) {
    struct schedule_run *run = &runs->items[index];
    /* Cancelling a run that has not died says nothing about the earlier ones. */
    const bool clears_failures =
        state == RUN_SUCCEEDED || (state == RUN_DISCARDED && has_died(run));
    run->state = state == RUN_PENDING && run->failed_at != 0 ? RUN_FAILING : state;
    if (run->failed_at == 0 && (state == RUN_FAILING || has_died(run)))
        run->failed_at = MAX(now, 1); /* a test clock starts at 0 */
    if (clears_failures)
        remove_range(runs, 0, index);
}

const struct schedule_run *runs_last_finished(const struct schedule_runs *runs) {
    for (size_t i = runs->count; i-- > 0;)
        if (!run_is_unfinished(&runs->items[i]))
            return &runs->items[i];
    return NULL;
}

const struct schedule_run *runs_first_unfinished(const struct schedule_runs *runs) {
    for (size_t i = 0; i < runs->count; i++)
        if (run_is_unfinished(&runs->items[i]))
            return &runs->items[i];
    return NULL;
}

const struct schedule_run *runs_last_dead(const struct schedule_runs *runs) {
    for (size_t i = runs->count; i-- > 0;)
        if (has_died(&runs->items[i]))
            return &runs->items[i];
    return NULL;
}

const struct schedule_run *runs_broken(const struct schedule_runs *runs, int64_t now) {
    for (size_t i = runs->count; i-- > 0;) {
        const struct schedule_run *run = &runs->items[i];
        if (has_died(run) ||
            (run->state == RUN_FAILING && now - run->failed_at >= SCHEDULE_FAILING_MS))
            return run;
    }
    return NULL;
}
