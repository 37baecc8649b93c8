/* The operations of $management on messages. */
#include "protocols/servicebus/management.h"

#include "base/be.h"
#include "engine/letters.h"
#include "engine/lookup.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "model/metadata/envelope.h"
#include "protocols/servicebus/encode.h"
#include "protocols/servicebus/session.h"
#include "protocols/servicebus/transaction.h"
#include "wire/amqp1/native.h"
#include "wire/amqp1/writer.h"

enum {
    PEEK_BYTES_MAX = 1024 * 1024, /* a longer page ends early */
    PEEK_STEPS_MAX = 50,          /* only the peek of a session needs more than one */
    COPY_GAP_MAX = 2000, /* deleted copies of a scheduled message that a cancellation steps over */
};

static bool read_lock(struct amqp1_items *tokens, struct sb_lock *ret, struct sb_error *error) {
    struct amqp1_value token;
    if (!amqp1_next(tokens, &token) || token.type != AMQP1_UUID)
        return sb_fail_argument(error, "lock-tokens");
    *ret = sb_lock_read(token.bytes.p, SB_TOKEN_UUID);
    return true;
}

/* Returns their number, or 0 after an error. */
static size_t read_sequences(const struct sb_request *r, uint64_t ret[static LIMIT_BATCH],
                             struct sb_error *error) {
    struct amqp1_items items;
    size_t n = 0;
    if (!sb_argument_items(r, "sequence-numbers", &items, error))
        return 0;
    while (items.left > 0) {
        struct amqp1_value v;
        int64_t number;
        if (!amqp1_next(&items, &v) || !amqp1_integer(&v, &number)) {
            sb_fail_argument(error, "sequence-numbers");
            return 0;
        }
        ret[n++] = (uint64_t)number;
    }
    return n;
}

/* -- locks ----------------------------------------------------------------------------------- */

/* `s` is NULL for a renewal. An invalid token is reported later. */
static bool prefetch_locks(struct servicebus *sb, struct amqp1_items tokens,
                           const struct sb_settlement *s, struct sb_error *error) {
    bool is_cached = true;
    for (struct sb_lock lock = {0};
         is_cached && tokens.left > 0 && read_lock(&tokens, &lock, error);)
        is_cached = s != NULL ? sb_settle_prefetch(sb, &lock, s)
                              : engine_prefetch_settle(sb->service->engine, lock.id, SETTLE_EXTEND);
    return sb_check_cached(error, is_cached);
}

bool sb_renew_lock(const struct sb_request *r, struct sb_reply *reply) {
    struct service *s = r->link->sb->service;
    const struct sb_entity *entity = &r->link->entity;
    struct amqp1_items tokens;
    struct queue_view q;
    if (!sb_argument_items(r, "lock-tokens", &tokens, &reply->error) ||
        !sb_check(&reply->error, engine_queue_brief(s->engine, entity->name, &q), entity->path) ||
        !prefetch_locks(r->link->sb, tokens, NULL, &reply->error))
        return false;
    uint32_t count = tokens.left;
    size_t map = sb_reply_begin(reply, "expirations");
    size_t array = amqp1_begin_array(reply->body, AMQP1_CODE_TIMESTAMP);
    while (tokens.left > 0) {
        struct sb_lock lock = {0};
        if (!read_lock(&tokens, &lock, &reply->error))
            return false;
        const struct settle item = {.action = SETTLE_EXTEND,
                                    .id = lock.id,
                                    .lease = lock.lease,
                                    .has_token = true,
                                    .origin = lock.origin};
        enum err result = OK;
        enum err e = engine_settle(s->engine, service_now(s), entity->name, &item, 1, &result);
        if (!sb_check(&reply->error, e != OK ? e : result, entity->path))
            return false;
        be_add64(reply->body, (uint64_t)engine_claim_info(s->engine, lock.id).lease_until);
    }
    amqp1_end_counted(reply->body, array, count);
    amqp1_end(reply->body, map);
    return true;
}

static bool read_settlement(const struct sb_request *r, struct sb_settlement *ret,
                            struct sb_error *error) {
    static const char *const statuses[] = {[SB_COMPLETE] = "completed",
                                           [SB_ABANDON] = "abandoned",
                                           [SB_DEFER] = "defered", /* as the protocol spells it */
                                           [SB_DEAD_LETTER] = "suspended"};
    const struct amqp1_value status = sb_argument(r, "disposition-status");
    const struct amqp1_value reason = sb_argument(r, "deadletter-reason");
    const struct amqp1_value description = sb_argument(r, "deadletter-description");
    *ret = (struct sb_settlement){.reason = amqp1_text(&reason),
                                  .description = amqp1_text(&description),
                                  .properties = sb_argument(r, "properties-to-modify")};
    if (ret->properties.type != AMQP1_MAP && ret->properties.type != AMQP1_NULL)
        return sb_fail_argument(error, "properties-to-modify");
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        ret->action = (enum sb_action)i;
        if (span_equal_str(amqp1_text(&status), statuses[i]))
            return true;
    }
    return sb_fail_argument(error, "disposition-status");
}

