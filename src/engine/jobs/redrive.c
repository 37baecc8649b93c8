/* What a job does, a bounded step at a time, from engine_tick:
 *
 *   selecting: looks for letters up to the fence and marks them as its own ("remaining")
 *   waiting:   with `when_deployed`, sends nothing until the workers run a fix (deployment.c)
 *   sampling:  sends the first few, then waits for what becomes of them
 *   running:   sends (or discards) the rest at its rate
 *
 * A letter goes in one frame: it is either still dead and remaining, or on its way and open. */
#include "base/number.h"
#include "engine/dead_letters/copies.h"
#include "engine/dead_letters/envelopes.h"
#include "engine/dead_letters/error_queue.h"
#include "engine/dead_letters/letter_source.h"
#include "engine/dead_letters/vacate.h"
#include "engine/jobs/job_audit.h"
#include "engine/jobs/jobs.h"
#include "engine/records/types.h"
#include "engine/storage/memory.h"
#include "engine/storage/space.h"
#include "log/log_pressure.h"
#include "model/content/edit.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define FRAME_LETTERS 100 /* that change in place, in one frame */
#define NS_PER_MS 1000000
#define CATCH_UP_NS 1000000000 /* a job that was held up catches up with its rate for so long */
#define MOVES_PER_LETTER 5 /* one that is written anew takes as long as so many changed in place */
#define READ_BYTES_PER_MOVE 1024                   /* for the search for a deadline */
#define MOVES_PER_ENCODING (LIMIT_JOB_LETTERS / 8) /* for a patch through a schema or wrappers */
#define SCARCE_OPEN_MAX                                                                            \
    100 /* unfinished messages at which a redrive waits if disk or memory is full */
#define BUSY_PAUSE_MS 5
#define FULL_PAUSE_MS 50 /* before looking again whether a full queue has room */

static int64_t interval_ns(const struct record_job *r) {
    return (int64_t)(INT64_C(1000000000000) / (int64_t)r->rate_milli);
}

/* -- whether there is room ------------------------------------------------------------------- */

/* How many messages more may be in the queue beside so many, when there may be `most`; 0 = no limit.
 * What a job has on its way takes a tenth of them: the rest is for live messages. */
static uint64_t room_beside(uint64_t count, uint64_t most, uint64_t open) {
    uint64_t share = most / 10 ? most / 10 : 1;
    uint64_t room = count < most ? most - count : 0, left = open < share ? share - open : 0;
    return left < room ? left : room;
}

/* How many letters of the job the queue can take now, when the next has so many bytes. */
static uint64_t room_in(const struct job *j, const struct queue *q, uint64_t bytes) {
    const struct policy *p = &q->effective.base;
    const struct ready_limit *limit = &q->effective.ready;
    uint64_t room = UINT64_MAX, open = j->image.counts.open;
    uint64_t live = q->count[STATE_PENDING] + q->count[STATE_PROCESSING] + q->count[STATE_PARKED];
    if (p->messages_max)
        room = room_beside(live, p->messages_max, open);
    if (limit->messages != UNLIMITED) {
        uint64_t ready = room_beside(q->ready, limit->messages, open);
        room = ready < room ? ready : room;
    }
    bool has_bytes = p->bytes_max || limit->bytes != UNLIMITED;
    bool fits = queue_fits(q, 1, bytes) && q->ready_bytes + bytes <= limit->bytes;
    return !has_bytes ? room : fits && room > 0 ? 1 : 0;
}

/* Whether a letter of so many bytes would wait for ever. */
static bool never_fits(const struct queue *q, uint64_t bytes) {
    const struct policy *p = &q->effective.base;
    const struct ready_limit *limit = &q->effective.ready;
    return (p->bytes_max && bytes > p->bytes_max) || !ready_limit_allows(limit, 1, bytes);
}

/* -- sending --------------------------------------------------------------------------------- */

/* The next letter that still remains in the job; 0 = none, or many have gone that did: the next step goes on
 * behind them. */
