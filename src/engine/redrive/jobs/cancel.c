#include "engine/redrive/jobs/cancel.h"

#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/message_views.h"
#include "engine/inspect/search/match.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/find.h"
#include "engine/store/letter_source.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"

#include <assert.h>

#define FRAME_MESSAGES 100

/* Where it would be if it had died of this: with others of the same failure, or of none. */
static void choose_group(struct engine *e, int64_t now, const struct slot *s,
                         struct group_choice *ret) {
    const struct queue *q = queue_at(&e->st, s->queue);
    uint64_t error = slot_extra(&e->st, s)->error;
    struct record_event failure = {0};
    size_t bytes;
    if (error)
        read_event(e, error, &e->cause, &failure, &bytes);
    const struct failure_facts facts = {.queue = letter_owner(e, s),
                                        .reason = REASON_MANUAL,
                                        .fingerprint = failure.fingerprint,
                                        .error_class = failure.error_class,
                                        .error = failure.error,
                                        .detail = failure.detail};
    const struct failure_facts masked = mask_cause(e, s, facts);
    group_choose(e, now, q, &masked, error_version(e, s, &e->story), false, ret);
    if (ret->is_written && !ret->image.first_seen) /* no death says when it was seen */
        ret->image.first_seen = ret->image.last_seen = now;
}

static void set_cause(struct message_image *m, int64_t now, const struct group_choice *cause) {
    m->reason = REASON_MANUAL;
    m->letter.died_at = now;
    m->letter.group = cause->group;
    m->letter.version = cause->version;
}

static struct record_state letter_of(const struct engine *e, const struct slot *s, int64_t now,
                                     const struct group_choice *cause) {
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    message_transition(e, &r, ON_ADOPT);
    set_cause(&r.image, now, cause);
    return r;
}

/* `job`: that takes it, or 0. */
static struct record_state change_by(const struct engine *e, const struct slot *s, int64_t now,
                                     const struct group_choice *cause, uint32_t job,
                                     enum discard_reason why, const struct act *who) {
    struct record_state r = change_of(e, s, now, EVENT_DISCARDED);
    if (job && r.job_was == JOB_PART_NONE) /* else it is counted in the one that had sent it */
        r.image.letter.job = job;
    discard_change(e, &r, ON_CANCEL, now, why, who->reason);
    set_cause(&r.image, now, cause);
    r.image.is_retry = false;
    r.event.worker = who->actor;
    return r;
}

/* -- one ------------------------------------------------------------------------------------- */

enum err engine_cancel(struct engine *e, int64_t now, struct span queue, uint64_t id,
                       enum discard_reason why, const struct act *act) {
    uint32_t i;
    enum err err = find_message_in(e, queue, id, STATE_PENDING, &i);
    if (err != OK)
        return err;
    const struct slot *s = slot_at(&e->st, i);
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct act who = act_cut(act);
    const struct audit_entry entry =
        entry_about(q, now, AUDIT_CANCEL, id, &who, discard_reason_name(why));
    struct group_choice choice;
    choose_group(e, now, s, &choice);
    const struct record_state r = change_by(e, s, now, &choice, 0, why, &who);
    size_t bytes = choice.bytes + state_bytes(&r) + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_SETTLE, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    group_append(e, &choice);
    append_state(e, &r);
    append_audit(e, &entry);
    log_frame_end(e->log);
    return OK;
}

/* -- many ------------------------------------------------------------------------------------ */

/* A walk over what waits in a queue, in order of arrival. */
struct waiting_walk {
    struct walk walk;
    const struct queue *queue;
    uint64_t after, fence;   /* arrivals */
    int64_t shown_at;        /* the plan */
    uint64_t shown_position; /* as in struct job */
    bool is_for_plain;       /* what is no letter, and no job has sent */
    bool is_confirmed;       /* a plan's count was confirmed: exclude the messages in flight then */
    bool is_over;
};

/* 0 if a later plan or a restart has replaced it. */
static uint64_t plan_position(const struct engine *e, const struct record_job *r) {
    const struct cancel_plan_mark *mark = &e->cancel_plan;
    return r->ages_from == mark->at && r->fence == mark->fence ? mark->position : 0;
}

void cancel_note_plan(struct engine *e, const struct record_job *r) {
    if (plan_position(e, r) == 0)
        e->cancel_plan = (struct cancel_plan_mark){r->ages_from, r->fence, log_end(e->log)};
}

