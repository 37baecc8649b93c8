#include "health/surge.h"

#include <string.h>
#include <sys/param.h>

enum { KNOWN_MINUTES_MIN = 30 };

static uint64_t window_at(const struct death_history *h, int age) {
    uint64_t sum = 0;
    for (int i = age; i < age + SURGE_MINUTES; i++)
        sum += h->minutes[i];
    return sum;
}

void death_history_add(struct death_history *h, int64_t minutes, uint64_t deaths) {
    for (int64_t i = 0; i < MIN(minutes, SURGE_HISTORY_MINUTES); i++) {
        memmove(h->minutes + 1, h->minutes, sizeof h->minutes - sizeof *h->minutes);
        h->minutes[0] = 0;
        h->count = MIN(h->count + 1, SURGE_HISTORY_MINUTES);
        h->peak = MAX(h->peak, window_at(h, SURGE_MINUTES));
    }
    h->minutes[0] = (uint32_t)MIN(deaths, UINT32_MAX);
}

uint64_t death_history_recent(const struct death_history *h) {
    return window_at(h, 0);
}

uint64_t death_history_peak(const struct death_history *h) {
    uint64_t peak = h->peak;
    for (int age = 0; age < SURGE_MINUTES; age++)
        peak = MAX(peak, window_at(h, age));
    return peak;
}

bool death_history_has_surge(const struct death_history *h, uint64_t peak) {
    const uint64_t recent = death_history_recent(h);
    if (h->count < KNOWN_MINUTES_MIN || recent <= SURGE_TOLERATED_DEATHS)
        return false;
    uint64_t worst = peak;
    for (int age = SURGE_MINUTES; age + SURGE_MINUTES <= SURGE_HISTORY_MINUTES; age++)
        worst = MAX(worst, window_at(h, age));
    return recent >= SURGE_FACTOR * worst;
}
