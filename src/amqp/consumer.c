/* Consumers, and whose turn it is.
 *
 * A queue is scheduled when something of it may go: a message became ready (the engine says so), a
 * consumer came, or has room again. Once a turn each scheduled queue gives what is ready to its
 * consumers with room: those of the highest priority, one message each in turn. It is scheduled again
 * when the turn's measure was full; when it is empty, or nobody has room, whoever changes that
 * schedules it.
 *
 * Room: less unacknowledged than the consumer's and the channel's prefetch, and a connection whose
 * output does not pile up. */
#include "amqp/front.h"
#include "engine/queues.h"

#include "base/mem.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

enum {
    DELIVER_PER_TURN = 1024,       /* messages of one queue */
    DELIVER_AT_ONCE = 128,         /* claimed for one consumer */
    BODIES_AT_ONCE = 8,            /* large ones on their way to a session */
    DELIVER_BYTES_AT_ONCE = 65536, /* payloads of them */
    UNACKED_MAX = 1000000,         /* of a channel without any limit of its own */
};

/* -- life ------------------------------------------------------------------------------------ */

struct consumer *consumer_find(const struct channel *c, struct span tag) {
    struct consumer *k = c->consumers;
    while (k != NULL && !span_equal(k->tag, tag))
        k = k->next;
    return k;
}

static void join_ring(struct amqp_queue *q, struct consumer *k) {
    if (q->consumers == NULL) {
        q->consumers = k->next_of_queue = k->previous_of_queue = k;
        q->priority_most = k->priority;
        return;
    }
    if (k->priority > q->priority_most)
        q->priority_most = k->priority;
    struct consumer *first = q->consumers, *last = first->previous_of_queue;
    k->next_of_queue = first;
    k->previous_of_queue = last;
    last->next_of_queue = first->previous_of_queue = k;
}

static void leave_ring(struct amqp_queue *q, struct consumer *k) {
    if (k->next_of_queue == k) {
        q->consumers = NULL;
        return;
    }
    k->next_of_queue->previous_of_queue = k->previous_of_queue;
    k->previous_of_queue->next_of_queue = k->next_of_queue;
    if (q->consumers == k)
        q->consumers = k->next_of_queue;
}

/* The single active consumer: of the highest priority the one that came first. */
static struct consumer *elect(const struct amqp_queue *q) {
    struct consumer *best = q->consumers;
    if (best == NULL)
        return NULL;
    for (struct consumer *k = best->next_of_queue; k != q->consumers; k = k->next_of_queue) {
        if (k->priority > best->priority ||
            (k->priority == best->priority && k->number < best->number))
            best = k;
    }
    return best;
}

/* As the stories of messages name it. */
static struct span worker_of(struct amqp *a, const struct session *s) {
    if (s->name != NULL && s->name[0] != 0)
        return span_cut_utf8(span_str(s->name), LIMIT_WORKER);
    buf_clear(&a->scratch);
    buf_add_str(&a->scratch, s->user);
    buf_add_byte(&a->scratch, '@');
    buf_add_str(&a->scratch, conn_peer(s->conn));
    return span_cut_utf8(buf_span(&a->scratch), LIMIT_WORKER);
}

static struct worker_who who_of(const struct session *s, struct span queue) {
    return (struct worker_who){.protocol = "amqp",
                               .queue = queue,
                               .name = worker_of(s->amqp, s),
                               .address = span_str(conn_peer(s->conn)),
                               .client = span_str(s->client != NULL ? s->client : "")};
}

void consumer_new(struct channel *c, struct amqp_queue *q, const struct consumer *like) {
    struct consumer *k = mem_alloc(sizeof *k + like->tag.n);
    uint8_t *tag = (uint8_t *)(k + 1);
    *k = *like;
    memcpy(tag, like->tag.p, like->tag.n);
    k->tag = span_of(tag, like->tag.n);
    k->channel = c;
    k->queue = q;
    k->number = ++c->session->amqp->consumer_numbers;
    k->credit.used = 0;
    struct worker_who who = who_of(c->session, q->name);
    who.tag = k->tag;
    struct service *service = c->session->amqp->service;
    k->worker = workers_join(&service->workers, service_now(service), &who);

    k->next = c->consumers;
    k->link = &c->consumers;
    if (k->next != NULL)
        k->next->link = &k->next;
    c->consumers = k;
    c->session->consumer_count++;

    registry_watch(q);
    join_ring(q, k);
    q->consumer_count++;
    q->has_exclusive_consumer = k->is_exclusive;
    if (q->is_single && q->active == NULL)
        q->active = k;
    queue_schedule(q);
}