static uint32_t next_letter(struct engine *e, struct job *j) {
    job_resume_deferred(e, j);
    for (uint32_t looked = 0; j->order.next < j->order.count && looked < LIMIT_JOB_LOOKS;
         looked++) {
        uint32_t i = slot_find(&e->st, send_order_peek(&j->order));
        const struct slot *s = i ? slot_at(&e->st, i) : NULL;
        const struct letter *l = s ? slot_letter(&e->st, s) : NULL;
        bool remains = l && l->job == j->number && l->job_part == JOB_PART_REMAINING &&
                       !goes_with_queue(queue_at(&e->st, s->queue), s->state != STATE_DEAD);
        enum admission admission = remains ? job_admit(e, j, s) : ADMIT_DEFERRED;
        if (admission != ADMIT_DEFERRED)
            return admission == ADMIT_NOW ? i : 0;
        j->order.next++;
    }
    return 0;
}

static void sign(const struct job *j, char text[static 24], struct record_event *ev) {
    ev->worker = job_actor(j->number, text);
}

static struct record_state change_by(struct engine *e, const struct job *j, uint32_t slot,
                                     int64_t now, char actor[static 24]) {
    const struct slot *s = slot_at(&e->st, slot);
    struct record_state r;
    if (j->image.kind == JOB_DISCARD) {
        r = change_of(e, s, now, EVENT_DISCARDED);
        discard_change(&r, now, j->image.why, j->image.reason);
    } else {
        r = change_of(e, s, now, EVENT_REDRIVEN);
        send_again(e, s, now, &r);
        r.image.letter.job_part = JOB_PART_OPEN;
    }
    sign(j, actor, &r.event);
    return r;
}

/* A deleted queue is in use again before a letter goes there, but not for one that does not go. False: no
 * room for both, or what the queue had goes in several steps. */
static bool is_in_use(struct engine *e, const struct queue *receiver) {
    struct queue *q = queue_by_number(&e->st, receiver->number);
    uint32_t budget = LIMIT_TICK_MESSAGES;
    return !q->deleted_at || q->dropping ||
           (queue_make_way(e, q, &budget) && queue_bring_back(e, q) &&
            log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM));
}

/* Prepares the letter for the job's action. False if it has to wait for disk space. */
static bool release_copies(struct engine *e, const struct job *j, uint32_t slot, int64_t now) {
    const struct slot *s = slot_at(&e->st, slot);
    return copies_release(e, s, now, job_log_use(&j->image), LOG_DEATH_ROOM) == OK;
}

/* The next letter goes to another queue, its own has to come back first, it may be rewritten, or it has copies to release. */
static bool goes_alone(struct engine *e, const struct job *j, uint32_t slot) {
    const struct slot *s = slot_at(&e->st, slot);
    const struct queue *q = queue_at(&e->st, s->queue);
    if (copy_next(&e->st, s))
        return true;
    return j->image.kind == JOB_REDRIVE &&
           (letter_is_moved(e, s) || q->number != j->image.queue ||
            (q->deleted_at && !q->dropping) || error_queue_may_restore(e, s, NULL) ||
            letter_has_deadline(e, s, NULL));
}

static uint32_t deadline_search_work(struct engine *e, uint32_t slot) {
    return (uint32_t)(deadline_search_bytes(e, slot_at(&e->st, slot)) / READ_BYTES_PER_MOVE);
}

