/* D1 A dispatch is in exactly one list of its target: claimed, blocked, sent or completed. All but the last fill the window.
 * D2 Closing a target writes nothing to the log, so it is safe after leadership is lost.
 * D3 A target is in the active list while it may have work. The others cost nothing. */
#include "service/dispatcher.h"

#include "base/hash.h"
#include "base/mem.h"
#include "engine/clock_guard.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "service/consumers/consumer.h"
#include "service/service.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#define WORKER_NAME "nixie"
#define RESCAN_MS 1000
/* The work for one target in one loop iteration. */

enum { TEXT_CLASS, TEXT_ERROR, TEXT_DETAIL, TEXT_FINGERPRINT, TEXT_COUNT };

struct outcome_texts {
    struct span texts[TEXT_COUNT];
    char *memory;
};

struct dispatch {
    TAILQ_ENTRY(dispatch) link;
    struct dispatch_target *target;
    uint64_t id;
    uint64_t position; /* of the end of its claim in the log */
    uint64_t key;      /* the hash of its ordering key if no other call may have that key, else 0 */
    struct claim_info claim;
    struct log_part *payload;
    enum dispatch_result result;
    enum pushback pushback;
    int64_t delay_ms;
    struct outcome_texts *report; /* or NULL */
};
TAILQ_HEAD(dispatch_list, dispatch);

struct dispatch_target {
    struct consumer consumer; /* first */
    TAILQ_ENTRY(dispatch_target) link, active_link;
    struct dispatcher *all;
    struct dispatch_config config;
    char *name;
    struct dispatch_list claimed, blocked, sent, completed;
    struct dispatch_window used;
    bool is_active, is_closed;
    bool needs_fill; /* the consumer service may have found it without room */
};
TAILQ_HEAD(target_list, dispatch_target);

struct dispatcher {
    struct service *service;
    struct target_list targets, active;
    struct barrier_waiter commit;
    uint64_t unsettled;
    int64_t rescan_at;
    bool has_worked; /* in this turn, which may have set timers or woken other queues */
    struct settle settles[LIMIT_BATCH];
    enum err results[LIMIT_BATCH];
};

static const struct dispatch_outcome released = {.result = DISPATCH_RELEASED};
static const struct dispatch_outcome interrupted = {.result = DISPATCH_INTERRUPTED};

/* A restored server still sends its alerts. */
static bool is_stopped(const struct dispatch_target *t) {
    const struct service *s = t->all->service;
    return s->draining || s->is_outbound_off ||
           (t->config.is_push && engine_holds_outbound(s->engine));
}

static void activate(struct dispatch_target *t) {
    if (!t->is_active)
        TAILQ_INSERT_TAIL(&t->all->active, t, active_link);
    t->is_active = true;
}

/* -- claiming --------------------------------------------------------------------------------- */

static size_t remaining(size_t max, size_t used) {
    return max > used ? max - used : 0;
}

/* A target never holds more of a pool than it leaves free, so a few hanging destinations cannot exhaust it. */
static size_t pool_share(size_t max, size_t used, size_t own) {
    return (remaining(remaining(max, used), own) + 1) / 2;
}

static struct dispatch_window free_window(const struct dispatch_target *t) {
    const struct dispatch_pool *p = t->config.pool;
    size_t messages = remaining(t->config.window.messages, t->used.messages);
    size_t bytes = remaining(t->config.window.bytes, t->used.bytes);
    if (p != NULL) {
        messages = MIN(messages, pool_share(p->max.messages, p->used.messages, t->used.messages));
        bytes = MIN(bytes, pool_share(p->max.bytes, p->used.bytes, t->used.bytes));
    }
    return (struct dispatch_window){bytes > 0 ? (uint32_t)messages : 0, bytes};
}

static void window_add(struct dispatch_window *w, const struct dispatch *d) {
    w->messages++;
    w->bytes += d->claim.payload_bytes;
}

