/* The limits of the protection's state, its gate and its schedule. tests/api/protect has its rules. */
#include "check.h"
#include "model/policy/probe_schedule.h"
#include "protection/protection.h"

#include <malloc.h>

static const struct effective_policy policy = {
    .protects = true, .outage_ms = 3600000, .outage_share_ppm = 500000, .returns_max = -1};

static struct work_request request_of(struct protection *p, uint32_t worker, uint32_t host,
                                      int64_t now) {
    struct work_request r = {.now = now, .worker = worker, .host = host, .is_protected = true};
    protection_note_request(p, &r);
    return r;
}

static struct tracked_delivery deliver(struct protection *p, struct work_request r, uint32_t key) {
    struct tracked_delivery d = {
        .claimed_at = r.now, .worker = r.worker, .host = r.host, .key = key, .is_known = true};
    protection_note_delivery(p, &r, &d);
    return d;
}

static void attempt(struct protection *p, struct work_request r, uint32_t key,
                    enum delivery_result result) {
    struct tracked_delivery d = deliver(p, r, key);
    const struct delivery_end end = {
        .result = result, .now = r.now, .delivery = &d, .is_for_protection = true};
    protection_note_end(p, &policy, &end, true);
}

static void a_million_keys_and_workers_take_bounded_memory(void) {
    const size_t before = mallinfo2().uordblks;
    struct protection *p = protection_new();
    for (uint32_t i = 1; i <= 1000000; i++)
        attempt(p, request_of(p, i, i, i), i, DELIVERY_FAILED);
    CHECK(mallinfo2().uordblks - before < 1536 * 1024);
    protection_free(p);
}

static void a_failing_key_is_kept_among_many_that_fail_once(void) {
    enum { TENANT = 1 };
    struct protection *p = protection_new();
    for (uint32_t i = 2; i < 100000; i++) {
        attempt(p, request_of(p, 1, 1, i), i % 500 == 0 ? TENANT : i, DELIVERY_FAILED);
        CHECK_EQ(protection_key_is_failing(p, TENANT), i >= 1500);
    }
    protection_free(p);
}

static void a_last_delivery_waits_while_its_key_fails_beside_healthy_traffic(void) {
    enum { TENANT = 1, CLAIMED_AT = 100000, FAILED_AT = 102000, MESSAGES = 3 };
    struct protection *p = protection_new();
    struct tracked_delivery d[MESSAGES];
    for (size_t i = 0; i < MESSAGES; i++)
        d[i] = deliver(p, request_of(p, 1, 1, CLAIMED_AT), TENANT);
    attempt(p, request_of(p, 1, 1, CLAIMED_AT + 1000), 0, DELIVERY_SUCCEEDED);
    for (size_t i = 0; i < MESSAGES; i++) {
        const struct delivery_end end = {.result = DELIVERY_FAILED,
                                         .now = FAILED_AT,
                                         .delivery = &d[i],
                                         .is_for_protection = true};
        protection_note_end(p, &policy, &end, true);
    }
    const struct retry_facts m = {.policy = &policy,
                                  .delivery = &d[0],
                                  .now = FAILED_AT + 10000,
                                  .first_failed_at = FAILED_AT,
                                  .failed_at = FAILED_AT,
                                  .retrying = MESSAGES,
                                  .deliveries_left = 1};
    CHECK_EQ(protection_resume(p, &m, true), FAILED_AT + 60000);
    protection_free(p);
}

static void new_workers_share_the_probes_of_the_queue(void) {
    struct protection *p = protection_new();
    for (uint32_t i = 1; i <= 20; i++)
        attempt(p, request_of(p, i, i, i * INT64_C(1000)), 0, DELIVERY_FAILED);
    unsigned probes = 0;
    for (uint32_t worker = 100; worker < 200; worker++) {
        const struct work_request r = request_of(p, worker, worker, 60000);
        if (r.must_wait)
            continue;
        (void)deliver(p, r, 0);
        probes++;
    }
    CHECK_EQ(probes, 1);
    CHECK_EQ(protection_slowdown(p).kind, SLOWDOWN_OUTAGE);
    protection_free(p);
}

static void a_new_process_inherits_the_state_of_its_host(void) {
    enum { GOOD = 1, BAD = 2 };
    struct protection *p = protection_new();
    for (uint32_t i = 1; i <= 20; i++) {
        attempt(p, request_of(p, GOOD, GOOD, i * INT64_C(1000)), 0, DELIVERY_SUCCEEDED);
        attempt(p, request_of(p, 100 + i, BAD, i * INT64_C(1000)), 0, DELIVERY_FAILED);
    }
    CHECK(request_of(p, 200, BAD, 20000).is_slowed);
    CHECK(!request_of(p, 201, GOOD, 20000).is_slowed);
    CHECK(!request_of(p, 202, 3, 20000).is_slowed);
    protection_free(p);
}

static void the_interval_of_probes_grows_from_one_to_ten_seconds(void) {
    static const int64_t intervals[][2] = {{0, 1000}, {50000, 5000}, {3600000, 10000}};
    for (size_t i = 0; i < sizeof intervals / sizeof *intervals; i++) {
        struct gate g = {.failure_ms = 60000};
        gate_change(&g, GATE_PROBING, 1);
        gate_note_probe(&g, 1 + intervals[i][0]);
        CHECK_EQ(gate_probe_at(&g), 1 + intervals[i][0] + intervals[i][1]);
    }
}

static void the_free_failures_fill_the_outage(void) {
    CHECK_EQ(free_failures_max(1000), 1);
    CHECK_EQ(free_failures_max(4000), 2);
    CHECK_EQ(free_failures_max(3600000), 15);
    CHECK(free_failures_max(INT64_C(7) * 86400 * 1000) <
          1U << 12); /* as struct tracked_delivery counts */
}

int main(void) {
    RUN(a_million_keys_and_workers_take_bounded_memory);
    RUN(a_failing_key_is_kept_among_many_that_fail_once);
    RUN(a_last_delivery_waits_while_its_key_fails_beside_healthy_traffic);
    RUN(new_workers_share_the_probes_of_the_queue);
    RUN(a_new_process_inherits_the_state_of_its_host);
    RUN(the_interval_of_probes_grows_from_one_to_ten_seconds);
    RUN(the_free_failures_fill_the_outage);
    return check_done();
}
