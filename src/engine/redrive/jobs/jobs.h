/* Creates, shows and changes jobs. control.c drives them, redrive.c sends their letters, and job_plan.c makes a dry run. */
#pragma once

#include "engine/letters.h"
#include "engine/store/context.h"

#define JOB_POLL_MS 50 /* between two looks at an obstacle whose end does not wake the job */

/* A job's image as it stands. */
struct record_job job_image(const struct job *j);
/* Its filter, parsed; NULL when it is over all letters. */
const struct filter *job_filter(struct job *j);
enum filter_scope job_filter_scope(enum job_kind kind);
/* That of a job not yet made; its spans are those of `job`. ERR_NO_QUEUE. */
enum err job_image_of_new(const struct engine *e, int64_t now, const struct job_new *job,
                          struct record_job *ret) MUST_CHECK;
struct job_view view_of_job(const struct engine *e, int64_t now, const struct record_job *r);
/* Replaces the view's warnings with those about the destination `q`, which may be NULL. */
void view_job_warnings(const struct engine *e, int64_t now, const struct record_job *r,
                       const struct queue *q, struct job_view *v);
int64_t job_quiet_ms(const struct record_job *r);
/* False if other jobs may take its remaining letters. */
bool job_locks_letters(const struct record_job *r);

struct audit_entry job_entry(const struct record_job *r, int64_t now, enum audit_action action,
                             const struct act *who);
/* The image and who wants it so, as one frame; the room was checked. */
void emit_job(struct engine *e, const struct record_job *r, const struct audit_entry *entry);

/* "job 7": who did it, in a story. */
struct span job_actor(uint32_t number, char text[static 24]);

/* The class of the writes that carry out a job of this kind. */
enum log_use job_log_use(const struct record_job *r);
/* True with a patch, unless it only resets retry counters: those are no part of the message, so its letter need not be kept. */
bool job_sends_copies(const struct record_job *r);
