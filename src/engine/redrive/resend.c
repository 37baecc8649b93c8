#include "engine/redrive/resend.h"

#include "base/number.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/candidates.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/message_views.h"
#include "engine/inspect/parking_lot.h"
#include "engine/inspect/routing/role.h"
#include "engine/letters.h"
#include "engine/publish/vacate.h"
#include "engine/redrive/jobs/deployment.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/redrive/sources/outbox_letter.h"
#include "engine/redrive/unwrap.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/damage.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "model/content/edit.h"
#include "model/dialect/attempt.h"
#include "model/scope.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#define JOB_SHARE_DIVISOR 10 /* a job's open messages may use a tenth of a queue's capacity */
#define EVENT_TEXT_MAX (2 * LIMIT_QUEUE_NAME + sizeof "from  to ")
/* Beside a copy: the masks in its trail, the change of the letter, and the audit entry. */
#define COPY_FRAME_ROOM                                                                            \
    (TRAIL_MAX * TRAIL_ENTRY_BYTES + 2 * LOG_STATE_ROOM + 2 * LIMIT_QUEUE_NAME + LIMIT_AUDIT_REASON)

void resend_plan_init(struct resend_plan *p) {
    *p = (struct resend_plan){.stored_texts.max = SIZE_MAX, .changed_texts.max = SIZE_MAX};
}

void resend_plan_release(struct resend_plan *p) {
    buf_release(&p->stored_texts);
    buf_release(&p->changed_texts);
    outbox_row_release(&p->row);
}

static struct queue *storing_queue(const struct engine *e, const struct resend_plan *p) {
    return queue_at(&e->st, p->slot->queue);
}

static uint16_t next_redrive_count(const struct engine *e, const struct slot *s) {
    return redrive_count_after(slot_letter(&e->st, s)->redrive_count);
}

/* Reads the letter on first use, but not a large payload. */
static const struct record_message *stored_letter(struct engine *e, struct resend_plan *p) {
    if (!p->has_stored) {
        read_message_but(e, p->slot, DEADLINE_PAYLOAD_MAX, &p->stored_texts, &p->stored);
        p->has_stored = true;
    }
    return &p->stored;
}

/* -- destination ------------------------------------------------------------------------------- */

static bool is_consumed_work_queue(const struct engine *e, const struct queue *q) {
    const struct role_verdict verdict = queue_role_of(&e->st, q);
    return verdict.role == QUEUE_ROLE_WORK && verdict.has_workers;
}

/* The queue where the letter failed, if it came there from a delay queue; otherwise empty. */
static struct span queue_after_delay(struct engine *e, struct resend_plan *p) {
    const struct slot *s = p->slot;
    const struct record_message *m = stored_letter(e, p);
    struct span failed_in = slot_source(&e->st, s);
    /* A cancelled or withdrawn message has not failed, so only a work queue counts. */
    if (failed_in.n == 0 && !letter_is_moved(e, s) &&
        (slot_extra(&e->st, s)->reason != REASON_MANUAL ||
         is_consumed_work_queue(e, storing_queue(e, p))))
        failed_in = queue_name(storing_queue(e, p));
    if (failed_in.n == 0 && m->source.queue) { /* a copy of a retry that the delay fanned out */
        const struct queue *source = queue_by_number(&e->st, m->source.queue);
        failed_in = queue_name(source ? source : storing_queue(e, p));
    }
    return !span_equal(failed_in, m->origin) && message_began_in_delay(e, m) ? failed_in
                                                                             : (struct span){0};
}

static struct span home_name(struct engine *e, struct resend_plan *p) {
    if (p->is_outbox_row)
        return outbox_letter_queue(e, p->slot,
                                   p->request.job ? p->request.job->to_name : p->request.topic);
    const struct span after_delay = queue_after_delay(e, p);
    if (after_delay.n > 0)
        return after_delay;
    if (p->stored.origin.n > 0)
        return p->stored.origin;
    const struct span owner = slot_source(&e->st, p->slot); /* of an adopted letter */
    return owner.n > 0 ? owner : queue_name(storing_queue(e, p));
}

