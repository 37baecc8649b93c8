/* The policy field `objectives` (docs/guides/alerts.md#objectives). Pure functions; any thread. */
#pragma once

#include "model/fields.h"

#define FINISH_SECONDS_MAX (365 * 86400)
#define DEAD_PER_HOUR_MAX 1000000000
#define DEAD_PER_HOUR_DEFAULT 1
#define OBJECTIVES_FORMAT 8 /* of records */

/* Zeros declare nothing. */
struct objectives {
    int64_t finish_ms, success_ms; /* 0 = none */
    double dead_share, dead_per_hour;
    bool has_dead_share, has_dead_per_hour;
    bool is_default; /* from the setting `objectives-default` */
};

static inline bool objectives_limit_deaths(const struct objectives *o) {
    return o->has_dead_share || o->has_dead_per_hour;
}

static inline bool objectives_are_set(const struct objectives *o) {
    return o->finish_ms != 0 || o->success_ms != 0 || objectives_limit_deaths(o);
}

void objectives_check(const struct json *value, struct field_errors *errors);
/* `value` has passed that check, or is NULL. */
struct objectives objectives_read(const struct json *value);