bool sb_update_disposition(const struct sb_request *r, struct sb_reply *reply) {
    struct sb_link *l = r->link;
    struct sb_error *error = &reply->error;
    struct amqp1_items tokens;
    struct sb_settlement s;
    bool is_good = sb_argument_items(r, "lock-tokens", &tokens, error) &&
                   read_settlement(r, &s, error) && prefetch_locks(l->sb, tokens, &s, error);
    while (is_good && tokens.left > 0) {
        struct sb_lock lock = {0};
        is_good =
            read_lock(&tokens, &lock, error) &&
            (r->transaction.p != NULL ? sb_transaction_settle(l, r->transaction, &lock, &s, error)
                                      : sb_settle(l->sb, &l->entity, &lock, &s, error));
    }
    return is_good;
}

/* -- reading by sequence number ---------------------------------------------------------------- */

enum listing { LIST_PEEKED, LIST_LOCKED, LIST_DELETED };

static void add_message(struct sb_link *l, uint64_t id, enum listing listing, struct buf *out) {
    struct servicebus *sb = l->sb;
    struct engine *e = sb->service->engine;
    struct message_view m;
    if (engine_message(e, l->entity.name, id, &m) != OK) {
        if (listing != LIST_PEEKED)
            consumers_withdraw(sb->service->consumers, l->entity.name, id);
        return;
    }
    const struct sb_lock lock = {id, engine_claim_info(e, id).lease, m.lease_origin};
    buf_clear(&sb->message);
    sb_message_encode(sb, &m, listing == LIST_LOCKED ? &lock : NULL, false, &sb->message);
    size_t mark = amqp1_begin_map(out);
    amqp1_put_string(out, span_str("message"));
    amqp1_put_binary(out, buf_span(&sb->message));
    if (listing == LIST_LOCKED) {
        uint8_t token[AMQP1_UUID_BYTES];
        sb_lock_write(&lock, SB_TOKEN_UUID, token);
        amqp1_put_string(out, span_str("lock-token"));
        amqp1_put_uuid(out, token);
    }
    amqp1_end(out, mark);
    if (listing == LIST_DELETED)
        sb_complete_later(l, &lock);
}

static size_t peek_bytes_max(const struct sb_link *l) {
    size_t bytes = reply_page_bytes(conn_account(l->connection->conn));
    return bytes < PEEK_BYTES_MAX ? bytes : PEEK_BYTES_MAX;
}

static void reply_messages(struct sb_link *l, const uint64_t *ids, size_t n, enum listing listing,
                           struct sb_reply *reply) {
    const size_t page_bytes = peek_bytes_max(l);
    size_t map = sb_reply_begin(reply, "messages"), list = amqp1_begin_list(reply->body);
    for (size_t i = 0; i < n && (listing != LIST_PEEKED || reply->body->n < page_bytes); i++)
        add_message(l, ids[i], listing, reply->body);
    amqp1_end(reply->body, list);
    amqp1_end(reply->body, map);
    settler_flush(l->sb->service->settler);
}

static size_t page_payload_bytes(const struct sb_link *l, const uint64_t *ids, size_t n) {
    size_t bytes = 0;
    for (size_t i = 0, bytes_max = peek_bytes_max(l); i < n && bytes < bytes_max; i++)
        bytes += engine_claim_info(l->sb->service->engine, ids[i]).payload_bytes;
    return bytes;
}

bool sb_peek(const struct sb_request *r, struct sb_reply *reply) {
    struct sb_link *l = r->link;
    int64_t from, count;
    if (!sb_argument_integer(r, "from-sequence-number", INT64_MIN, &from, &reply->error) ||
        !sb_argument_integer(r, "message-count", 1, &count, &reply->error))
        return false;
    const struct amqp1_value session = sb_argument(r, "session-id");
    struct peek p = {.from = from > 0 ? (uint64_t)from : 0,
                     .count = count < LIMIT_BATCH ? (size_t)count : LIMIT_BATCH,
                     .is_letters = l->entity.is_dead_letter,
                     .key = amqp1_is_text(&session) ? &session.bytes : NULL};
    uint64_t ids[LIMIT_BATCH];
    size_t n = 0;
    bool is_done = l->entity.is_transfer;
    for (unsigned step = 0; !is_done && !p.is_uncached && n == 0 && step < PEEK_STEPS_MAX; step++)
        is_done = engine_peek(l->sb->service->engine, l->entity.name, &p, ids, &n);
    const size_t bytes = page_payload_bytes(l, ids, n);
    if (!sb_check_cached(&reply->error, !p.is_uncached || bytes >= peek_bytes_max(l)) ||
        !sb_check_cached(&reply->error, sb_connection_admit_reply(l->connection, bytes)))
        return false;
    if (n == 0 && !is_done)
        return sb_fail(&reply->error, SB_ARGUMENT_OUT_OF_RANGE,
                       "The search was cut short. Peek again from sequence number %llu.",
                       (unsigned long long)p.from);
    reply->status = n > 0 ? 200 : 204;
    reply_messages(l, ids, n, LIST_PEEKED, reply);
    return true;
}

