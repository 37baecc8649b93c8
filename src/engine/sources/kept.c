#include "engine/sources/kept.h"

#include "engine/dead_letters/error_report.h"
#include "engine/engine_int.h"
#include "engine/masking.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define RECALL_FORMAT 4
#define RECALL_STEP_BYTES ((size_t)64 * 1024)
#define PARENTS_MAX 16

/* -- the last death ---------------------------------------------------------------------------- */

/* Its texts are in e->cause. */
struct last_death {
    struct record_event failure; /* EVENT_NONE if none is left */
    enum reason reason;
    int64_t at;
};

static bool find_failure(struct engine *e, const struct slot *s, struct record_event *ret) {
    const struct extra *x = slot_extra(&e->st, s);
    struct record_event line;
    size_t bytes;
    for (uint64_t at = x->error ? x->error : x->history; at; at = line.previous) {
        read_event(e, at, &e->cause, &line, &bytes);
        if (at == x->error || line.event == EVENT_FAILED || line.event == EVENT_LEASE_EXPIRED) {
            *ret = line;
            return true;
        }
    }
    return false;
}

static const struct slot *parent_of(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_but(e, s, 0, &e->facts, &m);
    uint32_t i = m.parent_id ? slot_find(&e->st, m.parent_id) : 0;
    return i && slot_at(&e->st, i)->queue == s->queue ? slot_at(&e->st, i) : NULL;
}

static struct failure_facts facts_of(const struct queue *q, const struct last_death *d) {
    return (struct failure_facts){.queue = span_of(q->name, q->name_bytes),
                                  .reason = d->reason,
                                  .error_class = d->failure.error_class,
                                  .error = d->failure.error,
                                  .detail = d->failure.detail,
                                  .fingerprint = d->failure.fingerprint};
}

/* Earlier releases cleared the reason of a sent letter, but it is part of the key of its cause group. */
static enum reason infer_reason(const struct engine *e, const struct queue *q,
                                struct last_death d) {
    for (d.reason = REASON_NONE + 1; d.reason < REASON_COUNT; d.reason++) {
        const struct failure_facts facts = facts_of(q, &d);
        struct failure_cause cause;
        cause_read(&facts, &cause);
        const uint64_t keys[] = {cause.key, fingerprint_v2(&facts), fingerprint_v1(&facts)};
        for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
            const struct group *g = group_by_key(&e->st, keys[i], q->place);
            if (g)
                return g->image.reason;
        }
    }
    return REASON_MAX_RETRIES;
}

/* The error of a replaced letter may quote values that its copy no longer has, so the copy's mask would not find them. */
static void mask_inherited(struct engine *e, const struct slot *replaced, struct last_death *d) {
    const struct failure_facts masked =
        mask_cause(e, replaced, facts_of(queue_at(&e->st, replaced->queue), d));
    struct record_event *f = &d->failure;
    f->error_class = masked.error_class;
    f->error = masked.error;
    f->detail = masked.masked_detail.p ? masked.masked_detail : masked.detail;
    f->fingerprint = masked.fingerprint;
    struct span *texts[] = {&f->error_class, &f->error,  &f->detail,
                            &f->fingerprint, &f->worker, &f->worker_version};
    struct buf kept = {.max = e->cause.max};
    size_t at = 0;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        buf_add_span(&kept, *texts[i]);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; at += texts[i++]->n)
        texts[i]->p = texts[i]->n > 0 ? kept.p + at : NULL;
    buf_release(&e->cause);
    e->cause = kept;
}

/* An edited copy never died, so it takes the death of the letter that it replaced. */
static struct last_death find_death(struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    struct last_death d = {.at = (int64_t)s->updated_at};
    for (unsigned n = 0; s && n < PARENTS_MAX; n++, s = parent_of(e, s)) {
        const struct letter *l = slot_letter(&e->st, s);
        if (l == NULL || l->died_at == 0)
            continue;
        d.at = l->died_at;
        d.reason = (enum reason)slot_extra(&e->st, s)->reason;
        if (!find_failure(e, s, &d.failure))
            continue;
        if (n > 0)
            mask_inherited(e, s, &d);
        break;
    }
    if (d.reason == REASON_NONE)
        d.reason = infer_reason(e, q, d);
    return d;
}

/* -- one recall -------------------------------------------------------------------------------- */

struct recall_plan {
    struct group_choice choice;
    struct record_history error; /* written if `is_error` */
    struct record_state change;
    size_t bytes;
};

