/* Attaching and ending consumers, the single active consumer, and the deletion of queues that are no longer used. */
#include "service/consumers/internal.h"

#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/backlog.h"
#include "engine/clock_guard.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "engine/unseen_failures.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define EXPIRY_RETRY_MS 1000
#define KEEP_LETTERS_STEPS_MAX 100

/* Why a queue is deleted, for the audit log. */
static const struct cause {
    const char *actor, *reason;
} auto_deleted = {"amqp", "auto-delete"}, owner_ended = {"amqp", "its connection ended"},
  expired = {"amqp", "x-expires"}, idle_and_empty = {"nixie", "idle and empty"};

/* -- the table of queues ---------------------------------------------------------------------- */

static struct consumer_queue *queue_of_link(struct hash_link *l) {
    return (struct consumer_queue *)(void *)((char *)l - offsetof(struct consumer_queue, by_name));
}

struct consumer_queue *queue_find(const struct consumers *all, struct span name) {
    if (all->queues.count == 0)
        return NULL;
    struct hash_link *l = hash_table_first(&all->queues, hash64(name, 0));
    while (l != NULL && !span_equal(queue_of_link(l)->source.name, name))
        l = hash_table_next(l);
    return l != NULL ? queue_of_link(l) : NULL;
}

/* Finds or creates the state, and takes a reference. */
static struct consumer_queue *queue_ref(struct consumers *all, struct span name) {
    struct consumer_queue *q = queue_find(all, name);
    if (q == NULL) {
        q = mem_alloc(sizeof *q + name.n);
        q->source.name = span_of(memcpy(q + 1, name.p, name.n), name.n);
        q->all = all;
        q->idle_ms = -1;
        TAILQ_INIT(&q->consumers);
        TAILQ_INIT(&q->streams.items);
        TAILQ_INIT(&q->polls.items);
        TAILQ_INIT(&q->key_waiters.items);
        hash_table_add(&all->queues, &q->by_name, hash64(name, 0));
    }
    q->source.refs++;
    return q;
}

static void queue_free(struct consumer_queue *q) {
    deadlines_clear(&q->all->expiries, &q->expiry);
    deadlines_release(&q->held_back);
    free(q);
}

void queue_unref(struct consumer_queue *q, unsigned count) {
    q->source.refs -= count;
    if (q->source.refs > 0 || (!q->is_deleted && (q->owner != NULL || q->idle_ms >= 0)))
        return;
    if (!q->is_deleted)
        hash_table_remove(&q->all->queues, &q->by_name);
    queue_free(q);
}

struct delivery_source *delivery_source_ref(struct consumers *all, struct span queue) {
    return &queue_ref(all, queue)->source;
}

void delivery_source_unref(struct delivery_source *source) {
    queue_unref(queue_of(source), 1);
}

unsigned consumers_count(const struct consumers *all, struct span queue) {
    const struct consumer_queue *q = queue_find(all, queue);
    return q != NULL ? q->stream_count : 0;
}

/* -- deletion --------------------------------------------------------------------------------- */

static void disown(struct consumer_queue *q) {
    if (q->owner != NULL)
        LIST_REMOVE(q, in_owner);
    q->owner = NULL;
}

/* The caller holds a reference. */
static void queue_forget(struct consumer_queue *q) {
    if (q->is_deleted)
        return;
    q->is_deleted = true;
    q->all->orphan_count -= q->is_orphan;
    hash_table_remove(&q->all->queues, &q->by_name);
    disown(q);
    while (!TAILQ_EMPTY(&q->consumers))
        consumer_end(TAILQ_FIRST(&q->consumers), ERR_NO_QUEUE);
}

bool queue_check(struct consumer_queue *q) {
    struct queue_amqp_view view;
    if (q->handle != NULL
            ? engine_watch_view(q->handle).is_deleted
            : engine_queue_amqp(q->all->service->engine, q->source.name, &view) != OK ||
                  ((q->owner != NULL || q->is_orphan) && !view.exclusive))
        queue_forget(q);
    return !q->is_deleted;
}

