#include "engine/store/transition.h"

#include "engine/store/append.h"

#include <assert.h>

/* What a transition does besides setting the fields that its next phase implies. */
enum effect {
    CLAIMED = 1 << 0,      /* a consumer holds the message */
    NEW_DEAD_SEQ = 1 << 1, /* it is a new letter for fences and cursors */
    ADD_REDRIVE = 1 << 2,
    REFUND_REDRIVE = 1 << 3,
    CLEAR_REDRIVES = 1 << 4,
};

struct transition {
    enum { IMPOSSIBLE, CHANGES, REMOVES } action;
    enum message_phase next;
    unsigned effects;
    enum gone_cause cause;
    enum job_outcome outcome; /* if the message is selected by a job, or open in one */
};

/* clang-format off */
#define TO(phase, job, how) {.action = CHANGES, .next = PHASE_##phase, .outcome = JOB_OUTCOME_##job, .effects = (how)}
#define REMOVE(why)         {.action = REMOVES, .cause = GONE_##why, .outcome = JOB_OUTCOME_DISCARDED}
/* The ledger has counted a finished message, so every removal is the same. */
#define FINISHED(why)       [ON_RETENTION] = REMOVE(why), [ON_RECLAIM] = REMOVE(why), [ON_CLEAR] = REMOVE(why), \
                            [ON_QUEUE_DROPPED] = REMOVE(why)

