/* The due times of a cron expression in a time zone, in milliseconds since the epoch. Pure functions; any thread. */
#pragma once

#include "base/clock.h"
#include "model/schedule/cron.h"

struct time_zone;

struct calendar {
    struct cron cron;
    const struct time_zone *zone;
};

/* The first due time after `after`. TIME_NEVER if the zone's clocks skip all of them. */
int64_t calendar_next(const struct calendar *c, int64_t after);

struct due_count {
    uint64_t count;
    int64_t latest; /* of the counted times */
};
/* Counts the due times in (after, until]. To bound its work, it may stop early, but not before the second of them. */
struct due_count calendar_count(const struct calendar *c, int64_t after, int64_t until);
