#include "history/history.h"

#include "base/limits.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/happened.h"
#include "engine/letters.h"
#include "engine/queues.h"
#include "history/deaths.h"
#include "history/file.h"
#include "history/unfinished.h"
#include "net/loop.h"
#include "service/service.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define MINUTE_MS 60000
#define HOUR_MINUTES 60
enum { QUEUES_A_TURN = 500, RUNS = 40 };

/* Moments in order; a look makes many, and merges those of like size, so that no turn has much to do. */
struct run {
    struct moment *items;
    size_t count;
};

/* A look at all queues, over several turns. */
struct look {
    bool is_on;
    int64_t minute; /* that it is about */
    uint32_t place;
    bool is_news;
    struct moment all;
    int64_t now;
    uint32_t all_due_s;
    bool has_recent; /* unfinished_is_recent, for any queue */
    struct run runs[RUNS];
    size_t run_count;
    struct moment found[2 * QUEUES_A_TURN + 1]; /* in this turn, in no order */
    size_t found_count;
};

struct history {
    struct loop_aside aside; /* first. What is written, and trimmed for that */
    struct service *service;
    struct timeline timeline;
    struct deaths deaths;
    struct unfinished_log unfinished;
    struct look look;
    int64_t minute; /* under way; 0 = none yet */
    uint64_t seen;  /* the service's position at the last look: nothing happens without a record */
    bool has_begun, is_ending, is_over;
    /* -- the other thread's, while it is at work */
    bool is_writing, has_room;
    int64_t trim_at;
    struct timeline trimmed, old;
    struct history_file file;
    int error, error_said;
};

/* -- looking --------------------------------------------------------------------------------- */

static int compare(const void *pa, const void *pb) {
    const struct moment *a = pa, *b = pb;
    return a->queue < b->queue ? -1 : a->queue > b->queue;
}

static uint32_t older(uint32_t a, uint32_t b) {
    return a == 0 || (b != 0 && b < a) ? b : a;
}

static void add_to_all(struct moment *all, const struct queue_happened *q) {
    all->arrivals += q->arrived - q->moved_in;
    all->successes += q->succeeded;
    all->failures += q->failed;
    all->deaths += q->died;
    all->waiting += q->waiting;
    all->oldest_s = older(all->oldest_s, (uint32_t)(q->oldest_at / 1000));
}

static struct moment moment_of(const struct queue_happened *q) {
    return (struct moment){
        .queue = timeline_key(q->name),
        .arrivals = q->arrived,
        .successes = q->succeeded,
        .failures = q->failed,
        .deaths = q->died,
        .waiting = q->waiting,
        .oldest_s = (uint32_t)(q->oldest_at / 1000),
    };
}

static void note_unfinished(struct history *h, const struct queue_happened *q) {
    struct look *l = &h->look;
    const uint32_t due_s = unfinished_due_s(q, l->now);
    l->all_due_s = older(l->all_due_s, due_s);
    l->has_recent |= unfinished_is_recent(q, l->now);
    if (unfinished_log_update(&h->unfinished, l->place, q, due_s)) {
        l->found[l->found_count++] = unfinished_moment(timeline_key(q->name), due_s);
        l->is_news = true;
    }
}

static void note(void *ctx, const struct queue_happened *q) {
    struct history *h = ctx;
    struct look *l = &h->look;
    if (q->name.n > 0)
        note_unfinished(h, q);
    add_to_all(&l->all, q);
    l->is_news |= q->is_news;
    if (q->is_news && q->name.n > 0)
        l->found[l->found_count++] = moment_of(q);
}

static void merge_last(struct look *l) {
    struct run *a = &l->runs[l->run_count - 2], *b = a + 1;
    struct moment *both = mem_alloc((a->count + b->count) * sizeof *both);
    size_t n = moments_merge(a->items, a->count, b->items, b->count, both);
    free(a->items);
    free(b->items);
    *a = (struct run){both, n};
    l->run_count--;
}

