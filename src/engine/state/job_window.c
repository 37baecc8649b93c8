#include "engine/state/job_window.h"

#include <stddef.h>
#include <sys/param.h>

enum { OVERDUE_ROUNDS = 3, OVERDUE_MIN_MS = 10000 };

void job_window_start(struct job_window *w, uint64_t size, int64_t now) {
    *w = (struct job_window){
        .size = size, .size_min = size, .round = {.size = size, .started_at = now}};
}

static void count_outcome(struct job_window *w, int64_t now) {
    w->outcome_at = now;
    if (++w->round.outcomes < w->round.size)
        return;
    /* At the minimum, the job does not cause the delay, so a lasting change is accepted. */
    if (w->round.size == w->size_min || w->round.slowest_ms < w->base_ms)
        w->base_ms = w->round.slowest_ms;
    w->earlier = w->previous;
    w->previous = w->round;
    w->round = (struct window_round){.size = w->size, .started_at = now};
}

void job_window_succeed(struct job_window *w, int64_t now, const struct window_success *success) {
    const bool was_queued = w->round.size > w->size_min &&
                            success->buffered_ms > MAX(2 * w->base_ms, success->tolerated_ms);
    if (was_queued)
        w->size -= w->size > MAX(w->size_min, w->round.size / 2);
    else if (!success->has_reserve)
        w->size += w->size < 2 * w->flight;
    w->round.slowest_ms = MAX(w->round.slowest_ms, success->buffered_ms);
    count_outcome(w, now);
}

void job_window_fail(struct job_window *w, int64_t now) {
    w->size -= w->size > w->size_min;
    count_outcome(w, now);
}

unsigned doubling_rounds(uint64_t size, uint64_t count) {
    unsigned rounds = 0;
    for (uint64_t sent = 0; sent < count; sent += size, size *= 2)
        rounds++;
    return rounds;
}

static bool has_grown(uint64_t from, uint64_t to) {
    return 2 * to > 3 * from;
}

static uint64_t duration_ms(const struct window_round *round, const struct window_round *next) {
    return round->size > 0 ? (uint64_t)MAX(next->started_at - round->started_at, 0) : 0;
}

int64_t job_window_estimate_ms(const struct job_window *w, int64_t now, uint64_t count) {
    const uint64_t round_ms = duration_ms(&w->previous, &w->round);
    const uint64_t earlier_ms = duration_ms(&w->earlier, &w->previous);
    if (w->previous.size == 0 ||
        now - w->outcome_at > MAX(OVERDUE_ROUNDS * (int64_t)round_ms, OVERDUE_MIN_MS))
        return -1;
    /* If a larger round takes longer, the consumers are the limit, and more growth gains nothing. */
    const bool has_sped_up =
        w->earlier.size == 0 ||
        (has_grown(w->earlier.size, w->previous.size) && !has_grown(earlier_ms, round_ms));
    if (has_sped_up && has_grown(w->previous.size, w->round.size))
        return (int64_t)(round_ms * doubling_rounds(w->size, count));
    return (int64_t)((earlier_ms + round_ms) * count / (w->earlier.size + w->previous.size));
}

static uint64_t bucket_of(const struct send_times *t, int64_t at) {
    return (uint64_t)MAX(at - t->first_at, 0) >> t->shift;
}

void send_times_add(struct send_times *t, int64_t at) {
    if (t->first_at == 0)
        t->first_at = at;
    for (; bucket_of(t, at) >= SEND_TIME_BUCKETS; t->shift++)
        for (size_t i = 0; i < SEND_TIME_BUCKETS; i++)
            t->counts[i] = i < SEND_TIME_BUCKETS / 2 ? t->counts[2 * i] + t->counts[2 * i + 1] : 0;
    t->counts[bucket_of(t, at)]++;
}

uint64_t send_times_count_younger(const struct send_times *t) {
    uint64_t count = 0;
    if (t->returned_sent_at == 0)
        return 0;
    for (uint64_t i = bucket_of(t, t->returned_sent_at) + 1; i < SEND_TIME_BUCKETS; i++)
        count += t->counts[i];
    return count;
}
