/* An undo point is the state of a log just before a bulk removal (src/backup/README.md#undo-points). Each writes its audit entry no
 * later than its first change, so the point is the start of that entry's frame. Pure functions; any thread. */
#pragma once

#include "log/frame_stream.h"
#include "log/record_fields.h"
#include "model/backup.h"

#define UNDO_POINTS_MAX 16 /* in one hour, or in one round of a follower */

/* Finds the points in a stream of records. */
struct undo_points {
    /* Set by the caller. Compaction copies old audit entries, so one is new only from this number on. */
    uint64_t first_new;
    bool is_out_of_order; /* the stream has a gap, so compaction may have moved new entries, too */
    int64_t since;        /* then, earlier entries are old whatever their number */

    uint64_t next_audit; /* above all entries so far; 0 before the first */
    /* Oldest first. Only `before`, `next_audit`, `at`, and the members that define the end are set. */
    struct backup items[UNDO_POINTS_MAX + 1];
    size_t count;
    char latest
        [BACKUP_BEFORE_BYTES]; /* the last action, unless a message or job has arrived since */
};

/* `r` is of the frame that `stream` is reading. */
void undo_points_note(struct undo_points *u, const struct frame_stream *stream,
                      const struct any_record *r);

/* The index of the point to give up, among at least three in chronological order. It is never the first or the last. */
size_t undo_points_least_useful(const struct backup *items, size_t count);
