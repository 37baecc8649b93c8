#include "protocols/servicebus/receive.h"

#include "engine/prefetch.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "protocols/servicebus/session.h"
#include "protocols/servicebus/settle.h"
#include "service/receipt.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/param.h>

enum { DELIVERY_MESSAGES_MAX = 128, DELIVERY_BYTES_MAX = 64 * 1024 };
enum { ACK_CHECK_MS = 1000 };
enum { SOURCE_DISTRIBUTION_MODE = 6, SOURCE_DEFAULT_OUTCOME = 8 }; /* positions of fields */

static bool is_browser(const struct sb_link *l) {
    return l->consumer.mode == BROWSE_MESSAGES || l->consumer.mode == BROWSE_LETTERS;
}

static bool fail_refused(const struct sb_link *l, enum err why, struct sb_error *error) {
    if (why == ERR_REFUSED)
        return sb_fail(error, SB_ENTITY_DISABLED,
                       "The messaging entity '%.*s' is currently disabled for receiving.",
                       SB_TEXT(l->entity.path));
    if (why == ERR_IN_USE)
        return sb_fail(error, SB_NOT_ALLOWED, "The queue has an exclusive consumer.");
    return sb_check(error, why, l->entity.path);
}

static enum err refusal_of(const struct effective_policy *p) {
    return p->refuses_receives ? ERR_REFUSED : p->is_push ? ERR_PUSH_QUEUE : OK;
}

/* -- delivering ------------------------------------------------------------------------------ */

static uint32_t transport_room(struct sb_link *l) {
    uint32_t room = amqp1_room(l->amqp);
    return room == 0 || sb_connection_is_congested(l->connection) ? 0 : room;
}

static struct room on_room(struct consumer *c, bool is_urgent) {
    (void)is_urgent;
    struct sb_link *l = (struct sb_link *)c;
    enum err refusal =
        l->entity.is_dead_letter || is_browser(l) ? OK : refusal_of(consumer_policy(c));
    uint32_t messages = refusal == OK ? transport_room(l) : 0;
    return (struct room){MIN(messages, DELIVERY_MESSAGES_MAX), DELIVERY_BYTES_MAX, refusal};
}

/* Its deliveries have no lease. They end with the link, which the acknowledgement timeout closes. */
static bool holds_deliveries(const struct sb_link *l) {
    return l->consumer.claim.lease_ms == CLAIM_HELD;
}

static uint32_t seconds_now(const struct sb_link *l) {
    struct service *s = l->sb->service; /* a jump of the system clock must not count */
    return (uint32_t)((s->test_clock ? service_now(s) : loop_now(s->loop)) / 1000);
}

static void on_ack_timer(struct loop_timer *t) {
    struct sb_link *l = (struct sb_link *)(void *)((char *)t - offsetof(struct sb_link, ack_timer));
    struct service *s = l->sb->service;
    const struct delivery *oldest = unsettled_oldest(&l->unsettled);
    if (oldest == NULL)
        return;
    int64_t timeout_ms = consumers_ack_timeout_ms(s->consumers, l->entity.name, false);
    int64_t min_age_ms = ((int64_t)seconds_now(l) - oldest->given_s - 1) * 1000;
    bool has_unread_input = l->connection->stall.link != NULL;
    if (timeout_ms == 0 || min_age_ms < timeout_ms || has_unread_input) {
        loop_timer_start(t, ACK_CHECK_MS);
        return;
    }
    struct sb_error error;
    sb_fail(
        &error, SB_DETACH_FORCED,
        "A delivery was not settled within %" PRId64
        " ms. The limit is the queue's x-consumer-timeout, or --amqp-ack-timeout, capped by max_attempt_seconds.",
        timeout_ms);
    sb_connection_log_failure(l->connection, "settle", &error);
    l->is_overdue = true;
    sb_link_close(l, &error);
    loop_again(s->loop);
}

static void remember_unsettled(struct sb_link *l, uint32_t delivery_id,
                               const struct sb_lock *lock) {
    l->last_delivery += delivery_id - (uint32_t)l->last_delivery;
    const struct delivery d = {.tag = l->last_delivery,
                               .id = lock->id,
                               .lease = lock->lease,
                               .given_s = seconds_now(l),
                               .source = l->consumer.source};
    if (l->unsettled.count == 0 && holds_deliveries(l))
        loop_timer_start(&l->ack_timer, ACK_CHECK_MS);
    unsettled_add(&l->unsettled, &d)->source->refs++;
}

