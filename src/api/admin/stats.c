/* GET /stats: what happened in a queue, or in all, as columns of numbers for charts. */
#include "api/access.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/setting.h"
#include "history/history.h"

#include <assert.h>
#include <stdlib.h>

#define MINUTE_MS 60000
#define HOUR_MS 3600000

/* A time, or how long before `now`. */
static int64_t read_time(struct span value, const char *name, int64_t now, int64_t fallback,
                         struct field_errors *errors) {
    int64_t ms;
    if (value.p == NULL)
        return fallback;
    if (time_parse(value, &ms) == OK)
        return ms;
    if (setting_duration(value, &ms) == OK && ms >= 0 && ms <= now)
        return now - ms;
    field_error_add(errors, "", name, "out_of_range",
                    "must be a time as YYYY-MM-DD HH:MM:SS, or how long ago, as 24h");
    return fallback;
}

/* In minutes; 0: as fine as there is. */
static int64_t read_resolution(struct span value, struct field_errors *errors) {
    int64_t ms;
    if (value.p == NULL)
        return 0;
    if (setting_duration(value, &ms) == OK && ms % MINUTE_MS == 0 && ms >= MINUTE_MS &&
        ms <= TIMELINE_WEEK * MINUTE_MS)
        return ms / MINUTE_MS;
    field_error_add(errors, "", "resolution", "out_of_range",
                    "must be whole minutes, at most a week: 1m, 10m, 1h, or a number of seconds");
    return 0;
}

static int64_t finest_for(int64_t ms) {
    static const int64_t steps[] = {1, TIMELINE_JOINED, 60, TIMELINE_DAY};
    size_t i = 0;
    while (i < 3 && ms / MINUTE_MS / steps[i] >= LIMIT_STATS_SPANS)
        i++;
    return steps[i];
}

struct span_of_time {
    int64_t from, to, step; /* ms, ms, minutes */
};

static struct span_of_time read_span(const struct call *c, const struct span values[static 4],
                                     struct field_errors *errors) {
    struct span_of_time t;
    int64_t fine, begin = history_begin(c->service->history, c->now, &fine);
    t.to = read_time(values[2], "to", c->now, c->now, errors);
    t.from = read_time(values[1], "from", c->now, t.to > HOUR_MS ? t.to - HOUR_MS : 0, errors);
    t.step = read_resolution(values[3], errors);
    if (errors->count > 0)
        return t;
    if (t.step == 0)
        t.step = finest_for(t.to - t.from);
    if (t.to < t.from)
        field_error_add(errors, "", "from", "out_of_range", "must not be after `to`");
    else if ((t.to - t.from) / MINUTE_MS / t.step >= LIMIT_STATS_SPANS)
        field_error_add(
            errors, "", "resolution", "out_of_range",
            "yields more than %d data points: use a coarser resolution or a shorter range",
            LIMIT_STATS_SPANS);
    else if (t.step < TIMELINE_JOINED && begin < fine && t.from < fine)
        t.step = TIMELINE_JOINED; /* there is nothing finer */
    return t;
}

/* -- as columns ------------------------------------------------------------------------------ */

enum column { ARRIVALS, SUCCESSES, FAILURES, DEATHS, WAITING, OLDEST, UNFINISHED, COLUMNS };

static uint64_t age_seconds(uint32_t since_s, int64_t at) {
    return since_s != 0 && at / 1000 > since_s ? (uint64_t)(at / 1000 - since_s) : 0;
}

static void put_number(struct json_writer *w, const struct timeline_sum *s, enum column column,
                       int64_t at) {
    const uint64_t numbers[] = {s->arrivals,
                                s->successes,
                                s->failures,
                                s->deaths,
                                s->waiting,
                                age_seconds(s->oldest_s, at),
                                age_seconds(s->due_s, at)};
    if (column >= WAITING && !s->is_known)
        json_put_null(w);
    else
        json_put_u64(w, numbers[column]);
}

static void put_columns(struct json_writer *w, const struct timeline_sum *sums, size_t n,
                        const struct history_query *q, int64_t now) {
    static const char *const names[] = {"arrivals",
                                        "successes",
                                        "failures",
                                        "deaths",
                                        "waiting",
                                        "oldest_seconds",
                                        "oldest_unfinished_seconds"};
    for (enum column column = 0; column < COLUMNS; column++) {
        json_name(w, names[column]);
        json_begin(w, '[');
        for (size_t i = 0; i < n; i++) {
            int64_t end = (q->from + ((int64_t)i + 1) * q->step) * MINUTE_MS;
            put_number(w, &sums[i], column, end < now ? end : now);
        }
        json_end(w, ']');
    }
}

static bool has_history(const struct timeline_sum *sums, size_t n) {
    for (size_t i = 0; i < n; i++)
        if (sums[i].arrivals + sums[i].successes + sums[i].failures + sums[i].deaths +
                sums[i].waiting >
            0)
            return true;
    return false;
}

static void reply_stats(struct call *c, const struct history_query *q,
                        const struct timeline_sum *sums) {
    struct queue_view view;
    if (q->queue.n > 0 && !has_history(sums, q->count) &&
        engine_queue_brief(call_engine(c), q->queue, &view) != OK) {
        reply_error(&c->reply, ERR_NO_QUEUE);
        return;
    }
    int64_t fine, begin = history_begin(c->service->history, c->now, &fine);
    int64_t end = (q->from + (int64_t)q->count * q->step) * MINUTE_MS;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_text_or_null(&w, "queue", q->queue);
    view_time(&w, "from", q->from * MINUTE_MS);
    view_time(&w, "to", end < c->now ? end : c->now);
    view_number(&w, "resolution_seconds", (uint64_t)q->step * 60);
    view_time(&w, "begins_at", begin);
    put_columns(&w, sums, q->count, q, c->now);
    json_end(&w, '}');
}

void handle_stats(struct call *c) {
    static const char *const names[] = {"queue", "from", "to", "resolution", NULL};
    struct span values[4];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct span queue = parameter_text(values[0], "queue", LIMIT_QUEUE_NAME, errors);
    const struct span_of_time t = read_span(c, values, errors);
    if (!call_is_valid(c) || !call_require(c, ACTION_MONITOR, queue))
        return;
    assert(t.step > 0);
    const struct history_query q = {
        .queue = queue,
        .from = t.from / MINUTE_MS / t.step * t.step,
        .step = t.step,
        .count = (size_t)((t.to / MINUTE_MS - t.from / MINUTE_MS / t.step * t.step) / t.step + 1),
    };
    struct timeline_sum *sums = mem_alloc(q.count * sizeof *sums);
    call_engine(c); /* what is told of the minute under way must be on disk */
    if (history_read(c->service->history, c->now, &q, sums))
        reply_stats(c, &q, sums);
    else
        c->comes_again = true;
    free(sums);
}