/* Otherwise the default is the queue that the operator named: the letter failed there. */
static bool goes_home(const struct engine *e, const struct resend_plan *p) {
    return p->request.home || p->is_outbox_row ||
           (p->request.via == storing_queue(e, p) && letter_is_moved(e, p->slot));
}

static enum resend_verdict choose_destination(struct engine *e, struct resend_plan *p) {
    const struct resend_request *r = &p->request;
    const bool is_home = !r->to && goes_home(e, p);
    p->to = r->to ? r->to : is_home ? queue_by_name(&e->st, home_name(e, p)) : r->via;
    p->is_move = p->to != storing_queue(e, p);
    if (!p->to || p->to->dropping || (is_home && queue_is_tombstone(p->to)) ||
        (!r->to && p->to->effective.pubsub.is_detached) ||
        (p->is_move && p->to->deleted_at && r->job && r->job->only_in_use))
        return RESEND_NO_DESTINATION;
    if (is_home && !p->is_move && letter_is_moved(e, p->slot))
        return slot_source(&e->st, p->slot).n == 0 ? RESEND_NO_ORIGIN : RESEND_NO_DESTINATION;
    return RESEND_OK;
}

/* -- capacity ---------------------------------------------------------------------------------- */

/* Only a resend lets such a queue continue. */
static bool is_stalled(const struct queue *q) {
    return q->parked > 0 && q->ready + q->count[STATE_PROCESSING] == 0;
}

/* Parked messages do not count: they wait for a dead letter, so only a resend can free their room. Their bytes have no counter, and
 * are disregarded once the consumers have nothing else to do. */
static bool has_unfinished_room(const struct queue *q, uint64_t bytes) {
    const struct policy *limit = &q->effective.base;
    const uint64_t count = q->count[STATE_PENDING] + q->count[STATE_PROCESSING] - q->parked;
    const uint64_t used = is_stalled(q) ? 0 : q->bytes[STATE_PENDING] + q->bytes[STATE_PROCESSING];
    return (!limit->messages_max || count < limit->messages_max) &&
           (!limit->bytes_max || used + bytes <= limit->bytes_max);
}

static bool is_within_share(const struct record_job *job, const struct queue *q) {
    const uint64_t unfinished_max = q->effective.base.messages_max;
    uint64_t max = q->effective.ready.messages;
    if (unfinished_max && unfinished_max < max)
        max = unfinished_max;
    return job->counts.open == 0 || job->counts.open < max / JOB_SHARE_DIVISOR || is_stalled(q);
}

/* Resent messages may use half of each limit, and the first of them all that is free. */
static bool leaves_room_for_live(const struct queue *q, uint64_t bytes) {
    if (is_stalled(q))
        return true;
    const struct policy *limit = &q->effective.base;
    const uint64_t count = q->resent - q->parked_resent;
    const bool has_unfinished_half =
        (!limit->messages_max || count < limit->messages_max / 2) &&
        (!limit->bytes_max || q->resent_bytes + bytes <= limit->bytes_max / 2);
    const bool has_ready_half = ready_limit_allows(&q->effective.ready, 2 * (q->ready_resent + 1),
                                                   2 * (q->ready_resent_bytes + bytes));
    return (count == 0 || has_unfinished_half) && (q->ready_resent == 0 || has_ready_half);
}

/* A replayed letter keeps its place, so live messages wait for it. Beyond a sample's worth, all must be taken in half the time to live. */
static bool leaves_time_for_live(struct engine *e, struct resend_plan *p) {
    const struct queue *q = p->to;
    if (q->ready_resent < LIMIT_SAMPLE || !queue_role_of(&e->st, q).has_workers)
        return true;
    const int64_t ttls_ms[] = {q->effective.base.ttl_ms, q->effective.ttl_max_ms,
                               stored_letter(e, p)->ttl_ms};
    const int64_t drain_ms = pacing_drain_ms(q, q->ready + 1);
    for (size_t i = 0; i < sizeof ttls_ms / sizeof *ttls_ms; i++)
        if (ttls_ms[i] > 0 && drain_ms > ttls_ms[i] / 2)
            return false;
    return true;
}

