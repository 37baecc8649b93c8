#include "engine/delivery/settle.h"

#include "base/clock.h"
#include "engine/delivery/amend.h"
#include "engine/delivery/attempt_time.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/dead_letters/letter_leases.h"
#include "engine/delivery/failure.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/handled_failure.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/length.h"
#include "engine/delivery/retrying.h"
#include "engine/delivery/rewind.h"
#include "engine/inspect/republish.h"
#include "engine/messages.h"
#include "engine/store/append.h"
#include "engine/store/lineage.h"
#include "engine/store/results.h"
#include "engine/store/transition.h"
#include "model/metadata/metadata.h"

#include <assert.h>
#include <sys/param.h>

static const struct settle PLAIN_SUCCESS = {.action = SETTLE_SUCCEED};

/* A success is stored without a detail, which is far more compact, unless it is a webhook's response. */
static bool records_detail(const struct engine *e, const struct slot *s,
                           const struct settle *item) {
    return item->detail.n > 0 && queue_at(&e->st, s->queue)->effective.is_push &&
           log_has_room(e->log, LOG_USE_OPTIONAL, STATE_RECORD_BYTES + item->detail.n);
}

static bool has_result(const struct settle *item) {
    return item->result.kind != RESULT_NONE;
}

static struct job_result result_to_store(const struct engine *e, const struct slot *s,
                                         const struct settle *item) {
    if (has_result(item))
        return result_fit(e, item->result);
    /* Its uid would otherwise report this success once the newer message is removed, although that may be the job's failed retry. */
    const bool is_superseded = e->st.uids.by_id.count > 0 && uid_is_superseded(&e->st, s->id);
    return (struct job_result){.kind = is_superseded ? RESULT_SUPERSEDED : RESULT_NONE};
}

static void emit_success(struct engine *e, const struct slot *s, int64_t now,
                         const struct settle *item, struct job_result result) {
    struct record_state r = change_of(e, s, now, EVENT_SUCCEEDED);
    if (records_detail(e, s, item))
        r.event.detail = span_cut_utf8(item->detail, LIMIT_ERROR_CLASS);
    r.event.result = result;
    if (s->is_resent && item->is_automatic)
        republish_note_automatic_ack(e, s);
    const bool has_copy =
        s->is_resent && (s->has_successor || slot_letter(&e->st, s)->has_doubtful_copy ||
                         republish_is_with_relay(e, s));
    message_transition(e, &r, has_copy ? ON_ACK_REPLACED : ON_ACK);
    republish_note_ack(e, s, &r);
    emit_state(e, &r);
}

static void succeed(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    struct queue *q = queue_at(&e->st, s->queue);
    if (s->state == STATE_PROCESSING) /* else that attempt was counted when its lease ran out */
        attempt_note_success(e, s, now);
    end_note(q, true, s->deliveries);
    const bool has_failed = q->effective.counts_requeues && note_handled_failure(e, s, now);
    health_note_ack(e, s, now, has_failed);
    const bool is_noted = !has_failed && queue_is_tracked(q);
    struct delivery_end end;
    if (is_noted)
        end = delivery_end_of(e, s, now, DELIVERY_SUCCEEDED);
    if (!has_failed && s->deliveries > 1)
        retrying_note_success(e, s, now);
    const struct job_result result = result_to_store(e, s, item);
    if (result.kind == RESULT_NONE && !records_detail(e, s, item) && slot_has_no_story(&e->st, s))
        emit_run(e, s->id,
                 &(struct record_run){.queue = q->number, .event = EVENT_SUCCEEDED, .at = now});
    else
        emit_success(e, s, now, item, result);
    if (is_noted)
        controller_note_end(e, q, &end);
}

void succeed_message(struct engine *e, struct slot *s, int64_t now) {
    succeed(e, s, now, &PLAIN_SUCCESS);
}

void succeed_in_order(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    if (item == NULL)
        item = &PLAIN_SUCCESS;
    if (rewind_defer_success(e, s, now)) {
        if (has_result(item))
            emit_early_result(e, s, now, result_fit(e, item->result));
        return;
    }
    uint32_t successor = rewind_successor(e, s);
    succeed(e, s, now, item);
    rewind_after_success(e, successor, now);
}

static void emit_release(struct engine *e, const struct slot *s, struct record_state *r) {
    struct queue *q = queue_at(&e->st, s->queue);
    const struct delivery_end end = delivery_end_of(e, s, r->event.at, DELIVERY_RETURNED);
    r->image.in_company = false;
    emit_state(e, r);
    controller_note_end(e, q, &end);
}

