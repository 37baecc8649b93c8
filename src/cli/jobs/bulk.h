/* From the wish to act on many letters to its end: what the server's dry run says is shown, it is
 * asked whether to go on, the job is made, and followed. One thread. */
#pragma once

#include "cli/jobs/progress.h"
#include "cli/options.h"
#include "cli/shared/subject.h"

struct bulk {
    const char *path; /* "/redrives"; of a queue: "/cancel" */
    const char *verb; /* "Redrive", for the question */
    struct subject subject;
    bool is_all;
    /* About messages that wait, not dead letters; the path goes on from the queue's. */
    bool is_waiting;
    /* Writes the members of the body that say what is done; the others are written here. */
    void (*write)(struct json_writer *w);
    const char *name, *reason;
    /* What is acted on, as it was when it was shown: of the plan, or as given; OPTION_NOT_GIVEN */
    int64_t fence, ages_from_ms;
    int64_t count_max; /* the count that the user confirmed, or OPTION_NOT_GIVEN */
    uint64_t planned;  /* the number that the plan selected */
    bool is_refused;   /* the plan shows that a destination will refuse its letters */
    /* how far to go */
    const char *progress;
    bool is_sure, is_dry_run, is_not_waiting;
};

/* Of a new one, before its options are read. */
#define BULK_NOT_GIVEN                                                                             \
    .fence = OPTION_NOT_GIVEN, .ages_from_ms = OPTION_NOT_GIVEN, .count_max = OPTION_NOT_GIVEN

/* What was shown with that fence, whatever came since. */
#define BULK_OPTION_FENCE(to)                                                                      \
    {                                                                                              \
        .name = "fence", .value = "N", .number = (to), .max = INT64_MAX,                           \
        .help = "exclude messages newer than fence (cutoff) N, as printed by --dry-run"            \
    }
#define BULK_OPTION_AGES(to)                                                                       \
    {                                                                                              \
        .name = "ages-from-ms", .value = "N", .number = (to), .min = 1, .max = INT64_MAX,          \
        .help = "reference time for ages in the filter, printed by --dry-run as ages_from_ms"      \
    }

/* The options that all such commands share; `to` is a struct bulk, `what` says what --all is. */
#define BULK_OPTIONS(to, what)                                                                     \
    {.name = "all", .flag = &(to).is_all, .help = (what)},                                         \
        {.name = "name",                                                                           \
         .value = "TEXT",                                                                          \
         .text = &(to).name,                                                                       \
         .max = LIMIT_JOB_NAME,                                                                    \
         .help = "name of the job"},                                                               \
        OPTION_REASON(&(to).reason), OPTION_YES(&(to).is_sure),                                    \
        {.name = "dry-run",                                                                        \
         .flag = &(to).is_dry_run,                                                                 \
         .help = "print the plan, by default as JSON, without running it"},                        \
        {.name = "no-wait",                                                                        \
         .flag = &(to).is_not_waiting,                                                             \
         .help = "print the new job and exit without waiting for it"},                             \
        PROGRESS_OPTION(&(to).progress, "print JSON progress to standard error every second"),     \
        BULK_OPTION_FENCE(&(to).fence), BULK_OPTION_AGES(&(to).ages_from_ms)

/* Checks what was given, b->subject included: -1, or CLI_USAGE and said. */
int bulk_check(const struct bulk *b, const struct cli *cli);
/* All of it; returns the exit code. */
int bulk_run(struct bulk *b, struct cli *cli);

/* Prepares in `r` the request for the plan or for the job. */
void bulk_begin_request(const struct bulk *b, struct remote *r, bool is_dry_run);
/* A dry run prints JSON even on a terminal, unless -o asks for a table. This sets the format accordingly. */
bool dry_run_prints_table(struct cli *cli);
/* Describes the plan and its warnings on standard error. A dry run's plan goes to standard output. */
void bulk_show_plan(const struct bulk *b, const struct cli *cli, const struct json *plan,
                    struct warnings *warnings);
/* Posts the dry run prepared in `r` and shows its progress. The outcome is in `r`, as after remote_run. */
void bulk_fetch_plan(struct remote *r);
/* -1 if the plan's count is exact. Otherwise it prints an error and returns the exit code. */
int bulk_require_exact(const struct cli *cli, const struct json *plan);