/* Letters that change where they are, many in one frame. */
static uint32_t change_in_place(struct engine *e, struct job *j, int64_t now, uint32_t most,
                                uint32_t *extra_work) {
    uint32_t n = 0, i;
    uint64_t ids[FRAME_LETTERS];
    char actor[24];
    if (most > FRAME_LETTERS)
        most = FRAME_LETTERS;
    size_t one = log_record_bytes(STATE_RECORD_BYTES, sizeof actor + 32 + j->image.reason.n);
    most = space_step_size(e, most, one);
    log_frame_begin(e->log, most * one);
    while (n < most && *extra_work < LIMIT_JOB_LETTERS && (i = next_letter(e, j)) &&
           !goes_alone(e, j, i)) {
        if (j->image.kind == JOB_REDRIVE)
            *extra_work += deadline_search_work(e, i);
        struct record_state r = change_by(e, j, i, now, actor);
        append_state(e, &r);
        j->order.next++;
        ids[n++] = r.id;
    }
    log_frame_end(e->log);
    /* Not only for an outbound job: the queue may have got its source after the selection. */
    for (uint32_t k = 0; j->image.kind == JOB_REDRIVE && k < n; k++)
        lanes_add(e, ids[k]);
    return n;
}

static uint32_t purge_some(struct engine *e, struct job *j, uint32_t most) {
    struct record_gone gone = {
        .cause = GONE_PURGED, .job = j->number, .job_part = JOB_PART_REMAINING, .ids = e->ids};
    uint32_t i;
    while (gone.count < most && (i = next_letter(e, j)) && !goes_alone(e, j, i)) {
        uint64_t queue = queue_at(&e->st, slot_at(&e->st, i)->queue)->number;
        if (gone.count > 0 && queue != gone.queue)
            break;
        gone.queue = queue;
        e->ids[gone.count++] = slot_at(&e->st, i)->id;
        j->order.next++;
    }
    if (gone.count > 0)
        emit_gone(e, &gone);
    return gone.count;
}

/* One that is written anew: it goes to another queue, or forgets where it died. */
static void send_anew(struct engine *e, struct job *j, uint32_t slot, const struct queue *to,
                      int64_t now) {
    const struct slot *s = slot_at(&e->st, slot);
    char actor[24];
    struct record_state r = change_by(e, j, slot, now, actor);
    struct renewal renewal;
    renewal_plan(e, s, to, j->image.clear_deaths, 0, &r, &renewal);
    log_frame_begin(e->log, renewal.bytes);
    renewal_append(e, s, &renewal, &r);
    append_state(e, &r);
    log_frame_end(e->log);
    renewal_release(&renewal);
    lanes_add(e, r.id);
}

static void skip(struct engine *e, struct job *j, uint64_t id, enum job_skip why) {
    emit_record(e, &(struct any_record){RECORD_JOB_SKIP, .job_skip = {j->number, id, why}});
}

/* How many can go now, when the next has so many bytes. 0 when it has to wait: then j->full says where; or
 * when it would wait for ever: skipped. */
static uint64_t find_room(struct engine *e, struct job *j, uint64_t id, const struct queue *to,
                          uint64_t bytes) {
    if (never_fits(to, bytes)) {
        skip(e, j, id, SKIP_TOO_LARGE);
        return 0;
    }
    uint64_t room = room_in(j, to, bytes);
    j->full = room == 0 ? to->number : 0;
    return room;
}

static bool send_copy(struct engine *e, struct job *j, const struct slot *s, const struct queue *to,
                      const struct edited_content *content, int64_t now) {
    struct record_message copy;
    read_message(e, s, &e->message, &copy);
    if (copy.damaged_at) {
        skip(e, j, s->id, SKIP_UNPATCHABLE);
        return false;
    }
    copy.headers = message_headers(e, &copy);
    const struct queue *receiver = to ? to : queue_at(&e->st, s->queue);
    if (!find_room(e, j, s->id, receiver, content->payload.n) || !is_in_use(e, receiver))
        return false;
    copy_of(e, s, now, &copy);
    change_headers(e, &copy, buf_span(&content->headers));
    copy.payload = buf_span(&content->payload);
    copy.image.letter.job = j->number;
    copy.image.letter.job_part = JOB_PART_OPEN;
    copy_to(e, s, &copy, to, now);
    if (j->image.clear_deaths)
        (void)forget_deaths(e, &copy);
    if (!to)
        copy.image.expires_at = expiry_of_sent(receiver, now, copy.ttl_ms);
    char actor[24], number[24];
    struct record_state r = change_of(e, s, now, EVENT_PATCHED);
    sign(j, actor, &r.event);
    snprintf(number, sizeof number, "%" PRIu64, copy.id);
    r.event.error = span_str(number);
    letter_supersede(&r.image, copy.id);
    size_t bytes = message_bytes(&copy) + state_bytes(&r);
    if (bytes > log_frame_bytes_max(e->log) || copy.headers.n > LIMIT_HEADERS_OF_AMQP) {
        skip(e, j, s->id, SKIP_UNPATCHABLE);
        return false;
    }
    if (copies_release(e, s, now, job_log_use(&j->image), bytes) != OK)
        return false;
    log_frame_begin(e->log, bytes);
    append_message(e, &copy);
    append_state(e, &r);
    log_frame_end(e->log);
    lanes_add(e, copy.id);
    return true;
}