/* A replay or an edit cannot wait, so it may exceed a limit that drops the oldest message. It evicts none (state/noted.c). */
static bool has_room_for_one(struct engine *e, struct resend_plan *p, uint64_t bytes) {
    const struct queue *q = p->to;
    if (!p->is_copy && is_stalled(q))
        return true;
    const bool may_exceed_length = q->effective.ready.overflow == READY_DROP_OLDEST;
    return has_unfinished_room(q, bytes) &&
           (may_exceed_length || queue_length_allows(q, 1, bytes)) &&
           leaves_room_for_live(q, bytes) && leaves_time_for_live(e, p);
}

static enum resend_verdict check_capacity(struct engine *e, struct resend_plan *p, uint64_t bytes) {
    const struct queue *q = p->to;
    const struct record_job *job = p->request.job;
    if (!job)
        return has_room_for_one(e, p, bytes) ? RESEND_OK : RESEND_NO_ROOM;
    const struct ready_limit *ready = &q->effective.ready;
    const uint64_t bytes_max = q->effective.base.bytes_max;
    if ((bytes_max && bytes > bytes_max) || !ready_limit_allows(ready, 1, bytes))
        return RESEND_NEVER_FITS;
    const bool is_counted = !p->is_move && p->slot->state == STATE_PENDING;
    const bool fits =
        is_counted || (has_unfinished_room(q, bytes) && queue_length_allows(q, 1, bytes) &&
                       leaves_room_for_live(q, bytes));
    return p->request.is_dry_run || (fits && is_within_share(job, q)) ? RESEND_OK : RESEND_NO_ROOM;
}

/* -- content ----------------------------------------------------------------------------------- */

/* Reads a large payload only if it may change, or is written again. */
static void read_content(struct engine *e, struct resend_plan *p, bool is_edited) {
    const struct slot *s = p->slot;
    const struct queue *to = p->is_move ? p->to : NULL;
    const struct record_message *m = stored_letter(e, p);
    if (s->payload_bytes <= DEADLINE_PAYLOAD_MAX && !m->damaged_at)
        return;
    if (is_edited || p->is_outbox_row || error_queue_may_restore(e, s, to) ||
        letter_may_have_task_limit(e, s, to, m))
        read_message(e, s, &p->stored_texts, &p->stored);
    else if (p->is_move || p->request.clear_deaths)
        read_message_to_rewrite(e, s, &p->stored_texts, &p->stored);
}

/* Copies the changed texts out of the engine's scratch buffers. */
static void keep_changed_texts(struct resend_plan *p) {
    struct record_message *m = &p->message;
    struct span *texts[] = {&m->headers, &m->envelope, &m->provenance, &m->payload};
    const size_t count = sizeof texts / sizeof *texts - (m->payload.p == p->stored.payload.p);
    buf_clear(&p->changed_texts);
    for (size_t i = 0; i < count; i++)
        buf_add_span(&p->changed_texts, *texts[i]);
    for (size_t i = 0, offset = 0; i < count; offset += texts[i++]->n)
        if (texts[i]->n > 0)
            texts[i]->p = p->changed_texts.p + offset;
}

static void apply_edit(struct engine *e, struct resend_plan *p, const struct edit *edit) {
    struct record_message *m = &p->message;
    if (p->is_copy) {
        m->id = e->st.next_id;
        m->created_at = p->now;
        m->shared_payload = 0;
    }
    if (edit->has_payload)
        change_payload(e, m, edit->payload);
    outbound_edit_origin(e, m, edit);
    if (edit->has_headers) {
        m->headers = message_headers(e, m);
        change_headers(e, m, edit->headers);
    }
}

