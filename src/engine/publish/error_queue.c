#include "engine/publish/error_queue.h"

#include "base/mem.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/delivery/reports/match.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/parking_lot.h"
#include "engine/inspect/republish_index.h"
#include "engine/inspect/routing/trail.h"
#include "engine/publish/parked_origin.h"
#include "engine/store/append.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "model/dialect/republished.h"
#include "model/metadata/envelope.h"
#include "model/metadata/told.h"
#include "model/scope.h"

#include <stdlib.h>
#include <sys/param.h>

#define REPORT_BYTES_MAX (LIMIT_ERROR_CLASS + LIMIT_ERROR + LIMIT_DETAIL)
#define ADDRESS_BYTES_MAX (4 * (size_t)ENVELOPE_TEXT) /* of a packed death with one key */

/* -- arrival ----------------------------------------------------------------------------------- */

static size_t report_bytes_max(const struct message_new *m) {
    size_t bytes = LIMIT_ERROR_CLASS + 2 * (m->headers.n + m->envelope.n + m->payload.n);
    return bytes < REPORT_BYTES_MAX ? bytes : REPORT_BYTES_MAX;
}

bool error_queue_reports_failure(const struct engine *e, const struct message_new *m) {
    return e->st.topology.has_had_error_queues && told_is_failure(m->headers) &&
           attempt_marks_read(m).is_failure;
}

/* A queue that has stored only its own letters may be a busy work queue, whose other messages need no room. */
static bool may_return_to_lot(const struct engine *e, int64_t now, const struct queue *q,
                              const struct message_new *m) {
    if (!parking_lot_is_possible(q))
        return false;
    if (q->has_resent_letters)
        return true;
    const uint64_t content = attempt_content(m);
    return (e->st.resent_in_flight > 0 && republish_may_have_content(e, content)) ||
           late_failure_find(e, now, content).queue != NULL;
}

struct letter_room error_queue_room(const struct engine *e, int64_t now, const struct queue *q,
                                    const struct message_new *m, size_t message_bytes,
                                    size_t batch_count) {
    const bool may_be_resent = e->st.resent_in_flight > 0 || late_failure_is_possible(e, now);
    const bool may_be_letter =
        q->effective.is_error_queue ||
        (may_be_resent && (may_return_to_lot(e, now, q, m) || error_queue_reports_failure(e, m)));
    if (!may_be_letter)
        return (struct letter_room){0};
    /* The message, its error and its cause are written for both queues. */
    size_t room = message_bytes + 2 * (LOG_DEATH_ROOM + ADDRESS_BYTES_MAX + report_bytes_max(m));
    if (late_failure_is_possible(e, now))
        room += LATE_FAILURE_BYTES_MAX;
    size_t others = message_bytes + m->payload.n + 2 * LOG_DEATH_ROOM;
    if (room + others > log_frame_bytes_max(e->log))
        return (struct letter_room){0};
    /* The original's error may be longer than the message. A batch shares that allowance, which takes little of a frame. */
    const size_t spare = (log_frame_bytes_max(e->log) - room - others) / 16;
    const size_t allowance = MIN(REPORT_BYTES_MAX - report_bytes_max(m), spare) / batch_count;
    return (struct letter_room){.bytes = room + 2 * allowance,
                                .error_bytes = report_bytes_max(m) + allowance};
}

/* The mark is only written when a letter leaves an error queue, so it misses later redrives. Frameworks also copy it to the
 * messages that a handler sends, which fail in other queues and were never redriven. */
static uint16_t count_redrives(const struct arriving *a, const struct queue *origin) {
    const uint16_t marked = a->failure.mark.redrive_count;
    const struct slot *s = a->redriven;
    if (s == NULL && origin != NULL && origin == a->copied_from)
        s = a->copied;
    if (s == NULL)
        return MAX(marked, a->redrive_count);
    /* A listener parks a successor of the marked message, from a queue of its own. */
    const bool is_successor = marked > 0 && s == a->copied && s->id != a->failure.mark.id;
    if (s == a->redriven && origin != NULL && a->redriven_to != origin && !is_successor)
        return 0;
    const struct letter *l = slot_letter(&a->engine->st, s);
    return l != NULL ? MAX(l->redrive_count, marked) : marked;
}