/* Clients delete temporary queues so often that these entries would displace all others from the audit log. */
static bool is_deletion_audited(struct engine *engine, struct span queue) {
    struct queue_amqp_view declared;
    struct queue_view q;
    if (engine_queue_amqp(engine, queue, &declared) != OK || !declared.is_declared ||
        engine_queue(engine, queue, &q) != OK)
        return true;
    const bool is_temporary = declared.auto_delete || declared.effective.expires_ms > 0;
    const uint64_t discarded =
        q.count[STATE_PENDING] + q.count[STATE_PROCESSING] + q.count[STATE_PARKED];
    return !declared.exclusive && (!is_temporary || (declared.durable && discarded > 0));
}

enum err consumers_delete_queue(struct consumers *all, struct span queue, struct span actor,
                                const char *reason) {
    const struct act act = {.actor = actor, .reason = span_str(reason)};
    struct consumer_queue *q = queue_ref(all, queue);
    struct engine *engine = all->service->engine;
    enum err e = engine_queue_vacate(engine, service_now(all->service), queue,
                                     is_deletion_audited(engine, queue) ? &act : NULL);
    if (e == OK || e == ERR_NO_QUEUE)
        queue_forget(q);
    queue_unref(q, 1);
    return e;
}

/* Makes the letters that wait in a dead-letter queue survive its deletion. Returns false if some still wait. */
static bool keep_letters(struct consumer_queue *q) {
    struct service *s = q->all->service;
    uint64_t cursor = 0;
    bool is_done = false;
    for (unsigned step = 0; !is_done && step < KEEP_LETTERS_STEPS_MAX; step++) {
        enum err e = engine_backlog_keep_letters(s->engine, service_now(s), q->source.name, &cursor,
                                                 &is_done);
        if (e != OK)
            return e == ERR_NO_QUEUE;
    }
    return is_done;
}

/* Returns false if the queue still exists. The caller holds a reference. */
static bool delete_unused(struct consumer_queue *q, const struct cause *cause) {
    if (!keep_letters(q))
        return false;
    enum err e =
        consumers_delete_queue(q->all, q->source.name, span_str(cause->actor), cause->reason);
    return e == OK || e == ERR_NO_QUEUE;
}

/* -- idle expiry ------------------------------------------------------------------------------ */

static void plan_expiry(struct consumer_queue *q) {
    deadlines_set(&q->all->expiries, &q->expiry, q->used_at + q->idle_ms);
    q->all->expiry_at = MIN(q->all->expiry_at, q->used_at + q->idle_ms);
}

static void touch(struct consumer_queue *q) {
    if (q->idle_ms < 0)
        return;
    q->used_at = service_now(q->all->service);
    plan_expiry(q);
}

void consumers_touch(struct consumers *all, struct span queue) {
    struct consumer_queue *q = queue_find(all, queue);
    if (q != NULL)
        touch(q);
}

static bool holds_messages(const struct queue_view *v) {
    uint64_t unfinished =
        v->count[STATE_PENDING] + v->count[STATE_PROCESSING] + v->count[STATE_PARKED];
    uint64_t dead = v->count[STATE_DEAD] + v->dead_letters + v->letters_in_flight;
    uint64_t retained = v->effective->pubsub.retains_acked ? v->count[STATE_SUCCEEDED] : 0;
    return unfinished + dead + retained > 0;
}

/* Accounts for the uses that only the engine sees. Returns NULL unless the queue has still been idle for too long. */
static const struct cause *confirm_idle(struct consumer_queue *q, int64_t now) {
    struct queue_view v;
    if (q->is_orphan || engine_queue(q->all->service->engine, q->source.name, &v) != OK)
        return &owner_ended;
    q->used_at = MIN(MAX(q->used_at, MAX(v.claimed_at, v.created_at)), now);
    if (engine_retention_is_held(q->all->service->engine, v.created_at))
        q->used_at = now;
    uint64_t arrivals = v.ledger.accepted + v.ledger.moved_in;
    if (v.effective->expires_only_if_empty && (arrivals != q->arrivals || holds_messages(&v)))
        q->used_at = now;
    if (v.effective->forward_to.n > 0 || v.effective->archive.is_set) /* the server consumes it */
        q->used_at = now;
    q->arrivals = arrivals;
    q->idle_ms = v.effective->idle_expiry_ms;
    if (q->idle_ms < 0 || q->used_at + q->idle_ms > now)
        return NULL;
    return v.effective->expires_only_if_empty ? &idle_and_empty : &expired;
}

