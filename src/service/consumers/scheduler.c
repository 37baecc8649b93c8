/* Turns and credit.
 *
 * S1 A CONSUME_READY consumer that may have room is in a list of its queue. It leaves when it is found without room, and
 *    consumer_wake puts it back. So a delivery costs the same however many consumers are full.
 * S2 A queue that may have a message for such a consumer is in the `due` list.
 * S3 Streams take turns by priority. Polls and the dispatcher take turns in a second list, and the two lists alternate.
 * S4 In the other modes, each consumer sees different messages, so it is scheduled on its own.
 * S5 A consumer that gets nothing because of a suspect (isolation.h) or its queue's protection is `held_back` until the queue's
 *    next step, until the isolation changes, or for HELD_BACK_MS. A slowed worker skips the steps before its next probe, so
 *    a step in an outage costs the same however many workers wait.
 * S6 Neither its budget nor its time slice ends a step before it has delivered as many messages as have arrived since the last one.
 *    Their publishers' slices have bounded those, and one with a time to live of 0 must not expire beside a consumer with room. */
#include "service/consumers/auto_acks.h"
#include "service/consumers/internal.h"

#include "base/hash.h"
#include "engine/letter_leases.h"
#include "engine/lookup.h"
#include "engine/probe_wait.h"
#include "service/consumers/reply_limit.h"

#include <stdlib.h>
#include <sys/param.h>

/* The work of one step, in bytes of payload. Each message counts for MESSAGE_COST more. */
enum { STEP_BUDGET = 4 * 1024 * 1024, MESSAGE_COST = 4096 };
enum { HELD_BACK_MS = 1000 };
enum { DELIVERY_US = 4 }; /* an estimate for one message, to size the claims within a time slice */

/* -- lists ------------------------------------------------------------------------------------ */

void consumer_move(struct consumer *c, struct consumer_list *to) {
    if (c->list != NULL) {
        TAILQ_REMOVE(&c->list->items, c, in_list);
        c->list->count--;
        if (c->list == &c->all->held_back)
            deadlines_clear(&queue_of(c->source)->held_back, &c->next_offer);
    }
    c->list = to;
    if (to == NULL)
        return;
    to->count++;
    struct consumer *previous = TAILQ_LAST(&to->items, consumer_tailq);
    while (c->mode == CONSUME_READY && previous != NULL && previous->priority < c->priority)
        previous = TAILQ_PREV(previous, consumer_tailq, in_list);
    if (previous != NULL)
        TAILQ_INSERT_AFTER(&to->items, previous, c, in_list);
    else
        TAILQ_INSERT_HEAD(&to->items, c, in_list);
}

static struct consumer *first_of(const struct consumer_list *l) {
    return TAILQ_FIRST(&l->items);
}

static struct consumer_list *turns_of(const struct consumer *c) {
    struct consumer_queue *q = queue_of(c->source);
    return c->kind == CONSUMER_STREAM ? &q->streams : &q->polls;
}

/* The queue may have a new message that is no suspect. */
static void restore_held_back(struct consumer_queue *q) {
    if (deadlines_count(&q->held_back) == 0)
        return;
    const int64_t now = service_now(q->all->service);
    const uint64_t epoch = engine_probe_epoch(q->all->service->engine, q->handle, now);
    const int64_t until = epoch != 0 && epoch == q->probe_epoch ? now : TIME_NEVER;
    for (struct deadline *d; (d = deadlines_take(&q->held_back, until)) != NULL;) {
        struct consumer *c =
            (struct consumer *)(void *)((char *)d - offsetof(struct consumer, next_offer));
        consumer_move(c, turns_of(c));
    }
}

/* Without `is_busy`, the queue waits for the next loop iteration but does not cause one. */
static void schedule(struct consumer_queue *q, bool is_busy) {
    if (q->is_due)
        return;
    q->is_due = true;
    q->source.refs++;
    TAILQ_INSERT_TAIL(&q->all->due, q, in_due);
    q->all->due_count++;
    q->all->is_busy |= is_busy;
}

static bool awaits_key(const struct consumer *c) {
    return c->mode == CONSUME_KEY && c->claim.lock == NULL;
}

void consumer_wake(struct consumer *c) {
    if (c->source == NULL || awaits_key(c))
        return;
    if (c->mode == CONSUME_READY) {
        if (c->list == NULL)
            consumer_move(c, turns_of(c));
        schedule(queue_of(c->source), true);
    } else if (c->list != &c->all->due_consumers) {
        consumer_move(c, &c->all->due_consumers);
        c->all->is_busy = true;
    }
}