static void window_remove(struct dispatch_window *w, const struct dispatch *d) {
    w->messages--;
    w->bytes -= d->claim.payload_bytes;
}

static void add_claimed(struct dispatch_target *t, uint64_t id, struct claim_info claim) {
    const struct service *s = t->all->service;
    struct dispatch *d = mem_alloc(sizeof *d);
    d->target = t;
    d->id = id;
    d->position = service_position(s);
    d->claim = claim;
    TAILQ_INSERT_TAIL(&t->claimed, d, link);
    window_add(&t->used, d);
    if (t->config.pool != NULL)
        window_add(&t->config.pool->used, d);
    t->all->unsettled++;
}

static struct room on_room(struct consumer *c, bool is_urgent) {
    (void)is_urgent;
    struct dispatch_target *t = (struct dispatch_target *)c;
    struct dispatch_window window = free_window(t);
    if (t->is_closed || is_stopped(t) || !TAILQ_EMPTY(&t->completed))
        window.messages = 0;
    if (window.messages == 0)
        dispatch_wake(t);
    return (struct room){.messages = window.messages, .bytes = window.bytes};
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    struct dispatch_target *t = (struct dispatch_target *)c;
    for (size_t i = 0; i < n; i++)
        add_claimed(t, ids[i], engine_claim_info(t->all->service->engine, ids[i]));
    activate(t);
    t->all->has_worked = true;
}

/* A target follows the name, because the queue may be created again. */
static void on_ended(struct consumer *c, enum err why) {
    (void)why;
    dispatch_wake((struct dispatch_target *)c);
}

/* Returns false if there is nothing to claim from. */
static bool attach(struct dispatch_target *t) {
    struct service *s = t->all->service;
    if (t->is_closed || is_stopped(t)) {
        consumer_detach(&t->consumer);
        return false;
    }
    struct queue_view q;
    const struct worker_who who = {
        .protocol = t->config.protocol, .queue = t->config.queue, .name = span_str(WORKER_NAME)};
    return t->consumer.source != NULL ||
           (engine_queue_brief(s->engine, who.queue, &q) == OK && q.deleted_at == 0 &&
            consumer_attach(s->consumers, &t->consumer, who.queue, &who) == OK);
}

/* Returns true if it claimed a message. */
static bool fill(struct dispatch_target *t) {
    uint64_t before = t->all->unsettled;
    bool is_needed = t->needs_fill;
    t->needs_fill = false;
    if (is_needed && attach(t))
        (void)consumer_fill(&t->consumer);
    return t->all->unsettled > before;
}

/* -- sending ---------------------------------------------------------------------------------- */

/* Returns false if the claim has ended, for example because an operator settled the message. */
static bool read_claimed(struct dispatch *d, struct message_view *ret) {
    const struct dispatch_config *c = &d->target->config;
    struct engine *e = d->target->all->service->engine;
    enum err err = c->streams_payloads
                       ? engine_message_in_parts(e, c->queue, d->id, ret, &d->payload)
                       : engine_message(e, c->queue, d->id, ret);
    return err == OK && !ret->is_damaged && ret->state == STATE_PROCESSING &&
           ret->deliveries == d->claim.lease;
}

static uint64_t serial_key(const struct dispatch_target *t, const struct message_view *m) {
    struct queue_view q;
    bool is_serial = t->config.is_serial_per_key && m->key.n > 0 &&
                     engine_queue_brief(t->all->service->engine, t->config.queue, &q) == OK &&
                     q.effective->base.order != ORDER_NONE;
    return is_serial ? hash64(m->key, 0) : 0;
}

/* A seek or a deletion ends a claim, and so frees its key, while the call continues. */
static bool is_key_busy(const struct dispatch *d) {
    const struct dispatch *other = d->key != 0 ? TAILQ_FIRST(&d->target->sent) : NULL;
    while (other != NULL && (other == d || other->key != d->key))
        other = TAILQ_NEXT(other, link);
    return other != NULL;
}