/* Returns true if it deleted the queue. Otherwise plans the next check. */
static bool expire_if_idle(struct consumer_queue *q, int64_t now) {
    if (q->is_deleted || q->idle_ms < 0 || (!TAILQ_EMPTY(&q->consumers) && !q->is_orphan))
        return false;
    q->source.refs++;
    const struct cause *cause =
        q->used_at + q->idle_ms <= now && queue_check(q) ? confirm_idle(q, now) : NULL;
    bool is_deleted = cause != NULL && delete_unused(q, cause);
    if (cause != NULL) /* if it stays, the disk is full, or it has a source or more letters */
        q->used_at = now + EXPIRY_RETRY_MS - q->idle_ms;
    if (!q->is_deleted && q->idle_ms >= 0)
        plan_expiry(q);
    queue_unref(q, 1);
    return is_deleted;
}

static void follow_time_reset(struct consumers *all, int64_t now) {
    unread_correct_times(all->unread, now);
    for (unsigned i = 0; i < all->queues.bucket_count; i++) {
        for (struct hash_link *l = all->queues.buckets[i]; l != NULL; l = l->next) {
            if (queue_of_link(l)->used_at > now)
                touch(queue_of_link(l));
        }
    }
}

static struct consumer_queue *queue_of_expiry(struct deadline *d) {
    return (struct consumer_queue *)(void *)((char *)d - offsetof(struct consumer_queue, expiry));
}

/* A queue that has consumers leaves the heap, and returns when one of them detaches. */
static void expire_queues(struct consumers *all, int64_t now) {
    unsigned deleted = 0;
    for (struct deadline *d;
         deleted < LIMIT_TICK_QUEUES && (d = deadlines_take(&all->expiries, now)) != NULL;)
        deleted += expire_if_idle(queue_of_expiry(d), now);
    /* After a deletion, the engine has messages to remove. */
    all->expiry_at = deleted > 0 ? now : deadlines_first_at(&all->expiries);
}

/* -- exclusive queues ------------------------------------------------------------------------- */

void consumer_group_own(struct consumers *all, struct consumer_group *g, struct span queue) {
    struct consumer_queue *q = queue_ref(all, queue);
    assert(q->owner == NULL);
    q->owner = g;
    LIST_INSERT_HEAD(&g->owned, q, in_owner);
    queue_unref(q, 1);
}

const struct consumer_group *consumers_owner(const struct consumers *all, struct span queue) {
    const struct consumer_queue *q = queue_find(all, queue);
    return q != NULL ? q->owner : NULL;
}

/* If that fails, idle expiry tries again. */
static void delete_orphan(struct consumer_queue *q) {
    q->source.refs++;
    if (queue_check(q) && !delete_unused(q, &owner_ended))
        log_warn("an exclusive queue is not deleted yet: %s", err_text(ERR_DISK_FULL));
    queue_unref(q, 1);
}

void consumer_group_end(struct consumer_group *g) {
    unsigned n = 0;
    for (struct consumer_queue *q = LIST_FIRST(&g->owned), *next; q != NULL; q = next) {
        next = LIST_NEXT(q, in_owner);
        disown(q);
        q->is_orphan = true;
        q->all->orphan_count++;
        q->idle_ms = 0;
        touch(q);
        if (n++ < LIMIT_TICK_QUEUES)
            delete_orphan(q);
    }
}

void consumers_reap(struct consumers *all, struct span queue) {
    struct consumer_queue *q = all->orphan_count > 0 ? queue_find(all, queue) : NULL;
    if (q != NULL && q->is_orphan)
        delete_orphan(q);
}

/* -- settings --------------------------------------------------------------------------------- */

