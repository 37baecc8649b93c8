/* What counts as a try of a message that AMQP hands out. */
#include "topology_rig.h"

#define LIMITED "{\"x-queue-type\":\"quorum\",\"x-delivery-limit\":2}"

static void begin(struct rig *r, int messages) {
    topology_begin(r);
    declare(r, "q", LIMITED);
    for (int i = 0; i < messages; i++)
        CHECK_EQ(publish(r, "", "q"), 1);
}

static enum isolated_action deliver(void *is_alone, struct isolated_message m) {
    (void)m;
    *(bool *)is_alone = true;
    return ISOLATED_DELIVER;
}

static enum isolated_action stop(void *is_alone, struct isolated_message m) {
    (void)deliver(is_alone, m);
    return ISOLATED_STOP;
}

/* Claims up to n of them for a worker; how many there were. */
static size_t take(struct rig *r, size_t n, bool is_busy, uint64_t *ret_ids, bool *ret_alone) {
    *ret_alone = false;
    const struct claim claim = {.count = n,
                                .bytes_max = SIZE_MAX,
                                .lease_ms = CLAIM_HELD,
                                .admit = is_busy ? stop : deliver,
                                .admit_ctx = ret_alone};
    size_t got;
    CHECK(engine_claim(r->engine, r->now, s("q"), &claim, ret_ids, &got) == OK);
    return got;
}

static void come_back(struct rig *r, const uint64_t *ids, size_t n, enum tried tried) {
    for (size_t i = 0; i < n; i++) {
        const struct settle item = {.action = SETTLE_RETURN, .id = ids[i], .tried = tried};
        enum err result;
        CHECK(engine_settle(r->engine, r->now, s("q"), &item, 1, &result) == OK);
        CHECK(result == OK);
    }
}

static void what_was_buffered_is_not_tried(void) {
    struct rig r;
    begin(&r, 3);
    uint64_t ids[3];
    bool is_alone;
    for (int i = 0; i < 50; i++) {
        CHECK_EQ(take(&r, 3, false, ids, &is_alone), 3);
        CHECK(!is_alone);
        if (i % 10 == 9)
            topology_restart(&r); /* gives them back */
        else
            come_back(&r, ids, 3, WAS_BUFFERED);
    }
    CHECK_EQ(message(&r, "q", ids[0]).deliveries, 50);
    for (int i = 0; i < 3; i++) {
        CHECK_EQ(dead(&r, "q"), 0);
        CHECK_EQ(take(&r, 1, false, ids, &is_alone), 1);
        come_back(&r, ids, 1, WAS_TRIED);
    }
    CHECK_EQ(dead(&r, "q"), 1);
    rig_end(&r);
}

static void poison_is_found_alone(void) {
    struct rig r;
    begin(&r, 3);
    uint64_t ids[3], one;
    bool is_alone;
    for (int i = 0; i < 2; i++) {
        CHECK_EQ(take(&r, 3, false, ids, &is_alone), 3);
        come_back(&r, ids, 3, MAY_BE_POISON);
    }
    topology_restart(&r);
    CHECK_EQ(take(&r, 3, true, &one, &is_alone), 0); /* not beside others */
    CHECK(is_alone);
    CHECK_EQ(take(&r, 3, false, &one, &is_alone), 1);
    CHECK(is_alone && one == ids[0]);
    come_back(&r, &one, 1, WAS_TRIED);
    CHECK_EQ(dead(&r, "q"), 1);
    for (int i = 1; i < 3; i++) {
        CHECK_EQ(take(&r, 3, false, &one, &is_alone), 1);
        CHECK(is_alone && one == ids[i]);
        settle_with(&r, "q", one, SETTLE_SUCCEED, NULL, NULL);
    }
    CHECK_EQ(dead(&r, "q"), 1);
    rig_end(&r);
}

/* Sent again, it begins anew. */
static void a_letter_sent_again_has_all_its_tries(void) {
    struct rig r;
    begin(&r, 1);
    uint64_t id;
    bool is_alone;
    for (int round = 0; round < 2; round++) {
        CHECK_EQ(take(&r, 1, false, &id, &is_alone), 1);
        come_back(&r, &id, 1, WAS_BUFFERED);
        for (int i = 0; i < 3; i++) {
            CHECK_EQ(dead(&r, "q"), 0);
            CHECK_EQ(take(&r, 1, false, &id, &is_alone), 1);
            come_back(&r, &id, 1, WAS_TRIED);
        }
        CHECK_EQ(dead(&r, "q"), 1);
        rig_replay(&r, "q", id);
    }
    rig_end(&r);
}

int main(void) {
    RUN(what_was_buffered_is_not_tried);
    RUN(poison_is_found_alone);
    RUN(a_letter_sent_again_has_all_its_tries);
    return check_done();
}
