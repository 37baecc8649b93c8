/* basic.consume and basic.get, on top of service/consumers/consumer.h. */
#include "engine/queues.h"
#include "engine/unseen_failures.h"
#include "protocols/amqp/front.h"
#include "service/consumers/auto_acks.h"

#include "base/mem.h"
#include "model/dialect/workflow.h"
#include "service/consumers/reply_limit.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    DELIVERY_MESSAGES_MAX = 128,
    DELIVERY_BYTES_MAX = 65536,
    URGENT_BODIES_MAX = 8, /* large bodies that a connection may be sending */
    EXAMINED_MAX = 16,     /* a consumer's first deliveries show whether it runs Celery or Taskiq */
    UNACKED_MAX = 1000000, /* of a channel, whatever its prefetch */
};

/* The name in a message's history. It may be in the scratch buffer. */
static struct span worker_name(const struct session *s) {
    struct buf *name = &s->amqp->scratch;
    if (s->name != NULL && s->name[0] != 0)
        return span_cut_utf8(span_str(s->name), LIMIT_WORKER);
    buf_clear(name);
    buf_add_str(name, s->user);
    buf_add_byte(name, '@');
    buf_add_str(name, conn_peer(s->conn));
    return span_cut_utf8(buf_span(name), LIMIT_WORKER);
}

static struct worker_who worker_identity(const struct session *s, struct span queue) {
    return (struct worker_who){.protocol = "amqp",
                               .queue = queue,
                               .name = worker_name(s),
                               .version = span_str(s->version != NULL ? s->version : ""),
                               .address = span_str(conn_peer(s->conn)),
                               .process = span_str(s->process != NULL ? s->process : ""),
                               .client = span_str(s->client != NULL ? s->client : "")};
}

/* What a consumer without a hook shows of this message's failure. */
static enum feedback feedback_for(const struct message_view *m) {
    return celery_is_task(m->headers, m->payload) ? FEEDBACK_NO_HOOK
           : taskiq_is_task(m->headers)           ? FEEDBACK_TASKIQ
                                                  : FEEDBACK_SETTLEMENTS;
}

/* Writes a claimed message with the channel's next tag. `h` supplies the method. *ret is the delivery without a consumer.
 * `ret_feedback` may be NULL. False if the message has become unreadable. */
static bool send_message(struct handout h, struct delivery_source *source, uint64_t id,
                         struct delivery *ret, enum feedback *ret_feedback) {
    struct session *s = h.channel->session;
    struct message_view m;
    enum err e =
        engine_message_in_parts(s->amqp->service->engine, source->name, id, &m, &h.payload);
    assert(e == OK); /* it was just claimed */
    if (m.is_damaged)
        return false;
    if (ret_feedback != NULL)
        *ret_feedback = feedback_for(&m);
    h.message = &m;
    h.tag = ++h.channel->delivery_tag;
    handout_write(session_out(s, true), &h);
    session_charge(s);
    buf_clear(&s->consumed_queue);
    buf_add_span(&s->consumed_queue, source->name);
    *ret = (struct delivery){.tag = h.tag, .id = id, .lease = m.deliveries, .source = source};
    return true;
}

/* -- basic.consume --------------------------------------------------------------------------- */

static bool is_congested(struct session *s, bool is_urgent) {
    bool has_room = is_urgent && s->bodies != NULL && s->body_count <= URGENT_BODIES_MAX &&
                    session_backlog(s) <= LIMIT_AMQP_PRESSED;
    return !has_room && session_is_congested(s, is_urgent);
}

static struct room on_room(struct consumer *consumer, bool is_urgent) {
    struct channel *c = ((struct amqp_consumer *)consumer)->channel;
    bool is_full = !consumer->is_presettled && c->unacked.count >= UNACKED_MAX;
    c->is_full |= is_full;
    if (is_full || c->is_closing || c->session->phase != OPEN ||
        is_congested(c->session, is_urgent))
        return (struct room){0};
    return (struct room){.messages = DELIVERY_MESSAGES_MAX, .bytes = DELIVERY_BYTES_MAX};
}