/* The last consumer of a queue went. */
static void without_consumers(struct amqp_queue *q) {
    struct amqp *a = q->amqp;
    q->has_exclusive_consumer = false;
    registry_unwatch(q);
    if (q->is_gone)
        return;
    if (q->is_auto_delete) {
        /* When there is no room on the disk for it, it stays, and goes when it was used again. */
        enum err e = registry_delete(a, q->name, span_str("amqp"), "auto-delete");
        (void)e;
        return;
    }
    if (q->expires_ms >= 0)
        registry_touch(a, q->name, q->expires_ms);
}

/* Until it has it, the session gets nothing else. */
static void await_suspect(struct session *s, struct consumer *k) {
    bool is_over = s->awaits_suspect != NULL && k == NULL;
    s->awaits_suspect = k;
    if (is_over)
        session_schedule(s);
}

void consumer_free(struct consumer *k) {
    struct amqp_queue *q = k->queue;
    struct channel *c = k->channel;
    workers_leave(&q->amqp->service->workers, k->worker);
    k->worker = 0;
    *k->link = k->next;
    if (k->next != NULL)
        k->next->link = k->link;
    leave_ring(q, k);
    c->session->consumer_count--;
    if (c->session->awaits_suspect == k)
        await_suspect(c->session, NULL);
    q->consumer_count--;
    if (c->turn == k)
        c->turn = k->next;
    if (q->active == k)
        q->active = q->is_gone ? NULL : elect(q);
    k->is_gone = true;
    if (k->credit.used == 0)
        free(k);

    q->source.refs++;
    if (q->consumer_count == 0)
        without_consumers(q);
    else
        queue_schedule(q);
    q->source.refs--;
    registry_release(q);
}

void consumer_settled(struct consumer *k) {
    k->credit.used--;
    if (k->is_gone && k->credit.used == 0)
        free(k);
}

void consumer_end(struct consumer *k) {
    struct channel *c = k->channel;
    if (c->session->can_cancel_notify && !c->is_closing && c->session->phase == OPEN) {
        amqp_basic_cancel_t cancel = {.consumer_tag = method_bytes(k->tag), .nowait = 1};
        channel_send(c, true, AMQP_BASIC_CANCEL_METHOD, &cancel);
    }
    consumer_free(k);
}

/* -- scheduling ------------------------------------------------------------------------------ */

void queue_schedule(struct amqp_queue *q) {
    struct amqp *a = q->amqp;
    if (q->is_scheduled || q->is_gone)
        return;
    q->is_scheduled = true;
    q->next_scheduled = NULL;
    *a->scheduled_last = q;
    a->scheduled_last = &q->next_scheduled;
}

void channel_schedule(struct channel *c) {
    for (struct consumer *k = c->turn; k != NULL; k = k->next)
        queue_schedule(k->queue);
    for (struct consumer *k = c->consumers; k != c->turn; k = k->next)
        queue_schedule(k->queue);
}

void session_schedule(struct session *s) {
    for (uint32_t i = 0; i < s->channel_cap; i++) {
        if (s->channels[i] != NULL)
            channel_schedule(s->channels[i]);
    }
}

/* -- whose turn it is ------------------------------------------------------------------------ */

/* Some large bodies on their way are no reason to let a queue drop the next. */
static bool is_congested(struct session *s, bool is_over) {
    bool has_room = is_over && s->bodies != NULL && s->body_count <= BODIES_AT_ONCE &&
                    session_backlog(s) <= LIMIT_AMQP_PRESSED;
    return !has_room && session_is_congested(s, is_over);
}

static uint32_t room_of(const struct consumer *k, bool is_over) {
    const struct channel *c = k->channel;
    if (c->is_closing || c->session->phase != OPEN || is_congested(c->session, is_over))
        return 0;
    if (c->session->has_suspect || (c->session->awaits_suspect != NULL &&
                                    (c->session->awaits_suspect != k || c->session->unacked > 0)))
        return 0;
    uint32_t room = DELIVER_AT_ONCE;
    if (k->no_ack)
        return room;
    if (c->unacked.count >= UNACKED_MAX)
        return 0;
    return credit_allows(&c->credit, credit_allows(&k->credit, room));
}

struct choice {
    struct consumer *consumer; /* NULL: nobody has room */
    uint32_t room;
};

/* The active consumer of a quorum queue makes way for one of a higher priority when it has settled all
 * it has, and gets nothing more until then; that of a classic queue stays. As in RabbitMQ 4. */