int64_t consumers_ack_timeout_ms(const struct consumers *all, struct span queue, bool is_waived) {
    struct queue_amqp_view v;
    bool has_own = engine_queue_amqp(all->service->engine, queue, &v) == OK &&
                   v.effective.consumer_timeout_ms >= 0;
    const int64_t timeout_ms = has_own ? v.effective.consumer_timeout_ms : all->ack_timeout_ms;
    struct queue_view q;
    const int64_t max_ms = engine_queue_brief(all->service->engine, queue, &q) == OK
                               ? effective_lease_total_ms(q.effective, true)
                               : 0;
    return is_waived || timeout_ms == 0 || (max_ms > 0 && timeout_ms > max_ms) ? max_ms
                                                                               : timeout_ms;
}

void consumers_set_ack_timeout(struct consumers *all, int64_t timeout_ms) {
    all->ack_timeout_ms = timeout_ms;
}

/* The oldest stream of the highest priority. */
static struct consumer *best_stream(const struct consumer_queue *q) {
    struct consumer *best = NULL;
    for (struct consumer *c = TAILQ_FIRST(&q->consumers); c != NULL; c = TAILQ_NEXT(c, in_queue)) {
        if (c->kind == CONSUMER_STREAM && c->mode == CONSUME_READY &&
            (best == NULL || c->priority > best->priority))
            best = c;
    }
    return best;
}

void queue_elect(struct consumer_queue *q) {
    struct consumer *active = q->active, *best = q->is_single_active ? best_stream(q) : NULL;
    bool is_outranked =
        q->is_preemptive && active != NULL && best != NULL && best->priority > active->priority;
    q->is_preempted = is_outranked && active->credit.used > 0;
    if (active == NULL || (is_outranked && !q->is_preempted))
        q->active = best;
    if (q->active != NULL && !q->is_preempted)
        consumer_wake(q->active);
}

static void load_declaration(struct consumer_queue *q) {
    struct queue_amqp_view v;
    if (engine_queue_amqp(q->all->service->engine, q->source.name, &v) != OK)
        return;
    q->is_single_active = v.effective.single_active_consumer;
    q->is_preemptive = v.type == QUEUE_QUORUM;
    q->is_auto_delete = v.auto_delete;
}

/* Ends the consumers that the settings no longer allow, and wakes the others. The caller holds a reference. */
static void queue_refresh(struct consumer_queue *q) {
    if (!queue_check(q) || q->handle == NULL)
        return;
    load_declaration(q);
    for (struct consumer *c = TAILQ_FIRST(&q->consumers), *next; c != NULL; c = next) {
        next = TAILQ_NEXT(c, in_queue);
        enum err refusal = c->ops->room(c, false).refusal;
        if (refusal != OK)
            consumer_end(c, refusal);
        else
            consumer_wake(c);
    }
    queue_elect(q);
}

void consumers_refresh(struct consumers *all, struct span queue) {
    struct consumer_queue *q = queue_find(all, queue);
    if (q == NULL)
        return;
    q->source.refs++;
    queue_refresh(q);
    queue_unref(q, 1);
}

/* The idle time starts again when its limit changes, and when the server starts. */
void queues_follow_changes(struct consumers *all) {
    struct span name;
    for (int64_t idle_ms; engine_queue_changed(all->service->engine, &name, &idle_ms);) {
        consumers_refresh(all, name);
        struct consumer_queue *q = queue_ref(all, name);
        if (q->idle_ms != idle_ms && !q->is_orphan) {
            q->idle_ms = idle_ms;
            touch(q);
        }
        queue_unref(q, 1);
    }
}

/* -- consumers -------------------------------------------------------------------------------- */

/* Browsers and consumers of dead letters do not work on the queue, so the engine does not count them. */
static bool is_watcher(const struct consumer *c) {
    return c->mode == CONSUME_READY || c->mode == CONSUME_KEY;
}

static bool is_stream(const struct consumer *c) {
    return c->kind == CONSUMER_STREAM && is_watcher(c);
}

