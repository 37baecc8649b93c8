/* R1 A receiver that can take a message waits: as a subscriber of its queue, in sb->polled, or for its session's wake.
 * R2 One that cannot (no credit, session window or output space) need not wait, because on_flow is called when
 *    that changes. A drain that is cut short by these stays pending. */
#include "servicebus/receive.h"

#include "engine/dead_letters/letter_leases.h"
#include "engine/queues.h"
#include "engine/routing/topology.h"
#include "servicebus/directory.h"
#include "servicebus/session.h"
#include "servicebus/settle.h"

#include <assert.h>
#include <stdio.h>

enum { CLAIM_MESSAGES = 128, CLAIM_BYTES = 64 * 1024, DISK_RETRY_MS = 1000 };

/* -- waiting --------------------------------------------------------------------------------- */

static void stop_waiting(struct sb_link *l) {
    if (l->subscriber.at != NULL)
        subscribers_remove(&l->sb->service->subscribers, &l->subscriber);
    if (l->is_polled)
        TAILQ_REMOVE(&l->sb->polled, l, in_polled);
    l->is_polled = false;
}

static void start_polling(struct sb_link *l) {
    TAILQ_INSERT_TAIL(&l->sb->polled, l, in_polled);
    l->is_polled = true;
}

static void retry_later(struct sb_link *l) {
    start_polling(l);
    if (l->sb->retry_at == TIME_NEVER)
        l->sb->retry_at = service_now(l->sb->service) + DISK_RETRY_MS;
}

static uint32_t room_of(struct sb_link *l) {
    uint32_t room = amqp1_room(l->amqp);
    return room == 0 || sb_connection_is_congested(l->connection) ? 0 : room;
}

/* -- delivering ------------------------------------------------------------------------------ */

static void deliver(struct sb_link *l, uint64_t id) {
    struct servicebus *sb = l->sb;
    struct engine *e = sb->service->engine;
    struct sb_lock lock = {.id = id, .lease = engine_claim_info(e, id).lease};
    struct message_view m;
    enum err err = engine_message(e, l->entity.name, id, &m);
    assert(err == OK); /* it has just been claimed */
    lock.generation = m.generation;
    uint8_t tag[AMQP1_UUID_BYTES];
    sb_lock_write(&lock, SB_TOKEN_TAG, tag);
    buf_clear(&sb->message);
    sb_message_encode(sb, &m, l->deletes ? NULL : &lock, &sb->message);
    amqp1_send(l->amqp, &(struct amqp1_delivery){.is_settled = l->deletes,
                                                 .tag = span_of(tag, sizeof tag),
                                                 .message = buf_span(&sb->message)});
    if (l->deletes)
        sb_complete_later(l, &lock);
}

/* Claims and delivers up to `count` messages. */
static enum err deliver_some(struct sb_link *l, uint32_t count, size_t *ret_n) {
    struct service *s = l->sb->service;
    const struct claim claim = {.count = count < CLAIM_MESSAGES ? count : CLAIM_MESSAGES,
                                .bytes_max = CLAIM_BYTES,
                                .worker = span_str(l->worker_name),
                                .lock = sb_session_lock(l),
                                .holder = l->worker};
    uint64_t ids[CLAIM_MESSAGES];
    *ret_n = 0;
    if (l->entity.is_transfer) /* a failed forward is an ordinary dead letter */
        return OK;
    enum err e = (l->entity.is_dead_letter ? engine_claim_letters : engine_claim)(
        s->engine, service_now(s), l->entity.name, &claim, ids, ret_n);
    for (size_t i = 0; e == OK && i < *ret_n; i++)
        deliver(l, ids[i]);
    sb_completions_flush(l->sb);
    if (*ret_n > 0)
        sb_connection_touch(l->connection);
    return e;
}

/* Closes the link if its queue was deleted. */
static bool check_queue(struct sb_link *l) {
    struct queue_view q;
    if (engine_queue_brief(l->sb->service->engine, l->entity.name, &q) == OK && q.deleted_at == 0)
        return true;
    struct sb_error error;
    sb_fail_not_found(&error, l->entity.path);
    sb_link_close(l, &error);
    return false;
}

