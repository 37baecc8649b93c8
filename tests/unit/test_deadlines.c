/* The heap of deadlines, compared with an array. */
#include "base/deadlines.h"

#include "base/clock.h"
#include "base/rng.h"
#include "check.h"

enum { ITEMS = 50 };

struct item {
    struct deadline deadline;
    int64_t at;
    unsigned set_in; /* a step; 0 = not set */
};

static struct item *earliest(struct item *items) {
    struct item *first = NULL;
    for (struct item *i = items; i < items + ITEMS; i++)
        if (i->set_in != 0 && (first == NULL || i->at < first->at ||
                               (i->at == first->at && i->set_in < first->set_in)))
            first = i;
    return first;
}

static void they_come_by_time_and_then_in_order(void) {
    struct deadlines all = {0};
    struct item items[ITEMS] = {0};
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned step = 1; step < 20000; step++) {
        struct item *item = &items[rng_below(&rng, ITEMS)], *first = earliest(items);
        const int64_t at = (int64_t)rng_below(&rng, 8);
        CHECK_EQ(deadlines_first_at(&all), first != NULL ? first->at : TIME_NEVER);
        if (step % 2 == 0) {
            deadlines_set(&all, &item->deadline, at);
            item->at = at;
            item->set_in = step;
        } else if (step % 4 == 1) {
            deadlines_clear(&all, &item->deadline);
            item->set_in = 0;
        } else if (first != NULL && first->at <= at) {
            CHECK(deadlines_take(&all, at) == &first->deadline);
            first->set_in = 0;
        } else {
            CHECK(deadlines_take(&all, at) == NULL);
        }
    }
    CHECK(all.slot_count <= ITEMS);
    deadlines_release(&all);
}

int main(void) {
    RUN(they_come_by_time_and_then_in_order);
    return check_done();
}