/* The engine assumes the usual feedback, so polls cost nothing here. */
static void count_feedback(const struct consumer *c, int change) {
    struct service *s = c->all->service;
    if (c->feedback != FEEDBACK_SETTLEMENTS && is_watcher(c))
        engine_count_feedback(s->engine, service_now(s), queue_of(c->source)->handle, c->feedback,
                              change);
}

void consumer_set_feedback(struct consumer *c, enum feedback feedback) {
    count_feedback(c, -1);
    c->feedback = feedback;
    count_feedback(c, 1);
}

static void on_lease_ended(void *consumer, int64_t now, uint64_t id) {
    struct consumer *c = consumer;
    if (c->unread != NULL)
        unread_note_end(c->unread, now, id);
    consumer_settled(c);
}

static void join_workers(struct consumer *c, const struct worker_who *who) {
    struct service *s = c->all->service;
    bool follows_leases = !c->reports_settlements && !c->is_presettled;
    c->claim.holder = workers_join(&s->workers, service_now(s), who);
    if (c->claim.holder != 0)
        c->worker =
            workers_follow(&s->workers, c->claim.holder, follows_leases ? on_lease_ended : NULL, c);
    if (c->worker != NULL && c->keeps_unread)
        c->unread = unread_stream_open(c->all->unread, c->queue, who->name, &c->claim);
}

static void join_group(struct consumer *c) {
    if (c->group == NULL || c->group == &c->own_group) {
        c->group = &c->own_group;
        consumer_group_init(c->group);
    }
    TAILQ_INSERT_TAIL(&c->group->members, c, in_group);
}

enum err consumer_attach(struct consumers *all, struct consumer *c, struct span queue,
                         const struct worker_who *who) {
    struct service *s = all->service;
    struct consumer_queue *q = queue_ref(all, queue);
    if (q->handle != NULL && !queue_check(q)) { /* the name now belongs to another queue */
        queue_unref(q, 1);
        q = queue_ref(all, queue);
    }
    enum err e = OK;
    if (is_stream(c) && q->stream_count > 0 && (c->is_exclusive || q->has_exclusive))
        e = ERR_IN_USE;
    else if (is_watcher(c))
        e = engine_watch(s->engine, service_now(s), queue, &q->handle);
    if (e != OK) {
        queue_unref(q, 1);
        return e;
    }
    if (is_watcher(c) && q->watchers == 0)
        q->arrivals_seen = engine_watch_view(q->handle).arrivals;
    c->all = all;
    c->source = &q->source;
    c->queue = q->source.name;
    c->credit.used = 0;
    TAILQ_INSERT_TAIL(&q->consumers, c, in_queue);
    q->watchers += is_watcher(c);
    q->round_robin_count += c->is_round_robin;
    if (c->is_presettled)
        c->feedback = FEEDBACK_NO_ACK;
    count_feedback(c, 1);
    join_group(c);
    if (who != NULL)
        join_workers(c, who);
    c->origin = consumers_origin(all, c->claim.holder, c->kind != CONSUMER_POLL ? c->group : NULL);
    isolation_note_consumer(c->all->isolation, c->origin, c->claim.holder);
    if (c->kind != CONSUMER_STREAM) { /* engine_watch has scheduled the queue if it has messages */
        consumer_move(c, &q->polls);
        return OK;
    }
    if (is_stream(c) && q->stream_count++ == 0) {
        q->has_exclusive = c->is_exclusive;
        load_declaration(q);
    }
    if (q->active == NULL || c->priority > q->active->priority)
        queue_elect(q);
    consumer_wake(c);
    return OK;
}

