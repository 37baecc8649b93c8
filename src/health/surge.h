/* The deaths of a dying incident by minute, and the rule that finds a surge in them (src/health/README.md#incidents). Pure functions;
 * any thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    SURGE_MINUTES = 5,
    SURGE_HISTORY_MINUTES = 60 + SURGE_MINUTES,
    SURGE_TOLERATED_DEATHS = 10,
    SURGE_FACTOR = 10,
};

/* Zeros are the initial state. */
struct death_history {
    uint32_t minutes[SURGE_HISTORY_MINUTES]; /* the newest first */
    uint32_t count;                          /* of the minutes that are known */
    uint64_t peak; /* the most deaths in any SURGE_MINUTES before the last ones */
};

/* Adds a number of minutes, of which only the last has deaths. */
void death_history_add(struct death_history *h, int64_t minutes, uint64_t deaths);
/* The deaths of the last SURGE_MINUTES. */
uint64_t death_history_recent(const struct death_history *h);
/* The most deaths in any SURGE_MINUTES, including the last ones. */
uint64_t death_history_peak(const struct death_history *h);
/* Compares the recent deaths with the hour before, and with `peak`, which may be 0. */
bool death_history_has_surge(const struct death_history *h, uint64_t peak);
