/* Inside this file, instants and local times are in seconds, as in base/time_zone.h. */
#include "model/schedule/calendar.h"

#include "base/time_zone.h"

#include <sys/param.h>
#include <time.h>

enum {
    MINUTE = 60,
    HOUR = 60 * MINUTE,
    DAY = 24 * HOUR,
    MONTH_DAYS_MIN = 28,
    COUNT_STEPS_MAX = 32,
    COUNT_STEP_DAYS = 128
};
/* A 29 February can take 40 years to fall on the same weekday again. */
#define HORIZON (INT64_C(41) * 366 * DAY)

static int time_of_day(int64_t local) {
    return (int)((local % DAY + DAY) % DAY);
}

static uint64_t values_from(const struct cron *c, enum cron_field field, int first) {
    return c->values[field] >> first << first;
}

/* The first matching time of a day from `time` on, or -1. */
static int first_time_from(const struct cron *c, int time) {
    const int minutes = (time + MINUTE - 1) / MINUTE, hour = minutes / 60;
    const uint64_t in_this_hour = values_from(c, CRON_MINUTE, minutes % 60);
    if (cron_has(c, CRON_HOUR, hour) && in_this_hour != 0)
        return hour * HOUR + __builtin_ctzll(in_this_hour) * MINUTE;
    const uint64_t later_hours = values_from(c, CRON_HOUR, hour + 1);
    if (later_hours == 0)
        return -1;
    return __builtin_ctzll(later_hours) * HOUR + __builtin_ctzll(c->values[CRON_MINUTE]) * MINUTE;
}

/* 0 if the date matches. Otherwise the number of days that can be passed over. */
static int days_to_skip(const struct cron *c, time_t local) {
    struct tm date;
    gmtime_r(&local, &date);
    if (!cron_has(c, CRON_MONTH, date.tm_mon + 1))
        return MAX(MONTH_DAYS_MIN + 1 - date.tm_mday, 1);
    const bool has_day = cron_has(c, CRON_DAY, date.tm_mday);
    const bool has_weekday = cron_has(c, CRON_WEEKDAY, date.tm_wday);
    const bool matches = c->matches_either_day ? has_day || has_weekday : has_day && has_weekday;
    return matches ? 0 : 1;
}

/* The first matching local time in [from, end), or TIME_NEVER. */
static int64_t first_match(const struct cron *c, int64_t from, int64_t end) {
    while (from < end) {
        const int64_t midnight = from - time_of_day(from);
        const int skip = days_to_skip(c, from), time = first_time_from(c, time_of_day(from));
        if (skip == 0 && time >= 0)
            return midnight + time < end ? midnight + time : TIME_NEVER;
        from = midnight + (int64_t)MAX(skip, 1) * DAY;
    }
    return TIME_NEVER;
}

/* A fixed time is due when the clocks first reach or pass it. */
static int64_t next_fixed(const struct calendar *c, int64_t after) {
    int64_t local = after + time_zone_period(c->zone, after).offset, instant;
    do {
        local = first_match(&c->cron, local + 1, TIME_NEVER);
        instant = time_zone_first_instant(c->zone, local);
    } while (instant <= after); /* in a repeated hour */
    return instant;
}

/* Any other time is due whenever the clocks show it. */
static int64_t next_recurring(const struct calendar *c, int64_t after) {
    for (int64_t from = after + 1; from < after + HORIZON;) {
        const struct zone_period period = time_zone_period(c->zone, from);
        const int64_t end = MIN(period.ends_at, after + HORIZON);
        const int64_t local = first_match(&c->cron, from + period.offset, end + period.offset);
        if (local != TIME_NEVER)
            return local - period.offset;
        from = MAX(end, from + 1);
    }
    return TIME_NEVER;
}

int64_t calendar_next(const struct calendar *c, int64_t after) {
    const int64_t next =
        c->cron.is_fixed_time ? next_fixed(c, after / 1000) : next_recurring(c, after / 1000);
    return next != TIME_NEVER ? next * 1000 : TIME_NEVER;
}

/* The number of matching times of a day before `time`, which may be DAY. */
static int times_before(const struct cron *c, int time) {
    const int minutes = (time + MINUTE - 1) / MINUTE, hour = minutes / 60;
    const uint64_t all = c->values[CRON_MINUTE];
    const int hours = __builtin_popcountll(c->values[CRON_HOUR] ^ values_from(c, CRON_HOUR, hour));
    const int in_this_hour =
        cron_has(c, CRON_HOUR, hour)
            ? __builtin_popcountll(all ^ values_from(c, CRON_MINUTE, minutes % 60))
            : 0;
    return hours * __builtin_popcountll(all) + in_this_hour;
}

static int nth_value(uint64_t values, int index) {
    for (; index > 0; index--)
        values &= values - 1;
    return __builtin_ctzll(values);
}

/* The matching time of a day that has `index` others before it. */
static int nth_time(const struct cron *c, int index) {
    const int per_hour = __builtin_popcountll(c->values[CRON_MINUTE]);
    return nth_value(c->values[CRON_HOUR], index / per_hour) * HOUR +
           nth_value(c->values[CRON_MINUTE], index % per_hour) * MINUTE;
}

/* Adds the times after `due->latest` a day at a time. Until the zone's next transition, every matching local time is due once. */
static void count_within_period(const struct calendar *c, int64_t until, struct due_count *due) {
    const int64_t instant = due->latest / 1000;
    const struct zone_period period = time_zone_period(c->zone, instant);
    const int64_t from = instant + 1 + period.offset;
    const int64_t end =
        MIN(MIN(period.ends_at, until + 1), instant + (int64_t)COUNT_STEP_DAYS * DAY) +
        period.offset;
    int64_t last_midnight = 0;
    int last_index = -1;
    for (int64_t midnight = from - time_of_day(from); midnight < end;) {
        const int skip = days_to_skip(&c->cron, midnight);
        const int first = times_before(&c->cron, (int)MAX(from - midnight, 0));
        const int beyond = times_before(&c->cron, (int)MIN(end - midnight, DAY));
        if (skip == 0 && first < beyond) {
            due->count += (uint64_t)(beyond - first);
            last_midnight = midnight;
            last_index = beyond - 1;
        }
        midnight += (int64_t)MAX(skip, 1) * DAY;
    }
    if (last_index >= 0)
        due->latest = (last_midnight + nth_time(&c->cron, last_index) - period.offset) * 1000;
}

struct due_count calendar_count(const struct calendar *c, int64_t after, int64_t until) {
    struct due_count due = {.latest = after};
    for (int steps = 0;; steps++) {
        const int64_t next = calendar_next(c, due.latest);
        if (next > until || steps == COUNT_STEPS_MAX)
            return due;
        due.latest = next;
        due.count++;
        count_within_period(c, until / 1000, &due);
    }
}
