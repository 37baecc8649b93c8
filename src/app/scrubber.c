#include "app/scrubber.h"

#include "app/cluster_repair.h"
#include "base/crash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/rng.h"
#include "log/log_copy.h"
#include "log/log_damage.h"
#include "net/loop.h"

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>

#define FIRST_PASS_MS 60000 /* after the start, when the server has other things to read */
#define STEP_BYTES_MAX (512 * 1024)
#define LOOK_MS 100       /* between two looks at the log's reports */
#define RECHECK_MS 10000  /* between two checks of known damage */
#define REFETCH_MS 300000 /* before the topic is asked for the same damage again */
#define RETRY_MS 1000     /* after a lack of descriptors or threads */

/* Covers the log as it was when the pass began. It starts at a random segment and wraps around, so that a server that
 * restarts often does not verify the same segments every time. */
struct pass {
    uint64_t first, count, shift, done; /* segments; no pass is running if done == count */
    uint64_t end;
    int64_t began_ms;
};

/* Belongs to the thread from run_job until `is_done`. */
struct job {
    enum { JOB_NONE, JOB_STEP, JOB_CHECK } kind;
    uint64_t end;
    size_t budget;              /* of a step */
    bool may_fetch;             /* a check: from the topic */
    struct log_ranges suspects; /* of a check */
    struct log_ranges damage, structural;
    int error;
    atomic_bool is_done;
};

struct scrubber {
    struct loop_timer timer;
    struct loop *loop;
    struct kafka_place place; /* brokers is NULL without a cluster */
    struct log_config files;
    struct scrub cursor, checker;
    struct pass pass;
    struct job job;
    struct log_ranges fresh; /* found by a step, and not checked yet */
    size_t reported;         /* the log's count of damage at the last look */
    uint64_t generation;     /* of that damage */
    struct rng rng;
    int64_t verified_ms, job_ms, step_due_ms, look_due_ms, check_due_ms, fetch_due_ms;
    uint64_t read_bytes; /* by both cursors, when the last job ended */

    pthread_t thread;
    bool has_thread;
    sem_t work;
    atomic_bool should_stop;
    uint64_t passes, repairs;
};

/* -- the thread ------------------------------------------------------------------------------ */

/* The device and the page cache can each hold the only bad copy. */
static int verify_suspects(struct scrubber *s) {
    struct job *j = &s->job;
    int e = 0;
    log_ranges_release(&j->damage);
    for (size_t i = 0; e == 0 && i < 2 * j->suspects.count && !s->should_stop; i++) {
        s->checker.uses_cache = i % 2;
        e = scrub_around(&s->checker, j->suspects.items[i / 2], j->end, &j->damage);
    }
    return e;
}

static int check(struct scrubber *s) {
    struct job *j = &s->job;
    int e = verify_suspects(s);
    if (e == 0 && j->damage.count > 0 && j->may_fetch &&
        cluster_repair(&s->place, &s->files, &j->damage, &s->should_stop))
        e = verify_suspects(s);
    s->checker.uses_cache = false;
    for (size_t i = 0; i < j->damage.count && !s->should_stop; i++) {
        if (scrub_is_structural(&s->checker, j->damage.items[i]))
            log_ranges_add(&j->structural, j->damage.items[i]);
    }
    scrub_release(&s->checker);
    return e;
}

static void *run_thread(void *arg) {
    crash_register_thread("scrub");
    struct scrubber *s = arg;
    struct job *j = &s->job;
    for (;;) {
        if (sem_wait(&s->work) != 0)
            continue;
        if (s->should_stop)
            return NULL;
        if (j->kind == JOB_STEP)
            j->error = scrub_step(&s->cursor, j->end, j->budget, &j->damage);
        else
            j->error = check(s);
        j->is_done = true;
        loop_wake(s->loop);
    }
}

static bool start_thread(struct scrubber *s) {
    sigset_t all, previous; /* signals belong to the loop thread */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    s->has_thread = pthread_create(&s->thread, NULL, run_thread, s) == 0;
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    return s->has_thread;
}

static void clear_job(struct job *j) {
    log_ranges_release(&j->suspects);
    log_ranges_release(&j->damage);
    log_ranges_release(&j->structural);
    j->kind = JOB_NONE;
    j->is_done = false;
}

static void run_job(struct scrubber *s, int64_t now) {
    s->job_ms = now;
    if (s->has_thread || start_thread(s)) {
        sem_post(&s->work);
        return;
    }
    clear_job(&s->job);
    s->step_due_ms = s->check_due_ms = now + RETRY_MS;
}

/* -- known damage ---------------------------------------------------------------------------- */