static void keep_found(struct look *l) {
    size_t n = l->found_count;
    if (n == 0)
        return;
    qsort(l->found, n, sizeof l->found[0], compare);
    assert(l->run_count < RUNS);
    struct run *r = &l->runs[l->run_count++];
    *r = (struct run){mem_alloc(n * sizeof *r->items), n};
    memcpy(r->items, l->found, n * sizeof *r->items);
    l->found_count = 0;
    while (l->run_count > 1 &&
           l->runs[l->run_count - 2].count < 2 * l->runs[l->run_count - 1].count)
        merge_last(l);
}

static void begin_look(struct history *h, int64_t now) {
    h->look = (struct look){.is_on = true, .minute = h->minute, .now = now};
    h->seen = service_position(h->service);
}

static bool is_quiet(const struct history *h) {
    return h->has_begun && !h->look.has_recent && h->seen == service_position(h->service);
}

/* True when all queues were seen. */
static bool look_on(struct history *h) {
    struct look *l = &h->look;
    bool is_done = engine_happened(h->service->engine, &l->place, QUEUES_A_TURN, note, h);
    keep_found(l);
    return is_done;
}

/* What was found is a block of the timeline. A minute without news needs none. */
static void end_look(struct history *h) {
    struct look *l = &h->look;
    while (l->run_count > 1)
        merge_last(l);
    const struct run *r = &l->runs[0];
    size_t n = l->run_count > 0 ? r->count : 0;
    l->is_on = false;
    if (l->is_news || !h->has_begun) {
        struct block *b = block_new(l->minute, 1, (uint32_t)n + 2);
        b->moments[0] = l->all;
        b->moments[n + 1] = unfinished_moment(TIMELINE_ALL, l->all_due_s);
        if (n > 0)
            memcpy(b->moments + 1, r->items, n * sizeof *r->items);
        for (size_t i = 1; i <= n; i++)
            deaths_add(&h->deaths, b->moments[i].queue, l->minute / HOUR_MINUTES,
                       b->moments[i].deaths);
        timeline_add(&h->timeline, b);
        h->has_begun = true;
    }
    if (l->run_count > 0)
        free(r->items);
    l->run_count = 0;
}

/* -- writing --------------------------------------------------------------------------------- */

/* The blocks do not change (T1), and the loop adds none meanwhile. */
static void write_aside(struct loop_aside *a) {
    struct history *h = (struct history *)a;
    timeline_trim(&h->trimmed, h->trim_at, LIMIT_HISTORY_BYTES, &h->old);
    h->error = h->has_room ? history_file_write(&h->file, &h->trimmed) : 0;
}

static void is_written(struct loop_aside *a) {
    struct history *h = (struct history *)a;
    free(h->timeline.blocks);
    h->timeline = h->trimmed;
    h->trimmed = (struct timeline){0};
    timeline_release(&h->old);
    h->is_writing = false;
    if (h->error != 0 && h->error != h->error_said)
        log_warn("cannot write the queue statistics history, so a restart will lose it: %s",
                 strerror(-h->error));
    h->error_said = h->error;
}

static void begin_writing(struct history *h) {
    h->is_writing = true;
    h->has_room = service_has_room(h->service);
    h->trim_at = h->minute;
    h->trimmed = timeline_copy(&h->timeline);
}

/* -- its life -------------------------------------------------------------------------------- */

static void read_deaths(struct history *h) {
    for (size_t i = 0; i < h->timeline.count; i++) {
        const struct block *b = h->timeline.blocks[i];
        for (uint32_t j = 1; j < b->count; j++)
            deaths_add(&h->deaths, b->moments[j].queue, b->minute / HOUR_MINUTES,
                       b->moments[j].deaths);
    }
}

/* A killed server lost the minute under way. How many died in it is known: cause groups are on disk. */
struct lost {
    struct history *h;
    struct deaths of_groups;
    int64_t newest; /* the newest death */
};

