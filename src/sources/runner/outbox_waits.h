/* Times how long the lowest row has been in an outbox, also while the backlog moves (src/sources/postgres/README.md#clocks). No I/O; one
 * thread at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define OUTBOX_MARKS_MAX 64

/* Initially zero, and again whenever the table is empty. */
struct outbox_waits {
    struct outbox_mark {
        int64_t max_id, seen_at; /* the rows up to this id were in the table at this time */
    } marks[OUTBOX_MARKS_MAX];   /* oldest first */
    size_t count;
};

/* Takes the range of ids that the table has now, and returns when its lowest row was first seen. */
int64_t waits_update(struct outbox_waits *w, int64_t now, int64_t min_id, int64_t max_id);