/* After a delay, the consumer saw the address of the delay's route. If `to` names the delay queue, the message needs its own
 * expiration again, or it would never leave. */
static void restore_address(struct engine *e, struct resend_plan *p) {
    struct record_message *m = &p->message;
    const struct span after_delay = queue_after_delay(e, p);
    struct span vhost, failed_in = {0};
    if (span_equal(after_delay, queue_name(p->to)))
        scope_split(after_delay, &vhost, &failed_in);
    restore_publishing(e, m, failed_in);
    struct envelope v;
    uint64_t ms;
    if (after_delay.n > 0 && span_equal(m->origin, queue_name(p->to)) &&
        envelope_unpack(m->envelope, &v) == OK && number_parse(v.expiration, INT64_MAX / 2, &ms))
        p->delay_ms = ms > 0 ? (int64_t)ms : 1;
}

/* Makes the message that the consumer expects: with its former address, and without its framework's failure state and deadline. */
static void plan_content(struct engine *e, struct resend_plan *p, const struct edit *edit) {
    const struct slot *s = p->slot;
    const struct queue *to = p->is_move ? p->to : NULL;
    struct record_message *m = &p->message;
    read_content(e, p, edit != NULL);
    *m = p->stored;
    if (to)
        restore_address(e, p);
    if (edit)
        apply_edit(e, p, edit);
    if (p->is_outbox_row) {
        p->refusal = outbox_letter_convert(p->now, p->to, m, &p->row);
        p->is_rewritten = true;
        keep_changed_texts(p);
        return;
    }
    const struct record_job *job = p->request.job;
    const bool is_sample = job && job->state == JOB_SAMPLING;
    const bool was_reset = error_queue_restore(e, s, to, next_redrive_count(e, s), m) ||
                           remove_task_limit(e, s, to, is_sample, m);
    const bool was_cleared = p->request.clear_deaths && forget_deaths(e, m);
    p->is_rewritten = to || edit || was_reset || was_cleared;
    p->is_batchable = !p->is_rewritten && !p->to->deleted_at && !copy_next(&e->st, s);
    if (p->is_rewritten)
        keep_changed_texts(p);
}

static enum resend_verdict plan_edit(struct engine *e, struct resend_plan *p,
                                     const struct edit *edit) {
    if (edit->has_payload)
        p->refusal = letter_unwrap_refusal(e, p->slot, p->is_move ? p->to : NULL, &edit->payload);
    if (p->refusal)
        return RESEND_REFUSED;
    plan_content(e, p, edit);
    if (p->refusal)
        return RESEND_REFUSED;
    const struct record_message *m = &p->message;
    if (m->damaged_at || m->headers.n > LIMIT_HEADERS_OF_AMQP ||
        message_bytes(m) + COPY_FRAME_ROOM > log_frame_bytes_max(e->log))
        return RESEND_BAD_COPY;
    return p->is_copy ? check_capacity(e, p, m->payload.n) : RESEND_OK;
}

static enum resend_verdict plan_patch(struct engine *e, struct resend_plan *p) {
    const struct content_edit patch = {.patch = p->request.job->patch};
    struct message_view letter;
    view_slot(e, p->slot, SIZE_MAX, &letter); /* with the failure, on which its masks depend */
    struct edited_content content;
    edited_content_init(&content, &letter, SIZE_MAX);
    enum resend_verdict verdict = RESEND_BAD_COPY;
    if (engine_edit_content(e, &letter, &patch, &content) == OK) {
        const struct span payload = buf_span(&content.payload);
        const struct edit edit = {.has_headers = true,
                                  .headers = buf_span(&content.headers),
                                  .has_payload = !span_equal(payload, letter.payload),
                                  .payload = payload};
        verdict = plan_edit(e, p, &edit);
    }
    edited_content_release(&content);
    return verdict;
}

/* -- the plan ---------------------------------------------------------------------------------- */