static void on_deliver(struct consumer *consumer, const uint64_t *ids, size_t n) {
    struct amqp_consumer *k = (struct amqp_consumer *)consumer;
    const struct handout h = {.channel = k->channel,
                              .consumer_tag = k->tag,
                              .with_ids = k->wants_ids,
                              .is_quorum = k->is_quorum};
    for (size_t i = 0; i < n; i++) {
        struct delivery d;
        const bool examines =
            k->examined < EXAMINED_MAX && consumer->feedback == FEEDBACK_SETTLEMENTS;
        enum feedback feedback = FEEDBACK_SETTLEMENTS;
        if (!send_message(h, consumer->source, ids[i], &d, examines ? &feedback : NULL)) {
            consumer_withdraw(consumer, ids[i]);
            continue;
        }
        if (feedback_hides_failures(feedback)) {
            k->channel->session->runs_celery |= feedback == FEEDBACK_NO_HOOK;
            consumer_set_feedback(consumer, feedback);
        } else if (examines) {
            k->examined++;
        }
        d.consumer = k;
        if (!consumer->is_presettled)
            delivery_add(k->channel, &d);
    }
}

static void on_ended(struct consumer *consumer, enum err why) {
    (void)why;
    struct amqp_consumer *k = (struct amqp_consumer *)consumer;
    struct channel *c = k->channel;
    if (c->session->can_cancel_notify && !c->is_closing && c->session->phase == OPEN) {
        amqp_basic_cancel_t cancel = {.consumer_tag = method_bytes(k->tag), .nowait = 1};
        channel_send(c, true, AMQP_BASIC_CANCEL_METHOD, &cancel);
    }
    amqp_consumer_cancel(k);
}

enum err amqp_consumer_new(struct channel *c, struct span queue,
                           const struct amqp_consumer *options) {
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended};
    struct session *s = c->session;
    struct amqp_consumer *k = mem_alloc(sizeof *k + options->tag.n + LIMIT_WORKER);
    uint8_t *tag = (uint8_t *)(k + 1), *name = tag + options->tag.n;
    *k = *options;
    k->channel = c;
    k->tag = span_of(memcpy(tag, options->tag.p, options->tag.n), options->tag.n);
    struct worker_who who = worker_identity(s, queue);
    who.name = span_of(memcpy(name, who.name.p, who.name.n), who.name.n);
    who.tag = k->tag;
    k->base.ops = &ops;
    k->base.claim = (struct claim){
        .lease_ms = CLAIM_HELD, .worker = who.name, .worker_version = who.version, .connection = s};
    k->base.group = &s->group;
    k->base.account = conn_account(s->conn);
    k->base.credit.limit = c->prefetch;
    k->base.shared_credit = &c->credit;
    k->base.feedback = s->has_celery_hook ? FEEDBACK_HOOK : FEEDBACK_SETTLEMENTS;
    k->base.is_round_robin = k->base.reports_settlements = true;
    enum err e = consumer_attach(s->amqp->service->consumers, &k->base, queue, &who);
    if (e != OK) {
        free(k);
        return e;
    }
    k->next = c->consumers;
    k->link = &c->consumers;
    if (k->next != NULL)
        k->next->link = &k->next;
    c->consumers = k;
    s->consumer_count++;
    return OK;
}

struct amqp_consumer *amqp_consumer_find(const struct channel *c, struct span tag) {
    struct amqp_consumer *k = c->consumers;
    while (k != NULL && !span_equal(k->tag, tag))
        k = k->next;
    return k;
}

static void free_if_unused(struct amqp_consumer *k) {
    if (k->base.source == NULL && k->base.credit.used == 0)
        free(k);
}

