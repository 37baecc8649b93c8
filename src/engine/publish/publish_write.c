#include "engine/publish/publish_write.h"

#include "base/mem.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/parking_lot.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/role.h"
#include "engine/publish/duplicates.h"
#include "engine/publish/error_queue.h"
#include "engine/publish/publish.h"
#include "engine/publish/topic_keys.h"
#include "engine/store/append.h"
#include "engine/store/key_hashes.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"
#include "engine/store/shared_payloads.h"
#include "model/retry_key.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

static void base_record(const struct batch *b, const struct copy *c, struct record_message *ret) {
    const struct message_new *m = message_of(b, c);
    int64_t ttl_max_ms = b->topic ? b->topic->intake.ttl_max_ms : 0;
    struct message_new limited;
    if (ttl_max_ms > 0 && (m->ttl_max_ms == 0 || ttl_max_ms < m->ttl_max_ms)) {
        limited = *m;
        limited.ttl_max_ms = ttl_max_ms;
        m = &limited;
    }
    message_for(b->engine, c->queue, b->now, m, ret);
    ret->trail = b->request->trail;
}

/* Adds the fields that depend on the destination. Works in place, because the record is large. */
static void complete_record(const struct batch *b, const struct copy *c, struct record_message *r) {
    const struct engine *e = b->engine;
    const struct publish *p = b->request;
    const struct message_new *m = &p->messages[c->message];
    if (c->envelope_bytes > 0)
        r->envelope = span_of(e->envelope.p + c->envelope_at, c->envelope_bytes);
    if (c->is_shared)
        r->shared_payload = b->shared_payload ? b->shared_payload : r->id;
    if (c->topic_delay_ms > 0) { /* as if it reached the queue that much later */
        r->image.next_at = (r->image.next_at ? r->image.next_at : b->now) + c->topic_delay_ms;
        r->image.expires_at += r->image.expires_at ? c->topic_delay_ms : 0;
    }
    if (m->idempotency_key.n > 0 && !b->topic) {
        r->idempotency_hash = key_hash(c->queue->number, m->idempotency_key);
        r->idempotency_until =
            b->now +
            retry_key_window_ms(m->idempotency_key, c->queue->effective.base.idempotency_window_ms);
    }
    if (b->topic && c->is_replacement) {
        r->idempotency_hash = replacement_key_hash(b, c);
        r->idempotency_until = b->now + b->topic->idempotency_window_ms;
    }
    bool may_have_siblings =
        b->topic || (p->queue.n == 0 && b->count > 1) || (p->rest && p->rest->queues);
    if (may_have_siblings)
        r->publish_id = b->results[c->message].id ? b->results[c->message].id : r->id;
}

void batch_record(const struct batch *b, const struct copy *c, struct record_message *ret) {
    base_record(b, c, ret);
    complete_record(b, c, ret);
}

static void count_copy(const struct batch *b, const struct copy *c, uint64_t id) {
    struct enqueued *result = &b->results[c->message];
    if (result->id == 0)
        result->id = id;
    result->duplicate = false;
    result->queues += !is_refused(c);
}

static void write_error(const struct batch *b, const struct copy *c, uint64_t id) {
    char text[RULE_NAME_BYTES_MAX + 128];
    if (c->rule)
        snprintf(text, sizeof text, "rule %.*s: %s", (int)c->rule->name.n,
                 (const char *)c->rule->name.p, c->error);
    append_unroutable(b->engine, slot_find(&b->engine->st, id), b->now,
                      span_str(c->rule ? "FilterEvaluationException" : MISSING_KEY_CLASS),
                      span_str(c->rule ? text : c->error), true);
}

/* The room that the frame of a message's first copy needs for the payload. */
static size_t unwritten_payload_bytes(const struct batch *b, const struct copy *c) {
    return c->is_shared && !b->shared_payload
               ? payload_record_bytes(b->request->messages[c->message].payload.n)
               : 0;
}

/* Appends the shared payload to the frame of its first copies. */
static void write_payload(const struct batch *b, const struct copy *c) {
    if (b->shared_payload &&
        payload_by_number(&b->engine->st.payloads, b->shared_payload)->position == 0)
        append_payload(b->engine, b->shared_payload, b->request->messages[c->message].payload);
}

