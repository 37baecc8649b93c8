/* Following a job of the server until it is over, on standard error: one line that is redrawn on a
 * terminal, else a line at each change of state and every 15 s, or the job as a line of JSON once a second.
 * Ctrl-C ends the following, never the job. One thread. */
#pragma once

#include "cli/options.h"
#include "cli/remote.h"

#include <signal.h>

#define WARNINGS_MAX 16
#define WARNING_SIZE 600

/* What was warned of, so that it is said once. Zeroed: nothing yet. */
struct warnings {
    size_t n;
    char texts[WARNINGS_MAX][WARNING_SIZE]; /* harmless on a terminal */
};

/* Notes those warnings of a plan or job that are new, and those that are no longer so. One in which
 * only a number changed is not new. */
void warnings_say(struct warnings *w, const struct cli *cli, const struct json *job);

#define PROGRESS_SAMPLES 12

struct progress {
    struct remote *r;
    bool is_json;     /* lines of JSON instead of words */
    bool is_terminal; /* standard error is one */
    struct warnings warnings;
    char waiting_for[WARNING_SIZE], refusal[WARNING_SIZE]; /* as last shown */

    CURLM *multi;
    int signal_fd; /* -1: Ctrl-C is ignored */
    sigset_t signals_before;
    bool is_interrupted;

    uint64_t id;
    bool is_redrive; /* else it discards */
    char state[24];  /* as last shown */
    bool has_line;   /* the terminal's line is not empty */
    int64_t shown_us;
    /* the newest last: how many letters were done with, and when */
    struct {
        int64_t at_us;
        uint64_t moved;
    } samples[PROGRESS_SAMPLES];
    size_t sample_count;
};

/* An option of commands that follow a job; progress_begin takes its value. */
#define PROGRESS_OPTION(to, what)                                                                  \
    {                                                                                              \
        .name = "progress", .value = "json", .text = (to), .choices = OPTION_CHOICES("json"),      \
        .help = (what)                                                                             \
    }

/* From here to progress_end, Ctrl-C does not end the process. */
void progress_begin(struct progress *p, struct remote *r, const char *format);
/* Returns the code, or ends the process as an interrupted one when it was. */
int progress_end(struct progress *p, int code);

/* remote_run for the request that makes the job. -1 when it came to its end, else it was interrupted,
 * and that was said. */
int progress_run(struct progress *p, const char *method);
/* Follows the job that is r's reply until it is over (or was stopped: somebody may resume it), and
 * prints what became of it. Returns the exit code. */
int progress_follow(struct progress *p);
/* The same without printing the result. Returns -1 with the final job in r's reply, or the exit code. */
int progress_wait(struct progress *p);
