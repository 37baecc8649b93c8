#include "sources/runner/outbox_waits.h"

#include "sources/runner/sources.h"

#include <string.h>
#include <sys/param.h>

/* A row may be timed from this much after its arrival. */
enum { MARK_INTERVAL_MS = 10000 };
_Static_assert((OUTBOX_MARKS_MAX - 3) * MARK_INTERVAL_MS >= OUTBOX_OVERDUE_MS,
               "the rows of a dropped mark must remain overdue");

int64_t waits_update(struct outbox_waits *w, int64_t now, int64_t min_id, int64_t max_id) {
    size_t count = 0;
    for (size_t i = 0; i < w->count; i++) {
        struct outbox_mark mark = w->marks[i];
        /* Otherwise a mark would cover all new rows after a restart of the sequence. */
        mark.max_id = MIN(mark.max_id, max_id);
        if (mark.max_id >= min_id && mark.seen_at <= now)
            w->marks[count++] = mark;
    }
    if (count == OUTBOX_MARKS_MAX) { /* the oldest one stays, so that a stuck row keeps its age */
        count--;
        memmove(&w->marks[1], &w->marks[2], (count - 1) * sizeof w->marks[0]);
    }
    if (count == 0 || now - w->marks[count - 1].seen_at >= MARK_INTERVAL_MS)
        w->marks[count++] = (struct outbox_mark){max_id, now};
    w->count = count;
    return w->marks[0].seen_at;
}