/* Waits for the next message, behind the queue's other receivers. `e` is the result of the last claim. */
static void wait_again(struct sb_link *l, enum err e) {
    struct service *s = l->sb->service;
    struct sb_error error;
    if (e == OK && (l->session != NULL || room_of(l) == 0))
        return;
    if (e == OK && !l->entity.is_dead_letter)
        e = subscribers_add(&s->subscribers, service_now(s), l->entity.name, &l->subscriber);
    else if (e == OK)
        start_polling(l);
    if (e == ERR_DISK_FULL)
        retry_later(l);
    else if (!sb_check(&error, e, l->entity.path))
        sb_link_close(l, &error);
}

/* Dead letters, sessions and drains cannot wait for the queue to offer messages. */
static void on_flow(struct sb_link *l) {
    bool claims_now = l->entity.is_dead_letter || l->session != NULL || l->amqp->is_draining;
    if (l->session != NULL && sb_session_lock(l) == NULL)
        return;
    if (l->subscriber.at != NULL && !claims_now && l->amqp->credit > 0)
        return;
    stop_waiting(l);
    if (!check_queue(l))
        return;
    enum err e = OK;
    size_t n = 1;
    for (uint32_t room; claims_now && e == OK && n > 0 && (room = room_of(l)) > 0;)
        e = deliver_some(l, room, &n);
    if (l->amqp->is_draining && (n == 0 || l->amqp->credit == 0)) {
        amqp1_drained(l->amqp);
        sb_connection_touch(l->connection);
    }
    wait_again(l, e);
}

/* False tells the caller that the queue is empty, so a link that merely steps aside returns true. */
static bool on_offer(struct subscriber *subscriber, bool is_shared) {
    struct sb_link *l = (struct sb_link *)subscriber;
    uint32_t room = room_of(l);
    size_t n = 0;
    if (!check_queue(l))
        return true;
    bool is_replaced =
        engine_watched(l->sb->service->engine, l->entity.name) != subscriber_queue(subscriber);
    enum err e = room > 0 && !is_replaced ? deliver_some(l, is_shared ? 1 : room, &n) : OK;
    if (e == OK && n == 0 && room > 0 && !is_replaced)
        return false;
    stop_waiting(l);
    wait_again(l, e);
    return true;
}

bool sb_receivers_are_due(const struct servicebus *sb) {
    return !TAILQ_EMPTY(&sb->polled) &&
           sb->letter_arrivals != engine_letter_arrivals(sb->service->engine);
}

void sb_receivers_poll(struct servicebus *sb) {
    bool is_retry_due = sb->retry_at <= service_now(sb->service);
    if (!is_retry_due && !sb_receivers_are_due(sb))
        return;
    sb->letter_arrivals = engine_letter_arrivals(sb->service->engine);
    if (is_retry_due)
        sb->retry_at = TIME_NEVER;
    size_t count = 0;
    for (const struct sb_link *l = TAILQ_FIRST(&sb->polled); l != NULL;
         l = TAILQ_NEXT(l, in_polled))
        count++;
    while (count-- > 0)
        on_flow(TAILQ_FIRST(&sb->polled)); /* takes it off the front */
}

/* -- the link -------------------------------------------------------------------------------- */

