#include "engine/inspect/causes/steady_deaths.h"

#include "health/evidence.h"

#include <sys/param.h>

enum { MINUTE_MS = 60000, FAILING_DEATHS = 30, GAPS_PER_SILENCE = 3 };

/* Deaths without a silence between them. Times are in minutes. */
struct series {
    int64_t first, last, longest_gap;
    int64_t count;
    int64_t peaks[2]; /* the deaths of its two worst minutes */
};

static void extend(struct series *s, int64_t minute, int64_t deaths) {
    if (s->count == 0)
        s->first = s->last = minute;
    s->longest_gap = MAX(s->longest_gap, minute - s->last - 1);
    s->last = minute;
    s->count += deaths;
    s->peaks[1] = MAX(s->peaks[1], MIN(s->peaks[0], deaths));
    s->peaks[0] = MAX(s->peaks[0], deaths);
}

/* One burst and a few stray deaths are not steady. */
static bool is_steady(const struct series *s) {
    return 2 * s->count >= FAILING_DEATHS && s->count - s->peaks[0] - s->peaks[1] >= HEALTH_MANY;
}

/* The time without deaths that ends it: ten would have been expected, and it is no pause between batches. */
static int64_t silence_ms(const struct series *s) {
    const int64_t expected_ms = HEALTH_MANY * (s->last - s->first + 1) * MINUTE_MS / s->count;
    const int64_t ms = MAX(expected_ms, GAPS_PER_SILENCE * s->longest_gap * MINUTE_MS);
    return MIN(MAX(ms, HEALTH_LINGER_MS), STEADY_SILENCE_MAX_MS);
}

struct steady_deaths steady_deaths_of(const struct record_group *r, int64_t now) {
    struct series s = {0};
    const int64_t first = MAX(now / MINUTE_MS, r->minute_at) - GROUP_MINUTES + 1;
    for (int64_t minute = MAX(first, 0); minute <= r->minute_at; minute++) {
        const uint32_t deaths = r->minutes[minute % GROUP_MINUTES];
        if (deaths == 0)
            continue;
        if (is_steady(&s) && (minute - s.last - 1) * MINUTE_MS >= silence_ms(&s))
            s = (struct series){0};
        extend(&s, minute, deaths);
    }
    if (!is_steady(&s) || now - r->last_seen >= silence_ms(&s))
        return (struct steady_deaths){0};
    const int64_t since = MAX(s.first * MINUTE_MS, r->first_seen);
    return (struct steady_deaths){.is_steady = true,
                                  .failing_since = s.count >= FAILING_DEATHS ? since : 0};
}
