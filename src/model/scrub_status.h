/* The state of a server's background scrub (docs/operations/damaged-data.md), for the metrics and the doctor. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define SCRUB_RATE_DEFAULT (8 * 1024 * 1024) /* bytes per second */
#define SCRUB_RATE_MIN (64 * 1024)
#define SCRUB_INTERVAL_DEFAULT_S 86400
#define SCRUB_INTERVAL_MAX_S (3 * 86400)
#define SCRUB_STALE_S (7 * 86400) /* also in the rule NixieScrubStale */

struct scrub_status {
    bool is_on;
    /* Since the last complete pass began; before the first one, since the process started. */
    int64_t age_ms;
    uint64_t passes, read_bytes, repairs; /* since the process started */
    uint64_t restored;                    /* records that POST /repair has replaced */
    uint64_t damaged;                     /* known locations that are not repaired */
};
