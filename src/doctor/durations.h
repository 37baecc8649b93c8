/* Durations in the texts of findings. Internal to doctor/. */
#pragma once

#include "base/bytes.h"

#define SECOND_MS INT64_C(1000)
#define MINUTE_MS (60 * SECOND_MS)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)

/* A setting, in the largest unit that is exact: "90 s", "5 min", "12 days". */
void doctor_put_time(struct buf *out, int64_t ms);
/* A period, rounded down to two adjacent units: "7 min 30 s". */
void doctor_put_span(struct buf *out, int64_t ms);