/* A changed copy goes in the letter's place. False when it cannot be made: skipped; or there is no
 * room. */
static bool send_patched(struct engine *e, struct job *j, uint32_t slot, const struct queue *to,
                         int64_t now, uint32_t *extra_work) {
    const struct slot *s = slot_at(&e->st, slot);
    struct message_view letter = {0};
    enum err err = engine_letter(e, s->id, &letter);
    struct edited_content content;
    edited_content_init(&content, &letter, SIZE_MAX);
    if (err == OK)
        err = engine_edit_content(e, &letter, &(struct content_edit){.patch = j->image.patch},
                                  &content);
    if (err != OK)
        skip(e, j, s->id, SKIP_UNPATCHABLE);
    *extra_work += content.was_costly ? MOVES_PER_ENCODING : 0;
    bool was_sent = err == OK && send_copy(e, j, s, to, &content, now);
    edited_content_release(&content);
    return was_sent;
}

/* -- where to -------------------------------------------------------------------------------- */

/* One letter a frame: to another queue, as a changed copy, or without its deaths. Returns how many were sent. */
static uint32_t send_one(struct engine *e, struct job *j, uint32_t i, const struct queue *to,
                         int64_t now, uint32_t *extra_work) {
    if (j->image.patch.n > 0)
        return send_patched(e, j, i, to, now, extra_work);
    if (!to || slot_at(&e->st, i)->is_shared) /* otherwise back-pressure limits the reads */
        *extra_work += deadline_search_work(e, i);
    send_anew(e, j, i, to, now);
    return 1;
}

static bool sends_one_by_one(const struct job *j, const struct queue *to) {
    return j->image.patch.n > 0 || to != NULL || j->image.clear_deaths;
}

static bool is_closed(const struct job *j, const struct queue *to) {
    return to && to->deleted_at && j->image.only_in_use;
}

bool job_find_destination(struct engine *e, const struct record_job *r, const struct slot *s,
                          struct queue **ret) {
    if (r->home)
        return find_home(e, s, ret) && (*ret || !letter_is_moved(e, s));
    struct queue *via = queue_by_number(&e->st, r->queue);
    return via && !via->dropping && find_way(e, s, via, ret);
}

/* Sends the next letter, and those behind it when they go the same way, many in a frame. 0 when it was
 * skipped, or there is no room: then j->full says where. */