static void wake_list(struct consumer_list *l) {
    for (struct consumer *c; (c = first_of(l)) != NULL;) {
        consumer_move(c, NULL);
        consumer_wake(c);
    }
}

/* Schedules the queues and consumers that have new messages. */
static void collect_wakes(struct consumers *all) {
    struct service *s = all->service;
    for (const struct queue *handle; (handle = engine_woken(s->engine)) != NULL;) {
        struct consumer_queue *q = queue_find(all, engine_watch_view(handle).name);
        if (q != NULL)
            schedule(q, true);
    }
    if (all->letter_waiters.count > 0 &&
        all->letter_arrivals != engine_letter_arrivals(s->engine)) {
        all->letter_arrivals = engine_letter_arrivals(s->engine);
        wake_list(&all->letter_waiters);
    }
    if (all->browsers.count > 0 && all->log_position != service_position(s)) {
        all->log_position = service_position(s);
        wake_list(&all->browsers);
    }
    if (all->held_back.count > 0 && (isolation_take_change(all->isolation) ||
                                     llabs(service_now(s) - all->held_back_at) >= HELD_BACK_MS))
        wake_list(&all->held_back);
}

/* -- credit ----------------------------------------------------------------------------------- */

void consumer_group_init(struct consumer_group *g) {
    *g = (struct consumer_group){0};
    TAILQ_INIT(&g->members);
}

/* With `credit`, only the members that share it. */
static void wake_members(struct consumer_group *g, const struct credit *credit) {
    for (struct consumer *c = TAILQ_FIRST(&g->members); c != NULL; c = TAILQ_NEXT(c, in_group)) {
        if (credit == NULL || c->shared_credit == credit)
            consumer_wake(c);
    }
}

void consumer_group_wake(struct consumer_group *g) {
    wake_members(g, NULL);
}

void consumer_group_settled(struct consumer_group *g) {
    g->in_flight--;
}

void consumer_settled(struct consumer *c) {
    c->credit.used--;
    consumer_group_settled(c->group);
    if (c->shared_credit != NULL && c->shared_credit->used-- == c->shared_credit->limit)
        wake_members(c->group, c->shared_credit);
    consumer_wake(c);
}

struct worker_origin consumers_origin(struct consumers *all, uint32_t worker,
                                      struct consumer_group *group) {
    struct worker_origin origin = workers_origin(&all->service->workers, worker);
    if (group == NULL || origin.process != 0)
        return origin;
    if (group->process == 0)
        group->process = hash64(span_str("group"), ++all->groups_seen);
    origin.process = group->process;
    if (origin.scope == 0)
        origin.scope = group->process;
    return origin;
}

static void use_credit(struct consumer *c, uint32_t n) {
    if (c->is_presettled || !(c->reports_settlements || c->worker != NULL))
        return;
    c->credit.used += n;
    if (c->shared_credit != NULL)
        c->shared_credit->used += n;
    c->group->in_flight += n;
}

static uint64_t bytes_in_flight(const struct consumer *c) {
    return c->worker != NULL ? c->worker->bytes_in_hand : 0;
}

bool consumer_is_active(const struct consumer *c) {
    const struct consumer_queue *q = queue_of(c->source);
    return !q->is_single_active || q->active == c || c->kind != CONSUMER_STREAM ||
           c->mode != CONSUME_READY;
}

static struct room room_of(struct consumer *c, bool is_urgent) {
    const struct consumer_queue *q = queue_of(c->source);
    if (!consumer_is_active(c) || (q->is_preempted && q->active == c) ||
        (c->bytes_max > 0 && bytes_in_flight(c) >= c->bytes_max))
        return (struct room){0};
    struct room room = c->ops->room(c, is_urgent);
    room.messages = MIN(room.messages, LIMIT_BATCH);
    if (c->is_presettled)
        return room;
    room.messages = credit_allows(&c->credit, room.messages);
    if (c->shared_credit != NULL)
        room.messages = credit_allows(c->shared_credit, room.messages);
    if (c->bytes_max > 0)
        room.bytes = MIN(room.bytes, c->bytes_max - bytes_in_flight(c));
    return room;
}

/* -- one delivery ----------------------------------------------------------------------------- */