static bool is_compacted(const struct scrubber *s, const struct log *log, struct log_range r) {
    return r.begin / (uint64_t)s->files.segment_bytes < log_oldest(log);
}

static void start_check(struct scrubber *s, struct log *log, int64_t now) {
    struct job *j = &s->job;
    struct log_damage *known = mem_alloc(LOG_DAMAGE_MAX * sizeof *known);
    s->reported = log_damage_list(log, known, LOG_DAMAGE_MAX);
    j->suspects = s->fresh;
    s->fresh = (struct log_ranges){0};
    for (size_t i = 0; i < s->reported; i++)
        log_ranges_add(
            &j->suspects,
            (struct log_range){known[i].position, known[i].position + MAX(known[i].bytes, 1)});
    free(known);
    j->kind = JOB_CHECK;
    j->end = log_durable(log);
    j->may_fetch = s->place.brokers != NULL && now >= s->fetch_due_ms;
    if (j->may_fetch)
        s->fetch_due_ms = now + REFETCH_MS;
    run_job(s, now);
}

static void finish_check(struct scrubber *s, struct log *log) {
    const struct job *j = &s->job;
    const uint64_t generation = log_damage_generation(log);
    for (size_t i = 0; i < j->suspects.count; i++) {
        const struct log_range r = j->suspects.items[i];
        if (is_compacted(s, log, r) || r.end > j->end || log_ranges_overlap(&j->damage, r))
            continue;
        log_damage_forget(log, r.begin, r.end - r.begin);
        log_info("repaired: %s", log_range_text(r, (uint64_t)s->files.segment_bytes).text);
        s->repairs++;
    }
    for (size_t i = 0; i < j->damage.count; i++) {
        const struct log_range r = j->damage.items[i];
        const struct log_damage d = {.position = r.begin,
                                     .bytes = r.end - r.begin,
                                     .is_structural = log_ranges_overlap(&j->structural, r)};
        if (!is_compacted(s, log, r))
            log_damage_report(log, d, "the scrub cannot verify it");
    }
    s->generation += log_damage_generation(log) - generation; /* these need no second check */
    loop_again(s->loop);                                      /* for the engine */
}

/* -- passes ---------------------------------------------------------------------------------- */

static uint64_t pass_segment(const struct pass *p) {
    return p->first + (p->shift + p->done) % p->count;
}

static void seek_segment(struct scrubber *s) {
    scrub_seek(&s->cursor, pass_segment(&s->pass) * (uint64_t)s->files.segment_bytes);
}

static void begin_pass(struct scrubber *s, const struct log *log, int64_t now) {
    const uint64_t first = log_oldest(log), end = log_durable(log);
    const uint64_t count = end / (uint64_t)s->files.segment_bytes + 1 - first;
    s->pass = (struct pass){.first = first,
                            .count = count,
                            .shift = rng_below(&s->rng, count),
                            .end = end,
                            .began_ms = now};
    seek_segment(s);
}

static void continue_pass(struct scrubber *s, const struct log *log, int64_t rate, int64_t now) {
    struct pass *p = &s->pass;
    p->end = MIN(p->end, log_durable(log)); /* a node may have cut its log meanwhile */
    while (p->done < p->count) {
        const uint64_t segment = pass_segment(p);
        s->job.end = MIN((segment + 1) * (uint64_t)s->files.segment_bytes, p->end);
        if (segment >= log_oldest(log) && s->cursor.position < s->job.end) {
            s->job.kind = JOB_STEP;
            s->job.budget = (size_t)MIN(rate / 8, STEP_BYTES_MAX);
            run_job(s, now);
            return;
        }
        p->done++;
        seek_segment(s);
    }
    scrub_release(&s->cursor);
    s->verified_ms = p->began_ms;
    s->passes++;
    log_debug("scrub: a pass is complete");
}

/* Damage is checked again, and in a cluster repaired, before the engine hears of it. */
static void finish_step(struct scrubber *s, const struct log *log) {
    for (size_t i = 0; i < s->job.damage.count; i++) {
        if (is_compacted(s, log, s->job.damage.items[i]))
            continue;
        log_ranges_add(&s->fresh, s->job.damage.items[i]);
        s->check_due_ms = s->fetch_due_ms = 0;
    }
}

static int64_t pass_due_ms(const struct scrubber *s, const struct config *c) {
    if (s->pass.done < s->pass.count)
        return s->step_due_ms;
    const int64_t pause_ms =
        s->passes > 0 ? c->scrub_interval_ms : MIN(c->scrub_interval_ms, FIRST_PASS_MS);
    return MAX(s->verified_ms + pause_ms, s->step_due_ms);
}

/* -- turns ----------------------------------------------------------------------------------- */

