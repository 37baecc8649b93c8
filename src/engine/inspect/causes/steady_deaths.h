/* Finds a cause that keeps killing messages, however many others succeed (src/health/README.md#failing-causes). Pure functions.
 * Internal to src/engine/. */
#pragma once

#include "log/record.h"

enum { STEADY_SILENCE_MAX_MS = 30 * 60 * 1000 }; /* without a death; no cause is steady after it */

struct steady_deaths {
    bool is_steady;        /* half of the deaths suffice, so that an open alert does not flap */
    int64_t failing_since; /* 0 unless 30 messages have died within an hour */
};
struct steady_deaths steady_deaths_of(const struct record_group *r, int64_t now);