void cancel_note_start(const struct engine *e, struct job *j, bool has_plan) {
    j->shown_position = has_plan ? plan_position(e, &j->image) : log_end(e->log);
}

static bool enters_queue(enum event event) {
    return event == EVENT_REPLAYED || event == EVENT_REDRIVEN || event == EVENT_DEAD_LETTERED ||
           event == EVENT_UNDISCARDED;
}

/* After a restart or compaction, an event in the plan's millisecond counts as later, so that its message stays. */
static bool precedes_plan(const struct waiting_walk *w, int64_t at, uint64_t position) {
    return at < w->shown_at || (at == w->shown_at && position < w->shown_position);
}

/* Messages keep their position when they are redriven, moved or restored, or return from a worker, so the
 * fence does not show that they were missing from the plan. Their attempt history does. */
static bool was_absent_from_plan(struct engine *e, struct waiting_walk *w, const struct slot *s) {
    if ((int64_t)s->updated_at < w->shown_at)
        return false;
    struct record_event line = {0};
    size_t bytes;
    for (uint64_t at = slot_extra(&e->st, s)->history; at; at = line.previous) {
        read_event(e, at, &e->cause, &line, &bytes);
        if (w->is_confirmed && line.event == EVENT_CLAIMED && line.at <= w->shown_at)
            return true;
        if (precedes_plan(w, line.at, at))
            return false;
        if (enters_queue(line.event))
            return true;
    }
    return false;
}

static bool is_plain(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return !slot_is_letter(s, l) && !(l && l->job_part == JOB_PART_OPEN) &&
           trigger_is_possible(ON_ADOPT, slot_phase(&e->st, s));
}

static enum match match_of(struct engine *e, struct waiting_walk *w, const struct slot *s) {
    if (w->is_for_plain && !is_plain(e, s))
        return MATCH_NO;
    /* Only the history of a message can exclude it from the plan, or give it a cause of its own. */
    if (slot_extra(&e->st, s)->history && !message_prefetch_in_order(e, s, PREFETCH_VIEW))
        return MATCH_UNCACHED;
    if (w->is_for_plain)
        return MATCH_YES;
    return was_absent_from_plan(e, w, s) ? MATCH_NO : waiting_match(e, &w->walk, s);
}

/* The next that match, at most `most` of them, into ret_ids. */
static uint32_t next_waiting(struct engine *e, struct waiting_walk *w, uint64_t *ret_ids,
                             uint32_t most) {
    struct walk *k = &w->walk;
    uint64_t ids[FRAME_MESSAGES] = {0};
    uint32_t n = 0;
    while (n < most) {
        size_t found = list_waiting(e, w->queue, w->after, ids, most - n);
        w->is_over = found == 0;
        for (size_t i = 0; i < found; i++) {
            const struct slot *s = slot_at(&e->st, slot_find(&e->st, ids[i]));
            uint64_t arrival = slot_arrival(&e->st, s);
            w->is_over = arrival > w->fence;
            if (w->is_over)
                break;
            if (!budget_take(k->budget, COST_VISIT))
                return n;
            const enum match match = match_of(e, w, s);
            if (match == MATCH_UNCACHED)
                return n;
            k->looked_at++;
            w->after = arrival;
            if (match == MATCH_YES)
                ret_ids[n++] = ids[i];
            /* Masking its error may decompress the payload, so a timed step changes one such message at a time. */
            if (match == MATCH_YES && k->budget->pool && slot_extra(&e->st, s)->error &&
                w->queue->extensions) {
                (void)budget_take(k->budget, COST_READ);
                return n;
            }
        }
        if (w->is_over)
            break;
    }
    return n;
}

static struct waiting_walk walk_of(const struct engine *e, const struct record_job *r,
                                   const struct filter *filter) {
    const struct queue *q = queue_by_number(&e->st, r->queue);
    return (struct waiting_walk){.walk = {.query = {.filter = filter}},
                                 .queue = q,
                                 .after = r->cursor_seq,
                                 .fence = r->fence,
                                 .shown_at = r->ages_from,
                                 .is_for_plain = r->takes_plain,
                                 .is_over = !q || q->dropping};
}

uint64_t waiting_fence(const struct engine *e) {
    return e->st.next_id - 1;
}