static uint32_t redrive_some(struct engine *e, struct job *j, struct queue *to, int64_t now,
                             uint32_t most, uint32_t *extra_work) {
    uint32_t i = next_letter(e, j);
    if (!i)
        return 0;
    const struct slot *s = slot_at(&e->st, i);
    bool has_way = to || job_find_destination(e, &j->image, s, &to);
    if (!has_way || is_closed(j, to)) {
        bool lies_at_home = slot_source(&e->st, s).n == 0 && find_home(e, s, &to) && !to;
        skip(e, j, s->id, lies_at_home ? SKIP_NO_ORIGIN : SKIP_HOMELESS);
        return 0;
    }
    const struct queue *receiver = to ? to : queue_at(&e->st, s->queue);
    bool is_patched = j->image.patch.n > 0; /* it is as large as the patch makes it */
    uint64_t room = find_room(e, j, s->id, receiver, is_patched ? 0 : s->payload_bytes);
    if (room == 0 || (!is_patched && (!is_in_use(e, receiver) || !release_copies(e, j, i, now))))
        return 0;
    if (sends_one_by_one(j, to) || receiver->number != j->image.queue ||
        error_queue_may_restore(e, s, NULL) || letter_has_deadline(e, s, NULL))
        return send_one(e, j, i, receiver->place == s->queue ? NULL : to, now, extra_work);
    if (j->image.home || room < most)
        most = j->image.home ? 1 : (uint32_t)room; /* the next may have another home */
    return change_in_place(e, j, now, most, extra_work);
}

/* A redrive writes the whole message again, unless it changes in place. It is also the only way to work off dead letters
 * that fill the disk or the memory, so it then continues at the pace of the consumers. */
static bool has_room_for_next(struct engine *e, struct job *j) {
    if (j->image.kind != JOB_REDRIVE)
        return log_has_room(e->log, job_log_use(&j->image), LOG_DEATH_ROOM);
    uint32_t i = next_letter(e, j);
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    size_t bytes = s ? slot_extra(&e->st, s)->history_bytes : 0;
    if (s && (j->image.to || j->image.home || sends_one_by_one(j, NULL) || goes_alone(e, j, i)))
        bytes += slot_content_bytes(s);
    for (const struct slot *copy = s; copy && (copy = copy_next(&e->st, copy));)
        bytes += LOG_STATE_ROOM; /* release_copies */
    bool is_copy = j->image.patch.n > 0, is_ahead = j->image.counts.open >= SCARCE_OPEN_MAX;
    if (is_ahead && is_copy && engine_memory_is_full(e))
        return false;
    if (!is_ahead && job_log_use(&j->image) == LOG_USE_CLAIM)
        return space_allows_rewrite(e, bytes + LOG_DEATH_ROOM);
    return space_allows_move(e, bytes + LOG_DEATH_ROOM, is_copy ? bytes : 0);
}

static uint32_t send_some(struct engine *e, struct job *j, struct queue *to, int64_t now,
                          uint32_t most, uint32_t *extra_work) {
    uint32_t sent = 0, tries = 0;
    while (sent < most && tries + *extra_work < LIMIT_JOB_LETTERS &&
           j->image.counts.remaining > 0 && has_room_for_next(e, j) &&
           !log_is_behind(e->log, LOG_WRITER_JOB)) {
        uint32_t next = j->image.kind == JOB_REDRIVE ? 0 : next_letter(e, j);
        if (next && !release_copies(e, j, next, now))
            break;
        uint32_t left = most - sent;
        uint64_t remained = j->image.counts.remaining;
        uint32_t n = j->image.kind == JOB_PURGE     ? purge_some(e, j, left)
                     : j->image.kind == JOB_DISCARD ? change_in_place(e, j, now, left, extra_work)
                                                    : redrive_some(e, j, to, now, left, extra_work);
        sent += n;
        tries += n <= 1 ? MOVES_PER_LETTER : n;
        if (n == 0 && j->image.counts.remaining == remained)
            break; /* none was skipped, either */
    }
    return sent;
}

/* -- deciding -------------------------------------------------------------------------------- */

bool job_state_is_over(enum job_state s) {
    return s == JOB_CANCELLED || s == JOB_DONE;
}

static void change_state(struct engine *e, struct job *j, int64_t now, enum job_state state,
                         enum audit_action action, const char *result) {
    struct record_job r = job_image(j);
    r.state = state;
    r.changed_at = now;
    r.sample_passed |= state == JOB_RUNNING;
    if (state == JOB_DONE)
        r.ended_at = now;
    if (state == JOB_STOPPED)
        r.stop_reason = span_str(result);
    const struct act who = {.actor = r.actor};
    struct audit_entry entry = job_entry(&r, now, action, &who);
    entry.result = span_str(result);
    entry.related = buf_span(&j->related);
    emit_job(e, &r, &entry);
}

