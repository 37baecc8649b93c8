#include "service/success_tally.h"

#include "base/mem.h"
#include "diagnosis/differences/differences.h"
#include "service/workers.h"

#include <stdlib.h>

struct success_count {
    uint64_t queue; /* hash */
    int64_t period;
    struct worker_successes successes;
};

void success_tally_release(struct success_tally *t) {
    free(t->ring);
    *t = (struct success_tally){0};
}

/* Counts are numbered from 1. */
static struct success_count *count_at(const struct success_tally *t, uint64_t number) {
    return &t->ring[number % SUCCESS_TALLY_MAX];
}

static uint64_t oldest_number(const struct success_tally *t) {
    return t->added > SUCCESS_TALLY_MAX ? t->added - SUCCESS_TALLY_MAX + 1 : 1;
}

void success_tally_add(struct success_tally *t, int64_t now, const struct worker_who *who,
                       uint64_t *cursor) {
    const int64_t period = now / SUCCESS_TALLY_PERIOD_MS;
    if (*cursor < oldest_number(t) || count_at(t, *cursor)->period != period) {
        if (t->ring == NULL)
            t->ring = mem_alloc(SUCCESS_TALLY_MAX * sizeof *t->ring);
        *cursor = ++t->added;
        *count_at(t, *cursor) =
            (struct success_count){.queue = differences_hash_name(who->queue),
                                   .period = period,
                                   .successes.worker = differences_hash_name(who->name),
                                   .successes.version = differences_hash_name(who->version)};
    }
    count_at(t, *cursor)->successes.count++;
}

int64_t success_tally_start(const struct success_tally *t) {
    return t->added > 0 ? (count_at(t, oldest_number(t))->period - 1) * SUCCESS_TALLY_PERIOD_MS
                        : INT64_MAX;
}

void success_tally_each(const struct success_tally *t, struct span queue, int64_t from, int64_t to,
                        void (*f)(void *ctx, struct worker_successes successes), void *ctx) {
    const uint64_t hash = differences_hash_name(queue);
    for (uint64_t number = oldest_number(t); number <= t->added; number++) {
        const struct success_count *c = count_at(t, number);
        if (c->queue == hash && c->period >= from / SUCCESS_TALLY_PERIOD_MS - 1 &&
            c->period <= to / SUCCESS_TALLY_PERIOD_MS + 1)
            f(ctx, c->successes);
    }
}