struct resend_request resend_request_of_job(const struct engine *e, const struct record_job *job) {
    return (struct resend_request){.via = queue_by_number(&e->st, job->queue),
                                   .to = job->to ? queue_by_number(&e->st, job->to) : NULL,
                                   .job = job,
                                   .home = job->home,
                                   .clear_deaths = job->clear_deaths};
}

bool resend_is_skipped(enum resend_verdict verdict, enum job_skip *ret) {
    static const enum job_skip skips[] = {
        [RESEND_SUPERSEDED] = SKIP_EDITED,    [RESEND_AT_LIMIT] = SKIP_REDRIVE_LIMIT,
        [RESEND_REFUSED] = SKIP_UNSENDABLE,   [RESEND_NO_DESTINATION] = SKIP_HOMELESS,
        [RESEND_NO_ORIGIN] = SKIP_NO_ORIGIN,  [RESEND_NEVER_FITS] = SKIP_TOO_LARGE,
        [RESEND_BAD_COPY] = SKIP_UNPATCHABLE,
    };
    *ret = skips[verdict];
    return verdict != RESEND_OK && verdict != RESEND_NO_ROOM;
}

/* A job makes these checks when it selects the letter. */
static enum resend_verdict check_letter(struct engine *e, struct resend_plan *p) {
    const struct resend_request *r = &p->request;
    const struct letter *l = slot_letter(&e->st, p->slot);
    if (!r->force && l->edited_to)
        return RESEND_SUPERSEDED;
    if (!r->force && l->redrive_count >= r->via->effective.base.redrive_limit)
        return RESEND_AT_LIMIT;
    p->refusal = message_is_intact(e, p->slot)
                     ? outbound_route(e, p->slot, r->topic, r->edit && r->edit->has_payload).refusal
                     : DAMAGE_REFUSAL;
    return p->refusal ? RESEND_REFUSED : RESEND_OK;
}

static void reset(struct engine *e, struct resend_plan *p, const struct slot *s,
                  const struct resend_request *r) {
    p->request = *r;
    p->slot = s;
    /* The letter of a failed sample is already the patched copy. */
    p->is_copy = r->edit || (r->job && job_sends_copies(r->job) &&
                             !job_has_tried(r->job, slot_letter(&e->st, s)));
    p->is_rewritten = p->is_batchable = p->has_stored = false;
    p->refusal = NULL;
    p->delay_ms = 0;
    p->is_outbox_row = letter_is_outbox_row(e, s);
    outbox_row_release(&p->row);
    p->row = (struct outbox_row){0};
}

struct span resend_default_destination(struct engine *e, const struct slot *s,
                                       const struct resend_request *request,
                                       struct resend_plan *p) {
    reset(e, p, s, request);
    return goes_home(e, p) ? home_name(e, p) : queue_name(request->via);
}

enum resend_verdict resend_plan(struct engine *e, const struct slot *s, int64_t now,
                                const struct resend_request *request, struct resend_plan *p) {
    assert(slot_is_letter(s, slot_letter(&e->st, s)) || s->is_kept_copy ||
           slot_is_observed(&e->st, s));
    reset(e, p, s, request);
    p->now = now;
    enum resend_verdict verdict = request->job ? RESEND_OK : check_letter(e, p);
    if (verdict == RESEND_OK)
        verdict = choose_destination(e, p);
    if (verdict == RESEND_OK) /* the size of a copy is not known yet */
        verdict = check_capacity(e, p, p->is_copy ? 0 : s->payload_bytes);
    if (verdict != RESEND_OK)
        return verdict;
    if (request->edit)
        return plan_edit(e, p, request->edit);
    if (p->is_copy || (request->job && attempt_patch_resets_counters(request->job->patch)))
        return plan_patch(e, p);
    if (!request->is_dry_run || p->is_outbox_row)
        plan_content(e, p, NULL);
    return p->refusal ? RESEND_REFUSED : RESEND_OK;
}