static bool may_go_on(struct amqp_queue *q) {
    if (!q->is_quorum || q->active == NULL || q->priority_most <= q->active->priority)
        return true;
    struct consumer *first = elect(q);
    q->priority_most = first->priority;
    if (first->priority > q->active->priority) {
        if (q->active->credit.used > 0)
            return false;
        q->active = first;
    }
    return true;
}

/* The next one. Alone with its priority it may have several at once, else one. `is_over`: what nobody
 * takes is dropped. */
static struct choice choose(struct amqp_queue *q, bool is_over) {
    struct choice best = {0};
    bool has_equals = false;
    if (q->is_single) {
        if (!may_go_on(q))
            return best;
        best.consumer = q->active;
        best.room = q->active != NULL ? room_of(q->active, is_over) : 0;
        if (best.room == 0)
            best.consumer = NULL;
        return best;
    }
    struct consumer *k = q->consumers;
    if (k == NULL)
        return best;
    int32_t most = k->priority;
    do {
        most = k->priority > most ? k->priority : most;
        if (best.consumer == NULL || k->priority >= best.consumer->priority) {
            uint32_t room = room_of(k, is_over);
            if (room > 0 && best.consumer != NULL && k->priority == best.consumer->priority) {
                has_equals = true;
            } else if (room > 0) {
                best = (struct choice){.consumer = k, .room = room};
                has_equals = false;
            }
        }
        if (has_equals && best.consumer->priority >= q->priority_most)
            break; /* nobody comes before these */
        k = k->next_of_queue;
    } while (k != q->consumers);
    if (k == q->consumers)
        q->priority_most = most; /* all were looked at */
    if (has_equals)
        best.room = 1;
    return best;
}

/* -- delivering ------------------------------------------------------------------------------ */

static enum err claim(struct channel *c, struct span queue, uint32_t count, uint32_t worker,
                      uint64_t *ret_ids, size_t *ret_n, bool *ret_alone) {
    struct amqp *a = c->session->amqp;
    *ret_alone = false;
    const struct claim what = {
        .count = count,
        .lease_ms = CLAIM_HELD,
        .bytes_max = DELIVER_BYTES_AT_ONCE,
        .worker = worker_of(a, c->session),
        .holder = worker,
        .is_busy = c->session->unacked > 0,
        .ret_alone = ret_alone,
    };
    return engine_claim(a->service->engine, service_now(a->service), queue, &what, ret_ids, ret_n);
}

static void deliver(struct consumer *k, const uint64_t *ids, size_t n) {
    struct channel *c = k->channel;
    struct amqp *a = c->session->amqp;
    struct amqp_queue *q = k->queue;
    struct buf *out = session_out(c->session, true);
    for (size_t i = 0; i < n; i++) {
        struct message_view m;
        struct log_part *payload;
        enum err e = engine_message_in_parts(a->service->engine, q->name, ids[i], &m, &payload);
        assert(e == OK); /* it was claimed a moment ago */
        const struct handout h = {
            .channel = c,
            .message = &m,
            .payload = payload,
            .tag = ++c->delivery_tag,
            .consumer_tag = k->tag,
            .with_ids = k->wants_ids,
            .is_quorum = q->is_quorum,
        };
        handout_write(out, &h);
        if (k->no_ack) {
            settler_add(a->settler, &q->source, ids[i], m.deliveries, SETTLE_SUCCEED, WAS_TRIED);
            continue;
        }
        const struct delivery d = {.tag = c->delivery_tag,
                                   .id = ids[i],
                                   .lease = m.deliveries,
                                   .source = &q->source,
                                   .consumer = k};
        delivery_add(c, &d);
    }
}

enum delivered { DELIVERED_ALL, DELIVERED_SOME, DELIVERED_STUCK };

/* Gives the next consumer that has room up to `most` messages. ALL: there are none, or nobody has room. */
static enum delivered deliver_next(struct amqp_queue *q, bool is_over, uint32_t most,
                                   size_t *ret_n) {
    uint64_t ids[DELIVER_AT_ONCE];
    struct choice next = choose(q, is_over);
    if (next.consumer == NULL)
        return DELIVERED_ALL;
    struct session *s = next.consumer->channel->session;
    size_t n = 0;
    bool is_alone;
    enum err e = claim(next.consumer->channel, q->name, next.room < most ? next.room : most,
                       next.consumer->worker, ids, &n, &is_alone);
    await_suspect(s, is_alone && n == 0 ? next.consumer : NULL);
    if (e != OK || n == 0)
        return e != OK && e != ERR_PUSH_QUEUE ? DELIVERED_STUCK : DELIVERED_ALL;
    s->has_suspect = is_alone && !next.consumer->no_ack;
    deliver(next.consumer, ids, n);
    next.consumer->channel->turn = next.consumer->next;
    if (!q->is_single)
        q->consumers = next.consumer->next_of_queue;
    *ret_n = n;
    return DELIVERED_SOME;
}