static void choose_cause(struct engine *e, const struct slot *s, int64_t now,
                         const struct last_death *d, struct group_choice *ret) {
    uint32_t place = slot_letter(&e->st, s)->group;
    if (place) { /* an unsent letter is still open in its cause */
        *ret = (struct group_choice){.group = group_at(&e->st, place)->number};
        return;
    }
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct failure_facts own = facts_of(q, d);
    struct failure_facts grouped = own;
    grouped.fingerprint.n = 0; /* as at collection, the queue's group_by takes precedence */
    grouped = error_group_by(e, s, grouped);
    grouped = mask_cause(e, s, grouped.fingerprint.n > 0 ? grouped : own);
    group_choose_for(e, now, q, &grouped, (struct group_subject){.slot = s}, (struct span){0},
                     false, ret);
    if (ret->image.total == 0) { /* the group is new, and a recall counts no death */
        ret->image.total = 1;
        ret->image.first_seen = ret->image.last_seen = d->at;
    }
}

static void plan_recall(struct engine *e, const struct slot *s, int64_t now, struct span actor,
                        struct recall_plan *p) {
    const struct last_death d = find_death(e, s);
    choose_cause(e, s, now, &d, &p->choice);
    p->change = change_of(e, s, now, EVENT_RECALLED);
    p->change.event.worker = actor;
    struct message_image *image = &p->change.image;
    image->state = STATE_DEAD;
    image->reason = d.reason;
    image->first_failed_at = image->first_failed_at ? image->first_failed_at : d.at;
    /* Retention counts from the death, and must not remove the letter as soon as it is recalled. */
    int64_t keep_ms = queue_at(&e->st, s->queue)->effective.base.keep_dead_ms;
    image->letter.died_at = keep_ms == 0 || now - d.at < keep_ms / 2 ? d.at : now;
    image->letter.dead_seq = e->st.next_dead_seq;
    image->letter.group = p->choice.group;
    image->letter.version = VERSION_NONE;
    image->letter.is_outbound = false;

    p->error = (struct record_history){.id = s->id};
    if (d.failure.event != EVENT_NONE && !slot_extra(&e->st, s)->error) {
        p->error.is_error = true;
        p->error.event = d.failure;
        p->error.event.attempt = p->change.event.attempt;
        p->error.event.previous = p->change.event.previous;
    }
    p->bytes = p->choice.bytes + state_bytes(&p->change) +
               (p->error.is_error ? state_bytes(&(struct record_state){.event = d.failure}) : 0);
}

static void append_recall(struct engine *e, struct recall_plan *p) {
    group_append(e, &p->choice);
    if (p->error.is_error)
        append_history(e, &p->error, &p->change.event.previous);
    append_state(e, &p->change);
}

