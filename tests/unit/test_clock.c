#include "base/clock.h"
#include "base/rng.h"
#include "base/time_zone.h"
#include "check.h"

#include <time.h>

static bool formats_as(int64_t ms, const char *expected) {
    char text[TIME_TEXT_SIZE];
    time_format(ms, text);
    if (strcmp(text, expected) == 0)
        return true;
    printf("# %lld is %s, not %s\n", (long long)ms, text, expected);
    return false;
}

static void known_times(void) {
    CHECK(formats_as(0, "1970-01-01 00:00:00"));
    CHECK(formats_as(999, "1970-01-01 00:00:00"));
    CHECK(formats_as(1000, "1970-01-01 00:00:01"));
    CHECK(formats_as(INT64_C(951782399999), "2000-02-28 23:59:59"));
    CHECK(formats_as(INT64_C(951782400000), "2000-02-29 00:00:00"));
    CHECK(formats_as(INT64_C(1709164800000), "2024-02-29 00:00:00"));
    CHECK(formats_as(INT64_C(1780272000000), "2026-06-01 00:00:00"));
    CHECK(formats_as(INT64_C(4107542399000), "2100-02-28 23:59:59"));
    CHECK(formats_as(INT64_C(4107542400000), "2100-03-01 00:00:00"));
    CHECK(formats_as(INT64_C(253402300799999), "9999-12-31 23:59:59"));
}

static void other_times_are_clamped(void) {
    CHECK(formats_as(-1, "1970-01-01 00:00:00"));
    CHECK(formats_as(INT64_MIN, "1970-01-01 00:00:00"));
    CHECK(formats_as(INT64_C(253402300800000), "9999-12-31 23:59:59"));
    CHECK(formats_as(TIME_NEVER, "9999-12-31 23:59:59"));
}

static void agrees_with_the_library(int64_t seconds) {
    time_t t = (time_t)seconds;
    struct tm tm;
    char expected[64], text[TIME_TEXT_SIZE];
    gmtime_r(&t, &tm);
    strftime(expected, sizeof expected, "%Y-%m-%d %H:%M:%S", &tm);
    time_format(seconds * 1000 + 123, text);
    CHECK(strcmp(text, expected) == 0);

    int64_t back = -1;
    CHECK(time_parse(span_str(text), &back) == OK);
    CHECK_EQ(back, seconds * 1000);
}

static void every_day_agrees_with_the_library(void) {
    struct rng rng;
    rng_seed(&rng, 1);
    for (int64_t day = 0; day < 2932897;
         day += 1 + (day > 60000 ? (int64_t)rng_below(&rng, 60) : 0))
        agrees_with_the_library(day * 86400 + (int64_t)rng_below(&rng, 86400));
    agrees_with_the_library(INT64_C(253402300799));
}

static void only_the_exact_form_is_read(void) {
    static const char *const wrong[] = {
        "",
        "2026-06-01",
        "2026-06-01 00:00",
        "2026-06-01T00:00:00",
        "2026-06-01 00:00:00Z",
        " 2026-06-01 00:00:00",
        "2026-06-01 00:00:0",
        "2026/06/01 00:00:00",
        "2026-06-01 00.00.00",
        "2026-6-01 000:00:00",
        "+026-06-01 00:00:00",
        "2026-06-01 -1:00:00",
        "2026-06- 1 00:00:00",
        "2026-06-01 00:00:6a",
        "2026-06-01 0\xd9\xa1:00:00",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        int64_t ms = 42;
        CHECK(time_parse(span_str(wrong[i]), &ms) == ERR_INVALID);
        CHECK_EQ(ms, 42);
    }
    int64_t ms = 42;
    CHECK(time_parse(span_of("2026-06-01 00:00:0\0", 19), &ms) == ERR_INVALID);
    CHECK(time_parse(span_of(NULL, 0), &ms) == ERR_INVALID);
    CHECK_EQ(ms, 42);
}

static void only_real_dates_are_read(void) {
    static const char *const wrong[] = {
        "2026-02-29 00:00:00", "2026-02-30 00:00:00", "2100-02-29 00:00:00", "2024-02-30 00:00:00",
        "2026-00-01 00:00:00", "2026-13-01 00:00:00", "2026-01-00 00:00:00", "2026-01-32 00:00:00",
        "2026-04-31 00:00:00", "2026-06-31 00:00:00", "2026-09-31 00:00:00", "2026-11-31 00:00:00",
        "2026-06-01 24:00:00", "2026-06-01 00:60:00", "2026-06-01 00:00:60", "1969-12-31 23:59:59",
        "0000-01-01 00:00:00",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        int64_t ms = 42;
        CHECK(time_parse(span_str(wrong[i]), &ms) == ERR_INVALID);
        CHECK_EQ(ms, 42);
    }
    int64_t ms;
    CHECK(time_parse(span_str("2024-02-29 23:59:59"), &ms) == OK);
    CHECK(time_parse(span_str("2000-02-29 00:00:00"), &ms) == OK);
    CHECK(ms == INT64_C(951782400000));
    CHECK(time_parse(span_str("9999-12-31 23:59:59"), &ms) == OK);
    CHECK(ms == INT64_C(253402300799000));
}