static void send_message(struct sb_link *l, uint64_t id) {
    struct servicebus *sb = l->sb;
    struct engine *e = sb->service->engine;
    bool is_locked = !l->sends_settled && !is_browser(l);
    struct sb_lock lock = {.id = id,
                           .lease = is_locked ? engine_claim_info(e, id).lease : RECEIPT_NONE};
    struct message_view m;
    if (engine_message(e, l->entity.name, id, &m) != OK) {
        consumer_withdraw(&l->consumer, id);
        return;
    }
    lock.origin = m.lease_origin;
    uint8_t tag[AMQP1_UUID_BYTES];
    sb_lock_write(&lock, SB_TOKEN_TAG, tag);
    buf_clear(&sb->message);
    sb_message_encode(sb, &m, is_locked ? &lock : NULL, l->is_plain && !is_browser(l),
                      &sb->message);
    const struct amqp1_delivery d = {.is_settled = l->sends_settled,
                                     .tag = span_of(tag, sizeof tag),
                                     .message = buf_span(&sb->message)};
    uint32_t delivery_id = amqp1_send(l->amqp, &d);
    if (is_locked && l->is_plain)
        remember_unsettled(l, delivery_id, &lock);
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    struct sb_link *l = (struct sb_link *)c;
    for (size_t i = 0; i < n; i++)
        send_message(l, ids[i]);
    sb_connection_touch(l->connection);
}

static void on_ended(struct consumer *c, enum err why) {
    struct sb_link *l = (struct sb_link *)c;
    struct sb_error error;
    fail_refused(l, why, &error);
    sb_link_close(l, &error);
}

/* A drain that a prefetch, the session's window or the connection cuts short stays pending, and this is called again. */
static void drain(struct sb_link *l) {
    const struct engine *e = l->sb->service->engine;
    const uint64_t misses = engine_prefetch_misses(e);
    while (consumer_fill(&l->consumer))
        continue;
    if (l->amqp->credit > 0 && engine_prefetch_misses(e) != misses) {
        sb_connection_retry_flow(l->connection);
    } else if (l->amqp->credit == 0 || transport_room(l) > 0) {
        amqp1_drained(l->amqp);
        sb_connection_touch(l->connection);
    }
}

static void on_flow(struct sb_link *l) {
    consumer_wake(&l->consumer);
    if (l->amqp->is_draining)
        drain(l);
}

static void forget_unsettled(void *ctx, const struct delivery *d) {
    (void)ctx;
    delivery_source_unref(d->source);
}

static void on_outcome(struct sb_link *l, const struct amqp1_outcome *o) {
    if (!is_browser(l) && !sb_outcome_prefetch(l, o)) {
        sb_connection_postpone(l->connection);
        return;
    }
    if (l->is_plain) {
        uint32_t age = (uint32_t)l->last_delivery - o->id;
        (void)unsettled_take(&l->unsettled, l->last_delivery - age, forget_unsettled, NULL);
    }
    if (!is_browser(l))
        sb_settle_outcome(l, o);
    else if (!o->is_settled)
        amqp1_settle(l->amqp, o->id, &(struct amqp1_state){.outcome = o->state->outcome});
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
    bool takes_messages = !l->entity.is_dead_letter && !is_browser(l);
    if (takes_messages && !fail_refused(l, refusal_of(q.effective), error))
        return false;
    if (q.effective->forward_to.n > 0 && !l->entity.is_dead_letter)
        return sb_fail(
            error, SB_NOT_ALLOWED,
            "Cannot create a message receiver on an entity with auto-forwarding enabled.");
    const struct amqp1_value filters = amqp1_decode(attach->source.filter);
    struct amqp1_value session;
    bool wants_session = amqp1_map_find(&filters, span_str(SB_SESSION_FILTER), &session);
    bool has_sessions = q.effective->requires_key && takes_messages;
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

static void name_worker(struct sb_link *l, const struct amqp1_attach *attach) {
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
}

static struct amqp1_value source_field(const struct amqp1_attach *attach, unsigned position) {
    const struct amqp1_value list = amqp1_decode(attach->source.fields);
    return amqp1_list_field(&list, position);
}

static bool check_options(const struct amqp1_attach *attach, struct sb_error *error) {
    const struct amqp1_value mode = source_field(attach, SOURCE_DISTRIBUTION_MODE);
    const struct amqp1_value outcome = source_field(attach, SOURCE_DEFAULT_OUTCOME);
    if (mode.type != AMQP1_NULL && !span_equal_str(amqp1_text(&mode), "move") &&
        !span_equal_str(amqp1_text(&mode), "copy"))
        return sb_fail(error, SB_NOT_IMPLEMENTED, "The distribution mode must be move or copy.");
    return outcome.type == AMQP1_NULL || outcome.number == AMQP1_RELEASED ||
           outcome.number == AMQP1_MODIFIED ||
           sb_fail(error, SB_NOT_IMPLEMENTED, "The default outcome must be released or modified.");
}

static int32_t priority_of(const struct amqp1_attach *attach) {
    const struct amqp1_value properties = amqp1_decode(attach->properties);
    const struct amqp1_value given = amqp1_map_get(&properties, "rabbitmq:priority");
    int64_t priority;
    return amqp1_integer(&given, &priority) ? (int32_t)MAX(MIN(priority, INT32_MAX), INT32_MIN) : 0;
}

static enum consumer_mode mode_of(const struct sb_link *l, const struct amqp1_attach *attach,
                                  bool has_session) {
    const struct amqp1_value distribution = source_field(attach, SOURCE_DISTRIBUTION_MODE);
    if (span_equal_str(amqp1_text(&distribution), "copy"))
        return l->entity.is_dead_letter ? BROWSE_LETTERS : BROWSE_MESSAGES;
    return l->entity.is_dead_letter ? CONSUME_LETTERS : has_session ? CONSUME_KEY : CONSUME_READY;
}

static enum err attach_consumer(struct sb_link *l) {
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended, .locked = sb_session_on_locked};
    const struct worker_who who = {.protocol = "servicebus",
                                   .queue = l->entity.name,
                                   .name = span_str(l->worker_name),
                                   .address = span_str(conn_peer(l->connection->conn)),
                                   .client = span_str(l->connection->client)};
    if (l->entity.is_transfer) /* it is always empty: a failed forward is an ordinary dead letter */
        return OK;
    l->consumer.ops = &ops;
    l->consumer.account = conn_account(l->connection->conn);
    l->consumer.claim.worker = who.name;
    l->consumer.is_presettled = l->sends_settled;
    bool is_worker = !l->entity.is_dead_letter && !is_browser(l);
    if (is_worker && l->is_plain)
        l->consumer.group = &l->connection->group;
    if (!is_browser(l) && l->is_plain) {
        l->consumer.claim.lease_ms = CLAIM_HELD;
        loop_timer_init(l->sb->service->loop, &l->ack_timer, on_ack_timer);
    }
    return consumer_attach(l->sb->service->consumers, &l->consumer, who.queue,
                           is_worker ? &who : NULL);
}