/* Chooses the letter's cause group in `stored_in`. Returns the masked facts. */
static struct failure_facts choose_cause(const struct arriving *a, const struct queue *stored_in,
                                         const struct queue *owner, bool stays,
                                         struct group_choice *ret) {
    struct engine *e = a->engine;
    struct failure_facts facts = {.queue = queue_name(owner),
                                  .reason = REASON_REJECTED,
                                  .fingerprint = a->fingerprint,
                                  .error_class = a->failure.error_class,
                                  .error = a->failure.error,
                                  .detail = a->failure.detail};
    struct message_view original = {.queue = queue_name(a->queue), .source = queue_name(owner)};
    view_set_record(&original, &a->record);
    struct message_view content = original;
    facts = mask_cause_of_new(e, original, error_group_by_content(e, &content, facts));
    group_choose_for(e, a->now, stored_in, &facts, (struct group_subject){.view = &original},
                     a->worker_version, stays, ret);
    if (ret->image.first_seen == 0) /* an adoption is no death that would date a new cause */
        ret->image.first_seen = ret->image.last_seen = a->now;
    return facts;
}

/* Also appends the group, and completes the `image` of the letter. */
static struct failure_facts append_cause(const struct arriving *a, const struct queue *stored_in,
                                         const struct queue *owner, bool stays,
                                         struct message_image *image) {
    struct group_choice choice;
    const struct failure_facts facts = choose_cause(a, stored_in, owner, stays, &choice);
    group_append(a->engine, &choice);
    image->reason = facts.reason;
    image->first_failed_at = a->now;
    image->letter.died_at = a->now;
    image_inherit_redrives(image, a->redrive_count);
    image->letter.group = choice.group;
    image->letter.version = choice.version;
    return facts;
}

static void set_error(const struct arriving *a, struct record_event *ev) {
    ev->error_class = a->failure.error_class;
    ev->error = a->failure.error;
    ev->detail = a->failure.detail;
    ev->fingerprint = a->fingerprint;
    ev->worker = a->worker;
    ev->worker_version = a->worker_version;
}

static void append_error(const struct arriving *a, uint64_t previous) {
    struct record_history line = {
        .id = a->record.id,
        .is_error = true,
        .event = {.event = EVENT_FAILED, .at = a->now, .previous = previous}};
    set_error(a, &line.event);
    uint64_t position;
    append_history(a->engine, &line, &position);
}

/* Without an origin, the error queue owns the letter. */
static void append_own_letter(struct arriving *a) {
    image_transition(a->engine, &a->record.image, ON_ADOPT);
    (void)append_cause(a, a->queue, a->queue, true, &a->record.image);
    append_message(a->engine, &a->record);
    append_error(a, 0);
    const struct engine_state *st = &a->engine->st;
    health_note_adopted(a->engine, queue_at(st, a->queue->place), a->publisher,
                        group_by_number(st, a->record.image.letter.group), a->now);
}

/* The consumer is about to acknowledge the resent message, which must not count as a success of the redrive. `successor` is NULL if the
 * new letter is not recorded as a failure in its origin. */
static void replace_redriven(struct arriving *a, struct record_message *successor) {
    struct engine *e = a->engine;
    if (a->redriven == NULL || !slot_is_followed(&e->st, a->redriven))
        return;
    struct record_message original;
    read_message_head(e, a->redriven, &e->message, &original);
    struct predecessor p = predecessor_of(e, SUCCESSOR_FAILURE_COPY, a->redriven, &original, 1);
    predecessor_hand_over(e, &p, successor == NULL);
    if (successor != NULL) {
        message_derive(e, &p, successor);
        successor_join_job(e, &p, successor);
        a->record.trail = successor->trail;
    }
}

/* Appends the message as one of its origin, with the settings that a redrive restores. */
static void append_in_origin(struct arriving *a, const struct queue *origin,
                             const struct message_new *m) {
    struct record_message settings;
    message_for(a->engine, origin, a->now, m, &settings);
    a->record.ttl_ms = settings.ttl_ms;
    struct record_message r = a->record;
    r.queue = origin->number;
    r.idempotency_until = 0;
    r.image = (struct message_image){.max_retries = settings.image.max_retries,
                                     .has_own_max_retries = settings.image.has_own_max_retries,
                                     .priority = settings.image.priority,
                                     .updated_at = a->now,
                                     .has_letter = true,
                                     .letter.version = VERSION_NONE};
    if (a->redriven_to == origin)
        replace_redriven(a, &r);
    append_message(a->engine, &r);
}

/* A redrive takes the exchange and routing key from x-death. A copy without it, and without a framework's headers, therefore gets an
 * entry for its original, whose consumer may dispatch or retry by them. `storage` receives the new envelope. */
