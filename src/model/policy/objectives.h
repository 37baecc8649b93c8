/* The policy field `objectives` (docs/guides/alerts.md#objectives). Pure functions; any thread. */
#pragma once

#include "model/fields.h"

#define FINISH_SECONDS_MAX (365 * 86400)
#define DEAD_PER_HOUR_MAX 1000000000
#define DEAD_PER_HOUR_DEFAULT 1

enum objective {
    OBJECTIVE_FINISH = 1,
    OBJECTIVE_SUCCESS = 2,
    OBJECTIVE_DEAD_SHARE = 4,
    OBJECTIVE_DEAD_PER_HOUR = 8,
    OBJECTIVE_TRIAGE = 16,
};

/* Zeros declare nothing. */
struct objectives {
    int64_t finish_ms, success_ms, triage_ms; /* 0 = none */
    double dead_share, dead_per_hour;
    bool has_dead_share, has_dead_per_hour;
    uint8_t declined,
        inherited; /* bits of enum objective: those that are `off`, and those from the server's defaults */
};

static inline bool objectives_limit_deaths(const struct objectives *o) {
    return o->has_dead_share || o->has_dead_per_hour;
}

static inline bool objectives_are_set(const struct objectives *o) {
    return o->finish_ms != 0 || o->success_ms != 0 || o->triage_ms != 0 ||
           objectives_limit_deaths(o);
}

/* The bits of those that are set. */
static inline unsigned objectives_set(const struct objectives *o) {
    return (o->finish_ms != 0 ? OBJECTIVE_FINISH : 0U) |
           (o->success_ms != 0 ? OBJECTIVE_SUCCESS : 0U) |
           (o->triage_ms != 0 ? OBJECTIVE_TRIAGE : 0U) |
           (o->has_dead_share ? OBJECTIVE_DEAD_SHARE : 0U) |
           (o->has_dead_per_hour ? OBJECTIVE_DEAD_PER_HOUR : 0U);
}

/* Whether an objective replaces the inferred health rules on its subject. A server default only adds to them. */
static inline bool objective_replaces_rules(const struct objectives *o, enum objective objective) {
    return objectives_set(o) & ~(unsigned)o->inherited & objective;
}

void objectives_check(const struct json *value, struct field_errors *errors);
/* True for the value with which a queue declines a default. */
bool objective_is_off(const struct json *value);
