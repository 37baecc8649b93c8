/* The start of a queue's retention (engine/retention.h) and its last shortening, in its record. They are members of the JSON object
 * `alert_state`. Pure functions. */
#pragma once

#include "log/record.h"

#define RETENTION_START_MEMBER "retention_start"
#define RETENTION_CUT_MEMBER "retention_cut"

#define RETENTION_COVERS_ALL ((struct letter_place){INT64_MIN, 1})
/* The `alert_state` of a new queue with that start. */
#define RETENTION_COVERS_ALL_JSON "{\"retention_start\":{\"dead_seq\":1}}"

/* Zero if the record has none. */
struct letter_place retention_start_get(const struct record_queue *r);
/* Keeps the other members; zero removes the start. `storage` must be empty, and then holds r->alert_state. */
void retention_start_set(struct record_queue *r, struct letter_place start, struct buf *storage);

/* The last change that shortened the retention while the queue had dead letters; zero if there was none. */
struct retention_cut {
    int64_t at;
    uint64_t next_id; /* messages with lower ids were stored at that time */
};
/* As for the start. */
struct retention_cut retention_cut_get(const struct record_queue *r);
void retention_cut_set(struct record_queue *r, struct retention_cut cut, struct buf *storage);
