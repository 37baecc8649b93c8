/* The transition table: the only code that decides a message's phase, its removal, or its outcome in a job
 * (src/engine/redrive/README.md#life-cycle). An operation names a trigger, and the message's phase selects the row. A trigger that is
 * impossible in a phase is an assertion failure. Internal to src/engine/.
 *
 * T1 Only transition.c sets an image's `state`, `dead_seq`, `redrive_count`, `is_outbound` and `is_unroutable`.
 * T2 A record has the phase that its last transition chose. Without a transition, the phase stays the same. */
#pragma once

#include "engine/store/context.h"

struct engine;

enum trigger {
    /* Consumers */
    ON_CLAIM,  /* also the extension of a lease */
    ON_RETURN, /* a release, or a failure with attempts left */
    ON_ACK,    /* forwarding acknowledges, too */
    ON_ACK_REPLACED, /* of a resent message whose consumer has published a copy, so its redrive may not have succeeded */
    ON_FAILURE, /* the final one; also expiry and overflow, unless the queue drops such messages */
    ON_FAILURE_BEFORE_RETRY, /* the same, but its job awaits the application's own retry (inspect/republish.h) */
    ON_RETRY_ABANDONED, /* another job selects such a letter */
    /* Routing */
    ON_NO_ROUTE, /* a failure whose dead-letter exchange leads nowhere yet; needs a `reason` */
    ON_MOVE,     /* to a queue where it is no dead letter, as into or out of a delay */
    ON_MOVE_TO_DLQ,
    ON_ADOPT,          /* a pending message becomes a dead letter of the queue that it is in */
    ON_SUCCESSOR,      /* a new message takes over (successor.h) */
    ON_DEAD_SUCCESSOR, /* the same, but it is a dead letter on arrival */
    /* Operators and jobs */
    ON_REPLAY,
    ON_REDRIVE,
    ON_RESELECT, /* its job takes it back after a failed sample; format 5 */
    ON_REFUND,   /* it failed in a sample, and only gets its redrive back */
    ON_RENUMBER, /* a late error changes its cause, so it must leave the plans made before */
    ON_EDIT,     /* an edited copy replaces the letter */
    ON_PATCH,    /* the same, by a job */
    ON_DISCARD,
    ON_CANCEL, /* a pending message is discarded as a new letter */
    ON_UNDISCARD,
    ON_UNDISCARD_TO_DLQ,
    ON_WITHDRAW, /* no consumer or broker is to receive it */
    /* Other brokers */
    ON_OUTBOUND, /* the resend's destination is a broker */
    ON_CONFIRM,  /* needs the end of the observation in `next_at` */
    ON_NOT_RETURNED,
    ON_UNVERIFIED, /* the same, without proof that a consumer took it */
    /* Removals, in most phases */
    ON_DROP_EXPIRED,
    ON_DROP_OVERFLOW,
    ON_RETENTION,
    ON_RECLAIM,       /* disk space or memory is needed */
    ON_PURGE,         /* by a job */
    ON_CLEAR,         /* a client's purge or seek */
    ON_QUEUE_VACATED, /* deleted, except for its dead letters (publish/vacate.h) */
    ON_QUEUE_DROPPED,
    TRIGGER_COUNT,
};

bool trigger_is_possible(enum trigger trigger, enum message_phase phase);

/* Sets the phase, the part in the job and the job's outcome of `r`, which change_of began. Call it once, after the event is
 * complete. */
void message_transition(const struct engine *e, struct record_state *r, enum trigger trigger);
/* Makes a change a discard, with ON_DISCARD or ON_CANCEL. */
void discard_change(const struct engine *e, struct record_state *r, enum trigger trigger,
                    int64_t now, enum discard_reason why, struct span text);
/* After ON_FAILURE of a message in no job: turns one of this job's successes into a failure (late_failure.h). */
void change_count_late_failure(struct record_state *r, uint32_t job);
/* The same in the job's own image, for a new letter that has no record of a death. */
void job_image_count_late_failure(struct record_job *r, bool was_unverified);
/* Sets only the phase: for a new message, whose image starts as live, and for ON_OUTBOUND. */
void image_transition(const struct engine *e, struct message_image *m, enum trigger trigger);
/* T2, for a message that exists. */
bool change_has_expected_phase(const struct engine *e, const struct record_state *r);

/* Both are for a new message that continues the life of another. Redrives make a live one resent, and a dead_seq makes it a copy of
 * that dead letter. */
void image_inherit_redrives(struct message_image *m, uint16_t redrive_count);
void image_inherit_dead_seq(struct message_image *m, uint64_t dead_seq);
/* Records whether a dead message stayed because its dead-letter exchange had no route. */
void image_set_unroutable(struct message_image *m, bool is_unroutable);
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

/* A change to a message, begun from its present image; `job_was` is set. */
struct record_state change_of(const struct engine *e, const struct slot *s, int64_t now,
                              enum event event);

static inline bool slot_is_outbound(const struct engine_state *st, const struct slot *s) {
    return s->state == STATE_PROCESSING && slot_extra(st, s)->is_outbound;
}

/* The broker has confirmed it, and it may still return. */
static inline bool slot_is_observed(const struct engine_state *st, const struct slot *s) {
    return slot_is_outbound(st, s) && slot_set(s) != SET_UNSENT;
}

static inline uint16_t redrive_count_after(uint16_t count) {
    return (uint16_t)(count + (count < REDRIVE_COUNT_MOST));
}
