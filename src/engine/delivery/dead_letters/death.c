#include "engine/delivery/dead_letters/death.h"

#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/delivery/dead_letters/policy_discard.h"
#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/dead_letters/unrouted.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/held_back.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/store/append.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"

#include <assert.h>

/* Some queues drop a message that expires or overflows, unless it has a target. For a dead letter, even a target that is
 * missing or refuses it counts, because no expiry was announced (retention.c). */
static enum trigger trigger_of(const struct engine *e, const struct slot *s, enum reason reason,
                               const struct target *t) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (!q->effective.discards_evicted || (reason != REASON_EXPIRED && reason != REASON_MAX_LENGTH))
        return ON_FAILURE;
    const bool names_target =
        dead_topic_takes(&q->effective, reason) ||
        (q->effective.texts.target.n > 0 && q->effective.base.target_reasons & 1U << reason);
    const bool has_target = t->count > 0 || t->is_deferred || t->one ||
                            (names_target && slot_phase(&e->st, s) == PHASE_IN_DLQ);
    if (has_target || protect_prevents_drop(e, s))
        return ON_FAILURE;
    return reason == REASON_EXPIRED ? ON_DROP_EXPIRED : ON_DROP_OVERFLOW;
}

/* Completes the image of a message that has just died. */
static void set_dead(struct message_image *m, int64_t now, enum reason reason) {
    assert(m->state == STATE_DEAD);
    m->reason = reason;
    m->is_retry = m->is_alone = m->in_company = false;
    m->next_at = 0;
    m->letter.died_at = now;
}

/* The worker version at the last failure, which is `death` itself unless a limit ends the message. A failure that names none has that
 * of its claim. The result may point into `storage`. */
static struct span read_version(struct engine *e, const struct slot *s,
                                const struct record_event *death, struct buf *storage) {
    const struct extra *x = slot_extra(&e->st, s);
    if (death->event == EVENT_EXPIRED && x->error)
        return error_version(e, s, storage);
    if (death->worker_version.n > 0 || s->state != STATE_PROCESSING)
        return death->worker_version;
    return read_claim(e, x->history, storage).worker_version;
}

static void emit_plain_move(struct engine *e, uint32_t slot, int64_t now,
                            struct failure_facts facts, struct target *t) {
    log_frame_begin(e->log, t->bytes);
    target_append(e, slot, now, &facts, NULL, t);
    log_frame_end(e->log);
}

/* Completes `r`, which makes the message dead, with its cause and its move. */
static void emit_letter(struct engine *e, struct record_state *r, uint32_t slot, int64_t now,
                        const struct failure_facts *facts, struct target *t) {
    const struct slot *s = slot_at(&e->st, slot);
    struct queue *q = queue_at(&e->st, s->queue);
    const bool is_final = target_keeps_letter(e, q, now, t);
    set_dead(&r->image, now, facts->reason);
    r->image.next_at = t->is_deferred ? now : 0;
    struct group_choice choice;
    group_choose_for(e, now, q, facts, (struct group_subject){.slot = s, .died_at = now},
                     t->worker_version, is_final, &choice);
    r->image.letter.group = choice.group;
    r->image.letter.version = choice.version;
    const struct late_failure late = late_failure_attribute(e, s, NULL, r);
    const size_t bytes = choice.bytes + state_bytes(r) + t->bytes;
    const bool corrects_job =
        late.job && log_has_room(e->log, LOG_USE_OPTIONAL, bytes + late.bytes);
    log_frame_begin(e->log, bytes + (corrects_job ? late.bytes : 0));
    if (corrects_job)
        late_failure_append(e, &late);
    group_append(e, &choice);
    if (is_final)
        health_note_death(e, q, s, group_by_number(&e->st, choice.group), now);
    append_state(e, r);
    if (t->count)
        target_append(e, slot, now, facts, r, t);
    log_frame_end(e->log);
}

/* The same for a letter that keeps its reason, cause and version. */
static void emit_same_letter(struct engine *e, struct record_state *r, uint32_t slot, int64_t now,
                             struct failure_facts facts, struct target *t) {
    set_dead(&r->image, now, facts.reason);
    r->image.next_at = t->is_deferred ? now : 0;
    t->keeps_cause = true;
    log_frame_begin(e->log, state_bytes(r) + t->bytes);
    append_state(e, r);
    if (t->count)
        target_append(e, slot, now, &facts, r, t);
    log_frame_end(e->log);
}

/* True if a newer message has inherited the position of `s` in a queue that parks. In a session, equal ranks are only equal times. */
static bool shares_position(const struct engine_state *st, const struct slot *s) {
    const struct line_place *p = slot_line_place(st, s);
    return p && queue_at(st, s->queue)->effective.base.order == ORDER_PARK && p->behind &&
           line_place_at(st, p->behind)->rank == p->rank;
}

