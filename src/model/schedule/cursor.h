/* A schedule's progress through its due times (src/engine/admin/schedules/README.md#the-cursor). Pure functions; any thread.
 *
 * K1 Each due time up to `position` was handled (it ran or was skipped), was counted as missed, or fell into a pause.
 * K2 Each handled time lies in a span, and no time in a span is ever due again.
 * K3 The position moves back only with the clock, over times that were missed. */
#pragma once

#include "model/schedule/calendar.h"

#define CURSOR_SPANS_MAX 8

/* Consecutive handled times, or the moment of a start. */
struct handled_span {
    int64_t first, last;
    uint64_t missed; /* the cursor's count at `last` */
};

/* Begins as zeros, and then needs cursor_start. */
struct schedule_cursor {
    int64_t position;
    uint64_t missed;
    uint8_t span_count;
    struct handled_span spans[CURSOR_SPANS_MAX]; /* in order; they do not overlap */
};

/* For a new, changed or resumed schedule: the times up to `now` are neither due nor missed. */
void cursor_start(struct schedule_cursor *c, int64_t now);

enum cursor_step {
    CURSOR_WAITS, /* no time is due */
    CURSOR_MOVED, /* store it, and call again */
    CURSOR_DUE,   /* *ret_due is the only due time; the cursor is unchanged */
};
/* One bounded step towards `now`. */
enum cursor_step cursor_advance(struct schedule_cursor *c, const struct calendar *calendar,
                                int64_t now, int64_t *ret_due);
/* After CURSOR_DUE. */
void cursor_mark_handled(struct schedule_cursor *c, int64_t due);

/* The last time that was handled, or the moment of the last start if that is later. */
int64_t cursor_last_handled(const struct schedule_cursor *c);
/* If times were missed directly before the handled time `due`, the last one that was handled before them; otherwise `due` - 1. */
int64_t cursor_before_missed(const struct schedule_cursor *c, int64_t due);
/* The first time after `after` that will be due, or TIME_NEVER. */
int64_t cursor_next(const struct schedule_cursor *c, const struct calendar *calendar,
                    int64_t after);
