/* The time at which retention (engine/retention.h) or a time to live discards a dead letter. */
#pragma once

#include "engine/store/context.h"

/* The earlier of two times, where 0 means never. */
int64_t earlier_deadline(int64_t a, int64_t b);
/* True if the retention of the queue that stores the letter covers it. */
bool retention_covers(struct letter_place start, const struct slot *s, const struct letter *l);
/* The end of the retention of `q`, which stores or owns the letter; 0 if it does not apply. */
int64_t retention_end(const struct queue *q, const struct slot *s, const struct letter *l);

/* When retention or a time to live discards the letter; 0 = never. */
int64_t letter_expiry(const struct engine_state *st, const struct letter *l);
/* True if retention would remove the discarded letter `s` as soon as it is restored to `state`. */
bool retention_has_ended(const struct engine_state *st, const struct slot *s, enum state state,
                         int64_t now);
