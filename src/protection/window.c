#include "protection/window.h"

#include <sys/param.h>

enum { RECENT_BUCKET_MS = 60000 / WINDOW_BUCKETS };

static int64_t bucket_number(int64_t now, int64_t window_ms) {
    return now / MAX(window_ms / WINDOW_BUCKETS, 1);
}

void window_add(struct sliding_window *w, int64_t now, int64_t window_ms, bool is_marked) {
    const int64_t number = bucket_number(now, window_ms);
    struct window_bucket *b = &w->buckets[number % WINDOW_BUCKETS];
    if (b->number != number)
        *b = (struct window_bucket){.number = number};
    b->events++;
    b->marked += is_marked;
}

struct counts window_sum(const struct sliding_window *w, int64_t now, int64_t window_ms) {
    const int64_t number = bucket_number(now, window_ms);
    struct counts total = {0};
    for (const struct window_bucket *b = w->buckets; b < w->buckets + WINDOW_BUCKETS; b++) {
        if (b->number > number - WINDOW_BUCKETS && b->number <= number) {
            total.events += b->events;
            total.marked += b->marked;
        }
    }
    return total;
}

void recent_add(struct recent_counts *s, int64_t now, uint32_t bucket_min, bool is_marked) {
    if (now - s->last_since >= RECENT_BUCKET_MS && s->buckets[s->last].events >= bucket_min) {
        s->last = (s->last + 1) % WINDOW_BUCKETS;
        s->last_since = now;
        s->total.events -= s->buckets[s->last].events;
        s->total.marked -= s->buckets[s->last].marked;
        s->buckets[s->last].events = s->buckets[s->last].marked = 0;
    }
    s->buckets[s->last].events++;
    s->buckets[s->last].marked += is_marked;
    s->total.events++;
    s->total.marked += is_marked;
}