static void find_newest(void *ctx, const struct group_view *g) {
    struct lost *l = ctx;
    l->newest = g->last_seen > l->newest ? g->last_seen : l->newest;
}

static void add_group(void *ctx, const struct group_view *g) {
    struct lost *l = ctx;
    int64_t first = l->newest / MINUTE_MS / HOUR_MINUTES - GROUP_VIEW_HOURS + 1;
    for (int i = 0; i < GROUP_VIEW_HOURS; i++) {
        if (g->hours[i] > 0)
            deaths_add(&l->of_groups, timeline_key(g->queue), first + i, g->hours[i]);
    }
}

/* What was imported is among the causes, too, but did not die here: there are no more than q->deaths. */
static bool add_lost(void *ctx, const struct queue_view *q) {
    struct lost *l = ctx;
    struct deaths *known = &l->h->deaths;
    uint64_t key = timeline_key(q->name), was[DEATHS_HOURS], is[DEATHS_HOURS], left = q->deaths;
    int64_t newest = l->newest / MINUTE_MS / HOUR_MINUTES;
    deaths_read(&l->of_groups, key, newest, was);
    deaths_read(known, key, newest, is);
    for (int i = 0; i < DEATHS_HOURS; i++)
        left -= is[i] < left ? is[i] : left;
    for (int i = DEATHS_HOURS - 1; i >= 0; i--) {
        uint64_t lost = was[i] > is[i] ? was[i] - is[i] : 0;
        lost = lost < left ? lost : left;
        left -= lost;
        if (lost > 0)
            deaths_add(known, key, newest - DEATHS_HOURS + 1 + i, (uint32_t)lost);
    }
    return true;
}

static void find_lost_deaths(struct history *h) {
    struct engine *e = h->service->engine;
    struct lost lost = {.h = h};
    engine_stored_groups(e, 0, find_newest, &lost);
    if (lost.newest == 0)
        return;
    engine_stored_groups(e, lost.newest, add_group, &lost);
    enum err err = engine_queues(e, span_of(NULL, 0), add_lost, &lost);
    assert(err == OK);
    deaths_release(&lost.of_groups);
}

struct history *history_new(struct service *s) {
    struct history *h = mem_alloc(sizeof *h);
    h->aside = (struct loop_aside){.work = write_aside, .done = is_written};
    h->service = s;
    int e = history_file_open(&h->file, s->data, &h->timeline);
    h->file.skips_sync = s->test_clock;
    if (e != 0)
        log_warn(
            "cannot open the queue statistics history in %s; starting an empty one in memory: %s",
            s->data, strerror(-e));
    read_deaths(h);
    find_lost_deaths(h);
    while (!engine_happened(s->engine, &h->look.place, UINT32_MAX, NULL, NULL))
        continue;
    return h;
}

void history_free(struct history *h) {
    if (h == NULL)
        return;
    assert(!h->is_writing);
    for (size_t i = 0; i < h->look.run_count; i++)
        free(h->look.runs[i].items);
    timeline_release(&h->timeline);
    deaths_release(&h->deaths);
    unfinished_log_release(&h->unfinished);
    history_file_close(&h->file);
    free(h);
}

void history_turn(struct history *h, int64_t now) {
    int64_t minute = now / MINUTE_MS;
    if (h->minute == 0)
        h->minute = minute;
    if (!h->look.is_on) {
        if (h->is_writing || h->is_over || (minute == h->minute && !h->is_ending))
            return;
        if (is_quiet(h)) {
            h->minute = minute;
            h->is_over = h->is_ending;
            return;
        }
        begin_look(h, now);
        h->minute = minute;
    }
    if (!look_on(h)) {
        loop_again(h->service->loop);
        return;
    }
    end_look(h);
    begin_writing(h);
    h->is_over = h->is_ending;
    loop_aside(h->service->loop, &h->aside);
}