/* A message that was ever resent keeps that protection: for it, a next phase of LIVE means RESENT. */
static const struct transition TRANSITIONS[MESSAGE_PHASE_COUNT][TRIGGER_COUNT] = {
    [PHASE_LIVE] = {
        [ON_CLAIM]            = TO(LIVE,      NONE,       CLAIMED),
        [ON_RETURN]           = TO(LIVE,      NONE,       0),
        [ON_ACK]              = TO(SUCCEEDED, NONE,       0),
        [ON_FAILURE]          = TO(DEAD,      NONE,       NEW_DEAD_SEQ),
        [ON_NO_ROUTE]         = TO(UNROUTED,  NONE,       0),
        [ON_MOVE]             = TO(LIVE,      NONE,       0),
        [ON_MOVE_TO_DLQ]      = TO(IN_DLQ,    NONE,       NEW_DEAD_SEQ),
        [ON_ADOPT]            = TO(IN_DLQ,    NONE,       NEW_DEAD_SEQ),
        [ON_CANCEL]           = TO(DISCARDED, NONE,       NEW_DEAD_SEQ),
        [ON_DROP_EXPIRED]     = REMOVE(EXPIRED),
        [ON_DROP_OVERFLOW]    = REMOVE(MAX_LENGTH),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = REMOVE(QUEUE_DELETED),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    /* Only a consumer's acknowledgement or an explicit removal ends the server's responsibility. */
    [PHASE_RESENT] = {
        [ON_CLAIM]            = TO(RESENT,    NONE,       CLAIMED),
        [ON_RETURN]           = TO(RESENT,    NONE,       0),
        [ON_ACK]              = TO(SUCCEEDED, SUCCEEDED,  0),
        [ON_ACK_REPLACED]     = TO(SUCCEEDED, UNVERIFIED, CLEAR_REDRIVES),
        [ON_FAILURE]          = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_FAILURE_BEFORE_RETRY] = TO(DEAD,  NONE,       NEW_DEAD_SEQ),
        [ON_NO_ROUTE]         = TO(UNROUTED,  NONE,       0),
        [ON_MOVE]             = TO(RESENT,    NONE,       0),
        [ON_MOVE_TO_DLQ]      = TO(IN_DLQ,    DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_ADOPT]            = TO(IN_DLQ,    DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_SUCCESSOR]        = TO(RESENT,    PASSED_ON,  CLAIMED),
        [ON_DEAD_SUCCESSOR]   = TO(RESENT,    DIED_AGAIN, CLAIMED),
        [ON_CANCEL]           = TO(DISCARDED, DISCARDED,  NEW_DEAD_SEQ),
        [ON_OUTBOUND]         = TO(UNSENT,    NONE,       0),
        [ON_DROP_EXPIRED]     = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_DROP_OVERFLOW]    = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = TO(DEAD,      WITHDRAWN,  NEW_DEAD_SEQ | REFUND_REDRIVE),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_UNROUTED] = {
        [ON_FAILURE]          = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_NO_ROUTE]         = TO(UNROUTED,  NONE,       0),
        [ON_MOVE]             = TO(LIVE,      DIED_AGAIN, 0),
        [ON_MOVE_TO_DLQ]      = TO(IN_DLQ,    DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_CANCEL]           = TO(DISCARDED, DISCARDED,  NEW_DEAD_SEQ),
        [ON_DROP_EXPIRED]     = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_DROP_OVERFLOW]    = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = TO(UNROUTED,  NONE,       0),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_DEAD] = {
        [ON_CLAIM]            = TO(DEAD,      TAKEN,      0),
        [ON_ACK]              = TO(SUCCEEDED, TAKEN,      0),
        [ON_FAILURE]          = TO(DEAD,      TAKEN,      NEW_DEAD_SEQ), /* its record is damaged */
        [ON_NO_ROUTE]         = TO(UNROUTED,  TAKEN,      0),
        [ON_MOVE]             = TO(LIVE,      TAKEN,      0),
        [ON_MOVE_TO_DLQ]      = TO(IN_DLQ,    TAKEN,      0),
        [ON_REPLAY]           = TO(RESENT,    REPLAYED,   ADD_REDRIVE),
        [ON_REDRIVE]          = TO(RESENT,    SENT,       ADD_REDRIVE),
        [ON_RESELECT]         = TO(DEAD,      RESELECTED, REFUND_REDRIVE),
        [ON_REFUND]           = TO(DEAD,      NONE,       REFUND_REDRIVE),
        [ON_RENUMBER]         = TO(DEAD,      NONE,       NEW_DEAD_SEQ),
        [ON_EDIT]             = TO(DEAD,      EDITED,     0),
        [ON_PATCH]            = TO(DEAD,      COPY_SENT,  0),
        [ON_DISCARD]          = TO(DISCARDED, DISCARDED,  0),
        [ON_RETENTION]        = REMOVE(RETENTION),
        [ON_PURGE]            = REMOVE(PURGED),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = TO(DEAD,      NONE,       0),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_IN_DLQ] = {
        [ON_CLAIM]            = TO(IN_DLQ,    TAKEN,      CLAIMED),
        [ON_RETURN]           = TO(IN_DLQ,    NONE,       0),
        [ON_ACK]              = TO(SUCCEEDED, TAKEN,      0),
        [ON_FAILURE]          = TO(DEAD,      TAKEN,      NEW_DEAD_SEQ),
        [ON_NO_ROUTE]         = TO(UNROUTED,  TAKEN,      0),
        [ON_MOVE]             = TO(LIVE,      TAKEN,      0),
        [ON_MOVE_TO_DLQ]      = TO(IN_DLQ,    TAKEN,      0),
        [ON_ADOPT]            = TO(IN_DLQ,    NONE,       NEW_DEAD_SEQ), /* a spare or released copy */
        [ON_SUCCESSOR]        = TO(IN_DLQ,    PASSED_ON,  CLAIMED),
        [ON_DEAD_SUCCESSOR]   = TO(IN_DLQ,    DIED_AGAIN, CLAIMED),
        [ON_RETRY_ABANDONED]  = TO(IN_DLQ,    DIED_AGAIN, 0),
        [ON_REPLAY]           = TO(RESENT,    REPLAYED,   ADD_REDRIVE),
        [ON_REDRIVE]          = TO(RESENT,    SENT,       ADD_REDRIVE),
        [ON_RESELECT]         = TO(IN_DLQ,    RESELECTED, REFUND_REDRIVE),
        [ON_REFUND]           = TO(IN_DLQ,    NONE,       REFUND_REDRIVE),
        [ON_RENUMBER]         = TO(IN_DLQ,    NONE,       NEW_DEAD_SEQ),
        [ON_EDIT]             = TO(DEAD,      EDITED,     0),
        [ON_PATCH]            = TO(DEAD,      COPY_SENT,  0),
        [ON_DISCARD]          = TO(DISCARDED, DISCARDED,  0),
        [ON_CANCEL]           = TO(DISCARDED, DISCARDED,  NEW_DEAD_SEQ),
        [ON_WITHDRAW]         = TO(DEAD,      NONE,       0),
        [ON_DROP_EXPIRED]     = REMOVE(EXPIRED),
        [ON_DROP_OVERFLOW]    = REMOVE(MAX_LENGTH),
        [ON_RETENTION]        = REMOVE(RETENTION),
        [ON_PURGE]            = REMOVE(PURGED),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = REMOVE(QUEUE_DELETED),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_UNSENT] = {
        [ON_FAILURE]          = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ), /* it returned ahead of its confirmation */
        [ON_WITHDRAW]         = TO(DEAD,      WITHDRAWN,  NEW_DEAD_SEQ | REFUND_REDRIVE),
        [ON_CONFIRM]          = TO(OBSERVED,  NONE,       0),
        [ON_NOT_RETURNED]     = TO(KEPT,      SUCCEEDED,  0), /* `source return` expects no consumer */
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = TO(DEAD,      WITHDRAWN,  NEW_DEAD_SEQ | REFUND_REDRIVE),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    /* A job that sends to a broker shows its successes as "not returned". */
    [PHASE_OBSERVED] = {
        [ON_FAILURE]          = TO(DEAD,      DIED_AGAIN, NEW_DEAD_SEQ),
        [ON_NOT_RETURNED]     = TO(KEPT,      SUCCEEDED,  0),
        [ON_UNVERIFIED]       = TO(KEPT,      UNVERIFIED, 0),
        [ON_CLEAR]            = REMOVE(CLEARED),
        [ON_QUEUE_VACATED]    = REMOVE(QUEUE_DELETED),
        [ON_QUEUE_DROPPED]    = REMOVE(QUEUE_DELETED),
    },
    [PHASE_KEPT] = {
        [ON_FAILURE]          = TO(KEPT,      RETURNED_LATE, 0), /* the failure is a new letter */
        [ON_WITHDRAW]         = TO(DEAD,      NONE,       NEW_DEAD_SEQ),
        [ON_QUEUE_VACATED]    = REMOVE(KEPT_LONG_ENOUGH),
        FINISHED(KEPT_LONG_ENOUGH),
    },
    [PHASE_SUCCEEDED] = {
        [ON_QUEUE_VACATED]    = REMOVE(KEPT_LONG_ENOUGH),
        FINISHED(KEPT_LONG_ENOUGH),
    },
    [PHASE_DISCARDED] = {
        [ON_UNDISCARD]        = TO(DEAD,      NONE,       NEW_DEAD_SEQ),
        [ON_UNDISCARD_TO_DLQ] = TO(IN_DLQ,    NONE,       NEW_DEAD_SEQ),
        [ON_QUEUE_VACATED]    = TO(DISCARDED, NONE,       0),
        FINISHED(DISCARDED),
    },
};

