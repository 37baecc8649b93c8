#include "service/consumers/unsettled.h"

#include "base/mem.h"

#include <stdlib.h>

#define RING_FIRST 16
#define RING_KEPT 1024 /* an empty ring that is larger is freed */
#define HOLES_BEFORE_PACKED 64

static struct delivery *at(const struct unsettled *r, uint32_t i) {
    return &r->items[(r->first + i) & (r->cap - 1)];
}

static void grow(struct unsettled *r) {
    uint32_t cap = r->cap ? r->cap * 2 : RING_FIRST;
    struct delivery *items = mem_alloc(cap * sizeof *items);
    for (uint32_t i = 0; i < r->count; i++)
        items[i] = *at(r, i);
    free(r->items);
    r->items = items;
    r->cap = cap;
    r->first = 0;
}

static void remove_holes(struct unsettled *r) {
    while (r->count > 0 && at(r, 0)->id == 0) {
        r->first = (r->first + 1) & (r->cap - 1);
        r->count--;
        r->holes--;
    }
    if (r->holes > HOLES_BEFORE_PACKED && r->holes > r->count / 2) {
        uint32_t n = 0;
        for (uint32_t i = 0; i < r->count; i++) {
            if (at(r, i)->id != 0)
                *at(r, n++) = *at(r, i);
        }
        r->count = n;
        r->holes = 0;
    }
    if (r->count == 0 && r->cap > RING_KEPT) {
        free(r->items);
        *r = (struct unsettled){0};
    }
}

/* The index of the first delivery with at least this tag; count when there is none. */
static uint32_t find(const struct unsettled *r, uint64_t tag) {
    if (r->count == 0)
        return 0;
    /* Tags are usually consecutive. */
    uint64_t guess = tag - at(r, 0)->tag;
    if (guess < r->count && at(r, (uint32_t)guess)->tag == tag)
        return (uint32_t)guess;
    uint32_t low = 0, high = r->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (at(r, middle)->tag < tag)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct delivery *unsettled_add(struct unsettled *r, const struct delivery *d) {
    if (r->count == r->cap)
        grow(r);
    struct delivery *added = at(r, r->count++);
    *added = *d;
    return added;
}

void unsettled_release(struct unsettled *r) {
    free(r->items);
    *r = (struct unsettled){0};
}

static bool is_at(const struct unsettled *r, uint32_t i, uint64_t tag) {
    return i < r->count && at(r, i)->tag == tag && at(r, i)->id != 0;
}

bool unsettled_has(const struct unsettled *r, uint64_t tag) {
    return is_at(r, find(r, tag), tag);
}

bool unsettled_has_several(const struct unsettled *r, uint64_t last_tag) {
    unsigned n = 0;
    for (uint32_t i = 0; i < r->count && at(r, i)->tag <= last_tag && n < 2; i++)
        n += at(r, i)->id != 0;
    return n > 1;
}

const struct delivery *unsettled_oldest(const struct unsettled *r) {
    return r->count > 0 ? at(r, 0) : NULL;
}

void unsettled_each(const struct unsettled *r, delivery_taken *f, void *ctx) {
    for (uint32_t i = 0; i < r->count; i++) {
        if (at(r, i)->id != 0)
            f(ctx, at(r, i));
    }
}

bool unsettled_all(const struct unsettled *r, uint64_t first_tag, uint64_t last_tag, uint32_t max,
                   bool (*test)(void *ctx, const struct delivery *d), void *ctx) {
    for (uint32_t i = find(r, first_tag); i < r->count && at(r, i)->tag <= last_tag && max > 0;
         i++, max--) {
        if (at(r, i)->id != 0 && !test(ctx, at(r, i)))
            return false;
    }
    return true;
}

static void take(struct unsettled *r, uint32_t i, delivery_taken *f, void *ctx) {
    struct delivery *d = at(r, i);
    if (d->id == 0)
        return;
    struct delivery taken = *d;
    d->id = 0;
    r->holes++;
    f(ctx, &taken);
}

bool unsettled_take(struct unsettled *r, uint64_t tag, delivery_taken *f, void *ctx) {
    uint32_t i = find(r, tag);
    if (!is_at(r, i, tag))
        return false;
    take(r, i, f, ctx);
    remove_holes(r);
    return true;
}

bool unsettled_take_through(struct unsettled *r, uint64_t last_tag, uint32_t max, delivery_taken *f,
                            void *ctx) {
    for (uint32_t i = 0; i < r->count && at(r, i)->tag <= last_tag && i < max; i++)
        take(r, i, f, ctx);
    remove_holes(r);
    return r->count > 0 && at(r, 0)->tag <= last_tag;
}

static int by_tag(const void *a, const void *b) {
    const struct delivery *x = a, *y = b;
    return x->tag < y->tag ? -1 : x->tag > y->tag;
}

void unsettled_put_back(struct unsettled *r, const struct delivery *items, size_t n) {
    if (n == 0)
        return;
    struct unsettled all = {.cap = RING_FIRST};
    while (all.cap < r->count + n)
        all.cap *= 2;
    all.items = mem_alloc(all.cap * sizeof *all.items);
    for (uint32_t i = 0; i < r->count; i++) {
        if (at(r, i)->id != 0)
            all.items[all.count++] = *at(r, i);
    }
    for (size_t i = 0; i < n; i++)
        all.items[all.count++] = items[i];
    qsort(all.items, all.count, sizeof *all.items, by_tag);
    free(r->items);
    *r = all;
}
