/* Simulates redrives against seeded consumers in virtual time, and checks the promises of pacing by the consumer's own counts. */
#include "engine/state/job_window.h"
#include "engine_rig.h"

#include <sys/param.h>

enum { LETTERS = 2000, STEP_MS = 20, BUFFER_MAX = 1000, SEEDS = 12, STEPS_MAX = 100000 };

struct scenario {
    unsigned threads, work_steps;  /* the consumer finishes `threads` messages at this interval */
    unsigned prefetch;             /* 0: it claims with leases, and only for idle threads */
    unsigned backlog;              /* live messages that are always ready */
    unsigned absent_steps;         /* before it starts */
    unsigned bad_every;            /* every nth letter still fails; 0 = none */
    unsigned relapse_after;        /* successes after which all letters fail; 0 = never */
    unsigned restart_step;         /* of the server; 0 = never */
    unsigned run_from, run_length; /* adjacent letters that still fail */
    bool is_default;               /* not adaptive */
    uint32_t sample;
};

struct result {
    unsigned steps, succeeded, failed;
    uint64_t open_max;
    struct job_view job;
};

struct world {
    struct rig rig;
    struct scenario scenario;
    uint64_t buffer[BUFFER_MAX];
    size_t buffered;
    struct result result;
};

static const struct rig_death MESSAGE = {.queue = "q", .error = "boom", .permanent = true};

static void fill_buffer(struct world *w) {
    const struct scenario *s = &w->scenario;
    const struct claim claim = {.count = MAX(s->prefetch, s->threads) - w->buffered,
                                .bytes_max = SIZE_MAX,
                                .lease_ms = s->prefetch ? CLAIM_HELD : 0};
    size_t count = 0;
    if (claim.count > 0)
        CHECK(engine_claim(w->rig.engine, w->rig.now, span_str("q"), &claim,
                           w->buffer + w->buffered, &count) == OK);
    for (; count > 0; count--)
        if (w->buffer[w->buffered++] > LETTERS)
            rig_enqueue(&w->rig, &MESSAGE, 1);
}

static void finish_messages(struct world *w) {
    const struct scenario *s = &w->scenario;
    const size_t count = MIN(w->buffered, s->threads);
    for (const uint64_t *id = w->buffer; id < w->buffer + count; id++) {
        const bool is_letter = *id <= LETTERS;
        const bool fails =
            is_letter && ((s->bad_every && *id % s->bad_every == 1) ||
                          (*id >= s->run_from && *id < s->run_from + s->run_length) ||
                          (s->relapse_after && w->result.succeeded >= s->relapse_after));
        w->result.failed += fails;
        w->result.succeeded += is_letter && !fails;
        rig_settle(&w->rig, &MESSAGE, fails ? SETTLE_FAIL : SETTLE_SUCCEED, id, 1);
    }
    w->buffered -= count;
    memmove(w->buffer, w->buffer + count, w->buffered * sizeof *w->buffer);
}

static bool keep_view(void *ctx, const struct job_view *job) {
    *(struct job_view *)ctx = *job;
    return false;
}

/* False when the job has come to rest. */
static bool step(struct world *w) {
    const struct scenario *s = &w->scenario;
    struct result *r = &w->result;
    w->rig.now += STEP_MS;
    if (++r->steps == s->restart_step && !s->prefetch)
        rig_restart(&w->rig);
    if (r->steps % s->work_steps == 0)
        finish_messages(w);
    while (engine_tick(w->rig.engine, w->rig.now) <= w->rig.now)
        rig_commit(&w->rig);
    if (r->steps >= s->absent_steps)
        fill_buffer(w);
    engine_jobs(w->rig.engine, w->rig.now, 0, 0, keep_view, &r->job);
    const uint64_t open = r->job.sent - r->succeeded - r->failed;
    r->open_max = MAX(r->open_max, open);
    CHECK(s->sample == 0 || s->is_default || open <= s->sample + r->succeeded);
    return open > 0 || (r->job.state != JOB_DONE && r->job.state != JOB_STOPPED);
}

static struct result simulate(struct scenario scenario) {
    struct world w = {.scenario = scenario};
    rig_begin(&w.rig);
    for (unsigned n = 0; n < LETTERS; n += BUFFER_MAX)
        rig_die(&w.rig, &MESSAGE, BUFFER_MAX, w.buffer);
    if (scenario.backlog > 0)
        rig_enqueue(&w.rig, &MESSAGE, scenario.backlog);
    const struct job_new job = {.kind = JOB_REDRIVE,
                                .queue = span_str("q"),
                                .sample = scenario.sample,
                                .is_adaptive = !scenario.is_default,
                                .stop_if_ppm = 200000};
    uint32_t number;
    CHECK(engine_job_start(w.rig.engine, w.rig.now, &job, &number) == OK);
    while (step(&w) && w.result.steps < STEPS_MAX)
        continue;
    CHECK_EQ(w.result.job.counts.succeeded, w.result.succeeded);
    CHECK_EQ(w.result.job.counts.died_again, w.result.failed);
    rig_end(&w.rig);
    return w.result;
}