/* Returns false if it stopped to bound the work, or at an uncached message. */
static bool browse(struct consumer *c, const struct claim *limit, uint64_t *ids, size_t *ret_n,
                   bool *ret_is_uncached) {
    struct engine *e = c->all->service->engine;
    for (size_t count = limit->count;;) {
        struct peek peek = {
            .from = c->browse_from, .count = count, .is_letters = c->mode == BROWSE_LETTERS};
        *ret_n = 0;
        bool is_done = engine_peek(e, c->queue, &peek, ids, ret_n);
        count = 0;
        for (size_t bytes = 0; count < *ret_n && bytes < limit->bytes_max; count++)
            bytes += engine_claim_info(e, ids[count]).payload_bytes;
        if (count ==
            *ret_n) { /* otherwise it peeks again, to stop after the last message that fits */
            c->browse_from = peek.from;
            *ret_is_uncached = peek.is_uncached;
            return is_done;
        }
    }
}

void consumers_withdraw(struct consumers *all, struct span queue, uint64_t id) {
    struct service *s = all->service;
    const struct settle item = {.action = SETTLE_RETURN,
                                .tried = WAS_BUFFERED,
                                .id = id,
                                .lease = engine_claim_info(s->engine, id).lease,
                                .delay_ms = -1};
    enum err result;
    (void)!engine_settle(s->engine, service_now(s), queue, &item, 1, &result);
}

static bool is_browser(const struct consumer *c) {
    return c->mode == BROWSE_MESSAGES || c->mode == BROWSE_LETTERS;
}

void consumer_withdraw(struct consumer *c, uint64_t id) {
    if (is_browser(c))
        return;
    consumers_withdraw(c->all, c->queue, id);
    if (c->is_presettled)
        c->all->withdrawn[c->all->withdrawn_count++] = id;
    else if (c->reports_settlements)
        consumer_settled(c);
}

static void settle_delivered(struct consumer *c, const uint64_t *ids, size_t n) {
    struct consumers *all = c->all;
    auto_acks_add(all, n - all->withdrawn_count);
    for (size_t i = 0, skipped = 0; i < n; i++) {
        if (skipped < all->withdrawn_count && all->withdrawn[skipped] == ids[i])
            skipped++;
        else
            settler_add(all->settler, c->source, ids[i],
                        engine_claim_info(all->service->engine, ids[i]).lease,
                        (struct settlement){.action = SETTLE_SUCCEED, .is_automatic = true});
    }
    all->withdrawn_count = 0;
}

enum offer {
    OFFER_TAKEN,
    OFFER_EMPTY,
    OFFER_DELAYED, /* it waits for reply memory (reply_limit.h) */
    OFFER_RETRY,   /* the disk is full, or the next message is being prefetched */
    OFFER_REFUSED, /* a poll has ended; other consumers wait for a change of the policy */
    OFFER_HELD_BACK,
};

static enum offer delay(struct consumer *c) {
    consumer_await_memory(c);
    return OFFER_DELAYED;
}

static enum offer offer_failed(struct consumer *c, enum err e) {
    if (c->kind == CONSUMER_POLL)
        consumer_end(c, e);
    else if (e == ERR_DISK_FULL)
        return OFFER_RETRY;
    else
        consumer_move(c, NULL);
    return OFFER_REFUSED;
}

static enum offer hold_back(struct consumer *c, const struct claimant *claimant) {
    struct consumer_queue *q = queue_of(c->source);
    struct consumers *all = c->all;
    if (all->held_back.count == 0)
        all->held_back_at = service_now(all->service);
    consumer_move(c, &all->held_back);
    if (c->mode != CONSUME_READY)
        return OFFER_HELD_BACK;
    if (deadlines_count(&q->held_back) == 0)
        q->probe_epoch =
            engine_probe_epoch(all->service->engine, q->handle, service_now(all->service));
    deadlines_set(&q->held_back, &c->next_offer,
                  isolation_wait_until(all->isolation, claimant, q->handle, &c->claim));
    return OFFER_HELD_BACK;
}

/* Clients choose a single active or an exclusive consumer to get their messages in order. */
static struct claimant claimant_of(const struct consumer *c) {
    const bool is_only_stream = queue_of(c->source)->is_single_active || c->is_exclusive;
    return (struct claimant){c->origin, c->kind == CONSUMER_STREAM && is_only_stream};
}