/* The fields from which image_phase derives each phase. */
static const struct phase_fields {
    enum state state;
    bool is_outbound, keeps_dead_seq;
} PHASE_FIELDS[MESSAGE_PHASE_COUNT] = {
    [PHASE_LIVE]      = {STATE_PENDING,    .keeps_dead_seq = false},
    [PHASE_RESENT]    = {STATE_PENDING,    .keeps_dead_seq = false},
    [PHASE_UNROUTED]  = {STATE_PENDING,    .keeps_dead_seq = false},
    [PHASE_IN_DLQ]    = {STATE_PENDING,    .keeps_dead_seq = true},
    [PHASE_UNSENT]    = {STATE_PROCESSING, .is_outbound = true},
    [PHASE_OBSERVED]  = {STATE_PROCESSING, .is_outbound = true},
    [PHASE_KEPT]      = {STATE_SUCCEEDED,  .is_outbound = true},
    [PHASE_DEAD]      = {STATE_DEAD,       .keeps_dead_seq = true},
    [PHASE_SUCCEEDED] = {STATE_SUCCEEDED,  .keeps_dead_seq = true},
    [PHASE_DISCARDED] = {STATE_DISCARDED,  .keeps_dead_seq = true},
};
/* clang-format on */

bool trigger_is_possible(enum trigger trigger, enum message_phase phase) {
    return TRANSITIONS[phase][trigger].action != IMPOSSIBLE;
}