static bool is_taken(const struct batch *b, const struct copy *c) {
    return c->intake == INTAKE_TAKES ||
           (c->intake == INTAKE_KILLS && queue_fits(c->queue, 1, message_of(b, c)->payload.n));
}

struct succession {
    struct predecessor predecessor; /* without a slot if the message has none */
    struct record_message record;
    struct buf storage;
    const struct batch *batch;
    struct copy *copies, *end; /* of the message */
    /* Valid for an original in `home` and `job`, as is the copies' `returns`. */
    struct copy_route route;
    const struct queue *home;
    const struct job *job;
    /* After an ambiguous match: the masks of all candidates, and one that may have failed again, or NULL. */
    struct span trail;
    uint8_t trail_bytes[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    const struct slot *suspect;
};

static bool is_declared_letter(const struct copy *c) {
    return c->may_be_letter && c->queue->effective.is_error_queue;
}

static bool may_succeed(const struct copy *c) {
    return c->may_be_successor && c->intake != INTAKE_REFUSES &&
           !c->queue->effective.archive.is_set;
}

static struct copy_route route_of(void *ctx, const struct slot *original) {
    struct succession *n = ctx;
    struct engine *e = n->batch->engine;
    const struct queue *home = republish_home(e, original);
    const struct job *job = republish_job_of(e, original);
    if (n->home == home && n->job == job)
        return n->route;
    n->home = home;
    n->job = job;
    n->route = (struct copy_route){0};
    for (struct copy *c = n->copies; c < n->end; c++) {
        if (!may_succeed(c))
            continue;
        struct record_message r;
        batch_record(n->batch, c, &r);
        const struct role_verdict role = queue_role_of(&e->st, c->queue);
        c->returns = route_returns(e, c->queue, &r, home);
        const int64_t moves_at =
            c->queue == home ? r.image.next_at : MAX(r.image.next_at, r.image.expires_at);
        const bool has_workers = role.role == QUEUE_ROLE_WORK &&
                                 (role.has_workers || c->queue->effective.role == QUEUE_ROLE_WORK);
        const bool is_relayed =
            !c->returns && !has_workers && route_expires_to_relay(e, c->queue, &r);
        c->reaches_worker = has_workers || is_relayed;
        n->route.is_relayed |= is_relayed;
        if (c->returns || is_relayed)
            n->route.wait_ms = MAX(n->route.wait_ms, moves_at - n->batch->now);
        n->route.returns |= c->returns;
        n->route.is_direct |= c->queue == home && moves_at <= n->batch->now;
        n->route.enters_error_queue |= queue_is_declared_dlq(c->queue);
        n->route.enters_redriven_queue |= parking_lot_takes_copy(e, c->queue, home, job);
        if (has_workers) {
            n->route.reaches_workers = true;
            n->route.is_awaited |= queue_has_worker(c->queue, n->batch->now);
        }
    }
    return n->route;
}

/* If some copies return, or else reach a worker, the job ignores the others: an audit copy could stay open for ever. */
static bool is_heir(const struct succession *n, const struct copy *c) {
    if (n->route.returns)
        return may_succeed(c) && c->returns;
    return may_succeed(c) &&
           (c->reaches_worker || !(n->route.reaches_workers || n->route.is_relayed));
}

static struct copy_match find_original(struct succession *n) {
    const struct batch *b = n->batch;
    const struct message_new *m = &b->request->messages[n->copies->message];
    if (!republish_has_content(b->engine, m))
        return (struct copy_match){0};
    const struct copy_query query = {.publisher = &b->request->publisher,
                                     .marks = attempt_marks_read(m),
                                     .route = route_of,
                                     .ctx = n};
    bool has_successors = false;
    for (const struct copy *c = n->copies; c < n->end; c++) {
        if (is_declared_letter(c)) /* error_queue_append hands over */
            return (struct copy_match){0};
        has_successors |= may_succeed(c);
    }
    return has_successors ? republish_match(b->engine, &query) : (struct copy_match){0};
}

/* True if this copy, which reports a failure of `s`, becomes a dead letter although its queue is not declared. */
static bool is_letter_of(const struct engine *e, const struct copy *c, const struct slot *s) {
    return c->may_be_letter && slot_is_followed(&e->st, s) &&
           (parking_lot_takes_copy(e, c->queue, republish_home(e, s), republish_job_of(e, s)) ||
            (republish_job_awaits_retry(e, s) && !c->returns));
}

static void hand_over(struct succession *n, enum successor_kind kind, const struct slot *s) {
    struct engine *e = n->batch->engine;
    if (kind != SUCCESSOR_FORWARD)
        (void)route_of(n, s);
    if (kind == SUCCESSOR_PASSED_ON)
        republish_note_passed_on(e, s, n->route, n->copies->queue);
    size_t heirs = 0;
    bool has_failed = kind == SUCCESSOR_FAILURE_COPY;
    /* Its only copy takes over as a dead letter, in error_queue_append. */
    const bool is_left_to_letter = has_failed && n->end == n->copies + 1 &&
                                   is_taken(n->batch, n->copies) && is_letter_of(e, n->copies, s);
    for (const struct copy *c = n->copies; c < n->end; c++) {
        heirs += is_heir(n, c);
        has_failed |= is_heir(n, c) && (c->error || !is_taken(n->batch, c));
        if (kind == SUCCESSOR_FAILURE_COPY)
            parking_lot_note_copy(c->queue, republish_job_of(e, s));
    }
    read_message_head(e, s, &n->storage, &n->record);
    n->predecessor = predecessor_of(e, kind, s, &n->record, heirs);
    if (kind != SUCCESSOR_PASSED_ON && !is_left_to_letter)
        predecessor_hand_over(e, &n->predecessor, has_failed || heirs == 0);
    if (kind != SUCCESSOR_PASSED_ON && has_failed)
        schedule_append_successor(e, n->batch->now, s->id, s->id, RUN_DEAD);
}

static void note_ambiguous(struct succession *n, const struct copy_match *match) {
    struct engine *e = n->batch->engine;
    for (size_t i = 0; i < match->tied_count; i++) {
        const struct slot *s = republish_candidate(e, i);
        if (match->kind == COPY_FAILURE && slot_is_followed(&e->st, s))
            n->suspect = s;
        read_message_head(e, s, &n->storage, &n->record);
        const struct message_view before = mask_view_of(e, s, &n->record);
        n->trail =
            mask_carry(e, &before, &(struct message_view){.trail = n->trail}, n->trail_bytes);
    }
}

/* Finds the predecessor of the message of `first`, the first of its copies to be written, and hands over. */
static struct succession *succession_new(const struct batch *b, const struct copy *first) {
    static const enum successor_kind kinds[] = {[COPY_PASSED_ON] = SUCCESSOR_PASSED_ON,
                                                [COPY_SUSPECT] = SUCCESSOR_PASSED_ON,
                                                [COPY_FAILURE] = SUCCESSOR_FAILURE_COPY,
                                                [COPY_REPEAT] = SUCCESSOR_REPEAT,
                                                [COPY_RETRY] = SUCCESSOR_RETRY};
    const struct engine_state *st = &b->engine->st;
    struct succession *n = mem_alloc(sizeof *n);
    buf_init(&n->storage, SIZE_MAX);
    n->batch = b;
    n->copies = n->end = b->copies + (b->request->is_partial ? 0 : first - b->copies);
    while (n->end < b->copies + b->count && n->end->message == first->message)
        n->end++;
    if (b->request->forwarded_id) {
        hand_over(n, SUCCESSOR_FORWARD, slot_at(st, slot_find(st, b->request->forwarded_id)));
        return n;
    }
    const struct copy_match match = find_original(n);
    if (match.original)
        hand_over(n, kinds[match.kind], match.original);
    else
        note_ambiguous(n, &match);
    return n;
}

/* Returns the predecessor of the copy, or NULL. Needs an open frame. */
static struct predecessor *predecessor_for(struct batch *b, const struct copy *c) {
    if (!c->may_be_successor)
        return NULL;
    if (!b->succession)
        b->succession = succession_new(b, c);
    return b->succession->predecessor.slot ? &b->succession->predecessor : NULL;
}

static void end_message(struct batch *b) {
    b->shared_payload = b->letter_id = 0;
    if (!b->succession)
        return;
    buf_release(&b->succession->storage);
    free(b->succession);
    b->succession = NULL;
}

static void append_letter_copy(struct engine *e, uint64_t letter_id, struct record_message *r) {
    const struct slot *letter = slot_at(&e->st, slot_find(&e->st, letter_id));
    struct record_message original;
    read_message_head(e, letter, &e->story, &original);
    const struct predecessor p = predecessor_of(e, SUCCESSOR_FORWARD, letter, &original, 1);
    successor_append(e, &p, r);
}

/* True also for a resent letter that returns to a queue which is not declared. `p` may be NULL. */
static bool is_letter(const struct batch *b, const struct copy *c, const struct predecessor *p,
                      const struct record_message *r) {
    if (!c->may_be_letter)
        return false;
    if (p)
        return p->kind == SUCCESSOR_FAILURE_COPY && is_letter_of(b->engine, c, p->slot);
    if (is_declared_letter(c))
        return true;
    if (b->succession && b->succession->suspect)
        return is_letter_of(b->engine, c, b->succession->suspect);
    struct engine *e = b->engine;
    const struct recent_ack ack = late_failure_find(e, b->now, attempt_content(message_of(b, c)));
    if (!ack.queue || message_is_delayed(e, c->queue, r))
        return false;
    return parking_lot_takes_copy(e, c->queue, ack.queue, ack.job) ||
           (c->queue != ack.queue && error_queue_reports_failure(e, message_of(b, c)));
}

/* One failure is one dead letter, even if it reaches several error queues. */
static void append_letter(struct batch *b, const struct copy *c, const struct predecessor *p,
                          struct record_message *r) {
    if (b->letter_id) {
        append_letter_copy(b->engine, b->letter_id, r);
        return;
    }
    if (!p) /* its original may have been acknowledged */
        parking_lot_note_copy(
            c->queue, late_failure_find(b->engine, b->now, attempt_content(message_of(b, c))).job);
    error_queue_append(b->engine, b->now, &b->request->publisher, message_of(b, c), r,
                       p ? p->slot : NULL, c->error_bytes);
    b->letter_id = r->id;
    write_payload(b, c); /* a further copy reads the letter */
}

static const struct slot *prepare_overflow(const struct batch *b, const struct copy *c,
                                           struct record_message *r) {
    return is_declared_letter(c)
               ? error_queue_overflow(b->engine, b->now, &b->request->publisher, r)
               : NULL;
}

/* A schedule follows the first copy that takes the place of its run. */
static void follow_scheduled_run(const struct batch *b, const struct copy *c,
                                 const struct predecessor *p, uint64_t id) {
    if (p == NULL || p->kind == SUCCESSOR_PASSED_ON || p->kind == SUCCESSOR_REPEAT ||
        !is_heir(b->succession, c))
        return;
    const enum run_state state = p->kind == SUCCESSOR_FAILURE_COPY ? RUN_DEAD
                                 : p->kind == SUCCESSOR_RETRY      ? RUN_FAILING
                                                                   : RUN_PENDING;
    schedule_append_successor(b->engine, b->now, p->slot->id, id, state);
}

/* A forwarded message's only copy takes over its idempotency key, so that a cancellation of the copy frees that. */
static void forward_key(const struct batch *b, const struct predecessor *p,
                        struct record_message *r) {
    if (b->count > 1 || r->idempotency_until != 0 ||
        effective_intake(&p->home->effective).deduplicates_by_id)
        return;
    r->idempotency_hash = p->record->idempotency_hash;
    r->idempotency_until = p->record->idempotency_until;
}

/* Appends to the open frame. Of a batch that overflows a queue, only the excess dies. */
static void write_copy(struct batch *b, const struct copy *c) {
    struct record_message r;
    batch_record(b, c, &r);
    count_copy(b, c, r.id);
    b->shared_payload = r.shared_payload;
    struct predecessor *predecessor = predecessor_for(b, c);
    if (c->may_be_successor && b->succession->trail.n > 0)
        r.trail = b->succession->trail;
    if (is_taken(b, c) && is_letter(b, c, predecessor, &r)) {
        append_letter(b, c, predecessor, &r);
        return;
    }
    if (b->engine->st.uids.by_id.count > 0)
        r.uid.home = route_uid_home(b->engine, c->queue, &r);
    if (predecessor)
        message_derive(b->engine, predecessor, &r);
    if (predecessor && b->request->forwarded_id)
        forward_key(b, predecessor, &r);
    /* Several copies for one queue can overflow it. The job then follows the others. */
    if (predecessor && is_taken(b, c) && is_heir(b->succession, c))
        successor_join_job(b->engine, predecessor, &r);
    if (is_taken(b, c)) {
        health_note_publish(b->engine, c->queue, b->now, &b->request->publisher, &r);
        if (!predecessor)
            late_failure_note_publish(b->engine, b->now, c->queue, message_of(b, c), &r);
        if (predecessor && !c->error)
            successor_append(b->engine, predecessor, &r);
        else
            append_message(b->engine, &r);
        if (c->error) {
            write_payload(b, c); /* grouping the failure may read it */
            write_error(b, c, r.id);
        }
        follow_scheduled_run(b, c, predecessor, r.id);
        return;
    }
    error_queue_fail_original(b->engine, prepare_overflow(b, c, &r));
    struct arrival a;
    arrival_plan(b->engine, b->now, c->queue, &r, c->move_bytes, &a);
    arrival_append(b->engine, b->now, &r, &a);
}

static void write_atomic(struct batch *b) {
    struct engine *e = b->engine;
    const struct copy *end = b->copies + b->count;
    const uint64_t first_id = e->st.next_id;
    log_frame_begin(e->log, b->bytes);
    for (const struct copy *c = b->copies; c < end; c++) {
        const uint64_t original = c->is_replacement
                                      ? key_find(&e->st, replacement_key_hash(b, c), b->now)
                                      : batch_find_original(b, c->message, c->queue);
        const bool is_duplicate = original >= first_id; /* of an earlier message of this batch */
        if (is_duplicate)
            batch_note_duplicate(b, c->message, original);
        else
            write_copy(b, c);
        if (c + 1 < end && c[1].message == c->message)
            continue;
        write_payload(b, c);
        end_message(b);
        struct span key = b->request->messages[c->message].idempotency_key;
        if (b->topic && key.n > 0 && !is_duplicate && !c->is_replacement)
            append_topic_key(e, b->now, b->topic, key, b->results[c->message].id);
    }
    log_frame_end(e->log);
}

/* A frame of its own for a copy that dies on arrival. */
static void write_overflow(struct batch *b, const struct copy *c) {
    struct engine *e = b->engine;
    struct record_message r;
    batch_record(b, c, &r);
    const struct slot *original = prepare_overflow(b, c, &r);
    struct arrival a;
    size_t payload_bytes = unwritten_payload_bytes(b, c);
    size_t room = log_frame_bytes_max(e->log) - 2 * LOG_DEATH_ROOM - c->bytes - payload_bytes;
    arrival_plan(e, b->now, c->queue, &r, room, &a);
    log_frame_begin(e->log, a.bytes + payload_bytes + LOG_STATE_ROOM);
    (void)predecessor_for(b, c); /* which counts the failure in its job */
    error_queue_fail_original(e, original);
    arrival_append(e, b->now, &r, &a);
    b->shared_payload = r.shared_payload;
    write_payload(b, c);
    log_frame_end(e->log);
    count_copy(b, c, r.id);
}

/* Accepted copies go first, so that the dead letters of full queues cannot take their room. */
static void write_partial(struct batch *b) {
    struct log *log = b->engine->log;
    size_t frame_bytes_max = log_frame_bytes_max(log);
    for (size_t i = 0; i < b->count;) {
        if (b->copies[i].intake != INTAKE_TAKES) {
            i++;
            continue;
        }
        size_t end = i + 1, bytes = b->copies[i].bytes + unwritten_payload_bytes(b, b->copies);
        while (end < b->count && bytes + b->copies[end].bytes <= frame_bytes_max)
            bytes += b->copies[end++].bytes;
        log_frame_begin(log, bytes);
        for (; i < end; i++)
            if (b->copies[i].intake == INTAKE_TAKES)
                write_copy(b, &b->copies[i]);
        write_payload(b, b->copies);
        log_frame_end(log);
    }
    for (const struct copy *c = b->copies; c < b->copies + b->count; c++)
        if (c->intake == INTAKE_KILLS || c->intake == INTAKE_REFUSES_DEAD)
            write_overflow(b, c);
    end_message(b);
}

void batch_write(struct batch *b) {
    if (b->request->is_partial)
        write_partial(b);
    else
        write_atomic(b);
}