enum err unsent_restore(struct engine *e, const struct slot *s, int64_t now,
                        struct span error_class, struct span error) {
    struct recall_plan plan;
    plan_recall(e, s, now, (struct span){0}, &plan);
    struct record_state *r = &plan.change;
    r->event.event = EVENT_WITHDRAWN;
    r->event.error_class = error_class;
    r->event.error = error;
    r->image.letter.job_part = JOB_PART_NONE;
    if (r->image.letter.redrive_count > 0)
        r->image.letter.redrive_count--;
    size_t bytes = plan.bytes + state_bytes(r);
    if (!log_has_room(e->log, LOG_USE_SETTLE, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_recall(e, &plan);
    log_frame_end(e->log);
    return OK;
}

enum err kept_recall(struct engine *e, const struct slot *s, int64_t now, const struct act *act) {
    if (!log_allows_format(e->log, RECALL_FORMAT))
        return ERR_OLD_NODE;
    struct recall_plan plan;
    plan_recall(e, s, now, act_cut(act).actor, &plan);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, plan.bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, plan.bytes);
    append_recall(e, &plan);
    log_frame_end(e->log);
    return OK;
}

/* -- many recalls ------------------------------------------------------------------------------ */

static void advance(const struct engine *e, struct recall *r, const struct slot *s) {
    r->cursor = r->ids ? r->cursor + 1 : slot_arrival(&e->st, s);
}

static bool is_selected(const struct engine *e, const struct recall *r, const struct slot *s) {
    uint32_t number = slot_letter(&e->st, s)->job;
    const struct job *j = job_by_number(&e->st, number);
    /* A returned letter is in the broker's dead-letter queue, and may have been collected again. */
    return r->job ? number == r->job : r->ids || !j || !j->image.is_return;
}

/* Moves the cursor up to the next selected copy. NULL if there is none, or when the looks are used up. */
static const struct slot *next_selected(const struct engine *e, const struct queue *q,
                                        struct recall *r, uint32_t *looks) {
    for (; *looks > 0; --*looks) {
        uint32_t i = r->ids == NULL            ? set_after(&e->st, q, SET_SENT, 0, r->cursor)
                     : r->cursor < r->id_count ? slot_find(&e->st, r->ids[r->cursor])
                                               : 0;
        r->is_done = r->ids ? r->cursor == r->id_count : i == 0;
        if (r->is_done)
            break;
        const struct slot *s = i ? slot_at(&e->st, i) : NULL;
        if (s && s->is_kept_copy && s->queue == q->place && is_selected(e, r, s))
            return s;
        advance(e, r, s);
    }
    return NULL;
}

enum err engine_recall_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                            struct recall *r) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    if (!log_allows_format(e->log, RECALL_FORMAT))
        return ERR_OLD_NODE;
    uint32_t looks = LIMIT_JOB_LOOKS;
    const struct slot *s = next_selected(e, q, r, &looks);
    for (; s && r->is_dry_run; looks--, s = next_selected(e, q, r, &looks)) {
        r->recalled++;
        advance(e, r, s);
    }
    if (s == NULL)
        return OK;

    const struct act who = act_cut(act);
    char result[64];
    struct audit_entry entry = entry_about(q, now, AUDIT_SOURCE, r->job, &who, "");
    struct recall_plan plan;
    plan_recall(e, s, now, who.actor, &plan);
    size_t room = MAX(plan.bytes, MIN(RECALL_STEP_BYTES, log_frame_bytes_max(e->log) / 4));
    size_t bytes = room + audit_bytes(&entry) + sizeof result;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    uint32_t count = 0;
    log_frame_begin(e->log, bytes);
    while (s && plan.bytes <= room) {
        room -= plan.bytes;
        advance(e, r, s);
        append_recall(e, &plan);
        count++;
        if ((s = next_selected(e, q, r, &looks)))
            plan_recall(e, s, now, who.actor, &plan);
    }
    snprintf(result, sizeof result, "sent letters recalled: %" PRIu32, count);
    entry.result = span_str(result);
    append_audit(e, &entry);
    log_frame_end(e->log);
    r->recalled += count;
    return OK;
}

/* -- export ------------------------------------------------------------------------------------ */

static bool is_sent(const struct engine *e, const struct slot *s) {
    return s->is_kept_copy || (slot_set(s) == SET_PROCESSING && slot_extra(&e->st, s)->is_outbound);
}

static const struct slot *next_in(const struct engine *e, const struct queue *q, enum set set,
                                  uint64_t after) {
    uint32_t i = q ? set_after(&e->st, q, set, 0, after) : 0;
    return i ? slot_at(&e->st, i) : NULL;
}

size_t engine_sent_some(const struct engine *e, struct span queue, struct sent_walk *w,
                        uint64_t *ret_ids, size_t count_max) {
    const struct queue *q = queue_in_use(&e->st, queue);
    size_t count = 0;
    for (uint32_t looks = 0; looks < LIMIT_LIST_LOOKS; looks++) {
        const struct slot *s = next_in(e, q, SET_SENT, w->cursor);
        const struct slot *observed = next_in(e, q, SET_PROCESSING, w->cursor);
        if (s == NULL || (observed && slot_arrival(&e->st, observed) < slot_arrival(&e->st, s)))
            s = observed;
        w->is_done = s == NULL;
        if (s == NULL || count == count_max)
            break;
        w->cursor = slot_arrival(&e->st, s);
        if (is_sent(e, s))
            ret_ids[count++] = s->id;
    }
    return count;
}

bool engine_sent_view_as_dead(struct engine *e, struct message_view *m) {
    uint32_t i = slot_find(&e->st, m->id);
    if (!i || !is_sent(e, slot_at(&e->st, i)))
        return false;
    const struct last_death d = find_death(e, slot_at(&e->st, i));
    m->state = STATE_DEAD;
    m->is_letter = true;
    m->is_outbound = false;
    m->lease_expires_at = m->kept_until = 0;
    m->job_part = JOB_PART_NONE;
    m->reason = m->death.reason = d.reason;
    m->died_at = m->death.at = d.at;
    m->has_error = d.failure.event != EVENT_NONE;
    m->failed_at = d.failure.at;
    m->error_class = d.failure.error_class;
    m->error = d.failure.error;
    m->detail = d.failure.detail;
    m->fingerprint = d.failure.fingerprint;
    m->worker = d.failure.worker;
    m->worker_version = d.failure.worker_version;
    return true;
}