uint64_t resend_id(const struct resend_plan *p) {
    return p->message.id;
}

/* -- the records ------------------------------------------------------------------------------- */

/* A message that may wait behind a backlog does not expire before a worker has had it, unless the queue has no workers. */
static int64_t expiry(const struct engine *e, const struct resend_plan *p, int64_t ttl_ms) {
    if (ttl_ms == 0)
        return 0;
    const bool may_wait = p->request.job || p->is_move;
    return may_wait && queue_role_of(&e->st, p->to).has_workers ? 0 : p->now + ttl_ms;
}

/* A row has never been in its queue, so it gets the settings of a new message. */
static void apply_row_settings(const struct engine *e, struct resend_plan *p,
                               struct message_image *image) {
    struct record_message fresh;
    message_for(e, p->to, p->now, &p->row.message, &fresh);
    p->message.ttl_ms = fresh.ttl_ms;
    image->max_retries = fresh.image.max_retries;
    image->has_own_max_retries = fresh.image.has_own_max_retries;
    image->priority = fresh.image.priority;
    image->next_at = fresh.image.next_at;
    image->expires_at = fresh.image.expires_at;
}

static void enter_same_queue(struct engine *e, struct resend_plan *p, struct message_image *image) {
    if (!image->is_ordered)
        set_order(image, p->to, p->message.id, p->message.key);
    image->expires_at = expiry(e, p, p->message.ttl_ms);
    outbound_divert(e, p->slot, image);
    if (p->is_outbox_row)
        apply_row_settings(e, p, image);
}

/* The message gets the settings that it had where it failed, within the limits of its destination. */
static void enter_other_queue(const struct engine *e, struct resend_plan *p) {
    struct record_message *m = &p->message;
    const struct source_image saved = source_settings(e, p->slot, p->to, m);
    const int64_t ttl_ms = p->delay_ms ? p->delay_ms : saved.ttl_ms;
    const struct entry_request request = {.ttl_ms = ttl_ms ? ttl_ms : -1,
                                          .priority = saved.priority,
                                          .is_binding = saved.queue == p->to->number,
                                          .is_resent = true};
    message_enter(e, p->to, p->now, request, m);
    if (m->source.queue && slot_source(&e->st, p->slot).n == 0) /* a copy that failed on its own */
        m->failed_id = 0;
    m->image.max_retries = saved.max_retries;
    m->image.has_own_max_retries = saved.has_own_max_retries;
    m->image.expires_at = expiry(e, p, m->ttl_ms);
    if (m->image.is_ordered && saved.order_rank && saved.queue == p->to->number) {
        m->image.order_key = saved.order_key;
        m->image.order_rank = saved.order_rank;
    }
    m->source = (struct source_image){0};
    if (p->is_outbox_row)
        apply_row_settings(e, p, &m->image);
}

/* The letter becomes pending, without failures. */
static struct record_state build_change(struct engine *e, struct resend_plan *p) {
    const struct slot *s = p->slot;
    const bool is_job = p->request.job != NULL;
    if (message_is_set_aside(e, s)) /* unless it was repaired, it dies again at once */
        damage_suspect_again(e, s);
    struct record_state r = change_of(e, s, p->now, is_job ? EVENT_REDRIVEN : EVENT_REPLAYED);
    message_transition(e, &r, is_job ? ON_REDRIVE : ON_REPLAY);
    r.image.reason = REASON_NONE;
    r.image.retry_count = 0;
    r.image.is_retry = false;
    r.image.next_at = 0;
    r.image.crowd = CROWD_NONE;
    r.image.untried = 0;
    r.image.letter.deliveries_before = r.image.deliveries;
    if (!p->is_move)
        enter_same_queue(e, p, &r.image);
    return r;
}

