/* What the files about jobs share: jobs.c creates, shows and changes them, control.c drives them, redrive.c sends their letters, and
 * job_plan.c makes a dry run. */
#pragma once

#include "engine/redrive/jobs/phase.h"
#include "engine/redrive/resend.h"
#include "engine/redrive/sources/sources.h"

#define PROBE_FORMAT 5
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
bool queue_has_worker(const struct queue *q, int64_t now);
int64_t job_quiet_ms(const struct record_job *r);
/* False if other jobs may take its remaining letters. */
bool job_locks_letters(const struct record_job *r);

/* The decision for this event, from the job's current facts. */
struct job_decision job_next(const struct engine *e, const struct job *j, enum job_event event);
/* Applies the action for an operator's event to `r`, the job's next image. */
void job_obey(const struct engine *e, struct record_job *r, int64_t now, enum job_action action);
/* Sets the time of the job's next step. */
void job_schedule(struct engine *e, struct job *j, int64_t at);
/* One bounded step, which also schedules the next. */
void job_send_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);
/* The time until now earns no burst. */
void job_restart_rate(struct job *j, int64_t now);

struct audit_entry job_entry(const struct record_job *r, int64_t now, enum audit_action action,
                             const struct act *who);
/* The image and who wants it so, as one frame; the room was checked. */
void emit_job(struct engine *e, const struct record_job *r, const struct audit_entry *entry);

/* Counts a letter that matches in the job's image: as remaining, or skipped. True: it is to go. */
struct selection {
    struct engine *engine;
    struct record_job *job;
    struct outbound_route route; /* of the last letter */
};
bool selection_add(struct selection *sel, const struct slot *s, const struct letter *l);
/* Bounded steps (selection.c, order.c). */
void job_select_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);
void job_load_some(struct engine *e, struct job *j, struct time_budget *budget);
/* Makes the job build its order again, with the same letters postponed. */
void job_reload(struct job *j);
/* Unloads the job once if its sample has passed with failures, which change the order of the rest. */
void job_review_order(struct engine *e, struct job *j);
void job_reselect_some(struct engine *e, struct job *j, struct time_budget *budget);
/* One bounded step over the queues that can have the job's letters, from the oldest letter after `place`. */
struct walk job_walk_after(const struct engine *e, const struct record_job *r,
                           struct letter_place place, struct time_budget *budget);
/* A plan between its steps. */
struct job_plan {
    struct record_job image;
    struct selection selection; /* into it */
    struct filter *filter;      /* owned; NULL = all */
    struct walk walk;           /* over letters, or for its work over what waits */
    struct job_outlook found;
    const char *refusal;
    struct send_targets targets;
    unsigned versions_kept;
    uint64_t destinations[JOB_RELATED_MAX]; /* queue numbers */
    uint64_t destination_letters[JOB_RELATED_MAX];
    size_t destination_count;
    struct resend_plan resend;
    bool is_sampled[2 * LIMIT_GROUPS]; /* by group */
    bool lacks_celery[2 * LIMIT_GROUPS];
    uint8_t versions[GROUP_VERSIONS_STORED][LIMIT_WORKER];
};

/* -- a full lane (deferral.c) --------------------------------------------------------------------- */

enum admission { ADMIT_NOW, ADMIT_DEFERRED, ADMIT_WAIT };
/* For the next letter of the job's order. The caller passes over a deferred one. */
enum admission job_admit(struct engine *e, struct job *j, const struct slot *s);
/* Makes a deferred letter the next one, if its lane has room. */
void job_resume_deferred(struct engine *e, struct job *j);

/* -- waiting for a deployment (deployment.c) -------------------------------------------------------- */

/* True for a job with `when_deployed` that would otherwise send now. */
bool job_needs_deployment(const struct record_job *r);
/* For a letter of the job: true if it died in an earlier sample or probe. */
bool job_has_tried(const struct record_job *r, const struct letter *l);
/* Makes the job wait again after a failed sample or probe. */
void deployment_retry(struct engine *e, struct job *j, int64_t now, const char *failure);

/* "job 7": who did it, in a story. */
struct span job_actor(uint32_t number, char text[static 24]);

/* -- what waits (cancel.c): nothing is marked, what the walk comes to changes at once -------------- */

/* The highest number by which a message has arrived. */
uint64_t waiting_fence(const struct engine *e);
/* Both note the end of the log, which orders the events within the millisecond of `ages_from`. */
void cancel_note_plan(struct engine *e, const struct record_job *r);
void cancel_note_start(const struct engine *e, struct job *j, bool has_plan);
/* A step of finding out what the job would take back. True when all were looked at. */
bool plan_waiting(struct engine *e, struct job_plan *p);
/* A step of taking back, or for a redrive of making letters of what is none. */
void change_waiting(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);

/* Selection has ended: the default sample becomes a number. */
void settle_sample(struct record_job *r);

/* The class of the writes that carry out a job of this kind. */
enum log_use job_log_use(const struct record_job *r);