static bool check_source(const struct sb_link *l, const struct amqp1_attach *attach,
                         struct sb_error *error) {
    struct engine *e = l->sb->service->engine;
    struct queue_view q;
    struct queue_amqp_view declared;
    if (l->entity.kind == SB_TOPIC)
        return sb_fail(error, SB_NOT_ALLOWED,
                       "Messages cannot be received from a topic. Use one of its subscriptions.");
    if (engine_queue_brief(e, l->entity.name, &q) != OK)
        return sb_fail_not_found(error, l->entity.path);
    if (engine_queue_amqp(e, l->entity.name, &declared) == OK && declared.exclusive)
        return sb_fail(error, SB_NOT_ALLOWED,
                       "The queue is exclusive to an AMQP 0-9-1 connection.");
    if (q.effective->refuses_receives && !l->entity.is_dead_letter)
        return sb_fail(error, SB_ENTITY_DISABLED,
                       "The messaging entity '%.*s' is currently disabled for receiving.",
                       SB_TEXT(l->entity.path));
    if (q.effective->forward_to.n > 0 && !l->entity.is_dead_letter)
        return sb_fail(
            error, SB_NOT_ALLOWED,
            "Cannot create a message receiver on an entity with auto-forwarding enabled.");
    if (q.effective->is_push && !l->entity.is_dead_letter)
        return sb_check(error, ERR_PUSH_QUEUE, l->entity.path);
    const struct amqp1_value filters = amqp1_decode(attach->source.filter);
    struct amqp1_value session;
    bool wants_session = amqp1_map_find(&filters, span_str(SB_SESSION_FILTER), &session);
    bool has_sessions = q.effective->requires_key && !l->entity.is_dead_letter;
    if (has_sessions && !wants_session)
        return sb_fail(
            error, SB_NOT_ALLOWED,
            "It is not possible for an entity that requires sessions to create a non-sessionful message receiver.");
    if (wants_session && !has_sessions)
        return sb_fail(error, SB_NOT_ALLOWED,
                       "A session receiver needs an entity that requires sessions.");
    return filters.count == (wants_session ? 2 : 0) ||
           sb_fail(error, SB_NOT_IMPLEMENTED, "Filters on a link are not supported.");
}

static void join_workers(struct sb_link *l, const struct amqp1_attach *attach) {
    struct service *s = l->sb->service;
    struct sb_connection *c = l->connection;
    const struct amqp1_value properties = amqp1_decode(attach->properties);
    const struct amqp1_value given = amqp1_map_get(&properties, "com.microsoft:receiver-name");
    const struct principal *p = sb_access_find(l->sb, &c->access, ACTION_CONSUME, &l->entity);
    if (given.bytes.n > 0 && amqp1_is_text(&given) && span_is_utf8(given.bytes))
        snprintf(l->worker_name, sizeof l->worker_name, "%.*s",
                 SB_TEXT(span_cut_utf8(given.bytes, LIMIT_WORKER)));
    else
        snprintf(l->worker_name, sizeof l->worker_name, "%.*s@%s",
                 SB_TEXT(span_cut_utf8(principal_name(s, p), LIMIT_WORKER / 2)),
                 conn_peer(c->conn));
    if (l->entity.is_dead_letter) /* it does not work on the queue */
        return;
    const struct worker_who who = {.protocol = "servicebus",
                                   .queue = l->entity.name,
                                   .name = span_str(l->worker_name),
                                   .address = span_str(conn_peer(c->conn)),
                                   .client = span_str(c->client)};
    l->worker = workers_join(&s->workers, service_now(s), &who);
    sb_directory_add_consumer(l);
}

static bool on_attach(struct sb_link *l, const struct amqp1_attach *attach,
                      struct sb_error *error) {
    if (!check_source(l, attach, error))
        return false;
    l->deletes = attach->send_mode == AMQP1_SEND_SETTLED;
    l->subscriber.take = on_offer;
    join_workers(l, attach);
    const struct amqp1_value filters = amqp1_decode(attach->source.filter);
    struct amqp1_value session;
    if (amqp1_map_find(&filters, span_str(SB_SESSION_FILTER), &session))
        return sb_session_attach(l, attach, &session, error);
    amqp1_accept(l->amqp, l->sb->service->limits.payload_bytes_most, span_of(NULL, 0),
                 span_of(NULL, 0));
    return true;
}

/* Locks outlive the link, except in a session. */
static void on_release(struct sb_link *l) {
    sb_session_release(l);
    stop_waiting(l);
    sb_directory_remove_consumer(l);
    workers_leave(&l->sb->service->workers, l->worker);
}

const struct sb_link_type sb_receiver = {.action = ACTION_CONSUME,
                                         .attach = on_attach,
                                         .flow = on_flow,
                                         .outcome = sb_settle_outcome,
                                         .release = on_release};