static void record_address(struct arriving *a, const struct queue *origin, struct buf *storage) {
    if (republished_has_framework(&a->failure) || a->marks.died_in != 0 ||
        origin != a->copied_from || a->copied->queue != origin->place)
        return;
    struct record_message original;
    read_message_head(a->engine, a->copied, &a->engine->message, &original);
    struct envelope v;
    if (envelope_unpack(original.envelope, &v) != OK || v.exchange.n == 0 || v.key_count == 0)
        return;
    struct death d = {.reason = REASON_REJECTED,
                      .is_first = true,
                      .count = 1,
                      .at = a->now,
                      .exchange = v.exchange,
                      .keys = {v.keys[0]},
                      .key_count = 1};
    struct span vhost;
    scope_split(queue_name(origin), &vhost, &d.queue);
    if (envelope_unpack(a->record.envelope, &v) != OK)
        return;
    v.deaths[v.death_count++] = d;
    envelope_pack(storage, &v);
    a->record.envelope = buf_span(storage);
}

static void append_moved_letter(struct arriving *a, const struct queue *origin,
                                const struct message_new *m) {
    struct engine *e = a->engine;
    const struct slot *original = origin == a->copied_from ? a->copied : NULL;
    health_note_parked(e, queue_at(&e->st, origin->place), original, a->now);
    struct buf envelope = {.max = SIZE_MAX};
    record_address(a, origin, &envelope);
    append_in_origin(a, origin, m);
    struct target t;
    target_begin(&t);
    t.one = queue_at(&e->st, a->queue->place);
    t.queues = &t.one;
    t.count = 1;
    t.reason = REASON_REJECTED;
    t.priority = m->priority;
    t.worker_version = a->worker_version;
    t.message = a->record;
    t.message.how = MESSAGE_MOVED;
    t.message.moved_from = origin->number;
    t.message.origin = queue_name(origin);
    if (trail_extend(e, a->record.trail, origin->number, REASON_REJECTED, t.trail,
                     &t.message.trail.n))
        t.message.trail.p = t.trail;

    const uint32_t slot = slot_find(&e->st, a->record.id);
    struct record_state death = change_of(e, slot_at(&e->st, slot), a->now, EVENT_FAILED);
    set_error(a, &death.event);
    message_transition(e, &death, target_failure_trigger(e, slot_at(&e->st, slot), a->now, &t));
    const struct late_failure late = late_failure_attribute(
        e, slot_at(&e->st, slot), a->redriven_to == origin ? a->redriven : NULL, &death);
    late_failure_append(e, &late);
    a->redrive_count = MAX(a->redrive_count, late.redrive_count);
    const struct failure_facts facts =
        append_cause(a, origin, origin, target_keeps_letter(e, origin, a->now, &t), &death.image);
    health_note_parked_letter(e, queue_at(&e->st, origin->place), original,
                              group_by_number(&e->st, death.image.letter.group), a->now);
    append_state(e, &death);
    target_append(e, slot, a->now, &facts, &death, &t);
    target_release(&t);
    buf_release(&envelope);
}

static bool has_error(const struct republished *r) {
    return r->error_class.n + r->error.n + r->detail.n > 0;
}

/* The original's last error replaces a missing one. A report about this delivery also replaces an error without a stack trace, if it
 * has one. Returns the memory of the texts, or NULL. */
static char *inherit_error(struct arriving *a) {
    struct engine *e = a->engine;
    struct republished *r = &a->failure;
    if (slot_extra(&e->st, a->copied)->error == 0)
        return NULL;
    struct record_event known;
    const bool is_current = error_find_specific(e, a->copied, false, &known);
    if (!is_current)
        known = read_last_failure(e, a->copied);
    if (!event_has_error(&known) || (has_error(r) && !is_current))
        return NULL;
    struct span texts[] = {known.worker,      error_version(e, a->copied, &e->story),
                           known.fingerprint, known.error_class,
                           known.error,       known.detail};
    char *memory = spans_keep(texts, sizeof texts / sizeof *texts);
    a->worker = texts[0];
    a->worker_version = texts[1];
    a->fingerprint = texts[2];
    if (!has_error(r) || (r->detail.n == 0 && known.detail.n > 0)) {
        r->error_class = texts[3];
        r->error = texts[4];
        r->detail = texts[5];
    }
    return memory;
}

static void complete_error(struct republished *r, size_t bytes_max) {
    /* So its cause is not that of the rejections before it, which the application has retried. */
    if (!republished_has_framework(r) && !has_error(r))
        r->error = span_str("parked");
    republished_fit_error(r, bytes_max);
}

