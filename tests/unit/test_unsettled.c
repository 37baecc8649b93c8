/* The ring of unsettled deliveries, compared with an array of flags; and credit. */
#include "check.h"

#include "service/consumers/credit.h"
#include "service/consumers/unsettled.h"

enum { TAGS = 3000 };
static bool is_open[TAGS + 1];
static struct delivery last;

static void note_taken(void *ctx, const struct delivery *d) {
    CHECK(is_open[d->tag]);
    is_open[d->tag] = false;
    last = *d;
    ++*(unsigned *)ctx;
}

static void deliveries_leave_once_in_any_order(void) {
    struct unsettled ring = {0};
    unsigned taken = 0;
    for (uint64_t tag = 1; tag <= TAGS; tag++) {
        unsettled_add(&ring, &(struct delivery){.tag = tag, .id = tag});
        is_open[tag] = true;
    }
    for (uint64_t i = 1; i <= 2500; i++) {
        uint64_t tag = 1 + i * 7 % TAGS;
        CHECK(unsettled_take(&ring, tag, note_taken, &taken));
        CHECK(!unsettled_take(&ring, tag, note_taken, &taken));
    }
    CHECK(ring.count <= 2 * (TAGS - taken));
    unsettled_put_back(&ring, &last, 1);
    is_open[last.tag] = true;
    for (bool has_more = true; has_more;) {
        taken = 0;
        has_more = unsettled_take_through(&ring, 2000, 10, note_taken, &taken);
        CHECK(taken <= 10 && last.tag <= 2000);
    }
    CHECK(unsettled_oldest(&ring)->tag > 2000);
    for (uint64_t tag = 1; tag <= TAGS; tag++)
        CHECK(unsettled_has(&ring, tag) == is_open[tag]);
    unsettled_release(&ring);
}

static void credit_limits_deliveries(void) {
    const struct credit unlimited = {0, 7}, partial = {10, 7}, lowered = {5, 7};
    CHECK_EQ(credit_allows(&unlimited, 9), 9);
    CHECK_EQ(credit_allows(&partial, 9), 3);
    CHECK_EQ(credit_allows(&lowered, 9), 0);
}

int main(void) {
    RUN(deliveries_leave_once_in_any_order);
    RUN(credit_limits_deliveries);
    return check_done();
}