static void send_or_block(struct dispatch *d, int64_t now, const struct message_view *m) {
    struct dispatch_target *t = d->target;
    d->key = serial_key(t, m);
    if (!is_key_busy(d)) {
        t->config.send(t->config.ctx, now, d, m);
        return;
    }
    log_part_free(dispatch_take_payload(d));
    TAILQ_REMOVE(&t->sent, d, link);
    TAILQ_INSERT_TAIL(&t->blocked, d, link);
}

/* Blocked messages were claimed before the others, so they go to the front. */
static void unblock(struct dispatch_target *t) {
    TAILQ_CONCAT(&t->blocked, &t->claimed, link);
    TAILQ_CONCAT(&t->claimed, &t->blocked, link);
}

static void send_step(struct dispatch_target *t, int64_t now) {
    const struct service *s = t->all->service;
    const enum prefetch_parts parts = t->config.streams_payloads ? PREFETCH_VIEW : PREFETCH_ALL;
    struct time_budget budget = engine_budget(s->engine);
    if (!t->config.is_push) /* the alerts of one step form digests */
        budget.guaranteed = 2 * LIMIT_BATCH * COST_READ;
    for (struct dispatch *d;
         (d = TAILQ_FIRST(&t->claimed)) != NULL && service_is_committed(s, d->position) &&
         engine_prefetch(s->engine, &d->id, 1, parts) && budget_take(&budget, COST_READ);) {
        TAILQ_REMOVE(&t->claimed, d, link);
        TAILQ_INSERT_TAIL(&t->sent, d, link);
        bool may_send = !is_stopped(t) && t->config.window.messages > 0;
        struct message_view m;
        if (may_send && read_claimed(d, &m))
            send_or_block(d, now, &m);
        else
            dispatch_complete(d, &released);
        t->all->has_worked = true;
    }
    if (budget.cost > 0 && t->config.flush != NULL)
        t->config.flush(t->config.ctx);
}

uint64_t dispatch_message_id(const struct dispatch *d) {
    return d->id;
}

struct log_part *dispatch_take_payload(struct dispatch *d) {
    struct log_part *payload = d->payload;
    d->payload = NULL;
    return payload;
}

/* -- settling --------------------------------------------------------------------------------- */

void dispatch_complete(struct dispatch *d, const struct dispatch_outcome *outcome) {
    struct dispatch_target *t = d->target;
    d->result = outcome->result;
    d->delay_ms = outcome->delay_ms;
    d->pushback = outcome->pushback;
    if (d->result == DISPATCH_FAILED || d->result == DISPATCH_REJECTED || outcome->detail.n > 0) {
        d->report = mem_alloc(sizeof *d->report);
        *d->report = (struct outcome_texts){
            .texts = {outcome->error_class, outcome->error, outcome->detail, outcome->fingerprint}};
        d->report->memory = spans_keep(d->report->texts, TEXT_COUNT);
    }
    TAILQ_REMOVE(&t->sent, d, link);
    TAILQ_INSERT_TAIL(&t->completed, d, link);
    unblock(t);
    window_remove(&t->used, d);
    if (t->config.pool != NULL)
        window_remove(&t->config.pool->used, d);
    dispatch_wake(t);
}