static void finish(struct engine *e, struct job *j, int64_t now) {
    const struct job_counts *c = &j->image.counts;
    char result[160];
    snprintf(result, sizeof result, "%s %s, %s died again, %s discarded, %s skipped",
             number_grouped(c->succeeded).text, j->image.is_outbound ? "not returned" : "succeeded",
             number_grouped(c->died_again).text, number_grouped(c->discarded).text,
             number_grouped(job_skipped(c)).text);
    change_state(e, j, now, JOB_DONE, AUDIT_JOB_DONE, result);
}

/* True when too many died again: the job is stopped. `of`: what their share is taken of. */
static bool stops(struct engine *e, struct job *j, int64_t now, uint64_t of) {
    const struct record_job *r = &j->image;
    uint64_t died = r->counts.died_again - r->died_before + j->sending.suspects;
    if (!job_exceeds_stop_if(r, died, of))
        return false;
    const char *others = r->is_outbound ? " or led to a new dead letter in the same topic"
                                        : " or failed and were scheduled for a delayed retry";
    char result[192];
    snprintf(result, sizeof result, "%s of %s died again%s: %.3g %%, more than %.3g %%",
             number_grouped(died).text, number_grouped(of).text,
             j->sending.suspects > 0 ? others : "", 100.0 * (double)died / (double)of,
             (double)r->stop_if_ppm / 10000);
    change_state(e, j, now, JOB_STOPPED, AUDIT_JOB_CHANGED, result);
    return true;
}

static uint64_t outcomes(const struct record_job *r) {
    return r->counts.succeeded - r->succeeded_before + r->counts.died_again - r->died_before;
}

/* True if the target queue is gone: the job is stopped. */
static bool stops_without_target(struct engine *e, struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    struct queue *to = r->to ? queue_by_number(&e->st, r->to) : NULL;
    if (!r->to || (to && !to->dropping && !is_closed(j, to)))
        return false;
    char result[LIMIT_QUEUE_NAME + 32];
    snprintf(result, sizeof result, "the target queue %.*s is gone", (int)r->to_name.n,
             (const char *)r->to_name.p);
    change_state(e, j, now, JOB_STOPPED, AUDIT_JOB_CHANGED, result);
    return true;
}

/* Whether the job goes on to send. */
static bool goes_on(struct engine *e, struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    if (r->counts.remaining == 0) {
        if (r->counts.open == 0)
            finish(e, j, now);
        else if (r->is_outbound && outcomes(r) >= LIMIT_STOP_OUTCOMES &&
                 lanes_count(e, j->number) > 0)
            (void)stops(e, j, now, outcomes(r)); /* which holds the unsent letters */
        return false;
    }
    if (r->kind != JOB_REDRIVE)
        return true;
    if (r->state == JOB_SAMPLING && r->sent >= r->sample) {
        if (stops(e, j, now, r->counts.open ? r->sample : outcomes(r)) || r->counts.open > 0)
            return false;
        char reason[SAMPLE_REASON_MAX];
        if (sample_lacks_evidence(j, reason)) {
            change_state(e, j, now, JOB_STOPPED, AUDIT_JOB_CHANGED, reason);
            return false;
        }
        if (outcomes(r) == 0 && r->counts.discarded > 0) {
            if (!stops_without_target(e, j, now))
                change_state(e, j, now, JOB_STOPPED, AUDIT_JOB_CHANGED, JOB_DISCARDED_REASON);
            return false;
        }
        bool holds = r->hold && r->counts.remaining > 0;
        change_state(e, j, now, holds ? JOB_STOPPED : JOB_RUNNING, AUDIT_JOB_CHANGED,
                     holds ? JOB_HOLD_REASON : "the sample is good");
        if (holds)
            return false;
    }
    return r->state == JOB_SAMPLING || outcomes(r) < LIMIT_STOP_OUTCOMES ||
           !stops(e, j, now, outcomes(r));
}

