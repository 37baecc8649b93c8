#include "engine/engine_int.h"

#include <assert.h>

struct transition {
    enum { IMPOSSIBLE, KEEPS_STATE, CHANGES_STATE, REMOVES } action;
    enum state state;
    enum gone_cause cause;
    enum job_outcome outcome; /* if the message is selected by a job, or open in one */
};

/* clang-format off */
#define STAY(job)        {.action = KEEPS_STATE, .outcome = JOB_OUTCOME_##job}
#define TO(next, job)    {.action = CHANGES_STATE, .state = STATE_##next, .outcome = JOB_OUTCOME_##job}
#define REMOVE(why)      {.action = REMOVES, .cause = GONE_##why, .outcome = JOB_OUTCOME_DISCARDED}
/* The ledger has counted a finished message, so every removal is the same. */
#define FINISHED(why)    [ON_RETENTION] = REMOVE(why), [ON_RECLAIM] = REMOVE(why), [ON_CLEAR] = REMOVE(why), \
                         [ON_QUEUE_DROPPED] = REMOVE(why)

static const struct transition TRANSITIONS[MESSAGE_PHASE_COUNT][TRIGGER_COUNT] = {
    [PHASE_LIVE] = {
        [ON_CLAIM]            = TO(PROCESSING, NONE),
        [ON_RETURN]           = TO(PENDING, NONE),
        [ON_ACK]              = TO(SUCCEEDED, NONE),
        [ON_FAILURE]          = TO(DEAD, NONE),
        [ON_NO_ROUTE]         = TO(PENDING, NONE),
        [ON_MOVE]             = TO(PENDING, NONE),
        [ON_DISCARD]          = TO(DISCARDED, NONE),
        [ON_DROP_EXPIRED]     = REMOVE(EXPIRED),
        [ON_DROP_OVERFLOW]    = REMOVE(MAX_LENGTH),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = REMOVE(QUEUE_DELETED),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    /* Only a consumer's acknowledgement or an explicit removal ends the server's responsibility. */
    [PHASE_RESENT] = {
        [ON_CLAIM]            = TO(PROCESSING, NONE),
        [ON_RETURN]           = TO(PENDING, NONE),
        [ON_ACK]              = TO(SUCCEEDED, SUCCEEDED),
        [ON_FAILURE]          = TO(DEAD, DIED_AGAIN),
        [ON_NO_ROUTE]         = TO(PENDING, NONE),
        [ON_MOVE]             = TO(PENDING, NONE),
        [ON_SUCCESSOR]        = STAY(PASSED_ON),
        [ON_DEAD_SUCCESSOR]   = STAY(DIED_AGAIN),
        [ON_DISCARD]          = TO(DISCARDED, DISCARDED),
        [ON_OUTBOUND]         = TO(PROCESSING, NONE),
        [ON_DROP_EXPIRED]     = TO(DEAD, DIED_AGAIN),
        [ON_DROP_OVERFLOW]    = TO(DEAD, DIED_AGAIN),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = TO(DEAD, WITHDRAWN),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_UNROUTED] = {
        [ON_FAILURE]          = TO(DEAD, DIED_AGAIN),
        [ON_NO_ROUTE]         = STAY(NONE),
        [ON_MOVE]             = STAY(DIED_AGAIN),
        [ON_DISCARD]          = TO(DISCARDED, DISCARDED),
        [ON_DROP_EXPIRED]     = TO(DEAD, DIED_AGAIN),
        [ON_DROP_OVERFLOW]    = TO(DEAD, DIED_AGAIN),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = STAY(NONE),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_DEAD] = {
        [ON_CLAIM]            = STAY(TAKEN),
        [ON_ACK]              = TO(SUCCEEDED, TAKEN),
        [ON_FAILURE]          = STAY(TAKEN), /* its record is damaged */
        [ON_NO_ROUTE]         = TO(PENDING, TAKEN),
        [ON_MOVE]             = TO(PENDING, TAKEN),
        [ON_REPLAY]           = TO(PENDING, REPLAYED),
        [ON_REDRIVE]          = TO(PENDING, SENT),
        [ON_RESELECT]         = STAY(RESELECTED),
        [ON_EDIT]             = STAY(EDITED),
        [ON_PATCH]            = STAY(COPY_SENT),
        [ON_DISCARD]          = TO(DISCARDED, DISCARDED),
        [ON_RETENTION]        = REMOVE(RETENTION),
        [ON_PURGE]            = REMOVE(PURGED),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = STAY(NONE),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_IN_DLQ] = {
        [ON_CLAIM]            = TO(PROCESSING, TAKEN),
        [ON_RETURN]           = TO(PENDING, NONE),
        [ON_ACK]              = TO(SUCCEEDED, TAKEN),
        [ON_FAILURE]          = TO(DEAD, TAKEN),
        [ON_NO_ROUTE]         = TO(PENDING, TAKEN),
        [ON_MOVE]             = TO(PENDING, TAKEN),
        [ON_REPLAY]           = TO(PENDING, REPLAYED),
        [ON_REDRIVE]          = TO(PENDING, SENT),
        [ON_RESELECT]         = STAY(RESELECTED),
        [ON_EDIT]             = TO(DEAD, EDITED),
        [ON_PATCH]            = TO(DEAD, COPY_SENT),
        [ON_DISCARD]          = TO(DISCARDED, DISCARDED),
        [ON_WITHDRAW]         = TO(DEAD, NONE),
        [ON_DROP_EXPIRED]     = REMOVE(EXPIRED),
        [ON_DROP_OVERFLOW]    = REMOVE(MAX_LENGTH),
        [ON_RETENTION]        = REMOVE(RETENTION),
        [ON_PURGE]            = REMOVE(PURGED),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = REMOVE(QUEUE_DELETED),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_UNSENT] = {
        [ON_FAILURE]          = TO(DEAD, DIED_AGAIN), /* it returned ahead of its confirmation */
        [ON_WITHDRAW]         = TO(DEAD, WITHDRAWN),
        [ON_NOT_RETURNED]     = TO(SUCCEEDED, SUCCEEDED), /* `source return` expects no consumer */
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = TO(DEAD, WITHDRAWN),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    /* A job that sends to a broker shows its successes as "not returned". */
    [PHASE_OBSERVED] = {
        [ON_FAILURE]          = TO(DEAD, DIED_AGAIN),
        [ON_NOT_RETURNED]     = TO(SUCCEEDED, SUCCEEDED),
        [ON_UNVERIFIED]       = TO(SUCCEEDED, UNVERIFIED),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = REMOVE(QUEUE_DELETED),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_KEPT] = {
        [ON_FAILURE]          = STAY(RETURNED_LATE), /* the failure is a new letter */
        [ON_WITHDRAW]         = TO(DEAD, NONE),
        [ON_QUEUE_VACATED]    = REMOVE(KEPT_LONG_ENOUGH),
        FINISHED(KEPT_LONG_ENOUGH),
    },
    [PHASE_SUCCEEDED] = {
        [ON_QUEUE_VACATED]    = REMOVE(KEPT_LONG_ENOUGH),
        FINISHED(KEPT_LONG_ENOUGH),
    },
    [PHASE_DISCARDED] = {
        [ON_UNDISCARD]        = TO(DEAD, NONE),
        [ON_UNDISCARD_TO_DLQ] = TO(PENDING, NONE),
        [ON_QUEUE_VACATED]    = STAY(NONE),
        FINISHED(DISCARDED),
    },
};
/* clang-format on */

static const struct transition *find(enum message_phase phase, enum trigger trigger) {
    const struct transition *t = &TRANSITIONS[phase][trigger];
    assert(t->action != IMPOSSIBLE);
    return t;
}

/* -- jobs -------------------------------------------------------------------------------------- */

enum job_part slot_job_part(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    if (!l || l->job_part != JOB_PART_REMAINING)
        return l ? (enum job_part)l->job_part : JOB_PART_NONE;
    const struct job *j = job_by_number(&e->st, l->job);
    return j && !job_has_ended(j) ? JOB_PART_REMAINING : JOB_PART_NONE;
}

void image_join_job(struct message_image *m, uint32_t job, uint32_t fan_out) {
    assert(image_phase(m) == PHASE_RESENT || image_phase(m) == PHASE_UNSENT);
    m->letter.job = job;
    m->letter.job_part = JOB_PART_OPEN;
    m->letter.fan_out = fan_out;
}

/* F2 of state/fan_outs.h. */
static enum job_outcome outcome_in_fan_out(const struct engine *e, uint64_t id,
                                           const struct letter_image *l, enum job_outcome outcome) {
    const bool awaits_others = outcome == JOB_OUTCOME_SUCCEEDED || outcome == JOB_OUTCOME_DISCARDED;
    return awaits_others && fan_out_member(&e->st, l, id) ? JOB_OUTCOME_PASSED_ON : outcome;
}

/* The outcome is stored only if the event does not imply it. Until all nodes read that, they count the implied one. */
static void record_outcome(const struct engine *e, struct record_state *r,
                           enum job_outcome outcome) {
    if (outcome != JOB_OUTCOME_NONE)
        r->image.letter.job_part = outcome == JOB_OUTCOME_SENT ? JOB_PART_OPEN : JOB_PART_NONE;
    if (outcome == JOB_OUTCOME_NONE || outcome == JOB_OUTCOME_PASSED_ON)
        r->job_was = JOB_PART_NONE;
    else if (job_outcome_of(r) != outcome && log_allows_format(e->log, LIFECYCLE_FORMAT))
        r->job_outcome = outcome;
}

/* -- changes of state -------------------------------------------------------------------------- */

static bool keeps_deferral(enum event event) {
    return event == EVENT_NONE || event == EVENT_CLAIMED || event == EVENT_RELEASED ||
           event == EVENT_FAILED || event == EVENT_LEASE_EXPIRED;
}

struct record_state change_of(const struct engine *e, const struct slot *s, int64_t now,
                              enum event event) {
    struct record_state r = {
        .id = s->id,
        .queue = queue_at(&e->st, s->queue)->number,
        .image = slot_image(&e->st, s),
        .job_was = slot_job_part(e, s),
        .event = {.event = event,
                  .attempt = (uint32_t)s->deliveries,
                  .previous = slot_extra(&e->st, s)->history},
    };
    r.image.updated_at = now;
    r.image.is_excused = false; /* until its worker says so again */
    r.image.is_deferred = r.image.is_deferred && keeps_deferral(event);
    r.image.letter.job_part = r.job_was;
    /* Undoing an earlier discard job must not undo this discard. */
    if (event == EVENT_DISCARDED && r.job_was == JOB_PART_NONE) {
        const struct job *j = job_by_number(&e->st, r.image.letter.job);
        if (j && j->image.kind == JOB_DISCARD)
            r.image.letter.job = 0;
    }
    return r;
}

static void set_state(struct message_image *m, const struct transition *t) {
    assert(t->action != REMOVES);
    if (t->action == CHANGES_STATE)
        m->state = t->state;
    if (m->state == STATE_SUCCEEDED) {
        m->next_at = 0;
        m->letter.group = 0; /* it is no longer open in its cause */
        m->is_alone = m->in_company = false;
    }
}

void image_transition(struct message_image *m, enum trigger trigger) {
    const struct transition *t = find(image_phase(m), trigger);
    assert(t->outcome == JOB_OUTCOME_NONE || m->letter.job_part == JOB_PART_NONE);
    set_state(m, t);
}

void message_transition(const struct engine *e, struct record_state *r, enum trigger trigger) {
    const struct transition *t = find(image_phase(&r->image), trigger);
    set_state(&r->image, t);
    if (t->outcome == JOB_OUTCOME_RESELECTED) {
        r->image.letter.job_part = JOB_PART_REMAINING;
        r->job_outcome = t->outcome;
    } else if (t->outcome == JOB_OUTCOME_RETURNED_LATE) {
        r->job_outcome = t->outcome;
    } else if (r->job_was != JOB_PART_NONE) {
        record_outcome(e, r, outcome_in_fan_out(e, r->id, &r->image.letter, t->outcome));
    }
}

/* -- removals ---------------------------------------------------------------------------------- */

bool trigger_removes(enum trigger trigger, enum message_phase phase) {
    return find(phase, trigger)->action == REMOVES;
}

/* The record that removes `s`, without ids. */
static struct record_gone gone_of(const struct engine *e, const struct slot *s,
                                  enum trigger trigger) {
    const struct transition *t = find(slot_phase(&e->st, s), trigger);
    assert(t->action == REMOVES);
    struct record_gone gone = {.queue = queue_at(&e->st, s->queue)->number, .cause = t->cause};
    if (slot_job_part(e, s) == JOB_PART_NONE)
        return gone;
    const struct letter_image l = slot_image(&e->st, s).letter;
    if (outcome_in_fan_out(e, s->id, &l, t->outcome) == JOB_OUTCOME_DISCARDED) {
        gone.job = l.job;
        gone.job_part = l.job_part;
    }
    return gone;
}

void removal_finish(struct engine *e, struct removal *r) {
    r->run.ids = e->ids;
    if (r->run.count > 0)
        emit_gone(e, &r->run);
    r->run.count = 0;
}

void removal_add(struct engine *e, struct removal *r, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    if (l && l->is_in_fan_out) /* the run may hold its other members */
        removal_finish(e, r);
    const struct record_gone next = gone_of(e, s, r->trigger), *run = &r->run;
    if (run->queue != next.queue || run->cause != next.cause || run->job != next.job ||
        run->job_part != next.job_part || run->count == RECORD_GONE_IDS) {
        removal_finish(e, r);
        r->run = next;
    }
    e->ids[r->run.count++] = s->id;
}

void message_remove_in_frame(struct engine *e, const struct slot *s, enum trigger trigger) {
    const uint64_t id = s->id;
    struct record_gone gone = gone_of(e, s, trigger);
    gone.ids = &id;
    gone.count = 1;
    append_gone(e, &gone);
}

void message_remove(struct engine *e, const struct slot *s, enum trigger trigger) {
    log_frame_begin(e->log, log_record_bytes(STATE_RECORD_BYTES, 0));
    message_remove_in_frame(e, s, trigger);
    log_frame_end(e->log);
}