void release_message(struct engine *e, const struct slot *s, int64_t now, int64_t delay_ms,
                     bool is_exempt) {
    struct record_state r = change_of(e, s, now, EVENT_RELEASED);
    message_transition(e, &r, ON_RETURN);
    r.image.next_at = delay_ms > 0 ? now + delay_ms : 0;
    is_exempt |= queue_at(&e->st, s->queue)->breaker != BREAKER_CLOSED;
    if (is_exempt && r.image.untried < UINT16_MAX)
        r.image.untried++;
    emit_release(e, s, &r);
}

static void defer(struct engine *e, const struct slot *s, int64_t now) {
    struct record_state r = change_of(e, s, now, EVENT_RELEASED);
    message_transition(e, &r, ON_RETURN);
    r.image.is_deferred = true;
    r.image.next_at = r.image.expires_at = 0;
    emit_release(e, s, &r);
}

/* One whose lease has run out is in work again, by the same delivery. */
static void extend(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    const struct queue *q = queue_at(&e->st, s->queue);
    int64_t lease_ms = item->lease_ms ? item->lease_ms : q->effective.base.lease_ms;
    const int64_t deadline = attempt_deadline(e, s);
    const int64_t until = MAX(now, MIN(now + lease_ms, deadline));
    if (deadline != TIME_NEVER)
        e->run = 0; /* a run has one lease for all its messages */
    attempt_note_extension(e, s, now);
    if (!item->is_stopping && slot_has_no_story(&e->st, s)) {
        emit_run(e, s->id,
                 &(struct record_run){
                     .queue = q->number, .event = EVENT_NONE, .at = now, .until = until});
        return;
    }
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    message_transition(e, &r, ON_CLAIM);
    r.image.is_retry = false;
    r.image.is_excused = item->is_stopping;
    r.image.next_at = until;
    emit_state(e, &r);
}

bool renew_ended_lease(struct engine *e, struct slot *s, int64_t now) {
    const int64_t until = holder_renewal(&e->st, s, now);
    if (until <= now || attempt_deadline(e, s) <= now)
        return false;
    e->run = 0; /* the previous run has another lease */
    extend(e, s, now, &(struct settle){.lease_ms = until - now});
    return true;
}

/* After a rewind, a late report would skip a message that has to be delivered again. */
static bool accepts_late(const struct engine *e, const struct queue *q, const struct slot *s,
                         const struct settle *item) {
    const struct letter *l = item->is_void_after_replay ? slot_letter(&e->st, s) : NULL;
    return item->lease <= s->deliveries && !q->effective.rewinds &&
           (!l || item->lease > l->deliveries_before);
}

static enum err check_message(struct engine *e, const struct queue *q, const struct slot *s,
                              const struct settle *item) {
    if (s->queue != q->place)
        return ERR_NO_MESSAGE;
    if (item->has_token && !lease_origin_fits(e, s, item->origin))
        return ERR_STALE_LEASE;
    if (s->extra && extra_at(&e->st, s->extra)->is_outbound)
        return ERR_WRONG_STATE;
    if (q->effective.rewinds && rewind_is_provisional(e, s))
        return item->lease ? ERR_STALE_LEASE : ERR_WRONG_STATE;
    return OK;
}

static bool amends(const struct settle *item) {
    return item->amendment && item->action != SETTLE_SUCCEED && item->action != SETTLE_EXTEND;
}

static enum err check_lease(const struct engine *e, const struct slot *s,
                            const struct settle *item) {
    if (s->state == STATE_PROCESSING) {
        if (item->lease && item->lease != s->deliveries)
            return ERR_STALE_LEASE;
    } else if (!item->lease || item->lease != letter_lease_of(&e->st, s).token) {
        return item->lease ? ERR_STALE_LEASE : ERR_WRONG_STATE;
    } else if (item->action == SETTLE_REJECT) {
        return ERR_REFUSED;
    }
    return OK;
}

enum err settle_check(struct engine *e, const struct queue *q, const struct settle *item) {
    uint32_t i = slot_find(&e->st, item->id);
    if (!i)
        return ERR_NO_MESSAGE;
    const struct slot *s = slot_at(&e->st, i);
    enum err err = check_message(e, q, s, item);
    return err != OK ? err : check_lease(e, s, item);
}

static bool is_unstarted(const struct settle *item) {
    return item->action == SETTLE_RELEASE && item->tried == WAS_BUFFERED;
}

