/* The resend plan: the only code that decides where a dead letter goes, whether it fits there, and how it changes on the way
 * (src/engine/redrive/README.md#resend-plan). A dry run makes the plan and does not write it. Internal to src/engine/. */
#pragma once

#include "engine/letters.h"
#include "engine/store/context.h"
#include "model/outbox/row.h"

struct resend_request {
    struct queue *via;            /* the queue that the operator named; NULL if it is gone */
    struct queue *to;             /* NULL: the default destination */
    const struct record_job *job; /* NULL: a replay or an edit */
    const struct edit *edit;      /* sends a copy, as a job's patch does; may be NULL */
    struct span topic;            /* of a replay or an edit, as in struct edit */
    bool home, force, clear_deaths;
    bool is_dry_run; /* only the verdict and the destination are needed; a job does not wait */
};

enum resend_verdict {
    RESEND_OK,
    RESEND_SUPERSEDED, /* by an edited copy */
    RESEND_AT_LIMIT,
    RESEND_REFUSED, /* it cannot be restored exactly, or its source may not send it */
    RESEND_NO_DESTINATION,
    RESEND_NO_ORIGIN, /* it was published to its dead-letter queue */
    RESEND_NEVER_FITS,
    RESEND_NO_ROOM,
    RESEND_BAD_COPY, /* the patch does not apply, or the copy is too large to store */
};

/* Reusable. It borrows the request's pointers, and owns all texts of the message. */
struct resend_plan {
    const struct slot *slot;
    struct queue *to;
    const char *refusal; /* RESEND_REFUSED: static */
    bool is_rewritten;   /* a message record is written, not only a change of state */
    bool is_batchable;   /* resend_append can write it */
    bool has_stored;

    /* Private */
    struct resend_request request;
    int64_t now, delay_ms;
    bool is_move, is_copy;
    struct record_message stored, message;
    bool is_outbox_row;
    struct outbox_row row; /* as outbox_letter_convert sets it */
    struct buf stored_texts, changed_texts;
};

void resend_plan_init(struct resend_plan *p);
void resend_plan_release(struct resend_plan *p);

struct resend_request resend_request_of_job(const struct engine *e, const struct record_job *job);
/* False if a job does not skip a letter with this verdict. */
bool resend_is_skipped(enum resend_verdict verdict, enum job_skip *ret);

/* Writes nothing. `s` is a dead letter, or a sent one that the caller recalls before it writes the plan. */
enum resend_verdict resend_plan(struct engine *e, const struct slot *s, int64_t now,
                                const struct resend_request *request, struct resend_plan *p);
/* Only the first step of a plan, for any message: the name of the default destination, which may not exist. */
struct span resend_default_destination(struct engine *e, const struct slot *s,
                                       const struct resend_request *request, struct resend_plan *p);
/* The id of the message that the plan sends. */
uint64_t resend_id(const struct resend_plan *p);

/* Writes the plan in one frame with `entry`, which may be NULL, after it has restored a deleted destination and released the letter's
 * spare copies. A job checks for log space itself. ERR_DISK_FULL. */
enum err resend_commit(struct engine *e, struct resend_plan *p, struct span actor,
                       const struct audit_entry *entry) MUST_CHECK;
/* Appends a batchable plan to the open frame, as one state record. Call lanes_add after the frame. */
void resend_append(struct engine *e, struct resend_plan *p, struct span actor);

/* From now on, a resent letter that a consumer publishes to the queue which stores `s` has died again. If a consumer has parked
 * `s` there, its job awaits the application's own retries (inspect/republish.h). */
void letter_note_resend(struct engine *e, const struct slot *s);
