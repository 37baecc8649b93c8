/* The policy member `archive`. An archive is a queue that delivers nothing: it keeps the messages of its topic so that
 * other queues can seek to them. One with `first_id` is a snapshot. Pure functions; any thread. */
#pragma once

#include "model/fields.h"

struct archive_policy {
    bool is_set;
    bool is_incomplete; /* a snapshot whose creation has not finished */
    uint64_t
        first_id; /* the first id that was issued after the snapshot's creation; 0 = not a snapshot */
    int64_t expires_at; /* when the queue is deleted; 0 = never */
};

void archive_policy_check(const struct json *value, struct field_errors *errors);
/* `value` has been checked, or is NULL. */
struct archive_policy archive_policy_read(const struct json *value);
/* Appends the stored form of extensions that consist of this member. */
void archive_policy_write(const struct archive_policy *a, struct buf *out);