/* The mask of a queue that only stored the letter stays there. The stored x-death counts, because the plan may have cleared it. */
static void carry_masks(struct engine *e, struct resend_plan *p) {
    struct message_view before = mask_view_of(e, p->slot, &p->stored);
    if (before.source.n > 0)
        before.queue = before.source;
    const struct message_view after = mask_view_of_record(e, &p->message);
    p->message.trail = mask_carry(e, &before, &after, e->masked.trail);
}

/* A letter keeps the masks of its owner, unless it returns to its first queue. It has no origin there. */
static void record_departure(struct engine *e, struct resend_plan *p, const struct queue *from) {
    struct record_message *m = &p->message;
    m->trail = candidates_write(e, &(struct candidates){0}, m->trail, e->masked.trail);
    if (span_equal(m->origin, queue_name(p->to))) {
        m->origin = (struct span){0};
        return;
    }
    if (p->slot->state == STATE_DEAD && m->origin.n == 0 && !p->is_outbox_row)
        m->origin = queue_name(from);
    carry_masks(e, p);
}

/* The next three complete p->message, and return the change of the letter. `text` stores the text of its event. */

static struct record_state build_in_place(struct engine *e, struct resend_plan *p) {
    struct record_message *m = &p->message;
    m->how = MESSAGE_CARRIED;
    m->queue = p->to->number;
    m->image = slot_image(&e->st, p->slot);
    m->idempotency_until = idempotency_until(slot_extra(&e->st, p->slot));
    if (p->is_rewritten)
        carry_masks(e, p);
    return build_change(e, p);
}

static struct record_state build_move(struct engine *e, struct resend_plan *p,
                                      char text[static EVENT_TEXT_MAX]) {
    const struct queue *from = storing_queue(e, p), *to = p->to;
    struct record_state r = build_change(e, p);
    struct record_message *m = &p->message;
    m->how = MESSAGE_MOVED;
    m->moved_from = from->number;
    m->image = r.image;
    m->image.letter.group = 0; /* in the record of the move, a group would count a death */
    m->image.letter.version = VERSION_NONE;
    enter_other_queue(e, p);
    record_departure(e, p, from);

    r.queue = to->number;
    r.image = m->image;
    /* Back in its source, it stays open in its cause until the outcome is known. */
    const uint64_t cause = group_at(&e->st, slot_letter(&e->st, p->slot)->group)->image.key;
    const struct group *g = group_by_key(&e->st, cause, to->place);
    if (g && g->image.source.n == 0)
        r.image.letter.group = g->number;
    snprintf(text, EVENT_TEXT_MAX, "from %.*s to %.*s", (int)from->name_bytes,
             (const char *)from->name, (int)to->name_bytes, (const char *)to->name);
    r.event.error = span_str(text);
    return r;
}

static struct record_state build_copy(struct engine *e, struct resend_plan *p,
                                      char text[static EVENT_TEXT_MAX]) {
    const struct slot *s = p->slot;
    const struct record_job *job = p->request.job;
    struct record_message *m = &p->message;
    assert(m->id == e->st.next_id);
    m->how = MESSAGE_COPIED;
    m->queue = storing_queue(e, p)->number;
    m->publish_id = 0;
    m->idempotency_until = 0;
    m->is_restored = false;
    m->trail = (struct span){0};
    m->image = (struct message_image){.max_retries = (uint8_t)s->max_retries,
                                      .has_own_max_retries = s->has_own_max_retries,
                                      .priority = (uint8_t)s->priority,
                                      .updated_at = p->now};
    struct predecessor original = predecessor_of(e, SUCCESSOR_EDIT, s, &p->stored, 1);
    message_derive(e, &original, m);
    if (job)
        image_join_job(&m->image, job->job, 0);
    if (p->is_move)
        enter_other_queue(e, p);
    else
        enter_same_queue(e, p, &m->image);
    m->source = (struct source_image){0};

    struct record_state r = change_of(e, s, p->now, job ? EVENT_PATCHED : EVENT_EDITED);
    snprintf(text, EVENT_TEXT_MAX, "%" PRIu64, m->id);
    r.event.error = span_str(text);
    letter_supersede(e, &r, job ? ON_PATCH : ON_EDIT, m->id);
    return r;
}

