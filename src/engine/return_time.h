/* Measures how long a failure takes to return after the consumer has taken a letter (src/sources/README.md#return-time).
 * Nothing here is durable. Loop thread.
 *
 * T1 A letter's time to die is its retries plus the consumer's backlog, so the shortest time of a cause bounds its retries.
 *    It is a guess, and lengthens only the wait of a job's sample.
 * T2 A late return raises the time of its topic, for a day or until the source is replaced. */
#pragma once

#include "base/bytes.h"
#include "model/evidence.h"

struct engine;

#define LATE_RETURN_BASIS "a recent failure that returned late"

/* T1. The longest of the causes' shortest times, or -1 if no letter has a usable one. */
int64_t death_times_estimate_ms(const struct death_times *times);
/* T2. 0 without a late return. */
int64_t engine_late_return_ms(const struct engine *e, struct span source, struct span topic);
