#include "engine/state/job_window.h"

#include <stddef.h>
#include <sys/param.h>

void job_window_start(struct job_window *w, uint64_t size, int64_t now) {
    *w = (struct job_window){
        .size = size, .size_min = size, .round = {.size = size, .started_at = now}};
}

static void count_outcome(struct job_window *w, int64_t now) {
    if (++w->round.outcomes < w->round.size)
        return;
    /* At the minimum, the job does not cause the delay, so a lasting change is accepted. */
    if (w->round.size == w->size_min || w->round.slowest_ms < w->base_ms)
        w->base_ms = w->round.slowest_ms;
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

int64_t job_window_estimate_ms(const struct job_window *w, uint64_t count) {
    if (w->previous.size == 0)
        return -1;
    const int64_t round_ms = MAX(w->round.started_at - w->previous.started_at, 0);
    const bool is_doubling = 2 * w->round.size > 3 * w->previous.size;
    return is_doubling ? round_ms * doubling_rounds(w->size, count)
                       : (int64_t)((uint64_t)round_ms * count / w->previous.size);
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
