/* Measures how long a failure takes to return after the consumer has taken a letter (docs/design/sources.md#return-time).
 * Nothing here is durable. Loop thread.
 *
 * T1 A letter's time to die is its retries plus the consumer's backlog, so the shortest time of a cause bounds its retries.
 * T2 A late return raises the time of its topic, for a day or until the source is replaced. */
#pragma once

#include "model/evidence.h"
#include "model/source_record.h"

struct cohort;
struct engine;
struct job;
struct slot;

/* T1. The longest of the causes' shortest times, or -1 if no letter has a usable one. */
int64_t death_times_estimate_ms(const struct death_times *times);
/* T2. 0 without a late return. */
int64_t engine_late_return_ms(const struct engine *e, struct span source, struct span topic);

/* -- internal to src/engine/ ------------------------------------------------------------------- */

/* `died_at` is the letter's creation time. */
void death_times_add(struct death_times *times, const struct engine *e, const struct slot *s,
                     const struct source_origin *origin, int64_t died_at);

/* Call when members of the cohort have closed. */
void late_returns_note_closing(struct job *j, const struct cohort *c, int64_t now,
                               int64_t clock_ms);
/* The record of this kept copy has failed. `died_at` is 0 if it is unknown. */
void late_returns_add(struct engine *e, const struct slot *kept, int64_t now, int64_t died_at);
void late_returns_expire(struct engine *e, struct span source, int64_t now);
/* The minimum time between the moment at which a letter is taken and its closing. `topic` is a hash. */
int64_t late_returns_wait_ms(const struct engine *e, struct span source, uint64_t topic);
