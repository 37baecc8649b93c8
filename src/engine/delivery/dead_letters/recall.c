#include "engine/delivery/dead_letters/recall.h"

#include "engine/delivery/reports/error_report.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/group_versions.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"

#include <assert.h>

#define PARENTS_MAX 16

/* -- the last death ---------------------------------------------------------------------------- */

/* Searches the history back to the resend that preceded the last death. */
static bool find_failure(struct engine *e, const struct slot *s, struct record_event *ret) {
    const struct extra *x = slot_extra(&e->st, s);
    struct record_event line;
    size_t bytes;
    unsigned resends = 0;
    for (uint64_t at = x->error ? x->error : x->history; at && resends < 2; at = line.previous) {
        read_event(e, at, &e->cause, &line, &bytes);
        if (at == x->error || line.event == EVENT_FAILED || line.event == EVENT_LEASE_EXPIRED) {
            *ret = line;
            return true;
        }
        resends += line.event == EVENT_REPLAYED || line.event == EVENT_REDRIVEN;
    }
    return false;
}

/* A local resend clears the error. */
static bool has_failed_since(const struct engine *e, const struct slot *s) {
    return slot_phase(&e->st, s) == PHASE_RESENT && slot_extra(&e->st, s)->error;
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

/* A resend may clear the reason, but it is part of the key of its cause group. */
static enum reason infer_reason(struct engine *e, const struct slot *s, struct last_death d) {
    const struct letter *l = slot_letter(&e->st, s);
    if (l->group)
        return group_at(&e->st, l->group)->image.reason;
    if (!l->died_at && !slot_extra(&e->st, s)->is_outbound) /* a successor has had no death */
        return REASON_UNROUTABLE;
    struct record_message m;
    read_message_but(e, s, 0, &e->facts, &m);
    const struct queue *origin = m.origin.n > 0 ? queue_by_name(&e->st, m.origin) : NULL;
    const struct queue *q = origin ? origin : queue_at(&e->st, s->queue);
    for (d.reason = REASON_NONE + 1; d.reason < REASON_COUNT; d.reason++) {
        const struct failure_facts facts = facts_of(q, &d);
        struct failure_cause cause;
        cause_read(&facts, &cause);
        const struct group *g = group_by_key(&e->st, cause.key, q->place);
        if (g)
            return g->image.reason;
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

bool last_death_prefetch(struct engine *e, const struct slot *s) {
    for (unsigned n = 0; s && n < PARENTS_MAX; n++, s = parent_of(e, s)) {
        if (!message_prefetch_in_order(e, s, PREFETCH_VIEW))
            return false;
        const struct letter *l = slot_letter(&e->st, s);
        if (l && l->died_at)
            break;
    }
    return true;
}

/* An edited copy never died, so it takes the death of the letter that it replaced. */
struct last_death last_death_of(struct engine *e, const struct slot *s) {
    const struct slot *const own = s;
    struct last_death d = {.at = (int64_t)s->updated_at};
    for (unsigned n = 0; s && n < PARENTS_MAX; n++, s = parent_of(e, s)) {
        const struct letter *l = slot_letter(&e->st, s);
        if (l == NULL || (l->died_at == 0 && !has_failed_since(e, s)))
            continue;
        d.at = l->died_at ? l->died_at : d.at;
        d.reason = (enum reason)slot_extra(&e->st, s)->reason;
        if (!find_failure(e, s, &d.failure))
            continue;
        if (n > 0)
            mask_inherited(e, s, &d);
        break;
    }
    if (d.reason == REASON_NONE)
        d.reason = infer_reason(e, own, d);
    return d;
}

/* -- one recall -------------------------------------------------------------------------------- */

/* A retry in a delay queue belongs to the queue where it failed. One that has reached a work queue, or its first queue, belongs there. */
static const struct queue *owner_of(struct engine *e, const struct slot *s) {
    struct record_message m = {0};
    if (slot_phase(&e->st, s) == PHASE_RESENT && !slot_letter(&e->st, s)->group)
        read_message_but(e, s, 0, &e->facts, &m);
    const struct queue *source = m.source.queue ? queue_by_number(&e->st, m.source.queue) : NULL;
    const struct queue *q = queue_at(&e->st, s->queue);
    const bool is_retry = source && !source->dropping && m.origin.n > 0;
    return is_retry && !queue_role_of(&e->st, q).has_workers ? source : q;
}

static void choose_cause(struct engine *e, const struct slot *s, const struct queue *owner,
                         int64_t now, const struct last_death *d, struct group_choice *ret) {
    uint32_t place = slot_letter(&e->st, s)->group;
    const struct span version = d->failure.worker_version.n > 0 ? d->failure.worker_version
                                                                : error_version(e, s, &e->story);
    if (place && !has_failed_since(e, s)) { /* it is still open in its cause */
        const struct record_group *g = &group_at(&e->st, place)->image;
        *ret = (struct group_choice){.group = g->group, .version = group_version_find(g, version)};
        return;
    }
    const struct queue *q = queue_at(&e->st, s->queue);
    struct failure_facts own = facts_of(owner, d);
    if (place) /* it was resent where it was stored, which may be a DLQ */
        own.queue = group_owner(&e->st, group_at(&e->st, place));
    struct failure_facts grouped = own;
    grouped.fingerprint.n = 0; /* as at collection, the queue's group_by takes precedence */
    grouped = error_group_by(e, s, grouped);
    if (grouped.fingerprint.n == 0)
        grouped.fingerprint = own.fingerprint;
    grouped = mask_cause(e, s, grouped);
    group_choose_for(e, now, q, &grouped, (struct group_subject){.slot = s}, version, false, ret);
    if (ret->image.total == 0) { /* the group is new, and a recall counts no death */
        ret->image.total = 1;
        ret->image.first_seen = ret->image.last_seen = d->at;
    }
}

/* Completes a plan whose change was begun. */
static void plan_change(struct engine *e, const struct slot *s, enum trigger trigger,
                        struct recall_plan *p) {
    struct message_image *image = &p->change.image;
    const int64_t now = image->updated_at;
    const struct last_death d = last_death_of(e, s);
    const struct queue *owner = owner_of(e, s);
    choose_cause(e, s, owner, now, &d, &p->choice);
    message_transition(e, &p->change, trigger);
    image->next_at = 0;
    image->is_retry = owner->place != s->queue; /* for letter_is_moved */
    image->is_alone = image->in_company = false;
    image->reason = d.reason;
    image->first_failed_at = image->first_failed_at ? image->first_failed_at : d.at;
    /* Retention counts from the death, and must not remove the letter as soon as it is recalled. */
    int64_t keep_ms = queue_at(&e->st, s->queue)->effective.base.keep_dead_ms;
    image->letter.died_at = keep_ms == 0 || now - d.at < keep_ms / 2 ? d.at : now;
    image->letter.group = p->choice.group;
    image->letter.version = p->choice.version;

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

void recall_plan(struct engine *e, const struct slot *s, int64_t now, struct span actor,
                 struct recall_plan *ret) {
    ret->change = change_of(e, s, now, EVENT_RECALLED);
    ret->change.event.worker = actor;
    plan_change(e, s, ON_WITHDRAW, ret);
}

void recall_append(struct engine *e, struct recall_plan *p) {
    group_append(e, &p->choice);
    if (p->error.is_error)
        append_history(e, &p->error, &p->change.event.previous);
    append_state(e, &p->change);
}

enum err letter_withdraw(struct engine *e, const struct slot *s, int64_t now, enum trigger trigger,
                         struct span error_class, struct span error) {
    assert(s->is_resent);
    struct recall_plan plan = {.change = change_of(e, s, now, EVENT_WITHDRAWN)};
    plan.change.event.error_class = error_class;
    plan.change.event.error = error;
    plan_change(e, s, trigger, &plan);
    if (!log_has_room(e->log, LOG_USE_SETTLE, plan.bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, plan.bytes);
    recall_append(e, &plan);
    log_frame_end(e->log);
    return OK;
}
