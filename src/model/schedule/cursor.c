#include "model/schedule/cursor.h"

/* The number of spans that begin by `at`. */
static size_t spans_until(const struct schedule_cursor *c, int64_t at) {
    size_t n = 0;
    while (n < c->span_count && c->spans[n].first <= at)
        n++;
    return n;
}

static int64_t gap_before(const struct schedule_cursor *c, size_t i) {
    return c->spans[i].first - c->spans[i - 1].last;
}

/* Joins the two closest spans, except those around `at`. The times between them can then no longer come back. */
static void join_closest_spans(struct schedule_cursor *c, int64_t at) {
    const size_t kept = spans_until(c, at);
    size_t second = 0;
    for (size_t i = 1; i < c->span_count; i++)
        if (i != kept && (second == 0 || gap_before(c, i) < gap_before(c, second)))
            second = i;
    c->spans[second].first = c->spans[second - 1].first;
    memmove(&c->spans[second - 1], &c->spans[second], (c->span_count - second) * sizeof *c->spans);
    c->span_count--;
}

static void move_to_end_of(struct schedule_cursor *c, struct handled_span *span) {
    c->position = span->last;
    span->missed = c->missed;
}

/* `at` is in no span. */
static void begin_span(struct schedule_cursor *c, int64_t at) {
    if (c->span_count == CURSOR_SPANS_MAX)
        join_closest_spans(c, at);
    const size_t i = spans_until(c, at);
    memmove(&c->spans[i + 1], &c->spans[i], (c->span_count - i) * sizeof *c->spans);
    c->span_count++;
    c->spans[i] = (struct handled_span){.first = at, .last = at};
    move_to_end_of(c, &c->spans[i]);
}

void cursor_start(struct schedule_cursor *c, int64_t now) {
    const size_t n = spans_until(c, now);
    if (n > 0 && now <= c->spans[n - 1].last)
        move_to_end_of(c, &c->spans[n - 1]);
    else
        begin_span(c, now);
}

void cursor_mark_handled(struct schedule_cursor *c, int64_t due) {
    const size_t n = spans_until(c, due);
    if (n > 0 && c->spans[n - 1].last == c->position)
        c->position = c->spans[n - 1].last = due;
    else
        begin_span(c, due);
}

int64_t cursor_last_handled(const struct schedule_cursor *c) {
    const size_t n = spans_until(c, c->position);
    return n > 0 ? c->spans[n - 1].last : c->position;
}

int64_t cursor_before_missed(const struct schedule_cursor *c, int64_t due) {
    const size_t n = spans_until(c, due);
    const bool follows_missed =
        n > 1 && c->spans[n - 1].first == due && c->spans[n - 1].missed > c->spans[n - 2].missed;
    return follows_missed ? c->spans[n - 2].last : due - 1;
}

/* K3: the times that a wrong clock has jumped over are due again, and were not missed. */
static enum cursor_step follow_clock_back(struct schedule_cursor *c, int64_t now) {
    const size_t n = spans_until(c, now);
    if (n == 0) {
        cursor_start(c, now);
        return CURSOR_MOVED;
    }
    const struct handled_span *span = &c->spans[n - 1];
    if (span->last == c->position)
        return CURSOR_WAITS;
    c->position = span->last;
    c->missed = span->missed;
    return CURSOR_MOVED;
}

enum cursor_step cursor_advance(struct schedule_cursor *c, const struct calendar *calendar,
                                int64_t now, int64_t *ret_due) {
    if (now < c->position)
        return follow_clock_back(c, now);
    /* A span lies ahead if its times were handled while the clock was wrong. */
    const size_t ahead = spans_until(c, c->position);
    const bool reaches_span = ahead < spans_until(c, now);
    const struct due_count due =
        calendar_count(calendar, c->position, reaches_span ? c->spans[ahead].first - 1 : now);
    if (due.count > 1) {
        c->missed += due.count - 1;
        c->position = due.latest - 1;
        return CURSOR_MOVED;
    }
    if (due.count == 1) {
        *ret_due = due.latest;
        return CURSOR_DUE;
    }
    if (!reaches_span)
        return CURSOR_WAITS;
    move_to_end_of(c, &c->spans[ahead]);
    return CURSOR_MOVED;
}

int64_t cursor_next(const struct schedule_cursor *c, const struct calendar *calendar,
                    int64_t after) {
    int64_t next = calendar_next(calendar, after);
    for (size_t i = 0; i < c->span_count; i++)
        if (c->spans[i].first <= next && next <= c->spans[i].last)
            next = calendar_next(calendar, c->spans[i].last);
    return next;
}
