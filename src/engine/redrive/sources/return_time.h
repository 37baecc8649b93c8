/* Records the times to die and the late returns (engine/return_time.h). */
#pragma once

#include "engine/store/context.h"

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