static void the_clocks_run(void) {
    int64_t wall = clock_now_ms();
    CHECK(wall > INT64_C(1700000000000));
    int64_t before = clock_monotonic_us();
    CHECK(clock_monotonic_us() >= before);
    CHECK(clock_now_ms() / 1000 - (int64_t)time(NULL) <= 1);
}

#define HOUR INT64_C(3600000)

static void set_back_it_goes_on(void) {
    struct steady_clock c = {0};
    int64_t wall = INT64_C(1780000000000), us = 5000000;
    CHECK(steady_clock_tell(&c, wall, us) == wall);
    CHECK(steady_clock_tell(&c, wall + 100, us + 100000) == wall + 100);
    int64_t was = wall + 100;
    wall -= 2 * HOUR;
    for (int ms = 0; ms <= 10000; ms++) { /* asked all the time, it does not stand still */
        int64_t now = steady_clock_tell(&c, wall + ms, us + 100000 + ms * 1000);
        CHECK(now == was + ms * 9 / 10);
    }
    CHECK_EQ(c.times_back, 1);
    CHECK(c.ahead_ms > 2 * HOUR - 2000 && c.ahead_ms < 2 * HOUR);
    us += 100000;
    int64_t later = 21 * HOUR; /* the wall clock has caught up */
    CHECK(steady_clock_tell(&c, wall + later, us + later * 1000) == wall + later);
    CHECK_EQ(c.ahead_ms, 0);
    CHECK(steady_clock_tell(&c, wall + later + 24 * HOUR, us + later * 1000) ==
          wall + later + 24 * HOUR); /* forwards it follows at once */
    CHECK_EQ(c.times_back, 1);
    CHECK_EQ(c.times_forward, 1);
}

/* Twice, and by so little that nobody needs to know. */
static void set_back_again(void) {
    struct steady_clock c = {.now = INT64_C(1780000000000)}; /* what it was before a restart */
    int64_t wall = c.now - HOUR, us = 1;
    CHECK(steady_clock_tell(&c, wall, us) == wall + HOUR);
    CHECK_EQ(c.times_back, 0);
    CHECK(c.ahead_ms == HOUR);
    CHECK(steady_clock_tell(&c, wall - HOUR, us + 10000) == wall + HOUR + 9);
    CHECK_EQ(c.times_back, 1);
    CHECK(steady_clock_tell(&c, wall - HOUR - 500, us + 20000) == wall + HOUR + 18);
    CHECK_EQ(c.times_back, 1);
}

static bool reads_rfc3339(const char *text, int64_t instant, int32_t nanos, bool has_zone) {
    struct rfc3339_time t;
    return time_parse_rfc3339(text, strlen(text), &t) && t.instant == instant && t.nanos == nanos &&
           t.has_zone == has_zone;
}

static void rfc3339_is_read_strictly(void) {
    CHECK(reads_rfc3339("2026-06-01T00:00:00Z", 1780272000, 0, true));
    CHECK(reads_rfc3339("2026-06-01t00:00:00.25z", 1780272000, 250000000, true));
    CHECK(reads_rfc3339("2026-06-01T01:30:00.1234567899+01:30", 1780272000, 123456789, true));
    CHECK(reads_rfc3339("2026-05-31T23:00:00-01:00", 1780272000, 0, true));
    CHECK(reads_rfc3339("2026-06-01T00:00:00.5", 1780272000, 500000000, false));
    CHECK(reads_rfc3339("0001-01-01T00:00:00.5Z", -62135596800, 500000000, true));
    CHECK(reads_rfc3339("9999-12-31T23:59:59Z", 253402300799, 0, true));
    static const char *const wrong[] = {"",
                                        "2026-06-01",
                                        "2026-06-01 00:00:00Z",
                                        " 2026-06-01T00:00:00Z",
                                        "2026-06-01T00:00:00Z ",
                                        "2026-6-1T00:00:00Z",
                                        "12026-06-01T00:00:00Z",
                                        "2026-02-29T00:00:00Z",
                                        "2026-00-01T00:00:00Z",
                                        "2026-06-00T00:00:00Z",
                                        "2026-06-01T24:00:00Z",
                                        "2026-06-30T23:59:60Z",
                                        "2026-06-01T00:00:000Z",
                                        "2026-06-01T00:00:00.Z",
                                        "2026-06-01T00:00:00+01",
                                        "2026-06-01T00:00:00+0100",
                                        "2026-06-01T00:00:00+24:00",
                                        "2026-06-01T00:00:00+01:60"};
    struct rfc3339_time t;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        CHECK(!time_parse_rfc3339(wrong[i], strlen(wrong[i]), &t));
    CHECK(!time_parse_rfc3339("2026-06-01T00:00:00Z\0", 21, &t) &&
          !time_parse_rfc3339(NULL, 0, &t));
}

int main(void) {
    RUN(known_times);
    RUN(other_times_are_clamped);
    RUN(every_day_agrees_with_the_library);
    RUN(only_the_exact_form_is_read);
    RUN(only_real_dates_are_read);
    RUN(rfc3339_is_read_strictly);
    RUN(the_clocks_run);
    RUN(set_back_it_goes_on);
    RUN(set_back_again);
    return check_done();
}