void amqp_consumer_cancel(struct amqp_consumer *k) {
    *k->link = k->next;
    if (k->next != NULL)
        k->next->link = k->link;
    k->channel->session->consumer_count--;
    consumer_detach(&k->base);
    free_if_unused(k);
}

void amqp_consumer_settled(struct amqp_consumer *k) {
    consumer_settled(&k->base);
    free_if_unused(k);
}

void channel_wake_consumers(struct channel *c) {
    c->is_full = false;
    for (struct amqp_consumer *k = c->consumers; k != NULL; k = k->next)
        consumer_wake(&k->base);
}

/* -- basic.get ------------------------------------------------------------------------------- */

static void send_empty(struct channel *c) {
    amqp_basic_get_empty_t empty = {.cluster_id = amqp_empty_bytes};
    channel_send(c, true, AMQP_BASIC_GET_EMPTY_METHOD, &empty);
}

static void on_memory(struct reply_waiter *w) {
    struct session *s = (struct session *)(void *)((char *)w - offsetof(struct session, memory));
    loop_timer_start(&s->retry, 0);
}

/* Postpones the frame, unless it has waited long enough: the acknowledgements behind it wait too. */
static bool await_memory(struct session *s) {
    int64_t now = loop_now(s->amqp->service->loop);
    if (s->memory_deadline == 0)
        s->memory_deadline = now + REPLY_DELAY_MS;
    if (now >= s->memory_deadline)
        return false;
    session_postpone(s);
    loop_timer_start(&s->retry, s->memory_deadline - now);
    s->memory.wake = on_memory;
    reply_wait(conn_account(s->conn), &s->memory);
    return true;
}

enum err queue_get(struct channel *c, const struct place *queue, bool no_ack, bool is_quorum) {
    struct service *s = c->session->amqp->service;
    const struct worker_who who = worker_identity(c->session, queue->scoped);
    const struct claim claim = {.count = 1,
                                .lease_ms = CLAIM_HELD,
                                .worker = who.name,
                                .worker_version = who.version,
                                .connection = c->session,
                                .holder = workers_ask(&s->workers, service_now(s), &who)};
    uint64_t id;
    size_t n = 0;
    enum err e = consumers_fetch_within(s->consumers, conn_account(c->session->conn), queue->scoped,
                                        &claim, &c->session->group, &id, &n);
    if (e == ERR_MEMORY_FULL && await_memory(c->session))
        return OK;
    c->session->memory_deadline = 0;
    if (e != OK && e != ERR_MEMORY_FULL)
        return e;
    if (n == 0) {
        send_empty(c);
        return OK;
    }
    struct queue_view v;
    uint64_t ready = engine_queue_brief(s->engine, queue->scoped, &v) == OK ? v.ready : 0;
    const struct handout h = {.channel = c,
                              .is_get = true,
                              .is_quorum = is_quorum,
                              .ready = ready > UINT32_MAX ? UINT32_MAX : (uint32_t)ready};
    struct delivery_source *source = delivery_source_ref(s->consumers, queue->scoped);
    struct delivery d;
    const bool examines = !no_ack && !c->session->has_celery_hook;
    enum feedback feedback = no_ack ? FEEDBACK_NO_ACK : FEEDBACK_SETTLEMENTS;
    if (!send_message(h, source, id, &d, examines ? &feedback : NULL)) {
        consumers_withdraw(s->consumers, queue->scoped, id);
        consumer_group_settled(&c->session->group);
        delivery_source_unref(source);
        send_empty(c);
    } else if (no_ack) { /* the settlement takes over the reference */
        delivery_settle(c, &d, (struct settlement){.action = SETTLE_SUCCEED, .is_automatic = true});
        auto_acks_add(s->consumers, 1);
    } else {
        delivery_add(c, &d);
        delivery_source_unref(d.source);
    }
    if (feedback_hides_failures(feedback))
        engine_note_unseen_fetch(s->engine, service_now(s), queue->scoped, feedback);
    return OK;
}
