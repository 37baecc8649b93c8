/* Edits the JSON object `alert_state` of a queue's record, in which several modules keep a member. Pure functions. */
#pragma once

#include "base/json.h"
#include "log/record.h"

/* Begins a copy of the object without one member, in the empty `storage`. */
void queue_json_begin_without(const struct record_queue *r, const char *member,
                              struct json_writer *w, struct buf *storage);
/* Ends the copy, and makes it the record's. */
void queue_json_finish(struct record_queue *r, struct json_writer *w, struct buf *storage);