static struct scenario scenario_of(unsigned seed) {
    static const unsigned prefetches[] = {0, 250, BUFFER_MAX};
    struct rng rng;
    rng_seed(&rng, seed);
    struct scenario s = {
        .sample = 10, .prefetch = prefetches[seed % 3], .backlog = seed % 4 ? 0 : BUFFER_MAX};
    s.threads = 1U << rng_below(&rng, 6);
    s.work_steps = 1 + (unsigned)rng_below(&rng, 4);
    s.absent_steps = (unsigned)rng_below(&rng, 2) * 5000;
    printf("# seed %u: %u threads, prefetch %u, backlog %u\n", seed, s.threads, s.prefetch,
           s.backlog);
    return s;
}

static void a_healthy_job_keeps_the_consumer_busy_with_few_letters(void) {
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct scenario s = scenario_of(seed);
        const struct result paced = simulate(s);
        s.sample = 0;
        const struct result unpaced = simulate(s);
        const unsigned steps = paced.steps - s.absent_steps,
                       steps_min = unpaced.steps - s.absent_steps;
        printf("#   %u steps instead of %u, up to %u open\n", steps, steps_min,
               (unsigned)paced.open_max);
        CHECK_EQ(paced.succeeded, LETTERS);
        CHECK(steps <= steps_min * (s.backlog ? 1.5 : 1.2));
        /* Behind live traffic, letters wait for seconds, and get a tenth of the deliveries and of the buffer. */
        const unsigned per_second = 1000 * s.threads / (s.work_steps * STEP_MS);
        const unsigned buffered = s.backlog    ? (4 * per_second + 2 * s.prefetch) / 10
                                  : s.prefetch ? per_second / 5
                                               : 0;
        CHECK(paced.open_max <= 40 + 4 * s.threads + buffered);
    }
}

/* The letter at which the failures begin: after the sample, and early enough for some to be unsent. */
static unsigned draw_moment(unsigned seed, unsigned end) {
    struct rng rng;
    rng_seed(&rng, ~(uint64_t)seed);
    return 10 + (unsigned)rng_below(&rng, end - 10);
}

static void a_relapse_at_any_moment_stops_the_job(void) {
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct scenario s = scenario_of(seed);
        const bool is_early = seed % 4 == 0;
        s.is_default = seed % 2;
        s.absent_steps *= !s.is_default; /* a default job would send everything */
        s.relapse_after = draw_moment(seed, is_early ? 200 : LETTERS * 7 / 8);
        const struct result r = simulate(s);
        printf("#   relapse after %u: %u failed, up to %u open\n", s.relapse_after, r.failed,
               (unsigned)r.open_max);
        CHECK_EQ(r.job.state, JOB_STOPPED);
        CHECK(r.failed <= (is_early ? s.relapse_after + 30 : r.open_max + 100));
    }
}

static void a_run_of_bad_letters_at_any_moment_does_not_stop_it(void) {
    for (unsigned seed = SEEDS / 2; seed < SEEDS; seed++) {
        struct scenario s = scenario_of(seed);
        s.absent_steps = 0;
        s.is_default = seed % 2;
        s.run_length = 150;
        s.run_from = draw_moment(seed, LETTERS * 7 / 8);
        printf("#   run from %u\n", s.run_from);
        CHECK_EQ(simulate(s).succeeded, LETTERS - s.run_length);
    }
}

static void a_few_failures_and_a_restart_do_not_stop_it(void) {
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct scenario s = scenario_of(seed);
        s.bad_every = 50;
        s.restart_step = s.absent_steps + 1 + 5 * seed;
        CHECK_EQ(simulate(s).succeeded, LETTERS - LETTERS / 50);
    }
}

/* A broker's proof closes a whole window at once. */
static void prove_window(struct job_window *w, int64_t after_ms) {
    const struct window_success success = {.buffered_ms = after_ms, .tolerated_ms = 60000};
    const int64_t now = w->round.started_at + after_ms;
    w->flight = w->size;
    for (uint64_t i = 0; i < w->flight; i++)
        job_window_succeed(w, now, &success);
}

static void a_brokers_window_doubles_until_letters_queue(void) {
    struct job_window w;
    job_window_start(&w, 10, 0);
    for (unsigned round = 1; round <= 10; round++) {
        prove_window(&w, 12000);
        CHECK_EQ(w.size, 10U << round);
    }
    for (unsigned round = 0; round < 30; round++) /* the consumer takes a second for each letter */
        prove_window(&w, 1000 * (int64_t)w.size);
    CHECK(w.size >= 30 && w.size <= 120);
    for (unsigned round = 0; round < 12; round++) /* a delay that the job does not cause */
        prove_window(&w, 600000);
    CHECK(w.size > 1000);
}

static void returns_are_compared_with_letters_of_their_age(void) {
    struct send_times t = {0};
    for (int64_t i = 0; i < 1000; i++)
        send_times_add(&t, RIG_START + 20 * i);
    t.returned_sent_at = RIG_START + 6000;
    CHECK(send_times_count_younger(&t) > 660 && send_times_count_younger(&t) < 700);
}

int main(void) {
    RUN(a_healthy_job_keeps_the_consumer_busy_with_few_letters);
    RUN(a_relapse_at_any_moment_stops_the_job);
    RUN(a_run_of_bad_letters_at_any_moment_does_not_stop_it);
    RUN(a_few_failures_and_a_restart_do_not_stop_it);
    RUN(a_brokers_window_doubles_until_letters_queue);
    RUN(returns_are_compared_with_letters_of_their_age);
    return check_done();
}