static void finish_job(struct scrubber *s, struct log *log, const struct config *c, int64_t now) {
    const uint64_t read_bytes = s->cursor.read_bytes + s->checker.read_bytes;
    const int64_t rate = c->scrub_rate > 0 ? c->scrub_rate : SCRUB_RATE_DEFAULT;
    const int64_t cost_ms = ((int64_t)(read_bytes - s->read_bytes) * 1000 + rate - 1) / rate;
    s->read_bytes = read_bytes;
    s->step_due_ms = s->job.error < 0 ? now + RETRY_MS : MAX(s->step_due_ms, s->job_ms) + cost_ms;
    if (s->job.kind == JOB_STEP) {
        finish_step(s, log);
    } else { /* checks take at most half of the rate */
        s->check_due_ms = now + MAX(MIN(c->scrub_interval_ms, RECHECK_MS), 2 * cost_ms);
        if (s->job.error == 0) {
            finish_check(s, log);
        } else {
            s->fresh = s->job.suspects;
            s->job.suspects = (struct log_ranges){0};
        }
    }
    clear_job(&s->job);
}

static void start_job(struct scrubber *s, struct log *log, const struct config *c, int64_t now) {
    const uint64_t generation = log_damage_generation(log);
    if (generation != s->generation)
        s->check_due_ms = s->fetch_due_ms = 0;
    s->generation = generation;
    s->reported = log_damage_list(log, NULL, 0);
    s->look_due_ms = now + LOOK_MS;
    if (s->reported + s->fresh.count > 0 && now >= s->check_due_ms) {
        start_check(s, log, now);
    } else if (c->scrub_rate > 0) {
        const int64_t due_ms = pass_due_ms(s, c);
        if (due_ms > now) {
            s->look_due_ms = MIN(s->look_due_ms, due_ms);
            loop_timer_start(&s->timer, due_ms - now);
            return;
        }
        if (s->pass.done == s->pass.count)
            begin_pass(s, log, now);
        continue_pass(s, log, c->scrub_rate, now);
    }
}

void scrubber_turn(struct scrubber *s, struct service *service, const struct config *config,
                   struct log_dir *dir) {
    const int64_t now = loop_now(s->loop);
    struct log *log = service->log;
    if (s->job.is_done) {
        finish_job(s, log, config, now);
        s->look_due_ms = now;
    }
    if (s->job.kind == JOB_NONE && now >= s->look_due_ms && log != NULL && !service->draining) {
        s->files.io_ctx = dir;
        s->files.segment_bytes = (int64_t)log_extent(log).segment_bytes;
        start_job(s, log, config, now);
    }
    service->scrub = (struct scrub_status){.is_on = config->scrub_rate > 0,
                                           .age_ms = now - s->verified_ms,
                                           .passes = s->passes,
                                           .read_bytes = s->read_bytes,
                                           .repairs = s->repairs,
                                           .restored = service->scrub.restored,
                                           .damaged = s->reported};
}

static void on_timer(struct loop_timer *t) {
    (void)t; /* the turn that follows does the work */
}

static char *copy_or_null(const char *text) {
    return text != NULL ? mem_strdup(text) : NULL;
}

struct scrubber *scrubber_new(struct loop *loop, const struct cluster_settings *cluster) {
    struct scrubber *s = mem_alloc(sizeof *s);
    s->loop = loop;
    s->place = (struct kafka_place){.brokers = copy_or_null(cluster->brokers),
                                    .topic = copy_or_null(cluster->topic),
                                    .properties = copy_or_null(cluster->properties)};
    s->files.io = &log_io_posix;
    s->cursor.files = s->checker.files = &s->files;
    s->verified_ms = loop_now(loop);
    rng_seed(&s->rng, (uint64_t)clock_monotonic_us());
    sem_init(&s->work, 0, 0);
    loop_timer_init(loop, &s->timer, on_timer);
    return s;
}

void scrubber_pause(struct scrubber *s) {
    if (s->has_thread) {
        s->should_stop = true;
        sem_post(&s->work);
        pthread_join(s->thread, NULL);
        (void)sem_trywait(&s->work); /* a job that was not taken */
        s->has_thread = false;
        s->should_stop = false;
    }
    loop_timer_stop(&s->timer);
    clear_job(&s->job);
    log_ranges_release(&s->fresh);
    scrub_release(&s->cursor);
    s->reported = 0;
    s->generation = 0;
    if (s->pass.done < s->pass.count) /* its findings are gone with the log's memory */
        seek_segment(s);
}

void scrubber_free(struct scrubber *s) {
    loop_timer_close(&s->timer);
    sem_destroy(&s->work);
    free(s->place.brokers);
    free(s->place.topic);
    free(s->place.properties);
    free(s);
}
