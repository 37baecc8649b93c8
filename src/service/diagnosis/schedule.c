/* Diagnoses one cause at a time in the background, and saves the cache. The intervals are in real time, also under a test clock. */
#include "service/diagnosis/cache.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "engine/comparison.h"
#include "net/loop.h"
#include "service/service.h"

#include <stddef.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    LOOK_MS = 1000,
    INTERVAL_MAX_MS = 600000, /* between two diagnoses of a cause; it doubles from LOOK_MS */
    PAUSE_FACTOR = 20,        /* times the duration of a diagnosis, before the next one */
    PAUSE_MAX_MS = 10000,
    SCANNED_PER_MS = 2, /* causes, on average; it bounds the cost of the scans */
    DUE_MAX = 256,      /* diagnoses between two scans */
    SAVE_BYTES_PER_MS = 100,
};

/* A comparable cause. */
struct candidate {
    struct hash_link by_key; /* first */
    struct candidate *next;
    struct comparable_cause last; /* when its last diagnosis began; only the key before that */
    bool is_present;              /* in the current look */
    bool has_all_successes;
    int64_t due_at, interval_ms;
};

struct diagnoses {
    struct service *service;
    struct diagnosis_cache cache;
    struct candidate *candidates;
    struct hash_table by_key;
    struct loop_timer timer;
    bool is_stopped;

    struct candidate *due[DUE_MAX]; /* by `due_at`, as of the last scan */
    size_t due_count, next_due;
    int64_t scanned_at;

    struct candidate *running; /* or NULL */
    struct diagnosis diagnosis;
    struct loop_aside step;
    int64_t began_at;

    struct loop_aside save;
    struct buf saved; /* the bytes that `save` writes */
    bool is_saving;
    int64_t save_at;
};

#define OWNER(pointer, member)                                                                     \
    ((struct diagnoses *)(void *)((char *)(pointer)-offsetof(struct diagnoses, member)))

struct diagnosis_cache *diagnoses_cache(struct diagnoses *d) {
    return &d->cache;
}

static struct candidate *need_candidate(struct diagnoses *d, uint64_t key) {
    struct candidate *c = (struct candidate *)hash_table_first(&d->by_key, key);
    if (c != NULL)
        return c;
    c = mem_alloc(sizeof *c);
    *c = (struct candidate){.next = d->candidates, .last.key = key, .interval_ms = LOOK_MS};
    d->candidates = c;
    hash_table_add(&d->by_key, &c->by_key, key);
    return c;
}

/* -- one diagnosis ----------------------------------------------------------------------------- */

static void read_samples(struct loop_aside *a) {
    comparison_read(OWNER(a, step)->diagnosis.comparison);
}

static void rank(struct loop_aside *a) {
    diagnosis_rank(&OWNER(a, step)->diagnosis);
}

static void on_ranked(struct loop_aside *a) {
    struct diagnoses *d = OWNER(a, step);
    struct buf reply = {.max = SIZE_MAX};
    diagnosis_finish(&d->diagnosis, d->service, &reply);
    buf_release(&reply);
    d->running->has_all_successes =
        differences_sample_size(d->diagnosis.differences, SAMPLE_SUCCESSES) >=
        DIFFERENCES_SUCCESSES_MAX;
    diagnosis_release(&d->diagnosis);
    d->running = NULL;
    if (d->is_stopped)
        return;
    const int64_t duration_ms = loop_now(d->service->loop) - d->began_at + 1;
    loop_timer_start(&d->timer, MIN(PAUSE_FACTOR * duration_ms, PAUSE_MAX_MS));
    loop_again(d->service->loop);
}

static void on_read(struct loop_aside *a) {
    struct diagnoses *d = OWNER(a, step);
    comparison_prepare(d->diagnosis.comparison, d->service->engine);
    d->step = (struct loop_aside){rank, on_ranked};
    loop_aside(d->service->loop, &d->step);
}

static void begin(struct diagnoses *d, struct candidate *c, const struct comparable_cause *now) {
    struct service *s = d->service;
    c->last = *now;
    d->running = c;
    d->began_at = loop_now(s->loop);
    c->interval_ms = MIN(2 * c->interval_ms, MIN(INTERVAL_MAX_MS, c->last.keep_succeeded_ms / 4));
    c->due_at = d->began_at + c->interval_ms;
    diagnosis_begin(&d->diagnosis, s, c->last.key, (struct span){0});
    d->step = (struct loop_aside){read_samples, on_read};
    loop_aside(s->loop, &d->step);
}

/* -- the timer --------------------------------------------------------------------------------- */

static bool has_doubled(uint64_t before, uint64_t now, uint64_t max) {
    return MIN(now, max) > 2 * MIN(before, max);
}

/* True if the samples would be more than twice as large as in the last diagnosis. */
static bool has_grown(const struct candidate *c, const struct comparable_cause *now) {
    return has_doubled(c->last.messages, now->messages, DIFFERENCES_LETTERS_MAX) ||
           has_doubled(c->last.successes, now->successes, DIFFERENCES_SUCCESSES_MAX);
}

static bool is_due(const struct diagnoses *d, const struct candidate *c,
                   const struct comparable_cause *now) {
    const bool has_changed = now->arrivals != c->last.arrivals ||
                             (!c->has_all_successes && now->successes != c->last.successes);
    return has_grown(c, now) || (has_changed && c->due_at <= loop_now(d->service->loop));
}