/* Claims and delivers what fits into the room, and charges the budget. A poll is freed after OFFER_TAKEN or OFFER_REFUSED. */
static enum offer offer(struct consumer *c, struct room room, int64_t *budget) {
    struct service *s = c->all->service;
    struct consumer_group *g = c->group;
    uint64_t ids[LIMIT_BATCH], bytes_before = bytes_in_flight(c);
    size_t n = 0;
    struct claim claim = c->claim;
    claim.count = room.messages;
    claim.bytes_max = room.bytes;
    if (!consumer_limit_claim(c, &claim))
        return delay(c);
    if (is_browser(c)) {
        const uint64_t from = c->browse_from;
        bool is_uncached, is_done = browse(c, &claim, ids, &n, &is_uncached);
        if (n > 0 && claim.first_bytes_max > 0 &&
            engine_claim_info(s->engine, ids[n - 1]).payload_bytes > claim.first_bytes_max) {
            c->browse_from = from;
            return delay(c);
        }
        *budget -= is_done ? (int64_t)n * MESSAGE_COST : STEP_BUDGET;
        if (n > 0)
            c->ops->deliver(c, ids, n);
        return is_uncached ? OFFER_RETRY : n == 0 && is_done ? OFFER_EMPTY : OFFER_TAKEN;
    }
    bool is_held_back = false;
    const struct claimant claimant = claimant_of(c);
    enum err e = c->mode == CONSUME_LETTERS
                     ? engine_claim_letters(s->engine, service_now(s), c->queue, &claim, ids, &n)
                     : isolation_claim(c->all->isolation, &claimant, c->queue, &claim, ids, &n,
                                       &is_held_back);
    if (e == ERR_MEMORY_FULL)
        return delay(c);
    if (e == ERR_UNCACHED)
        return OFFER_RETRY;
    if (is_held_back)
        return hold_back(c, &claimant);
    if (e != OK || n == 0)
        return e != OK ? offer_failed(c, e) : OFFER_EMPTY;

    *budget -= (int64_t)(n * MESSAGE_COST + (MAX(bytes_in_flight(c), bytes_before) - bytes_before));
    use_credit(c, (uint32_t)n);
    if (c->unread != NULL)
        unread_note_deliveries(c->unread, service_now(s), ids, n);
    if (TAILQ_NEXT(c, in_group) != NULL) {
        TAILQ_REMOVE(&g->members, c, in_group);
        TAILQ_INSERT_TAIL(&g->members, c, in_group);
    }
    if (c->list != NULL && TAILQ_NEXT(c, in_list) != NULL)
        consumer_move(c, c->list);
    bool is_presettled = c->is_presettled;
    c->ops->deliver(c, ids, n);
    if (is_presettled)
        settle_delivered(c, ids, n);
    return OFFER_TAKEN;
}

/* -- one consumer ----------------------------------------------------------------------------- */

/* Puts a consumer that has room where the end of its wait finds it. */
static void wait_after(struct consumer *c, enum offer result) {
    struct consumers *all = c->all;
    if (result == OFFER_DELAYED)
        return;
    if (c->mode == CONSUME_READY) {
        if (c->list == NULL)
            consumer_move(c, turns_of(c));
        if (result == OFFER_RETRY)
            schedule(queue_of(c->source), false);
    } else if (result == OFFER_RETRY) {
        consumer_move(c, &all->due_consumers);
    } else if (c->mode != CONSUME_KEY) { /* which its lock wakes */
        consumer_move(c, c->mode == BROWSE_MESSAGES ? &all->browsers : &all->letter_waiters);
    }
}

static bool fill(struct consumer *c) {
    for (int64_t budget = STEP_BUDGET; budget > 0;) {
        const struct room room = room_of(c, false);
        if (room.messages == 0 || c->all->service->draining)
            return false;
        enum offer result = offer(c, room, &budget);
        if (result != OFFER_TAKEN && result != OFFER_REFUSED && result != OFFER_HELD_BACK)
            wait_after(c, result);
        if (result != OFFER_TAKEN)
            return false;
        if (c->is_presettled) /* the next messages of a key may wait for these */
            settler_flush(c->all->settler);
    }
    consumer_wake(c);
    return true;
}

bool consumer_fill(struct consumer *c) {
    return c->source != NULL && !awaits_key(c) && fill(c);
}