/* A worker announces its shutdown with an extension, and releases what is still running when its grace period ends. */
static bool is_interruption(const struct engine *e, const struct slot *s,
                            const struct settle *item) {
    return (item->is_stopping || slot_extra(&e->st, s)->is_excused) && item->delay_ms <= 0 &&
           !is_unstarted(item);
}

static void settle_delivery(struct engine *e, struct slot *s, int64_t now,
                            const struct settle *item) {
    const struct settle lost_retry = {
        .action = SETTLE_FAIL, .permanent = true, .error = span_str("its retry reached no queue")};
    if (item->action == SETTLE_SUCCEED && republish_has_lost_retry(e, s) &&
        log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM + LIMIT_BATCH * SETTLE_BYTES))
        item = &lost_retry;
    uint32_t successor = rewind_successor(e, s);
    switch (item->action) {
    case SETTLE_SUCCEED:
        succeed_in_order(e, s, now, item);
        return;
    case SETTLE_RELEASE:
        if (is_interruption(e, s, item))
            interrupt_message(e, s, now);
        else
            release_message(e, s, now, item->delay_ms, is_unstarted(item));
        break;
    case SETTLE_EXTEND:
        extend(e, s, now, item);
        return;
    case SETTLE_FAIL:
    case SETTLE_RETURN:
    case SETTLE_REJECT:
        fail_by_settlement(e, s, now, item);
        break;
    case SETTLE_DEFER:
        defer(e, s, now);
        break;
    }
    rewind_after_failure(e, successor, now);
}

static enum err settle_one(struct engine *e, int64_t now, struct queue *q,
                           const struct settle *item) {
    uint32_t i = slot_find(&e->st, item->id);
    if (!i)
        return ERR_NO_MESSAGE;
    struct slot *s = slot_at(&e->st, i);
    enum err err = check_message(e, q, s, item);
    if (err == OK && has_result(item))
        err = result_check(e, s, item->result);
    if (err != OK)
        return err;
    bool is_late = item->is_late && accepts_late(e, q, s, item);
    bool waits = s->state == STATE_PENDING && !is_unrouted(s, slot_extra(&e->st, s));
    if (is_late && item->action == SETTLE_SUCCEED && (s->state == STATE_PROCESSING || waits)) {
        if (item->lease != s->deliveries)
            tracking_forget_worker(e, s);
        succeed_in_order(e, s, now, NULL);
        return OK;
    }
    /* A held one may not go beside the others of its key. */
    if (is_late && item->action == SETTLE_EXTEND &&
        (s->state == STATE_PROCESSING || (waits && !s->held && now < attempt_deadline(e, s)))) {
        extend(e, s, now, item);
        return OK;
    }
    err = check_lease(e, s, item);
    if (err == OK && amends(item))
        err = amend_message(e, s, item->amendment);
    if (err != OK)
        return err;
    if (s->state == STATE_DEAD)
        settle_letter(e, i, now, item);
    else
        settle_delivery(e, s, now, item);
    return OK;
}

/* Failure texts need no room here: they are shortened if they do not fit. */
static bool has_room_to_settle(const struct engine *e, const struct settle *items, size_t n) {
    for (size_t i = 0; i < n; i++)
        if (items[i].action != SETTLE_SUCCEED)
            return log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM + n * SETTLE_BYTES);
    return log_has_room(e->log, LOG_USE_REMOVE, LOG_STATE_ROOM + n * STATE_RECORD_BYTES);
}

enum err engine_settle(struct engine *e, int64_t now, struct span queue, const struct settle *items,
                       size_t n, enum err *ret_results) {
    assert(n > 0 && n <= LIMIT_BATCH);
    struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    if (!has_room_to_settle(e, items, n))
        return ERR_DISK_FULL;
    /* A rewind counts a delivery for the later messages of a key, so the unstarted ones leave before it, the last one first. */
    const bool rewinds = q->effective.rewinds;
    for (size_t i = n; rewinds && i-- > 0;) {
        if (is_unstarted(&items[i]))
            ret_results[i] = settle_one(e, now, q, &items[i]);
    }
    for (size_t i = 0; i < n; i++) {
        if (rewinds && is_unstarted(&items[i]))
            continue;
        if (i == 0 || items[i].action != items[i - 1].action ||
            items[i].lease_ms != items[i - 1].lease_ms)
            e->run = 0;
        ret_results[i] = settle_one(e, now, q, &items[i]);
    }
    (void)relieve(e, now);
    return OK;
}
