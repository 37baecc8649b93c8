/* Time zones from the system's data, through cctz. An instant is in seconds since the epoch, and a local time is that plus the zone's
 * offset. Any thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Immutable, and valid until the process ends. */
struct time_zone;

/* Finds a zone by its name in the IANA database, in $TZDIR or /usr/share/zoneinfo; NULL if there is none, or if cctz misreads its file.
 * "UTC" needs no data. The first successful call for a name reads its file. */
const struct time_zone *time_zone_load(const char *name);
/* Distinguishes those two failures. */
bool time_zone_has_file(const char *name);
/* True if this machine has zone data that does not list the name. An old name whose file is in a separate package counts as listed. */
bool time_zone_is_unknown(const char *name);

/* -- Pure functions: */

struct zone_period {
    int64_t offset;  /* seconds east of UTC */
    int64_t ends_at; /* the instant of the next transition, or INT64_MAX */
};
struct zone_period time_zone_period(const struct time_zone *zone, int64_t instant);

/* The first instant at which the zone's clocks show `local`; for a skipped time, the instant at which they pass it. */
int64_t time_zone_first_instant(const struct time_zone *zone, int64_t local);

struct rfc3339_time {
    int64_t instant;
    int32_t nanos; /* rounded down */
    size_t fraction_digits;
    bool has_zone;
};
/* Reads "2026-01-31T12:00:00.5+01:00", in either case. Without a zone it is UTC. A leap second is refused. */
bool time_parse_rfc3339(const char *text, size_t bytes, struct rfc3339_time *ret);

#ifdef __cplusplus
}
#endif