bool consumer_expire(struct consumer *c) {
    const struct consumer_queue *q = queue_of(c->source);
    collect_wakes(c->all);
    const bool has_turn = q->is_due && c->list == &q->polls && !c->all->service->draining;
    const struct room room = has_turn ? room_of(c, false) : (struct room){0};
    enum offer result = OFFER_EMPTY;
    if (room.messages > 0 && room.refusal == OK)
        result = offer(c, room, &(int64_t){STEP_BUDGET});
    if (result != OFFER_RETRY && result != OFFER_TAKEN && result != OFFER_REFUSED)
        consumer_end(c, OK);
    return result != OFFER_RETRY;
}

static void on_key_wake(struct key_lock *lock) {
    consumer_wake((struct consumer *)(void *)((char *)lock - offsetof(struct consumer, lock)));
}

enum err consumer_lock_key(struct consumer *c, const struct span *key) {
    struct service *s = c->all->service;
    struct span locked = key != NULL ? *key : span_of(NULL, 0);
    c->lock.wake = on_key_wake;
    enum err e = key != NULL
                     ? engine_key_lock(s->engine, service_now(s), c->queue, locked, &c->lock)
                     : engine_key_lock_next(s->engine, service_now(s), c->queue, &c->lock, &locked);
    if (e == ERR_UNCACHED)
        schedule(queue_of(c->source), false);
    if ((e == ERR_NO_MESSAGE || e == ERR_UNCACHED) && c->list == NULL)
        consumer_move(c, &queue_of(c->source)->key_waiters);
    if (e != OK)
        return e;
    c->claim.lock = &c->lock;
    c->ops->locked(c, locked);
    consumer_wake(c);
    return OK;
}

/* -- one queue -------------------------------------------------------------------------------- */

struct step {
    uint32_t share;   /* of the backlog, for each stream */
    bool is_urgent;   /* the queue is over its length limit */
    bool skips_polls; /* the first poll has no room, and keeps its place */
};

/* Returns the consumer whose turn it is, or NULL if none has room. */
static struct consumer *next_turn(struct consumer_queue *q, struct step *step,
                                  struct room *ret_room) {
    for (;;) {
        bool has_polls = q->polls.count > 0 && !step->skips_polls;
        bool is_poll = has_polls && !(q->was_poll && q->streams.count > 0);
        struct consumer *c = first_of(is_poll ? &q->polls : &q->streams);
        if (c == NULL)
            return NULL;
        *ret_room = room_of(c, step->is_urgent);
        if (ret_room->refusal != OK) {
            consumer_end(c, ret_room->refusal);
        } else if (ret_room->messages > 0) {
            const struct consumer *next = TAILQ_NEXT(c, in_list);
            bool has_peer = next != NULL && next->priority == c->priority;
            if (!is_poll && (has_polls || has_peer))
                ret_room->messages = has_polls ? 1 : MIN(ret_room->messages, step->share);
            return c;
        } else if (c->kind == CONSUMER_POLL) {
            step->skips_polls = true;
        } else {
            consumer_move(c, NULL);
        }
    }
}

/* `time` may be NULL. */
static void take_turns(struct consumer_queue *q, struct watch_view view, struct time_share *time) {
    struct step step = {.share = LIMIT_BATCH, .is_urgent = view.is_over};
    const uint64_t sharing = q->streams.count + deadlines_count(&q->held_back);
    if (q->round_robin_count > 0)
        step.share = 1;
    else if (q->streams.count > 1 && view.backlog > 0)
        step.share = (uint32_t)MIN((view.backlog - 1) / sharing + 1, LIMIT_BATCH);
    const uint64_t older_backlog =
        view.backlog - MIN(view.backlog, view.arrivals - q->arrivals_seen); /* S6 */
    q->arrivals_seen = view.arrivals;
    int64_t budget = STEP_BUDGET;
    struct room room;
    for (struct consumer *c; (c = next_turn(q, &step, &room)) != NULL;) {
        bool is_poll = c->kind != CONSUMER_STREAM;
        if (time != NULL && !is_poll) { /* the size of a poll's reply must not depend on time */
            const uint64_t owed = view.backlog - MIN(view.backlog, older_backlog);
            const uint64_t per_slice = (uint64_t)time->slice_us / DELIVERY_US;
            room.messages = (uint32_t)MIN(room.messages, MAX(owed, per_slice));
        }
        enum offer result = offer(c, room, &budget);
        if (result == OFFER_RETRY)
            schedule(q, false);
        if (result == OFFER_EMPTY || result == OFFER_RETRY || q->handle == NULL)
            return;
        if (result != OFFER_TAKEN)
            continue;
        q->was_poll = is_poll;
        view = engine_watch_view(q->handle);
        step.is_urgent = view.is_over;
        if (view.backlog == 0)
            return;
        const bool may_stop = !view.is_over && view.backlog <= older_backlog;
        if (may_stop && (budget <= 0 || (time != NULL && time_share_is_spent(time, &q->time)))) {
            schedule(q, true);
            return;
        }
    }
}