/* SOME: there may be more, and somebody has room for it. */
static enum delivered queue_deliver(struct amqp_queue *q) {
    const struct queue *handle = subscriber_queue(&q->subscriber);
    bool is_over = engine_is_over(handle);
    for (size_t given = 0, n = 0; given < DELIVER_PER_TURN || is_over; given += n) {
        enum delivered d = deliver_next(q, is_over, DELIVER_AT_ONCE, &n);
        if (d != DELIVERED_SOME)
            return d;
        is_over = engine_is_over(handle);
    }
    return DELIVERED_SOME;
}

/* Deleted; or made anew under the same name, and the consumers are not of that one. */
static bool is_deleted(const struct amqp_queue *q) {
    struct engine *e = q->amqp->service->engine;
    struct queue_view v;
    if (engine_queue_brief(e, q->name, &v) != OK)
        return true;
    return v.ready == 0 && engine_watched(e, q->name) != subscriber_queue(&q->subscriber);
}

bool queue_take(struct subscriber *s, bool is_shared) {
    struct amqp_queue *q =
        (struct amqp_queue *)(void *)((char *)s - offsetof(struct amqp_queue, subscriber));
    if (is_deleted(q)) {
        registry_gone(q);
        return false;
    }
    queue_schedule(q); /* what is left, in this turn */
    size_t n = 0;
    return is_shared && !q->amqp->is_draining && deliver_next(q, false, 1, &n) == DELIVERED_SOME;
}

void queues_deliver(struct amqp *a) {
    struct amqp_queue *first = a->scheduled_first, *q;
    if (first == NULL || a->is_draining)
        return;
    a->scheduled_first = NULL;
    a->scheduled_last = &a->scheduled_first;
    a->is_stuck = false;
    while ((q = first) != NULL) {
        first = q->next_scheduled;
        q->is_scheduled = false;
        enum delivered d = q->consumers != NULL ? queue_deliver(q) : DELIVERED_ALL;
        if (d != DELIVERED_ALL)
            queue_schedule(q);
        a->is_stuck = a->is_stuck || d == DELIVERED_STUCK;
        registry_release(q);
    }
}

/* -- basic.get ------------------------------------------------------------------------------- */

enum err queue_get(struct channel *c, const struct place *queue, bool no_ack, bool is_quorum) {
    struct amqp *a = c->session->amqp;
    uint64_t id;
    size_t n = 0;
    bool is_alone = false;
    const struct worker_who who = who_of(c->session, queue->scoped);
    uint32_t worker = workers_ask(&a->service->workers, service_now(a->service), &who);
    enum err e =
        c->session->has_suspect ? OK : claim(c, queue->scoped, 1, worker, &id, &n, &is_alone);
    if (e != OK)
        return e;
    c->session->has_suspect |= is_alone && n > 0 && !no_ack;
    if (n == 0) {
        amqp_basic_get_empty_t empty = {.cluster_id = amqp_empty_bytes};
        channel_send(c, true, AMQP_BASIC_GET_EMPTY_METHOD, &empty);
        return OK;
    }
    struct queue_view v;
    struct message_view m;
    e = engine_queue_brief(a->service->engine, queue->scoped, &v);
    uint64_t ready = e == OK ? v.ready : 0;
    struct log_part *payload;
    e = engine_message_in_parts(a->service->engine, queue->scoped, id, &m, &payload);
    assert(e == OK); /* it was claimed a moment ago */
    const struct handout h = {
        .channel = c,
        .message = &m,
        .payload = payload,
        .tag = ++c->delivery_tag,
        .is_get = true,
        .is_quorum = is_quorum,
        .ready = ready > UINT32_MAX ? UINT32_MAX : (uint32_t)ready,
    };
    handout_write(session_out(c->session, true), &h);
    struct amqp_queue *q = registry_need(a, queue->scoped);
    if (no_ack) {
        settler_add(a->settler, &q->source, id, m.deliveries, SETTLE_SUCCEED, WAS_TRIED);
        return OK;
    }
    const struct delivery d = {
        .tag = c->delivery_tag, .id = id, .lease = m.deliveries, .source = &q->source};
    delivery_add(c, &d);
    return OK;
}
