/* The text forms of XML Schema's simple types. Times and durations are milliseconds. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* .NET's largest TimeSpan stands for "never". Clients round it, so anything from its whole days on counts. */
#define XSD_NEVER_MS (INT64_C(10675199) * 86400000)

bool xsd_bool_parse(struct span text, bool *ret) MUST_CHECK;
bool xsd_integer_parse(struct span text, int64_t *ret) MUST_CHECK;
bool xsd_double_parse(struct span text, double *ret) MUST_CHECK; /* finite numbers only */
/* "PT1M30S". The result is rounded up, and its magnitude is at most XSD_NEVER_MS. A year has 365 days, and a month 30. */
bool xsd_duration_parse(struct span text, int64_t *ret_ms) MUST_CHECK;
/* "2026-01-31T12:00:00.5+01:00", from 1970 on. Without a zone it is UTC. */
bool xsd_time_parse(struct span text, int64_t *ret_ms) MUST_CHECK;

void xsd_duration_add(struct buf *out, int64_t ms);
void xsd_time_add(struct buf *out, int64_t ms);