/* The caller holds a reference. `time` may be NULL. */
static void serve_queue(struct consumer_queue *q, struct time_share *time) {
    if (q->handle == NULL)
        return;
    const struct watch_view view = engine_watch_view(q->handle);
    if ((view.is_deleted && !queue_check(q)) || q->all->service->draining)
        return;
    if (q->is_preempted)
        queue_elect(q);
    restore_held_back(q);
    struct consumer *c;
    for (c = TAILQ_FIRST(&q->consumers); view.is_over && c != NULL; c = TAILQ_NEXT(c, in_queue)) {
        if (c->mode == CONSUME_READY && c->list == NULL) /* it may have room for urgent messages */
            consumer_move(c, turns_of(c));
    }
    while ((c = first_of(&q->key_waiters)) != NULL && consumer_lock_key(c, NULL) == OK)
        continue;
    if (time != NULL)
        time_share_begin(time, &q->time);
    take_turns(q, view, time);
    if (time != NULL)
        time_share_end(time, &q->time);
}

void consumers_serve_queue(struct consumers *all, struct span queue) {
    struct consumer_queue *q = queue_find(all, queue);
    if (q == NULL)
        return;
    q->source.refs++;
    serve_queue(q, NULL);
    settler_flush(all->settler);
    queue_unref(q, 1);
}

/* -- all queues ------------------------------------------------------------------------------- */

/* What becomes due meanwhile waits for the next call. */
void consumers_serve_sliced(struct consumers *all, struct time_share *share) {
    settler_flush(all->settler);
    queues_follow_changes(all);
    collect_wakes(all);
    all->is_busy = false;
    if (all->due_count + all->due_consumers.count == 0)
        return;
    for (unsigned n = all->due_count; n > 0 && all->due_count > 0; n--) {
        struct consumer_queue *q = TAILQ_FIRST(&all->due);
        TAILQ_REMOVE(&all->due, q, in_due);
        all->due_count--;
        q->is_due = false;
        serve_queue(q, share);
        queue_unref(q, 1);
    }
    for (unsigned n = all->due_consumers.count; n > 0 && all->due_consumers.count > 0; n--) {
        struct consumer *c = first_of(&all->due_consumers);
        struct consumer_queue *q = queue_of(c->source);
        consumer_move(c, NULL);
        q->source.refs++;
        if (queue_check(q))
            (void)fill(c);
        queue_unref(q, 1);
    }
    settler_flush(all->settler);
}

void consumers_serve(struct consumers *all) {
    consumers_serve_sliced(all, NULL);
}

int64_t consumers_due_at(struct consumers *all, int64_t now) {
    collect_wakes(all);
    if (all->is_busy || settler_is_busy(all->settler))
        return now;
    return all->held_back.count > 0 ? MIN(all->expiry_at, all->held_back_at + HELD_BACK_MS)
                                    : all->expiry_at;
}

/* -- single requests -------------------------------------------------------------------------- */

enum err consumers_fetch(struct consumers *all, struct span queue, const struct claim *claim,
                         struct consumer_group *group, uint64_t *ret_ids, size_t *ret_n) {
    const struct claimant claimant = {.origin = consumers_origin(all, claim->holder, group)};
    bool is_held_back;
    struct claim whole = *claim;
    whole.is_one_shot = true;
    enum err e =
        isolation_claim(all->isolation, &claimant, queue, &whole, ret_ids, ret_n, &is_held_back);
    if (group != NULL)
        group->in_flight += (uint32_t)*ret_n;
    return e;
}

enum err consumers_fetch_deferred(struct consumers *all, struct span queue,
                                  const struct claim *claim, bool is_letters,
                                  const uint64_t *sequences, uint64_t *ret_ids) {
    struct service *s = all->service;
    return engine_claim_deferred(s->engine, service_now(s), queue, claim, is_letters, sequences,
                                 ret_ids);
}

void auto_acks_add(struct consumers *all, uint64_t count) {
    all->auto_ack_count += count;
}

uint64_t auto_acks_total(const struct consumers *all) {
    return all->auto_ack_count;
}