void letter_note_resend(struct engine *e, const struct slot *s) {
    if (slot_phase(&e->st, s) != PHASE_IN_DLQ)
        return;
    struct queue *dlq = queue_at(&e->st, s->queue);
    dlq->has_resent_letters = true;
    struct queue *owner =
        dlq->effective.is_error_queue ? queue_by_name(&e->st, slot_source(&e->st, s)) : NULL;
    if (owner)
        owner->parking_lot = dlq->number;
    if (slot_job_part(e, s) == JOB_PART_REMAINING && letter_was_parked(e, s))
        job_by_number(&e->st, slot_letter(&e->st, s)->job)->sending.has_parked_letters = true;
}

/* -- writing ----------------------------------------------------------------------------------- */

/* A job takes several steps to remove the former messages of a deleted queue. */
static bool restore_destination(struct engine *e, const struct resend_plan *p) {
    uint32_t budget = p->request.job ? RECORD_GONE_IDS : UINT32_MAX;
    return !p->to->deleted_at || (queue_make_way(e, p->to, &budget) && queue_bring_back(e, p->to) &&
                                  log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM));
}

static enum err reserve_frame(struct engine *e, const struct resend_plan *p, size_t bytes) {
    const struct record_job *job = p->request.job;
    if (job)
        return copies_release(e, p->slot, p->now, job_log_use(job),
                              p->is_copy ? bytes : LOG_DEATH_ROOM);
    const enum log_use use = p->is_copy ? LOG_USE_ACCEPT : LOG_USE_OPTIONAL;
    return log_has_room(e->log, use, bytes) ? copies_release(e, p->slot, p->now, use, bytes)
                                            : ERR_DISK_FULL;
}

static void count_resend(struct engine *e, const struct record_state *r) {
    redrive_note(queue_by_number(&e->st, r->queue), r->image.letter.redrive_count);
}

enum err resend_commit(struct engine *e, struct resend_plan *p, struct span actor,
                       const struct audit_entry *entry) {
    assert(!p->request.is_dry_run);
    if (!restore_destination(e, p))
        return ERR_DISK_FULL;
    letter_note_resend(e, p->slot);
    if (p->is_move)
        parking_lot_note_departure(
            e, p->slot, p->request.job ? job_by_number(&e->st, p->request.job->job) : NULL);
    char text[EVENT_TEXT_MAX];
    struct record_state r = p->is_copy   ? build_copy(e, p, text)
                            : p->is_move ? build_move(e, p, text)
                                         : build_in_place(e, p);
    r.event.worker = actor;
    const size_t other_bytes = state_bytes(&r) + (entry ? audit_bytes(entry) : 0);
    struct carry history = {0};
    if (p->is_rewritten && !p->is_copy)
        carry_plan(e, p->slot, &p->message, &history);
    if (p->is_copy || history.bytes + other_bytes > log_frame_bytes_max(e->log)) {
        history.count = 0;
        history.bytes = message_bytes(&p->message);
    }
    const enum err err = reserve_frame(e, p, history.bytes + other_bytes);
    if (err == OK) {
        log_frame_begin(e->log, history.bytes + other_bytes);
        if (p->is_rewritten)
            carry_append(e, &p->message, &history);
        if (!p->is_copy)
            r.event.previous = slot_extra(&e->st, p->slot)->history;
        append_state(e, &r);
        if (!p->is_copy)
            count_resend(e, &r);
        if (entry)
            append_audit(e, entry);
        log_frame_end(e->log);
        lanes_add(e, resend_id(p), p->request.force);
    }
    carry_release(&history);
    return err;
}

void resend_append(struct engine *e, struct resend_plan *p, struct span actor) {
    assert(p->is_batchable);
    struct record_state r = build_change(e, p);
    r.event.worker = actor;
    append_state(e, &r);
    count_resend(e, &r);
}
