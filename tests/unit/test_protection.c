/* The limits of the protection's state. tests/api/protect has its rules. */
#include "check.h"
#include "model/protection/protection.h"

#include <malloc.h>

static struct tracked_delivery deliver(struct protection *p, uint32_t worker, uint32_t key,
                                       int64_t now) {
    const struct work_request r = {.now = now, .worker = worker, .protects = true};
    struct tracked_delivery d = {.key = key};
    protection_note_delivery(p, &r, true, &d);
    return d;
}

static enum blame fail_once(struct protection *p, uint32_t worker, uint32_t key, int64_t now) {
    struct tracked_delivery d = deliver(p, worker, key, now);
    const struct failed_attempt a = {.now = now};
    return protection_note_failure(p, &d, &a);
}

static void succeed(struct protection *p, uint32_t worker, int64_t now) {
    const struct tracked_delivery d = deliver(p, worker, 0, now);
    (void)protection_note_success(p, &d, now);
}

static void a_million_keys_and_workers_take_bounded_memory(void) {
    const size_t before = mallinfo2().uordblks;
    struct protection *p = protection_new();
    for (uint32_t i = 1; i <= 1000000; i++) {
        (void)fail_once(p, i, i, i);
        succeed(p, i, i);
    }
    CHECK(mallinfo2().uordblks - before < 1024 * 1024);
    protection_free(p);
}

static void a_failing_key_is_kept_among_many_that_fail_once(void) {
    enum { WORKER = 1, TENANT = 1 };
    struct protection *p = protection_new();
    for (uint32_t i = 2; i < 100000; i++) {
        succeed(p, WORKER, i);
        CHECK_EQ(fail_once(p, WORKER, i, i), BLAME_LIKELY);
        if (i % 500 == 0)
            CHECK_EQ(fail_once(p, WORKER, TENANT, i), i < 12500 ? BLAME_LIKELY : BLAME_NONE);
    }
    protection_free(p);
}

static void workers_without_an_outcome_share_the_probes_of_the_queue(void) {
    struct protection *p = protection_new();
    for (uint32_t i = 1; i <= 20; i++)
        (void)fail_once(p, i, 0, i * INT64_C(1000));
    unsigned probes = 0;
    for (uint32_t worker = 100; worker < 200; worker++) {
        const struct work_request r = {.now = 60000, .worker = worker, .protects = true};
        if (protection_pick(p, &r, false) == PICK_NONE)
            continue;
        (void)deliver(p, worker, 0, r.now);
        probes++;
    }
    CHECK_EQ(probes, 1);
    CHECK_EQ(protection_slowdown(p).kind, SLOWDOWN_OUTAGE);
    protection_free(p);
}

static void the_backoff_stays_within_its_limits(void) {
    for (uint32_t failures = 0; failures < 100; failures++) {
        const int64_t ms = protection_backoff_ms(failures, failures * UINT64_C(7919));
        CHECK(ms > (failures < 6 ? 2000 : 60000) && ms <= 120000);
    }
}

int main(void) {
    RUN(a_million_keys_and_workers_take_bounded_memory);
    RUN(a_failing_key_is_kept_among_many_that_fail_once);
    RUN(workers_without_an_outcome_share_the_probes_of_the_queue);
    RUN(the_backoff_stays_within_its_limits);
    return check_done();
}