/* Sets NULL if the request needs no session. The SDK for Go names its receiver instead of the session. */
static bool find_session(const struct sb_request *r, struct sb_session **ret,
                         struct sb_error *error) {
    const struct sb_link *l = r->link;
    const struct amqp1_value id = sb_argument(r, "session-id");
    const struct amqp1_value receiver =
        amqp1_map_get(&r->message->application_properties, "associated-link-name");
    struct queue_view q;
    *ret = NULL;
    if (amqp1_is_text(&id))
        *ret = sb_session_find(l, id.bytes, error);
    else if (!l->entity.is_dead_letter &&
             engine_queue_brief(l->sb->service->engine, l->entity.name, &q) == OK &&
             q.effective->requires_key)
        *ret = sb_session_find_by_link(l, amqp1_text(&receiver), error);
    else
        return true;
    return *ret != NULL;
}

bool sb_receive_deferred(const struct sb_request *r, struct sb_reply *reply) {
    struct sb_link *l = r->link;
    struct service *s = l->sb->service;
    struct sb_error *error = &reply->error;
    uint64_t sequences[LIMIT_BATCH], ids[LIMIT_BATCH];
    int64_t mode;
    struct claim claim = {.count = read_sequences(r, sequences, error),
                          .bytes_max = LIMIT_REPLY,
                          .worker = principal_name(s, sb_access_find(l->sb, &l->connection->access,
                                                                     ACTION_CONSUME, &l->entity))};
    claim.worker = span_cut_utf8(claim.worker, LIMIT_WORKER);
    if (claim.count == 0 || !sb_argument_integer(r, "receiver-settle-mode", 0, &mode, error))
        return false;
    struct sb_session *session;
    if (!find_session(r, &session, error))
        return false;
    if (session != NULL)
        claim.lock = sb_session_lock(session);
    claim.first_bytes_max = reply_bytes_max(conn_account(l->connection->conn));
    enum err e = l->entity.is_transfer
                     ? ERR_NO_MESSAGE
                     : consumers_fetch_deferred(s->consumers, l->entity.name, &claim,
                                                l->entity.is_dead_letter, sequences, ids);
    if (e == ERR_MEMORY_FULL && !sb_connection_admit_reply(l->connection, SIZE_MAX))
        return sb_check_cached(error, false);
    if (e == ERR_NO_MESSAGE)
        return sb_fail(error, SB_MESSAGE_NOT_FOUND,
                       "A sequence number does not belong to an unlocked deferred message.");
    if (e == ERR_WRONG_STATE)
        return sb_fail(
            error, SB_ENTITY_DISABLED,
            "The queue is paused, its circuit breaker is open, or the session is parked.");
    if (e == ERR_QUEUE_FULL)
        return sb_fail(error, SB_SERVER_BUSY, "The queue is above its max_processing or max_rate.");
    if (e == OK && session != NULL && !l->entity.is_dead_letter)
        sb_session_add_deferred(session, ids, claim.count);
    if (e == OK)
        reply_messages(l, ids, claim.count, mode == 0 ? LIST_DELETED : LIST_LOCKED, reply);
    return sb_check(error, e, l->entity.path);
}

/* -- scheduling ------------------------------------------------------------------------------ */

static bool read_scheduled(const struct sb_request *r, struct sb_batch *b, struct sb_error *error) {
    struct amqp1_items items;
    if (!sb_argument_items(r, "messages", &items, error))
        return false;
    while (items.left > 0) {
        struct amqp1_value item;
        (void)amqp1_next(&items, &item);
        const struct amqp1_value message = amqp1_map_get(&item, "message");
        if (message.type != AMQP1_BINARY)
            return sb_fail_argument(error, "messages");
        if (!sb_batch_add(r->link->sb, &r->link->entity, b, message.bytes, error))
            return false;
    }
    return true;
}

/* Marks the sequence number of a message that no subscription took. Cancelling it succeeds, because a sender cannot know the
 * rules. */
#define WITHOUT_COPIES (UINT64_C(1) << 62)