bool plan_waiting(struct engine *e, struct job_plan *p) {
    struct record_job *r = &p->image;
    struct waiting_walk w = walk_of(e, r, p->filter);
    /* All that waits now: it needs no looking at, but for the examples. */
    bool is_all = !p->filter && r->fence == waiting_fence(e) && r->ages_from >= r->created_at;
    if (r->ages_from >= r->created_at)
        w.shown_at = INT64_MAX; /* it shows what is there */
    w.shown_position = plan_position(e, r);
    w.walk = p->walk;
    uint64_t ids[FRAME_MESSAGES] = {0};
    while (!w.is_over) {
        uint64_t looked = w.walk.looked_at;
        uint32_t n = next_waiting(e, &w, ids, FRAME_MESSAGES);
        for (uint32_t i = 0; i < n && p->found.n < JOB_EXAMPLES; i++)
            p->found.ids[p->found.n++] = ids[i];
        r->counts.selected += n;
        w.is_over |= is_all && p->found.n == JOB_EXAMPLES;
        if (w.walk.looked_at == looked)
            break; /* the work of a step is used up */
    }
    if (is_all)
        r->counts.selected = w.queue ? w.queue->count[STATE_PENDING] : 0;
    r->counts.remaining = r->counts.selected;
    r->cursor_seq = w.after;
    p->walk = w.walk;
    return w.is_over;
}

/* One frame: how far the job has come, and the messages that it changed on the way, all of one cause. */
static void change_some(struct engine *e, struct record_job *r, const uint64_t *ids, uint32_t n,
                        int64_t now) {
    struct group_choice choice = {0};
    char actor[24];
    const struct act who = {.actor = job_actor(r->job, actor), .reason = r->reason};
    if (n > 0)
        choose_group(e, now, slot_at(&e->st, slot_find(&e->st, ids[0])), &choice);
    bool takes_back = r->kind == JOB_CANCEL;
    r->counts.selected += takes_back ? n : 0; /* else selection counts them */
    r->counts.discarded += takes_back ? n : 0;
    size_t one = log_record_bytes(STATE_RECORD_BYTES, sizeof actor + 32 + r->reason.n);
    log_frame_begin(e->log, choice.bytes + n * one + job_bytes(r));
    group_append(e, &choice);
    for (uint32_t i = 0; i < n; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, ids[i]));
        const struct record_state change = takes_back
                                               ? change_by(e, s, now, &choice, r->job, r->why, &who)
                                               : letter_of(e, s, now, &choice);
        append_state(e, &change);
    }
    append_job(e, r);
    log_frame_end(e->log);
}

/* How many of the first have one cause: none of them ever failed, or it is one that did. */
static uint32_t alike(const struct engine *e, const uint64_t *ids, uint32_t n) {
    uint32_t i = 0;
    for (; i < n; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, ids[i]));
        if (slot_extra(&e->st, s)->error || slot_source(&e->st, s).n > 0)
            break;
    }
    return i || !n ? i : 1;
}

/* All that waited are letters: those up to here are selected. */
static void begin_selection(const struct engine *e, struct record_job *r) {
    r->takes_plain = false;
    r->fence = engine_fence(e);
    r->cursor_seq = 0;
}

void change_waiting(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    struct record_job r = job_image(j);
    struct waiting_walk w = walk_of(e, &r, job_filter(j));
    w.walk.budget = budget;
    w.is_confirmed = j->has_count_max;
    w.shown_position = j->shown_position;
    uint64_t ids[FRAME_MESSAGES] = {0};
    uint32_t max = space_step_size(e, FRAME_MESSAGES, job_bytes(&r));
    uint32_t n = w.is_over ? 0 : next_waiting(e, &w, ids, max);
    if (!w.is_over && w.walk.looked_at == 0) /* the first message has to wait */
        return;
    if (w.is_confirmed && r.counts.selected + n >= j->count_max) {
        n = (uint32_t)(j->count_max - r.counts.selected);
        w.is_over = true;
    }
    for (uint32_t i = 0, run; i < n; i += run) {
        run = alike(e, ids + i, n - i);
        change_some(e, &r, ids + i, run, now);
        r = job_image(j); /* its texts have moved */
    }
    r.cursor_seq = w.after;
    r.unjudged += w.walk.unjudged;
    r.selecting = !w.is_over || r.takes_plain;
    if (w.is_over && r.takes_plain)
        begin_selection(e, &r);
    change_some(e, &r, NULL, 0, now);
    budget_charge(budget, n * COST_CHANGE);
}