static struct settle settle_of(const struct dispatch *d) {
    struct settle s = {
        .action = SETTLE_SUCCEED, .id = d->id, .lease = d->claim.lease, .delay_ms = d->delay_ms};
    if (d->result == DISPATCH_INTERRUPTED) {
        s.action = SETTLE_RELEASE;
        s.is_stopping = true;
    } else if (d->result == DISPATCH_RELEASED) {
        s.action = d->delay_ms > 0 ? SETTLE_RELEASE : SETTLE_RETURN;
        s.tried = WAS_BUFFERED;
    } else if (d->report != NULL && d->result == DISPATCH_SUCCEEDED) {
        s.detail = d->report->texts[TEXT_DETAIL];
    } else if (d->report != NULL) {
        s.action = SETTLE_FAIL;
        s.permanent = d->result == DISPATCH_REJECTED;
        s.is_delay_minimum = true;
        s.pushback = d->pushback;
        s.error_class = d->report->texts[TEXT_CLASS];
        s.error = d->report->texts[TEXT_ERROR];
        s.detail = d->report->texts[TEXT_DETAIL];
        s.fingerprint = d->report->texts[TEXT_FINGERPRINT];
    }
    return s;
}

static void free_completed(struct dispatch_target *t, size_t count) {
    for (struct dispatch *d = TAILQ_FIRST(&t->completed), *next; d != NULL && count-- > 0;
         d = next) {
        next = TAILQ_NEXT(d, link);
        TAILQ_REMOVE(&t->completed, d, link);
        assert(TAILQ_FIRST(&t->completed) != d);
        log_part_free(d->payload);
        if (d->report != NULL)
            free(d->report->memory);
        free(d->report);
        free(d);
        t->all->unsettled--;
    }
}

/* An error for one message, or a missing queue, means that the claim has already ended. */
static void settle_step(struct dispatch_target *t, int64_t now) {
    struct dispatcher *all = t->all;
    for (struct time_budget budget = engine_budget(all->service->engine);
         !TAILQ_EMPTY(&t->completed) && budget_take(&budget, LIMIT_BATCH * COST_CHANGE);) {
        size_t n = 0;
        for (const struct dispatch *d = TAILQ_FIRST(&t->completed);
             d != NULL && n < LIMIT_BATCH &&
             engine_prefetch_settle(all->service->engine, d->id, settle_of(d).action);
             d = TAILQ_NEXT(d, link))
            all->settles[n++] = settle_of(d);
        if (n == 0)
            return;
        while (engine_settle(all->service->engine, now, t->config.queue, all->settles, n,
                             all->results) == ERR_DISK_FULL) {
            n /= 2;
            if (n == 0)
                return;
        }
        free_completed(t, n);
        all->has_worked = true;
    }
}

/* -- targets ---------------------------------------------------------------------------------- */

struct dispatch_target *dispatch_open(struct dispatcher *all,
                                      const struct dispatch_config *config) {
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended};
    struct dispatch_target *t = mem_alloc(sizeof *t);
    t->consumer = (struct consumer){.ops = &ops,
                                    .kind = CONSUMER_OUTBOUND,
                                    .claim = {.lease_ms = CLAIM_HELD,
                                              .worker = span_str(WORKER_NAME),
                                              .is_one_per_key = config->is_serial_per_key,
                                              .is_push = config->is_push}};
    t->all = all;
    t->config = *config;
    t->name = spans_keep(&t->config.queue, 1);
    TAILQ_INIT(&t->claimed);
    TAILQ_INIT(&t->blocked);
    TAILQ_INIT(&t->sent);
    TAILQ_INIT(&t->completed);
    TAILQ_INSERT_TAIL(&all->targets, t, link);
    dispatch_wake(t);
    return t;
}

void dispatch_close(struct dispatch_target *t) {
    if (t == NULL)
        return;
    unblock(t);
    while (!TAILQ_EMPTY(&t->sent))
        dispatch_complete(TAILQ_FIRST(&t->sent), &interrupted);
    TAILQ_CONCAT(&t->sent, &t->claimed, link);
    while (!TAILQ_EMPTY(&t->sent))
        dispatch_complete(TAILQ_FIRST(&t->sent), &released);
    t->is_closed = true;
    dispatch_wake(t);
}

static void target_free(struct dispatch_target *t) {
    assert(t->is_closed);
    consumer_detach(&t->consumer);
    free_completed(t, SIZE_MAX);
    TAILQ_REMOVE(&t->all->targets, t, link);
    free(t->name);
    free(t);
}