static void add_due(struct diagnoses *d, struct candidate *c) {
    if (d->due_count < DUE_MAX)
        d->due_count++;
    else if (c->due_at >= d->due[DUE_MAX - 1]->due_at)
        return;
    size_t i = d->due_count - 1;
    for (; i > 0 && c->due_at < d->due[i - 1]->due_at; i--)
        d->due[i] = d->due[i - 1];
    d->due[i] = c;
}

static void consider(void *ctx, const struct comparable_cause *now) {
    struct diagnoses *d = ctx;
    struct candidate *c = need_candidate(d, now->key);
    c->is_present = true;
    if (is_due(d, c, now))
        add_due(d, c);
}

static void forget_absent(struct diagnoses *d) {
    for (struct candidate **link = &d->candidates, *c; (c = *link) != NULL;) {
        if (c->is_present) {
            c->is_present = false;
            link = &c->next;
        } else {
            *link = c->next;
            hash_table_remove(&d->by_key, &c->by_key);
            free(c);
        }
    }
}

static bool is_scan_due(const struct diagnoses *d) {
    const int64_t age_ms = loop_now(d->service->loop) - d->scanned_at;
    if (age_ms < (int64_t)d->by_key.count / SCANNED_PER_MS)
        return false;
    return d->next_due == d->due_count || age_ms >= LOOK_MS;
}

/* One scan of all causes serves many diagnoses. */
static void begin_next(struct diagnoses *d) {
    struct service *s = d->service;
    if (is_scan_due(d)) {
        d->due_count = d->next_due = 0;
        d->scanned_at = loop_now(s->loop);
        engine_comparable_causes(s->engine, service_now(s), consider, d);
        forget_absent(d);
    }
    while (d->running == NULL && d->next_due < d->due_count) {
        struct candidate *c = d->due[d->next_due++];
        struct comparable_cause now;
        if (engine_comparable_cause(s->engine, service_now(s), c->last.key, &now) &&
            is_due(d, c, &now))
            begin(d, c, &now);
    }
}

static void write_file(struct loop_aside *a) {
    const struct diagnoses *d = OWNER(a, save);
    diagnosis_file_write(d->service->data, buf_span(&d->saved));
}

static void on_saved(struct loop_aside *a) {
    struct diagnoses *d = OWNER(a, save);
    d->save_at = loop_now(d->service->loop) + (int64_t)(d->saved.n / SAVE_BYTES_PER_MS);
    d->is_saving = false;
    buf_clear(&d->saved);
}

static void on_timer(struct loop_timer *t) {
    struct diagnoses *d = OWNER(t, timer);
    struct service *s = d->service;
    loop_timer_start(t, LOOK_MS);
    if (d->running != NULL || s->draining || service_is_hung(s))
        return;
    diagnosis_cache_check_some(&d->cache, s->engine);
    if (d->cache.is_changed && !d->is_saving && d->save_at <= loop_now(s->loop)) {
        diagnosis_cache_encode(&d->cache, &d->saved);
        d->is_saving = true;
        loop_aside(s->loop, &d->save);
    }
    begin_next(d);
}

/* -- the interface ----------------------------------------------------------------------------- */

struct diagnoses *diagnoses_new(struct service *s) {
    struct diagnoses *d = mem_alloc(sizeof *d);
    d->service = s;
    d->save = (struct loop_aside){write_file, on_saved};
    buf_init(&d->saved, SIZE_MAX);
    diagnosis_file_read(s->data, &d->saved);
    diagnosis_cache_decode(&d->cache, buf_span(&d->saved));
    d->cache.is_changed = d->cache.count == 0 && d->saved.n > 0;
    buf_clear(&d->saved);
    loop_timer_init(s->loop, &d->timer, on_timer);
    loop_timer_start(&d->timer, LOOK_MS);
    return d;
}

void diagnoses_stop(struct diagnoses *d) {
    if (d == NULL)
        return;
    d->is_stopped = true;
    loop_timer_close(&d->timer);
}

void diagnoses_free(struct diagnoses *d) {
    if (d == NULL)
        return;
    if (d->cache.is_changed) {
        diagnosis_cache_encode(&d->cache, &d->saved);
        write_file(&d->save);
    }
    forget_absent(d);
    hash_table_release(&d->by_key);
    diagnosis_cache_release(&d->cache);
    buf_release(&d->saved);
    free(d);
}

struct span diagnosis_trigger(struct service *s, uint64_t key, bool quotes_values) {
    const struct stored_diagnosis *stored =
        diagnosis_cache_get(&s->diagnoses->cache, s->engine, key);
    if (stored == NULL)
        return (struct span){0};
    return quotes_values ? stored->trigger : stored->redacted_trigger;
}

bool diagnosis_blames_key(struct service *s, uint64_t key) {
    const struct stored_diagnosis *stored =
        diagnosis_cache_get(&s->diagnoses->cache, s->engine, key);
    struct json *report = stored != NULL ? json_parse_stored(stored->report) : NULL;
    const struct json *differences = member_array(report, "differences");
    bool is_blamed = false;
    for (size_t i = 0; i < json_count(differences); i++)
        is_blamed |= span_equal_str(member_text(json_at(differences, i), "field"), "key");
    json_free(report);
    return is_blamed;
}

bool diagnosis_prepare(struct service *s, uint64_t key) {
    struct diagnoses *d = s->diagnoses;
    struct comparable_cause now;
    if (s->draining || service_is_hung(s) ||
        !engine_comparable_cause(s->engine, service_now(s), key, &now))
        return true;
    struct candidate *c = need_candidate(d, key);
    if (c != d->running && !has_grown(c, &now))
        return true;
    if (d->running == NULL)
        begin(d, c, &now);
    return false;
}
