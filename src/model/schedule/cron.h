/* The expressions of Debian's cron (docs/guides/schedules.md#times). Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define CRON_BYTES_MAX 255

enum cron_field { CRON_MINUTE, CRON_HOUR, CRON_DAY, CRON_MONTH, CRON_WEEKDAY, CRON_FIELDS };

struct cron {
    uint64_t values[CRON_FIELDS]; /* a bit for each; Sunday is 0 */
    bool is_fixed_time;           /* neither the minute nor the hour begins with an asterisk */
    bool matches_either_day;      /* the same for the day and the weekday */
};

struct cron_error {
    char text[200]; /* continues a sentence whose subject is the expression */
};

/* An accepted expression matches at least one date in any 40 years. */
bool cron_parse(struct span text, struct cron *ret, struct cron_error *ret_error) MUST_CHECK;

static inline bool cron_has(const struct cron *c, enum cron_field field, int value) {
    return (c->values[field] >> value & 1) != 0;
}