void dispatch_set_window(struct dispatch_target *t, struct dispatch_window window) {
    if (window.messages > t->config.window.messages || window.bytes > t->config.window.bytes)
        dispatch_wake(t);
    t->config.window = window;
}

void dispatch_wake(struct dispatch_target *t) {
    t->needs_fill = true;
    activate(t);
}

uint32_t dispatch_in_flight(const struct dispatch_target *t) {
    return t->used.messages;
}

/* -- the dispatcher --------------------------------------------------------------------------- */

/* Waiting at the barrier makes the log commit at once. The turn that follows sends the messages. */
static void on_commit(struct barrier_waiter *w) {
    (void)w;
}

struct dispatcher *dispatcher_new(struct service *s) {
    struct dispatcher *all = mem_alloc(sizeof *all);
    all->service = s;
    all->commit.done = on_commit;
    TAILQ_INIT(&all->targets);
    TAILQ_INIT(&all->active);
    return all;
}

void dispatcher_free(struct dispatcher *all) {
    if (all == NULL)
        return;
    barrier_cancel(&all->service->barrier, &all->commit);
    for (struct dispatch_target *t = TAILQ_FIRST(&all->targets), *next; t != NULL; t = next) {
        next = TAILQ_NEXT(t, link);
        target_free(t);
    }
    free(all);
}

/* Looks for the queues that did not exist. */
static void rescan(struct dispatcher *all, int64_t now) {
    all->rescan_at = now + RESCAN_MS;
    for (struct dispatch_target *t = TAILQ_FIRST(&all->targets); t; t = TAILQ_NEXT(t, link)) {
        if (t->consumer.source == NULL)
            dispatch_wake(t);
    }
}

static bool has_work(const struct dispatch_target *t) {
    return !TAILQ_EMPTY(&t->claimed) || !TAILQ_EMPTY(&t->completed) ||
           (t->needs_fill && t->used.messages < t->config.window.messages);
}

/* A target that claims moves to the end of the active list, so the targets of a full pool take turns. */
static void fill_all(struct dispatcher *all) {
    struct target_list served = TAILQ_HEAD_INITIALIZER(served);
    for (struct dispatch_target *t = TAILQ_FIRST(&all->active), *next; t != NULL; t = next) {
        next = TAILQ_NEXT(t, active_link);
        if (fill(t)) {
            TAILQ_REMOVE(&all->active, t, active_link);
            TAILQ_INSERT_TAIL(&served, t, active_link);
        } else if (!has_work(t)) {
            TAILQ_REMOVE(&all->active, t, active_link);
            t->is_active = false;
            if (t->is_closed)
                target_free(t);
        }
    }
    TAILQ_CONCAT(&all->active, &served, active_link);
}

int64_t dispatcher_turn(struct dispatcher *all, int64_t now) {
    struct service *s = all->service;
    if (now >= all->rescan_at || s->test_clock || s->is_time_reset)
        rescan(all, now);
    if (TAILQ_EMPTY(&all->active))
        return TIME_NEVER;
    struct dispatch_target *t;
    for (t = TAILQ_FIRST(&all->active); t != NULL; t = TAILQ_NEXT(t, active_link)) {
        send_step(t, now);
        settle_step(t, now);
    }
    fill_all(all);
    int64_t due = all->has_worked ? now : TIME_NEVER;
    all->has_worked = false;
    for (t = TAILQ_FIRST(&all->active); t != NULL; t = TAILQ_NEXT(t, active_link)) {
        const struct dispatch *last = TAILQ_LAST(&t->claimed, dispatch_list);
        if (last != NULL && all->commit.link == NULL && !service_is_committed(s, last->position))
            service_wait(s, &all->commit);
    }
    return due;
}

bool dispatcher_is_idle(const struct dispatcher *all) {
    return all->unsettled == 0;
}
