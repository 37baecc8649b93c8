/* Jobs over dead letters as the server tells of them: the words and the exit code that stand for
 * it. A member that is missing counts as 0 or says nothing. Any thread. */
#pragma once

#include "base/json.h"
#include "cli/context.h"
#include "model/triage.h"

/* A member that is a whole number, 0 or more; else 0. */
uint64_t job_number(const struct json *job, const char *name);
int job_state(const struct json *job); /* enum job_state; -1: none that is known */
/* A redrive sends letters again; all other kinds discard them. */
bool job_is_redrive(const struct json *job);
const char *job_done_member(const struct json *job); /* the count of its good outcomes */
const char *job_done_words(const struct json *job);  /* its short label */
/* The unverified letters of a job for a local queue. */
uint64_t job_locally_unverified(const struct json *job);
/* Nothing more happens to it, unless somebody resumes what stopped. */
bool job_is_over(const struct json *job);
/* True even if the job would skip them all when their turn comes. */
bool plan_selects_letters(const struct json *plan);
/* The exit code if all matches of the plan would be skipped, or else -1. A dry run also predicts that of a job which would start, and
 * then skip each letter. */
int plan_skip_code(const struct json *plan, bool is_dry_run);

/* It is not over, and what it sends waits for a worker that is not there. */
bool job_lacks_worker(const struct json *job);

/* Appends "12,418 selected | 3,201 sent | 3,150 ok | 12 died"; those that are rare only when they
 * are not 0. */
void job_add_counts(const struct json *job, struct buf *out);
/* Appends "2 at their redrive limit, 1 edited"; nothing when none is skipped. */
void job_add_skips(const struct json *job, struct buf *out);

/* CLI_DONE if every letter of a redrive has proof of its success, or every letter of another job was discarded. CLI_NOT_FOUND if
 * nothing was selected; otherwise CLI_PARTLY. */
int job_exit_code(const struct json *job);

/* Notes on standard error what to do after a stop or a refusal. */
void job_advise(const struct cli *cli, const struct json *job);
/* Prints which job it is, its state and its counts, each on a line, for people. */
void job_print_counts(const struct json *job);
/* Prints what became of its letters on standard output, as the format says; returns the exit code
 * of the job, or of the output when that failed. */
int job_print_end(const struct cli *cli, const struct json *job);

/* -- the pace of a redrive, as options give it ----------------------------------------------------- */

#define JOB_SAMPLE_MAX 1000000

/* "50", "0.5", "50/s", or "none". NULL is fine. -1, or CLI_USAGE and said. */
int job_check_rate(const struct cli *cli, const char *rate);
/* "5%", "0.05", or "never". NULL is fine. */
int job_check_stop_if(const struct cli *cli, const char *stop_if);

/* Members `rate` and `stop_if` of a body, from what was checked; none for NULL. */
void job_put_rate(struct json_writer *w, const char *rate);
void job_put_stop_if(struct json_writer *w, const char *stop_if);