static bool on_attach(struct sb_link *l, const struct amqp1_attach *attach,
                      struct sb_error *error) {
    const struct amqp1_value filters = amqp1_decode(attach->source.filter);
    struct amqp1_value session;
    bool has_session = amqp1_map_find(&filters, span_str(SB_SESSION_FILTER), &session);
    l->consumer.mode = mode_of(l, attach, has_session);
    if (!check_source(l, attach, error) || !check_options(attach, error))
        return false;
    l->sends_settled = attach->send_mode == AMQP1_SEND_SETTLED;
    l->is_plain = !has_session && (l->entity.is_rabbitmq ||
                                   source_field(attach, SOURCE_DEFAULT_OUTCOME).type != AMQP1_NULL);
    l->consumer.priority = priority_of(attach);
    name_worker(l, attach);
    if (!fail_refused(l, attach_consumer(l), error))
        return false;
    if (has_session)
        return sb_session_attach(l, attach, &session, error);
    amqp1_accept(l->amqp, l->sb->service->limits.payload_bytes_most, span_of(NULL, 0),
                 span_of(NULL, 0));
    return true;
}

/* A link that closes in order has only prefetched its messages. If the connection broke, one of them may be the cause. */
static enum tried tried_at_end(const struct sb_link *l, bool is_broken) {
    struct sb_connection *c = l->connection;
    if (!is_broken && !l->is_overdue)
        return OLDEST_AT_CLOSE;
    c->has_lost_several |= is_broken && c->group.in_flight > 1;
    return c->has_lost_several || unsettled_has_several(&l->unsettled, UINT64_MAX) ? MAY_BE_POISON
                                                                                   : WAS_TRIED;
}

static void on_release(struct sb_link *l) {
    const struct sb_connection *c = l->connection;
    const bool is_broken = sb_connection_is_broken(c);
    if (is_broken) /* the socket may close after the messages have returned */
        consumers_note_disconnect(l->sb->service->consumers, conn_peer(c->conn));
    sb_session_release(l);
    if (l->unsettled.count > 0) {
        const enum tried tried = tried_at_end(l, is_broken);
        const struct settlement outcome = {.action = SETTLE_RETURN,
                                           .tried = tried,
                                           .requeue = tried == OLDEST_AT_CLOSE ? REQUEUE_NONE
                                                                               : REQUEUE_LOST};
        settler_abandon(l->sb->service->settler, &l->unsettled, outcome, NULL, NULL);
    }
    unsettled_release(&l->unsettled);
    if (holds_deliveries(l))
        loop_timer_close(&l->ack_timer);
    consumer_detach(&l->consumer);
}

const struct sb_link_type sb_receiver = {.action = ACTION_CONSUME,
                                         .attach = on_attach,
                                         .flow = on_flow,
                                         .outcome = on_outcome,
                                         .release = on_release};