void history_clock_is_set(struct history *h, int64_t now) {
    int64_t minute = now / MINUTE_MS;
    if (h->minute == minute || h->look.is_on || h->is_writing)
        return;
    if (h->minute == 0 || is_quiet(h)) {
        h->minute = minute;
        return;
    }
    begin_look(h, now);
    h->minute = minute;
    while (!look_on(h))
        continue;
    end_look(h);
    begin_writing(h);
    write_aside(&h->aside);
    is_written(&h->aside);
}

bool history_is_over(struct history *h, int64_t now) {
    h->is_ending = true;
    if (h->minute == 0)
        h->is_over = true; /* a test's clock that was never set */
    if (!h->is_over)
        history_turn(h, now);
    return h->is_over && !h->is_writing;
}

/* -- for the front end ----------------------------------------------------------------------- */

/* What has happened since the last look. */
struct live {
    int64_t now;
    struct moment moment;
    uint32_t due_s;
};

static void add_live(void *ctx, const struct queue_happened *q) {
    struct live *live = ctx;
    add_to_all(&live->moment, q);
    live->due_s = older(live->due_s, unfinished_due_s(q, live->now));
}

/* False: it is not known. */
static bool read_live(const struct history *h, struct span queue, struct live *live) {
    struct engine *e = h->service->engine;
    struct queue_happened q;
    if (queue.n > 0) {
        if (!engine_happening_in(e, queue, &q))
            return false;
        live->moment = moment_of(&q);
        live->due_s = unfinished_due_s(&q, live->now);
        return true;
    }
    if (engine_stats(e).queues > LIMIT_HISTORY_LIVE)
        return false;
    engine_happening(e, add_live, live);
    return true;
}

static void read_due_times(const struct history *h, uint64_t key, const struct history_query *q,
                           struct timeline_sum *sums) {
    struct timeline_sum *unfinished = mem_alloc(q->count * sizeof *unfinished);
    timeline_read(&h->timeline, unfinished_key(key), q->from, q->step, unfinished, q->count);
    for (size_t i = 0; i < q->count; i++)
        sums[i].due_s = older(sums[i].oldest_s, unfinished[i].oldest_s);
    free(unfinished);
}

bool history_read(const struct history *h, int64_t now, const struct history_query *q,
                  struct timeline_sum *ret_sums) {
    if (h->look.is_on)
        return false;
    uint64_t key = q->queue.n > 0 ? timeline_key(q->queue) : TIMELINE_ALL;
    timeline_read(&h->timeline, key, q->from, q->step, ret_sums, q->count);
    read_due_times(h, key, q, ret_sums);
    int64_t at = (now / MINUTE_MS - q->from) / q->step;
    struct live live = {.now = now};
    if (now / MINUTE_MS < q->from || at >= (int64_t)q->count || !read_live(h, q->queue, &live))
        return true;
    struct timeline_sum *s = &ret_sums[at];
    s->arrivals += live.moment.arrivals;
    s->successes += live.moment.successes;
    s->failures += live.moment.failures;
    s->deaths += live.moment.deaths;
    s->waiting = live.moment.waiting;
    s->oldest_s = live.moment.oldest_s;
    s->due_s = older(s->oldest_s, live.due_s);
    s->is_known = true;
    return true;
}

int64_t history_begin(const struct history *h, int64_t now, int64_t *ret_fine) {
    int64_t fine, begin = timeline_begin(&h->timeline, &fine);
    *ret_fine = fine < now / MINUTE_MS ? fine * MINUTE_MS : now;
    return begin < now / MINUTE_MS ? begin * MINUTE_MS : now;
}

void history_deaths(const struct history *h, int64_t now, struct span queue,
                    uint64_t ret_hours[static HISTORY_HOURS]) {
    struct queue_happened q;
    deaths_read(&h->deaths, timeline_key(queue), now / MINUTE_MS / HOUR_MINUTES, ret_hours);
    if (engine_happening_in(h->service->engine, queue, &q))
        ret_hours[HISTORY_HOURS - 1] += q.died;
}
