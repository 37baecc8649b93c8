/* The unsettled deliveries of one channel, link or stream: a ring ordered by rising tag. A removed
 * delivery leaves a hole until all earlier ones are removed or half of the ring is holes. Loop thread. */
#pragma once

#include "base/bytes.h"

/* A queue that deliveries refer to, as the consumer service knows it. */
struct delivery_source {
    struct span name;
    unsigned refs; /* it must not be freed while this is above 0 */
};

struct delivery {
    uint64_t tag;
    uint64_t id; /* 0: a hole */
    uint32_t lease;
    uint32_t given_s;               /* on a clock of the front end's choice */
    struct delivery_source *source; /* holds a reference */
    void *consumer;                 /* the front end's; may be NULL */
};

/* Zeroed when new. */
struct unsettled {
    struct delivery *items;
    uint32_t first, count, cap; /* cap is 0 or a power of two */
    uint32_t holes;             /* included in count */
};

/* Receives a delivery that was removed. It must not change the ring. */
typedef void delivery_taken(void *ctx, const struct delivery *d);

/* Appends a copy and returns it. */
struct delivery *unsettled_add(struct unsettled *r, const struct delivery *d);
/* Inserts deliveries that were removed earlier, in any order. */
void unsettled_put_back(struct unsettled *r, const struct delivery *items, size_t n);
void unsettled_release(struct unsettled *r);

bool unsettled_has(const struct unsettled *r, uint64_t tag);
bool unsettled_has_several(const struct unsettled *r, uint64_t last_tag);
const struct delivery *unsettled_oldest(const struct unsettled *r); /* NULL if empty */

/* Calls f for each delivery, without removing it. */
void unsettled_each(const struct unsettled *r, delivery_taken *f, void *ctx);
/* True if the first `max` entries in a range of tags pass the test. */
bool unsettled_all(const struct unsettled *r, uint64_t first_tag, uint64_t last_tag, uint32_t max,
                   bool (*test)(void *ctx, const struct delivery *d), void *ctx);
/* Returns false if there is no such delivery. */
bool unsettled_take(struct unsettled *r, uint64_t tag, delivery_taken *f, void *ctx);
/* Removes at most `max` deliveries up to a tag, oldest first. Returns true if more remain up to it. */
bool unsettled_take_through(struct unsettled *r, uint64_t last_tag, uint32_t max, delivery_taken *f,
                            void *ctx);