static uint64_t sequence_of(const struct enqueued *result) {
    return result->queues > 0 || result->duplicate ? result->id : result->id | WITHOUT_COPIES;
}

bool sb_schedule(const struct sb_request *r, struct sb_reply *reply) {
    struct sb_batch b = {0};
    struct enqueued results[LIMIT_BATCH];
    bool is_sent = read_scheduled(r, &b, &reply->error) &&
                   sb_publish(r->link, b.messages, b.count, results, &reply->error);
    if (is_sent) {
        size_t map = sb_reply_begin(reply, "sequence-numbers");
        size_t array = amqp1_begin_array(reply->body, AMQP1_CODE_LONG);
        for (size_t i = 0; i < b.count; i++)
            be_add64(reply->body, sequence_of(&results[i]));
        amqp1_end_counted(reply->body, array, (uint32_t)b.count);
        amqp1_end(reply->body, map);
    }
    sb_batch_release(&b);
    return is_sent;
}

static bool was_sent_to(const struct message_view *m, const struct sb_entity *entity) {
    struct envelope v;
    if (entity->kind == SB_QUEUE)
        return span_equal(m->queue, entity->name);
    return envelope_unpack(m->envelope, &v) == OK && span_equal(v.exchange, entity->name) &&
           !(m->queue.n > 1 && m->queue.p[0] == '/' && m->queue.p[1] == '/'); /* another vhost */
}

/* A copy that its subscription could not take is a dead letter at once, even if it is not due yet. */
static bool is_scheduled_letter(const struct message_view *m, int64_t now) {
    struct envelope v;
    if (m->state != STATE_DEAD || m->reason != REASON_UNROUTABLE || m->deliveries > 0 ||
        m->lease_expires_at != 0 || envelope_unpack(m->envelope, &v) != OK)
        return false;
    const struct amqp1_message sections = amqp1_native_read(v.native);
    return amqp1_scheduled_time(&sections) > now;
}

/* The copies of a message to a topic have consecutive ids, from its sequence number on. Without `act`, they are only prefetched. */
static enum err cancel_copies(const struct sb_link *l, uint64_t sequence, const struct act *act) {
    struct service *s = l->sb->service;
    bool is_topic = l->entity.kind == SB_TOPIC;
    if (is_topic && sequence / WITHOUT_COPIES == 1)
        return OK;
    int64_t now = service_now(s);
    enum err e = ERR_NO_MESSAGE;
    for (uint64_t id = sequence, end = id + (is_topic ? COPY_GAP_MAX : 1); id < end; id++) {
        struct message_view m;
        if (act == NULL && !engine_prefetch(s->engine, &id, 1, PREFETCH_VIEW))
            return ERR_UNCACHED;
        if (engine_message_in_parts(s->engine, span_of(NULL, 0), id, &m, NULL) != OK)
            continue;
        if ((is_topic && m.publish_id != sequence) || !was_sent_to(&m, &l->entity))
            break;
        end += is_topic;
        if (act == NULL)
            continue;
        if (sb_is_scheduled(&m, now)) /* the right to send allows no other cancellation */
            e = engine_cancel(s->engine, now, m.queue, id, DISCARD_OBSOLETE, act);
        else if (is_scheduled_letter(&m, now))
            e = engine_discard(s->engine, now, m.queue, id, DISCARD_OBSOLETE, act);
        else
            continue;
        if (e != OK)
            break;
    }
    return e;
}

bool sb_cancel_scheduled(const struct sb_request *r, struct sb_reply *reply) {
    const struct sb_link *l = r->link;
    const struct act act = {
        .actor = principal_name(l->sb->service, sb_access_find(l->sb, &l->connection->access,
                                                               ACTION_PRODUCE, &l->entity)),
        .reason = span_str("cancelled by its sender")};
    uint64_t sequences[LIMIT_BATCH];
    size_t n = read_sequences(r, sequences, &reply->error), missing = 0;
    bool is_cached = engine_prefetch(l->sb->service->engine, sequences, n, PREFETCH_VIEW);
    for (size_t i = 0; i < n && is_cached && l->entity.kind == SB_TOPIC; i++)
        is_cached = cancel_copies(l, sequences[i], NULL) != ERR_UNCACHED;
    if (!sb_check_cached(&reply->error, is_cached))
        return false;
    for (size_t i = 0; i < n; i++) {
        enum err e = cancel_copies(l, sequences[i], &act);
        if (e == ERR_NO_MESSAGE)
            missing++;
        else if (!sb_check(&reply->error, e, l->entity.path))
            return false;
    }
    if (missing > 0)
        return sb_fail(&reply->error, SB_MESSAGE_NOT_FOUND,
                       "%zu of the %zu messages are not scheduled. Any others were cancelled.",
                       missing, n);
    return n > 0;
}