static const struct transition *find(enum message_phase phase, enum trigger trigger) {
    assert(trigger_is_possible(trigger, phase));
    return &TRANSITIONS[phase][trigger];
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
    const bool awaits_others = outcome == JOB_OUTCOME_SUCCEEDED ||
                               outcome == JOB_OUTCOME_UNVERIFIED ||
                               outcome == JOB_OUTCOME_DISCARDED;
    return awaits_others && fan_out_member(&e->st, l, id) ? JOB_OUTCOME_PASSED_ON : outcome;
}

/* The outcome is stored only if the event does not imply it. */
static void record_outcome(struct record_state *r, enum job_outcome outcome) {
    if (outcome != JOB_OUTCOME_NONE)
        r->image.letter.job_part = outcome == JOB_OUTCOME_SENT ? JOB_PART_OPEN : JOB_PART_NONE;
    if (outcome == JOB_OUTCOME_NONE || outcome == JOB_OUTCOME_PASSED_ON)
        r->job_was = JOB_PART_NONE;
    else if (job_outcome_of(r) != outcome)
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
                  .at = now,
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

static void apply_effects(const struct engine *e, struct message_image *m, unsigned effects) {
    struct letter_image *l = &m->letter;
    if (effects & CLAIMED)
        m->state = STATE_PROCESSING;
    if (effects & NEW_DEAD_SEQ) {
        m->has_letter = true;
        l->dead_seq = e->st.next_dead_seq;
    }
    if (effects & ADD_REDRIVE)
        l->redrive_count = redrive_count_after(l->redrive_count);
    if (effects & REFUND_REDRIVE) {
        assert(l->redrive_count > 0);
        l->redrive_count--;
    }
    if (effects & CLEAR_REDRIVES)
        l->redrive_count = 0;
}

static void enter_phase(const struct engine *e, struct message_image *m,
                        const struct transition *t) {
    assert(t->action == CHANGES);
    const enum message_phase next =
        t->next == PHASE_LIVE && m->letter.redrive_count > 0 ? PHASE_RESENT : t->next;
    const struct phase_fields *fields = &PHASE_FIELDS[next];
    m->next_phase = (uint8_t)next;
    m->state = fields->state;
    m->letter.is_outbound = fields->is_outbound;
    if (!fields->keeps_dead_seq)
        m->letter.dead_seq = 0;
    if (next == PHASE_UNROUTED)
        m->is_unroutable = true;
    else if (!phase_keeps_unroutable(next))
        m->is_unroutable = false;
    if (next == PHASE_UNSENT || m->state == STATE_SUCCEEDED)
        m->next_at = 0;
    if (m->state == STATE_SUCCEEDED) {
        m->letter.group = 0; /* it is no longer open in its cause */
        m->is_alone = m->in_company = false;
    }
    apply_effects(e, m, t->effects);
}

void image_transition(const struct engine *e, struct message_image *m, enum trigger trigger) {
    const struct transition *t = find(image_phase(m), trigger);
    assert(t->outcome == JOB_OUTCOME_NONE || m->letter.job_part == JOB_PART_NONE);
    enter_phase(e, m, t);
}

void image_inherit_redrives(struct message_image *m, uint16_t redrive_count) {
    assert(m->has_letter);
    m->letter.redrive_count = redrive_count;
}

void image_inherit_dead_seq(struct message_image *m, uint64_t dead_seq) {
    assert(m->has_letter && m->state == STATE_PENDING && m->letter.job_part == JOB_PART_NONE);
    m->letter.dead_seq = dead_seq;
}

void image_set_unroutable(struct message_image *m, bool is_unroutable) {
    assert(m->state == STATE_DEAD);
    m->is_unroutable = is_unroutable;
}

bool change_has_expected_phase(const struct engine *e, const struct record_state *r) {
    const enum message_phase expected =
        r->image.next_phase != PHASE_NONE
            ? (enum message_phase)r->image.next_phase
            : slot_phase(&e->st, slot_at(&e->st, slot_find(&e->st, r->id)));
    return image_phase(&r->image) == expected;
}

/* For a dead letter, the table has the outcomes in a job that has selected it. One that is still open after ON_FAILURE_BEFORE_RETRY has
 * died again as soon as it leaves the way to its retry. */
static enum job_outcome outcome_before_retry(enum message_phase phase, enum trigger trigger) {
    if (trigger == ON_SUCCESSOR)
        return JOB_OUTCOME_PASSED_ON;
    const bool goes_on = trigger == ON_CLAIM || trigger == ON_RETURN || trigger == ON_MOVE ||
                         (trigger == ON_MOVE_TO_DLQ && phase == PHASE_DEAD);
    return goes_on ? JOB_OUTCOME_NONE : JOB_OUTCOME_DIED_AGAIN;
}

void message_transition(const struct engine *e, struct record_state *r, enum trigger trigger) {
    const enum message_phase phase = image_phase(&r->image);
    const struct transition *t = find(phase, trigger);
    enter_phase(e, &r->image, t);
    if (t->outcome == JOB_OUTCOME_RESELECTED) {
        r->image.letter.job_part = JOB_PART_REMAINING;
        r->job_outcome = t->outcome;
    } else if (t->outcome == JOB_OUTCOME_RETURNED_LATE) {
        r->job_outcome = t->outcome;
    } else if (r->job_was == JOB_PART_OPEN && (phase == PHASE_DEAD || phase == PHASE_IN_DLQ)) {
        record_outcome(r, outcome_before_retry(phase, trigger));
    } else if (r->job_was != JOB_PART_NONE) {
        record_outcome(r, outcome_in_fan_out(e, r->id, &r->image.letter, t->outcome));
    }
}

void discard_change(const struct engine *e, struct record_state *r, enum trigger trigger,
                    int64_t now, enum discard_reason why, struct span text) {
    r->image.is_retry |= r->image.state == STATE_PENDING; /* then undoing it makes it that again */
    r->image.is_alone = false;
    message_transition(e, r, trigger);
    r->image.next_at = now + LIMIT_UNDISCARD_MS;
    r->event.error_class = span_str(discard_reason_name(why));
    r->event.error = text;
}

void change_count_late_failure(struct record_state *r, uint32_t job) {
    assert(image_phase(&r->image) == PHASE_DEAD && r->job_was == JOB_PART_NONE);
    r->image.letter.job = job;
    r->job_outcome = JOB_OUTCOME_RETURNED_LATE;
}

void job_image_count_late_failure(struct record_job *r, bool was_unverified) {
    r->counts.succeeded--;
    r->counts.unverified -= was_unverified && r->counts.unverified > 0;
    r->counts.died_again++;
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

/* A seek can no longer restore this message. */
static void note_end_of_retention(struct engine *e, const struct slot *s) {
    struct queue *q = queue_at(&e->st, s->queue);
    if ((slot_is_succeeded(s) || q->effective.archive.is_set) &&
        (int64_t)s->updated_at > q->retained_after)
        q->retained_after = (int64_t)s->updated_at;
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
    note_end_of_retention(e, s);
}

void message_remove_in_frame(struct engine *e, const struct slot *s, enum trigger trigger) {
    const uint64_t id = s->id;
    struct record_gone gone = gone_of(e, s, trigger);
    gone.ids = &id;
    gone.count = 1;
    append_gone(e, &gone);
}

void message_remove(struct engine *e, const struct slot *s, enum trigger trigger) {
    note_end_of_retention(e, s);
    log_frame_begin(e->log, log_record_bytes(STATE_RECORD_BYTES, 0));
    message_remove_in_frame(e, s, trigger);
    log_frame_end(e->log);
}