/* The caller takes over the consumer's reference to the queue. */
static struct consumer_queue *detach(struct consumer *c) {
    struct service *s = c->all->service;
    struct consumer_queue *q = queue_of(c->source);
    consumer_move(c, NULL);
    reply_wait_cancel(&c->memory);
    count_feedback(c, -1);
    c->source = NULL;
    TAILQ_REMOVE(&q->consumers, c, in_queue);
    TAILQ_REMOVE(&c->group->members, c, in_group);
    /* The ends of its leases are no longer reported. */
    while (!c->reports_settlements && c->credit.used > 0)
        consumer_settled(c);
    if (c->worker != NULL)
        workers_leave(&s->workers, c->claim.holder);
    c->worker = NULL;
    unread_stream_close(c->unread);
    c->unread = NULL;
    q->stream_count -= is_stream(c);
    q->round_robin_count -= c->is_round_robin;
    if (q->active == c)
        q->active = NULL;
    if ((q->active == NULL || q->is_preempted) && !q->is_deleted)
        queue_elect(q);
    if (is_watcher(c)) {
        engine_unwatch(s->engine, q->handle);
        if (--q->watchers == 0)
            q->handle = NULL;
    }
    touch(q);
    return q;
}

void consumer_detach(struct consumer *c) {
    if (c->source == NULL)
        return;
    struct consumer_queue *q = queue_of(c->source);
    bool is_last = is_stream(c) && q->stream_count == 1 && q->is_auto_delete &&
                   !engine_watch_view(q->handle).is_deleted;
    (void)detach(c);
    if (is_last) /* on a full disk it stays until it has been used again */
        (void)delete_unused(q, &auto_deleted);
    queue_unref(q, 1);
}

void consumer_end(struct consumer *c, enum err why) {
    struct consumer_queue *q = detach(c);
    c->ops->ended(c, why);
    queue_unref(q, 1);
}

static struct consumer *find_poll(const struct consumer_queue *q, uint64_t process) {
    struct consumer *c = q != NULL ? TAILQ_FIRST(&q->consumers) : NULL;
    while (c != NULL && (c->kind != CONSUMER_POLL || c->origin.process != process))
        c = TAILQ_NEXT(c, in_queue);
    return c;
}

void consumers_end_polls(struct consumers *all, struct span queue, struct span process_id) {
    for (struct consumer *c;
         (c = find_poll(queue_find(all, queue), hash64(process_id, 0))) != NULL;)
        consumer_end(c, OK);
}

const struct effective_policy *consumer_policy(const struct consumer *c) {
    return engine_watch_view(queue_of(c->source)->handle).policy;
}

/* -- the service ------------------------------------------------------------------------------ */

struct consumers *consumers_new(struct service *s) {
    struct consumers *all = mem_alloc(sizeof *all);
    all->service = s;
    all->expiry_at = TIME_NEVER;
    TAILQ_INIT(&all->due);
    TAILQ_INIT(&all->due_consumers.items);
    TAILQ_INIT(&all->letter_waiters.items);
    TAILQ_INIT(&all->browsers.items);
    TAILQ_INIT(&all->held_back.items);
    all->unread = unread_streams_new(s->engine);
    all->isolation = isolation_new(s, all->unread);
    all->settler = s->settler = settler_new(s);
    return all;
}

struct isolation *consumers_isolation(const struct consumers *all) {
    return all->isolation;
}

void consumers_free(struct consumers *all) {
    if (all == NULL)
        return;
    settler_free(all->settler);
    isolation_free(all->isolation);
    unread_streams_free(all->unread);
    for (struct consumer_queue *q = TAILQ_FIRST(&all->due), *next; q != NULL; q = next) {
        next = TAILQ_NEXT(q, in_due);
        queue_unref(q, 1);
    }
    for (unsigned i = 0; i < all->queues.bucket_count; i++) {
        for (struct hash_link *l = all->queues.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            queue_free(queue_of_link(l));
        }
    }
    hash_table_release(&all->queues);
    deadlines_release(&all->expiries);
    free(all);
}

void consumers_note_settlements(struct consumers *all, struct span queue,
                                const struct settle *items, size_t n) {
    unread_note_settlements(all->unread, service_now(all->service), queue, items, n);
}

void consumers_note_disconnect(struct consumers *all, const char *peer) {
    isolation_note_disconnect(all->isolation, span_str(peer));
}

void consumers_work(struct consumers *all) {
    int64_t now = service_now(all->service);
    settler_return_abandoned(all->settler);
    if (all->service->is_time_reset)
        follow_time_reset(all, now);
    if (now >= all->expiry_at || all->service->is_time_reset)
        expire_queues(all, now);
}
