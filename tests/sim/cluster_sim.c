/* The simulator of a cluster, build/tests/sim/sim-cluster: nodes that keep one log over one partition, all of which fail, while clients
 * work. cluster_checks.c has what must hold.
 *
 * usage: sim-cluster [--seed N] [--seeds COUNT] [--steps N] [--trace] [--control NAME] [--fixed] [--fresh-seconds S]
 *                    [--compaction-ratio N] [--schedule]
 *
 * Each seed runs in a process of its own. A failure prints how to run it again; put its seed into cluster_seeds.txt, whose seeds --fixed
 * runs for ever, and then the controls: rules broken on purpose, each of which must be found out. --fresh-seconds are seconds of processor
 * time. The last line is `N passed, N failed`. */
#include "base/clock.h"
#include "base/logging.h"
#include "sim/cluster.h"
#include "sim/ratio.h"
#include "sim/seeds.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#ifndef SIM_SEEDS /* given by the build */
#define SIM_SEEDS "tests/sim/cluster_seeds.txt"
#endif

#define STEPS_DEFAULT 5000
#define CONTROL_SEEDS_MAX 100
#define SEED_SECONDS_MAX 60 /* of one seed; longer is a failure */

static const char *const control_names[BROKEN_COUNT] = {
    [BROKEN_NOTHING] = "none",
    [BROKEN_DATA_OF_ANYBODY] = "data-of-anybody",
    [BROKEN_DATA_ANYWHERE] = "data-anywhere",
    [BROKEN_CLAIM_UNREAD] = "claim-unread",
    [BROKEN_LEADS_UNREAD] = "leads-unread",
    [BROKEN_CLAIM_AT_ONCE] = "claim-at-once",
    [BROKEN_LEASE_FORGOTTEN] = "lease-forgotten",
    [BROKEN_RESIGNED_ANSWERS] = "resigned-answers",
    [BROKEN_DEPOSED_REMEMBERS] = "deposed-remembers",
    [BROKEN_GAP_IGNORED] = "gap-ignored",
    [BROKEN_SAVED_EARLY] = "saved-early",
    [BROKEN_CLEANED_EARLY] = "cleaned-early",
    [BROKEN_TRIMMED_EARLY] = "trimmed-early",
    [BROKEN_ANSWERS_UNREAD] = "answers-unread",
    [BROKEN_ANSWERS_UNSYNCED] = "answers-unsynced",
    [BROKEN_HUNG_LEADS] = "hung-leads",
    [BROKEN_HUNG_CLAIMS] = "hung-claims",
    [BROKEN_SLOW_SUCCEEDS] = "slow-succeeds",
    [BROKEN_OBSOLETE_LOADED] = "obsolete-loaded",
    [BROKEN_OLD_REPORTS_COUNT] = "old-reports-count",
    [BROKEN_MEMBERS_UNSTORED] = "members-unstored",
};

struct options {
    uint64_t seed, seeds, steps;
    enum cluster_control control;
    bool trace, fixed, has_seed;
    int64_t fresh_ms;
};

static struct cluster_report *report; /* shared with the process of a seed */
static struct cluster_report totals;
static uint64_t passed, failed;

/* -- one seed --------------------------------------------------------------------------------------- */

struct seed {
    const struct options *o;
    uint64_t seed;
};

static void run_seed(const void *ctx) {
    const struct options *o = ((const struct seed *)ctx)->o;
    uint64_t seed = ((const struct seed *)ctx)->seed;
    struct cluster *c = cluster_world_new(seed, o->control, o->trace, report);
    for (uint64_t step = 1; step <= o->steps; step++) {
        report->step = step;
        report->steps++;
        cluster_step(c);
    }
    cluster_settle(c);
    if (o->control == BROKEN_NOTHING || o->control >= BROKEN_HUNG_LEADS)
        cluster_run_scenario(c, seed);
    cluster_world_free(c);
    report->checksum = crash_io_checksum();
}

static bool try_seed(const struct options *o, uint64_t seed) {
    memset(report, 0, sizeof *report);
    const struct seed one = {.o = o, .seed = seed};
    return seed_passes(run_seed, &one, SEED_SECONDS_MAX, report->text, sizeof report->text);
}

static void add_up(void) {
    totals.steps += report->steps;
    totals.answers += report->answers;
    totals.reads += report->reads;
    totals.wins += report->wins;
    totals.crashes += report->crashes;
    totals.anew += report->anew;
    totals.trims += report->trims;
    totals.compared += report->compared;
    totals.checksum += report->checksum;
}

static void one_seed(const struct options *o, uint64_t seed) {
    bool ok = try_seed(o, seed);
    add_up();
    ok ? passed++ : failed++;
    if (ok)
        return;
    printf("FAILED: cluster, seed %llu, step %llu: %s\n", (unsigned long long)seed,
           (unsigned long long)report->step, report->text);
    uint64_t n = report->ring_count;
    for (uint64_t i = n < CLUSTER_RING ? 0 : n - CLUSTER_RING; i < n && !o->trace; i++)
        printf("  %s\n", report->ring[i % CLUSTER_RING]);
    printf("again: sim-cluster --seed %llu --steps %llu --compaction-ratio %u%s --trace\n",
           (unsigned long long)seed, (unsigned long long)o->steps, sim_compaction_ratio,
           load_has_schedule ? " --schedule" : "");
}

/* -- many ------------------------------------------------------------------------------------------- */