/* A run's headers identify it even among equal messages, or after its acknowledgement. */
static void follow_scheduled_run(const struct arriving *a, const struct queue *origin,
                                 const struct message_new *m) {
    uint64_t run = origin->schedules != NULL ? scheduled_run_named_by(origin, m->headers) : 0;
    if (run == 0 && origin == a->copied_from)
        run = a->copied->id;
    schedule_append_successor(a->engine, a->now, run, a->record.id, RUN_DEAD);
}

/* A consumer that acknowledges first has already been counted, although `allow_from` omits its queue. */
static void revoke_unlisted_success(struct arriving *a) {
    const bool was_in_flight = a->redriven != NULL && a->redriven->state == STATE_PROCESSING;
    if (was_in_flight || !arriving_may_write(a, a->unlisted_origin))
        return;
    const uint16_t count =
        late_failure_revoke(a->engine, a->now, a->marks.content, a->unlisted_origin);
    a->redrive_count = MAX(a->redrive_count, count);
}

void error_queue_append(struct engine *e, int64_t now, const struct publisher *publisher,
                        const struct message_new *m, const struct record_message *record,
                        const struct slot *original, size_t error_bytes) {
    struct arriving a;
    arriving_init(e, now, publisher, record, &a);
    arriving_match_in_flight(&a, original);
    struct queue *origin = arriving_find_origin(&a);
    char *inherited = origin != NULL && origin == a.copied_from ? inherit_error(&a) : NULL;
    complete_error(&a.failure, error_bytes);
    a.redrive_count = count_redrives(&a, origin);
    const bool has_origin = origin != NULL && arriving_may_write(&a, origin);
    if (has_origin && a.queue->effective.is_error_queue)
        origin->parking_lot = a.queue->number;
    if (origin != NULL && a.copied_from != NULL && a.copied->queue != origin->place)
        queue_at(&e->st, a.copied->queue)->has_had_listener = true;
    const bool is_certain_copy = original != NULL || origin == NULL;
    if (is_certain_copy && origin != a.redriven_to && arriving_may_write(&a, a.redriven_to))
        replace_redriven(&a, NULL);
    if (has_origin) {
        append_moved_letter(&a, origin, m);
        follow_scheduled_run(&a, origin, m);
    } else {
        revoke_unlisted_success(&a);
        append_own_letter(&a);
    }
    free(inherited);
    republished_release(&a.failure);
}

const struct slot *error_queue_overflow(struct engine *e, int64_t now,
                                        const struct publisher *publisher,
                                        struct record_message *record) {
    struct arriving a;
    arriving_init(e, now, publisher, record, &a);
    arriving_match_in_flight(&a, NULL);
    struct queue *origin = arriving_find_origin(&a);
    if (arriving_may_write(&a, origin)) {
        const struct slot *original = origin == a.copied_from ? a.copied : NULL;
        health_note_parked(e, origin, original, now);
        health_note_parked_letter(e, origin, original, NULL, now);
    } else {
        health_note_adopted(e, queue_at(&e->st, a.queue->place), publisher, NULL, now);
    }
    record->trail = a.record.trail;
    republished_release(&a.failure);
    return (!origin || origin == a.redriven_to) && arriving_may_write(&a, a.redriven_to)
               ? a.redriven
               : NULL;
}

void error_queue_fail_original(struct engine *e, const struct slot *original) {
    replace_redriven(&(struct arriving){.engine = e, .redriven = original}, NULL);
}

/* -- adoption ---------------------------------------------------------------------------------- */

/* A stored message, read as if it arrived now. It must not be moved. */
struct stored {
    struct buf storage;
    char *headers;
    struct record_message record;
    struct arriving arriving;
    const struct queue *owner;
    bool is_letter;
};

static size_t stored_error_bytes(const struct slot *s) {
    return MIN(LIMIT_ERROR_CLASS + 2 * slot_content_bytes(s), REPORT_BYTES_MAX);
}

static void stored_init(struct engine *e, int64_t now, const struct publisher *publisher,
                        const struct slot *s, struct stored *ret) {
    buf_init(&ret->storage, SIZE_MAX);
    read_message(e, s, &ret->storage, &ret->record);
    ret->record.queue = queue_at(&e->st, s->queue)->number;
    struct record_message m = ret->record;
    m.headers = message_headers(e, &m);
    ret->headers = spans_keep(&m.headers, 1);
    struct arriving *a = &ret->arriving;
    arriving_init(e, now, publisher, &m, a);
    const struct queue *origin = arriving_find_origin(a);
    ret->owner = arriving_may_write(a, origin) ? origin : a->queue;
    ret->is_letter = slot_is_letter(s, slot_letter(&e->st, s));
}

