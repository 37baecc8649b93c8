/* The start of a queue's retention (engine/retention.h) in its record. It is a member of the JSON object `alert_state`, where
 * release 0.4 ignores it; that release refuses the field in which 0.5 stored it. Pure functions. */
#pragma once

#include "log/record.h"

#define RETENTION_COVERS_ALL ((struct letter_place){INT64_MIN, 1})
/* The `alert_state` of a new queue with that start. */
#define RETENTION_COVERS_ALL_JSON "{\"retention_start\":{\"dead_seq\":1}}"

/* Zero if the record has none. */
struct letter_place retention_start_get(const struct record_queue *r);
/* Keeps the other members; zero removes the start. `storage` must be empty, and then holds r->alert_state. */
void retention_start_set(struct record_queue *r, struct letter_place start, struct buf *storage);