static void fixed_seeds(const struct options *o) {
    FILE *f = fopen(SIM_SEEDS, "r");
    char line[256];
    if (f == NULL) {
        printf("FAILED: cannot read %s: %s\n", SIM_SEEDS, strerror(errno));
        failed++;
        return;
    }
    uint64_t seeds[500];
    size_t n = 0;
    while (n < 500 && fgets(line, sizeof line, f)) {
        char *end;
        seeds[n] = strtoull(line, &end, 10);
        n += end != line;
    }
    fclose(f); /* before there are processes that share it */
    for (size_t i = 0; i < n; i++)
        one_seed(o, seeds[i]);
}

static void controls(const struct options *o) {
    for (int b = BROKEN_NOTHING + 1; b < BROKEN_COUNT; b++) {
        struct options broken = *o;
        broken.control = (enum cluster_control)b;
        uint64_t seed = 1;
        while (seed <= CONTROL_SEEDS_MAX && try_seed(&broken, seed))
            seed++;
        bool is_found = seed <= CONTROL_SEEDS_MAX;
        is_found ? passed++ : failed++;
        if (is_found)
            printf("control %s: found by seed %llu, step %llu: %s\n", control_names[b],
                   (unsigned long long)seed, (unsigned long long)report->step, report->text);
        else
            printf("FAILED: control %s: not found by %d seeds\n", control_names[b],
                   CONTROL_SEEDS_MAX);
    }
}

/* -- options ---------------------------------------------------------------------------------------- */

static int usage(void) {
    fprintf(
        stderr,
        "usage: sim-cluster [--seed N] [--seeds COUNT] [--steps N] [--trace] "
        "[--control NAME]\n"
        "                   [--fixed] [--fresh-seconds S] [--compaction-ratio N] [--schedule]\n");
    return 64;
}

static bool control_parse(const char *text, enum cluster_control *ret) {
    for (int b = 0; b < BROKEN_COUNT; b++)
        if (strcmp(text, control_names[b]) == 0) {
            *ret = (enum cluster_control)b;
            return true;
        }
    return false;
}

static bool options_parse(int argc, char **argv, struct options *o) {
    static const struct option known[] = {{"seed", required_argument, NULL, 's'},
                                          {"seeds", required_argument, NULL, 'c'},
                                          {"steps", required_argument, NULL, 'n'},
                                          {"trace", no_argument, NULL, 't'},
                                          {"control", required_argument, NULL, 'b'},
                                          {"fixed", no_argument, NULL, 'f'},
                                          {"fresh-seconds", required_argument, NULL, 'r'},
                                          {"schedule", no_argument, NULL, 'S'},
                                          {"compaction-ratio", required_argument, NULL, 'C'},
                                          {0}};
    for (int k; (k = getopt_long(argc, argv, "", known, NULL)) != -1;) {
        char *end = NULL;
        uint64_t n = optarg != NULL ? strtoull(optarg, &end, 10) : 0;
        if (k == '?' || (k != 'b' && end != NULL && (*end != '\0' || end == optarg)))
            return false;
        o->has_seed |= k == 's';
        o->trace |= k == 't';
        o->fixed |= k == 'f';
        if (k == 's')
            o->seed = n;
        else if (k == 'c')
            o->seeds = n;
        else if (k == 'n')
            o->steps = n;
        else if (k == 'r')
            o->fresh_ms = (int64_t)n * 1000;
        else if (k == 'S')
            load_has_schedule = true;
        else if ((k == 'b' && !control_parse(optarg, &o->control)) ||
                 (k == 'C' && !sim_compaction_ratio_parse(optarg)))
            return false;
    }
    return optind == argc;
}

int main(int argc, char **argv) {
    struct options o = {.seeds = 1, .steps = STEPS_DEFAULT};
    if (!options_parse(argc, argv, &o))
        return usage();
    log_level_set(o.trace ? LOG_LEVEL_INFO : LOG_LEVEL_ERROR);
    report = mmap(NULL, sizeof *report, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (report == MAP_FAILED)
        return 1;
    int64_t begin = clock_monotonic_us();
    if (o.fixed)
        fixed_seeds(&o);
    for (int64_t from = seeds_worked_us();
         o.fresh_ms > 0 && seeds_worked_us() < from + o.fresh_ms * 1000;)
        one_seed(&o, seed_fresh());
    uint64_t first = o.has_seed ? o.seed : seed_fresh();
    for (uint64_t i = 0; i < o.seeds && (o.has_seed || (!o.fixed && o.fresh_ms == 0)); i++)
        one_seed(&o, first + i);
    double seconds = (double)(clock_monotonic_us() - begin) / 1e6;
    printf(
        "steps %llu (%.0f a second), answers %llu (%llu looks), leaders %llu, crashes %llu, begun "
        "anew %llu, trims %llu, states compared %llu, checksum %016llx\n",
        (unsigned long long)totals.steps, (double)totals.steps / seconds,
        (unsigned long long)totals.answers, (unsigned long long)totals.reads,
        (unsigned long long)totals.wins, (unsigned long long)totals.crashes,
        (unsigned long long)totals.anew, (unsigned long long)totals.trims,
        (unsigned long long)totals.compared, (unsigned long long)totals.checksum);
    if (o.fixed)
        controls(&o);
    printf("%llu passed, %llu failed\n", (unsigned long long)passed, (unsigned long long)failed);
    return failed != 0;
}