static void stored_release(struct stored *m) {
    republished_release(&m->arriving.failure);
    free(m->headers);
    buf_release(&m->storage);
}

/* True if the mapping assigns a letter to another queue than its owner. */
static bool needs_new_owner(const struct stored *m, const struct slot *s) {
    const struct arriving *a = &m->arriving;
    return a->is_declared && m->owner != a->queue &&
           !span_equal(slot_source(&a->engine->st, s), queue_name(m->owner));
}

struct adoption_plan error_queue_plan_adoption(struct engine *e, int64_t now,
                                               const struct publisher *publisher,
                                               const struct slot *s) {
    struct stored m;
    stored_init(e, now, publisher, s, &m);
    struct adoption_plan plan = {.bytes = 2 * LOG_DEATH_ROOM + stored_error_bytes(s)};
    const size_t rewrite_bytes =
        slot_record_bytes(s) + slot_extra(&e->st, s)->history_bytes + SUCCESSOR_ROOM;
    const bool may_rewrite =
        m.record.damaged_at == 0 &&
        plan.bytes + rewrite_bytes + LOG_DEATH_ROOM <= log_frame_bytes_max(e->log);
    plan.rewrites =
        may_rewrite && (m.is_letter ? needs_new_owner(&m, s) : m.arriving.candidates.count > 0);
    if (plan.rewrites)
        plan.bytes += rewrite_bytes;
    else if (m.is_letter)
        plan.bytes = 0;
    stored_release(&m);
    return plan;
}

/* Stores the new candidates. A letter loses its former origin, but keeps that queue's mask. */
static void rewrite_record(struct engine *e, const struct slot *s, const struct stored *stored) {
    struct record_message m = stored->record;
    m.how = MESSAGE_CARRIED;
    m.image = slot_image(&e->st, s);
    m.idempotency_until = idempotency_until(slot_extra(&e->st, s));
    m.trail = stored->arriving.record.trail;
    uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    if (stored->is_letter) {
        struct message_view before = mask_view_of(e, s, &m);
        before.queue = queue_name(stored->owner);
        m.trail = mask_carry(e, &before, &(struct message_view){.queue = before.queue}, trail);
        m.origin = (struct span){0};
        m.source = (struct source_image){0};
    }
    struct carry carry;
    carry_plan(e, s, &m, &carry);
    carry_append(e, &m, &carry);
    carry_release(&carry);
}

/* Moves a letter to a cause of its new owner. That is no further death. */
static void change_owner(struct arriving *a, const struct queue *owner,
                         struct message_image *image) {
    struct group_choice choice;
    (void)choose_cause(a, a->queue, owner, false, &choice);
    choice.image.first_seen = MIN(choice.image.first_seen, image->letter.died_at);
    choice.image.last_seen = MAX(choice.image.last_seen, image->letter.died_at);
    choice.image.moved_in_seq = a->engine->st.next_dead_seq; /* earlier plans have not shown it */
    choice.is_written = true;
    group_append(a->engine, &choice);
    image->letter.group = choice.group;
    image->letter.version = choice.version;
}

bool error_queue_adopt(struct engine *e, int64_t now, const struct publisher *publisher,
                       const struct slot *s, struct adoption_plan plan) {
    struct stored m;
    stored_init(e, now, publisher, s, &m);
    struct arriving *a = &m.arriving;
    complete_error(&a->failure, stored_error_bytes(s));
    if (plan.rewrites)
        rewrite_record(e, s, &m);
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    bool has_new_error = true;
    if (m.is_letter) {
        change_owner(a, m.owner, &r.image);
        const struct record_event known = read_last_failure(e, s);
        has_new_error = !span_equal(known.error_class, a->failure.error_class) ||
                        !span_equal(known.error, a->failure.error) ||
                        !span_equal(known.detail, a->failure.detail);
    } else {
        a->redrive_count = a->failure.mark.redrive_count;
        message_transition(e, &r, ON_ADOPT);
        (void)append_cause(a, a->queue, m.owner, m.owner == a->queue, &r.image);
    }
    append_state(e, &r);
    if (has_new_error)
        append_error(a, slot_extra(&e->st, s)->history);
    const bool has_origin = m.owner != a->queue;
    stored_release(&m);
    return has_origin;
}
