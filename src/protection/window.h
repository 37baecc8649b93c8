/* Counts of recent events, and of the marked ones among them, such as failures. Pure functions. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define WINDOW_BUCKETS 16
#define PPM 1000000

struct counts {
    uint64_t events, marked;
};

/* True for no events too. */
static inline bool counts_reach(struct counts c, uint32_t share_ppm) {
    return c.marked * PPM >= share_ppm * c.events;
}

/* The events of a fixed time. */
struct sliding_window {
    struct window_bucket {
        int64_t number; /* the time, divided by the bucket's width */
        uint32_t events, marked;
    } buckets[WINDOW_BUCKETS];
};

void window_add(struct sliding_window *w, int64_t now, int64_t window_ms, bool is_marked);
struct counts window_sum(const struct sliding_window *w, int64_t now, int64_t window_ms);

/* The events of the last minute. If those are few, it also keeps older ones, because a small sample shows no share. */
struct recent_counts {
    struct counts total;
    struct {
        uint32_t events, marked;
    } buckets[WINDOW_BUCKETS];
    unsigned last;
    int64_t last_since;
};

/* A bucket has at least `bucket_min` events. */
void recent_add(struct recent_counts *s, int64_t now, uint32_t bucket_min, bool is_marked);