/* How many may go now, by sample and rate. */
static uint32_t quota(struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    uint64_t n = LIMIT_JOB_LETTERS;
    if (r->state == JOB_SAMPLING && r->sample - r->sent < n)
        n = r->sample - r->sent;
    if (r->rate_milli == 0)
        return (uint32_t)n;
    int64_t now_ns = now * NS_PER_MS;
    if (j->due_ns < now_ns - CATCH_UP_NS)
        j->due_ns = now_ns - CATCH_UP_NS;
    if (j->due_ns > now_ns)
        return 0;
    uint64_t by_rate = (uint64_t)((now_ns - j->due_ns) / interval_ns(r)) + 1;
    return (uint32_t)(by_rate < n ? by_rate : n);
}

static void plan_next(struct engine *e, struct job *j, int64_t at) {
    timers_set(&e->st.timers, TIMER_OF_JOB | j->number, at);
}

static uint32_t send_now(struct engine *e, struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    struct queue *to = r->to ? queue_by_number(&e->st, r->to) : NULL;
    if (stops_without_target(e, j, now))
        return 1;
    if (r->is_outbound && !source_definition(e, r->queue_name)) {
        change_state(e, j, now, JOB_STOPPED, AUDIT_JOB_CHANGED, "the queue's source was removed");
        return 1;
    }
    uint64_t remained = r->counts.remaining;
    j->full = 0;
    uint32_t extra_work = 0; /* in letters that change in place */
    uint32_t most = quota(j, now), sent = most ? send_some(e, j, to, now, most, &extra_work) : 0;
    if (r->rate_milli)
        j->due_ns += (int64_t)sent * interval_ns(r);
    bool is_held_up = most > 0 && remained > 0 && r->counts.remaining == remained;
    int64_t by_rate = j->due_ns / NS_PER_MS + (j->due_ns % NS_PER_MS != 0);
    if (is_held_up)
        plan_next(e, j, now + (j->full ? FULL_PAUSE_MS : BUSY_PAUSE_MS));
    else
        plan_next(e, j, r->rate_milli && by_rate > now ? by_rate : now);
    return extra_work + (j->image.home || sends_one_by_one(j, to) ? sent * MOVES_PER_LETTER : sent);
}

bool job_due(struct engine *e, struct job *j, int64_t now, uint32_t *ret_done) {
    *ret_done = 1;
    timers_clear(&e->st.timers, TIMER_OF_JOB | j->number);
    if (j->image.state != JOB_SAMPLING && j->image.state != JOB_RUNNING)
        return true;
    /* Waiting here blocks all timers, so a redrive waits for its own class in send_some. */
    enum log_use use = j->image.kind == JOB_PURGE ? LOG_USE_REMOVE : LOG_USE_SETTLE;
    if (!log_has_room(e->log, use, 2 * RECORD_JOB_LETTERS_META_MAX + LIMIT_PATCH)) {
        plan_next(e, j, now);
        return false;
    }
    if (!j->is_loaded) {
        *ret_done = job_load_some(e, j);
        j->due_ns =
            now * NS_PER_MS + (j->image.rate_milli && !(j->image.is_outbound && j->image.sent == 0)
                                   ? interval_ns(&j->image)
                                   : 0);
        if (!j->is_loaded) {
            plan_next(e, j, now);
            return true;
        }
    }
    if (j->image.selecting) {
        bool is_of_waiting = j->image.kind == JOB_CANCEL || j->image.takes_plain;
        *ret_done = is_of_waiting ? change_waiting(e, j, now) : job_select_some(e, j, now);
        if (!job_has_ended(j))
            plan_next(e, j, now); /* behind what was due before */
    } else if (goes_on(e, j, now) && !j->image.awaits_deployment) {
        *ret_done = send_now(e, j, now);
    }
    return true;
}