void emit_death(struct engine *e, struct record_state *r, uint32_t slot, int64_t now,
                const struct failure_facts *reported, bool is_at_limit) {
    const struct slot *s = slot_at(&e->st, slot);
    const struct failure_facts facts = mask_cause(e, s, error_group_by(e, s, *reported));
    struct queue *q = queue_at(&e->st, s->queue);
    r->image.is_deferred = false;
    /* It must not park its own republished retry. An edited letter parks nothing in any case. */
    if (shares_position(&e->st, s) && !r->image.letter.edited_to) {
        r->image.is_ordered = false;
        r->image.order_key = r->image.order_rank = 0;
    }
    struct buf version = {.max = SIZE_MAX};
    struct target t;
    target_begin(&t);
    t.worker_version = read_version(e, s, &r->event, &version);
    target_find(e, q, s, now, reported, &t);
    const enum trigger trigger = trigger_of(e, s, facts.reason, &t);
    if (t.count > 0 && t.is_plain_move) {
        emit_plain_move(e, slot, now, facts_with_stored_reason(e, s, facts), &t);
    } else if (t.is_unroutable && q->effective.dead_topic.waits_for_route) {
        if (wait_for_route(e, s, now, facts.reason, r))
            emit_state(e, r);
    } else if (trigger_removes(trigger, slot_phase(&e->st, s))) {
        end_note(q, false, r->image.deliveries);
        health_note_drop(e, q, s, now);
        if (trigger != ON_DROP_OVERFLOW || !policy_discard_overflow(e, s, now, &facts))
            message_remove(e, s, trigger);
    } else {
        end_note(q, false, r->image.deliveries);
        message_transition(e, r, t.count > 0 ? target_failure_trigger(e, s, now, &t) : trigger);
        image_set_unroutable(&r->image, t.is_unroutable);
        if (is_at_limit && letter_keeps_cause(e, s))
            emit_same_letter(e, r, slot, now, facts_with_stored_reason(e, s, facts), &t);
        else
            emit_letter(e, r, slot, now, &facts, &t);
    }
    target_release(&t);
    buf_release(&version);
}

void arrival_plan(struct engine *e, int64_t now, const struct queue *q, struct record_message *m,
                  size_t room, struct arrival *ret) {
    const struct failure_facts facts = {.queue = span_of(q->name, q->name_bytes),
                                        .reason = REASON_MAX_LENGTH};
    image_transition(e, &m->image, ON_FAILURE);
    set_dead(&m->image, now, facts.reason);
    m->image.is_ordered = false;
    struct target *t = &ret->target;
    target_begin(t);
    t->message = *m;
    target_find(e, q, NULL, now, &facts, t);
    if (t->count && t->bytes > room) {
        t->count = 0;
        t->is_unroutable = t->by_exchange;
    }
    image_set_unroutable(&m->image, t->is_unroutable);
    m->image.next_at = t->is_deferred ? now : 0;
    ret->is_final = target_keeps_letter(e, q, now, t);
    group_choose(e, now, q, &facts, (struct span){0}, ret->is_final, &ret->choice);
    m->image.letter.group = ret->choice.group;
    m->image.letter.version = ret->choice.version;
    ret->bytes = ret->choice.bytes + message_bytes(m) + (t->count ? t->bytes : 0);
}

void arrival_append(struct engine *e, int64_t now, const struct record_message *m,
                    struct arrival *a) {
    const struct failure_facts facts = {.reason = REASON_MAX_LENGTH};
    struct queue *q = queue_by_number(&e->st, m->queue);
    group_append(e, &a->choice);
    if (a->is_final)
        health_note_death(e, q, NULL, group_by_number(&e->st, a->choice.group), now);
    append_message(e, m);
    if (a->target.count)
        target_append(e, slot_find(&e->st, m->id), now, &facts, NULL, &a->target);
    target_release(&a->target);
}

void append_unroutable(struct engine *e, uint32_t slot, int64_t now, struct span error_class,
                       struct span error, bool may_move) {
    const struct slot *s = slot_at(&e->st, slot);
    struct queue *q = queue_at(&e->st, s->queue);
    struct record_state r = change_of(e, s, now, EVENT_FAILED);
    r.event.error_class = error_class;
    r.event.error = error;
    if (!r.image.first_failed_at)
        r.image.first_failed_at = now;
    const struct failure_facts facts = facts_of_failure(e, s, &r.event, REASON_UNROUTABLE);
    message_transition(e, &r, ON_FAILURE);
    set_dead(&r.image, now, facts.reason);
    if (may_move && (q->effective.dead_topic.is_set || q->effective.texts.target.n > 0))
        r.image.next_at = now; /* a deferred move */
    end_note(q, false, r.image.deliveries);
    struct group_choice choice;
    group_choose(e, now, q, &facts, (struct span){0}, true, &choice);
    r.image.letter.group = choice.group;
    r.image.letter.version = choice.version;
    group_append(e, &choice);
    health_note_undeliverable(e, q, s, group_by_number(&e->st, choice.group), now);
    append_state(e, &r);
}

static void die_unclaimed(struct engine *e, struct slot *s, int64_t now, enum event event,
                          enum reason reason) {
    uint32_t i = slot_find(&e->st, s->id);
    struct record_state r = change_of(e, s, now, event);
    struct record_event failure = read_last_failure(e, s);
    struct failure_facts facts = facts_of_failure(e, s, &failure, reason);
    if (reason == REASON_DELIVERY_LIMIT && slot_extra(&e->st, s)->reason == REASON_NONE)
        r.event.worker_version = failure.worker_version; /* if it was reported with the error */
    emit_death(e, &r, i, now, &facts, true);
}

void expire_message(struct engine *e, struct slot *s, int64_t now) {
    const struct extra *x = slot_extra(&e->st, s);
    die_unclaimed(e, s, now, EVENT_EXPIRED,
                  is_unrouted(s, x) ? (enum reason)x->reason : REASON_EXPIRED);
}

void die_of_deliveries(struct engine *e, struct slot *s, int64_t now) {
    die_unclaimed(e, s, now, EVENT_EXPIRED, REASON_DELIVERY_LIMIT);
}

void die_of_length(struct engine *e, struct slot *s, int64_t now) {
    die_unclaimed(e, s, now, EVENT_EXPIRED, REASON_MAX_LENGTH);
}

void die_of_rejection(struct engine *e, struct slot *s, int64_t now) {
    die_unclaimed(e, s, now, EVENT_EXPIRED, REASON_REJECTED);
}
