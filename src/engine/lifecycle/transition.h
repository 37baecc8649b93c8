/* The transition table: the only code that decides a message's state, its removal, or its outcome in a job
 * (docs/design/redrive.md#life-cycle). An operation names a trigger, and the message's phase selects the row. A trigger that is
 * impossible in a phase is an assertion failure. Internal to src/engine/. */
#pragma once

#include "engine/state/phase.h"

#define LIFECYCLE_FORMAT 5 /* stores `fan_out` and `job_outcome` */

struct engine;

enum trigger {
    /* Consumers */
    ON_CLAIM,   /* also the extension of a lease */
    ON_RETURN,  /* a release, or a failure with attempts left */
    ON_ACK,     /* forwarding acknowledges, too */
    ON_FAILURE, /* the final one; also expiry and overflow, unless the queue drops such messages */
    /* Routing */
    ON_NO_ROUTE,       /* a failure whose dead-letter exchange leads nowhere yet */
    ON_MOVE,           /* to a dead-letter target, or at the end of a delay */
    ON_SUCCESSOR,      /* a new message takes over (successor.h) */
    ON_DEAD_SUCCESSOR, /* the same, but it is a dead letter on arrival */
    /* Operators and jobs */
    ON_REPLAY,
    ON_REDRIVE,
    ON_RESELECT, /* its job takes it back after a failed sample; format 5 */
    ON_EDIT,     /* an edited copy replaces the letter */
    ON_PATCH,    /* the same, by a job */
    ON_DISCARD,
    ON_UNDISCARD,
    ON_UNDISCARD_TO_DLQ,
    ON_WITHDRAW, /* no consumer or broker is to receive it */
    /* Other brokers */
    ON_OUTBOUND, /* the resend's destination is a broker */
    ON_NOT_RETURNED,
    ON_UNVERIFIED, /* the same, without proof that a consumer took it */
    /* Removals, in most phases */
    ON_DROP_EXPIRED,
    ON_DROP_OVERFLOW,
    ON_RETENTION,
    ON_RECLAIM,       /* disk space or memory is needed */
    ON_PURGE,         /* by a job */
    ON_CLEAR,         /* a client's purge or seek */
    ON_QUEUE_VACATED, /* deleted, except for its dead letters (dead_letters/vacate.h) */
    ON_QUEUE_DROPPED,
    TRIGGER_COUNT,
};

/* Sets the state, the part in the job and the job's outcome of `r`, which change_of began. Call it once, after the event is
 * complete, and before other changes to the image. */
void message_transition(const struct engine *e, struct record_state *r, enum trigger trigger);
/* Sets only the state: for a new message, whose image starts as pending, and for ON_OUTBOUND. */
void image_transition(struct message_image *m, enum trigger trigger);
/* Makes a new message the one whose outcome the job awaits. */
void image_join_job(struct message_image *m, uint32_t job, uint32_t fan_out);
/* The message's part in its job. A letter that a cancelled job had selected has none. */
enum job_part slot_job_part(const struct engine *e, const struct slot *s);

/* Removes messages, with one record and frame for each run of similar ones. Starts with only `trigger` set, and uses e->ids. */
struct removal {
    enum trigger trigger;
    struct record_gone run;
};
bool trigger_removes(enum trigger trigger, enum message_phase phase);
/* `s` stays valid until the next call; messages that were added earlier may be freed. */
void removal_add(struct engine *e, struct removal *r, const struct slot *s);
void removal_finish(struct engine *e, struct removal *r);
/* One message, as a frame of its own or in the open frame. */
void message_remove(struct engine *e, const struct slot *s, enum trigger trigger);
void message_remove_in_frame(struct engine *e, const struct slot *s, enum trigger trigger);
