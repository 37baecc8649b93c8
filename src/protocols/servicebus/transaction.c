#include "protocols/servicebus/transaction.h"

#include "base/be.h"
#include "base/mem.h"
#include "engine/prefetch.h"
#include "engine/transaction.h"

#include <assert.h>
#include <stdlib.h>

enum {
    TIMEOUT_MS = 120000,
    REQUEST_BYTES_MAX = 4096,
    OPEN_MAX = 1000,                   /* of one connection */
    OPERATIONS_MAX = LIMIT_BATCH,      /* messages, settlements and states of one transaction */
    BYTES_MAX = 32 * 1024 * 1024,      /* of one transaction */
    ALL_BYTES_MAX = 256 * 1024 * 1024, /* of the server */
};

enum operation_kind { OPERATION_SEND, OPERATION_SETTLE, OPERATION_SET_STATE };

struct operation {
    STAILQ_ENTRY(operation) link;
    enum operation_kind kind;
    char *memory; /* of the spans below, except for the batch's */
    struct sb_batch batch;
    struct publish publish;
    struct queue_settle settle;
    bool is_presettled;
    struct amendment amendment;
    struct key_state_change state;
};

struct sb_transaction {
    uint8_t id[8];
    struct sb_link *coordinator;
    int64_t
        expires_at; /* 0 until its first operation, because a JMS session declares one in advance */
    bool is_committed;
    bool has_expired;         /* it remains until its discharge, for sb_transaction_hold */
    struct sb_error *failure; /* the first reason why it cannot commit, or NULL */
    size_t operation_count, bytes;
    STAILQ_HEAD(operation_queue, operation) operations;
    LIST_ENTRY(sb_transaction) in_connection;
    TAILQ_ENTRY(sb_transaction) in_all; /* once it has expires_at; oldest first */
};

static void operation_free(struct operation *o) {
    sb_batch_release(&o->batch);
    free(o->memory);
    free(o);
}

/* The client cannot settle the message again, so it does not stay locked. */
static void abandon(const struct sb_connection *c, const struct queue_settle *s) {
    const struct servicebus *sb = c->sb;
    const bool is_broken = sb_connection_is_broken(c);
    struct settle item = s->item;
    item.action = SETTLE_FAIL;
    item.is_generic = true;
    item.error_class = span_str(is_broken ? "connection_lost" : "");
    item.error = span_str(is_broken ? "the worker died or lost its connection during a transaction"
                                    : "the transaction was rolled back");
    item.amendment = NULL;
    settler_submit(sb->service->settler, s->queue, &item);
}

static void clear_operations(struct servicebus *sb, struct sb_transaction *t) {
    for (struct operation *o = STAILQ_FIRST(&t->operations), *next; o != NULL; o = next) {
        next = STAILQ_NEXT(o, link);
        if (o->is_presettled && !t->is_committed)
            abandon(t->coordinator->connection, &o->settle);
        operation_free(o);
    }
    STAILQ_INIT(&t->operations);
    sb->transaction_bytes -= t->bytes;
    if (t->expires_at != 0)
        TAILQ_REMOVE(&sb->transactions, t, in_all);
    t->operation_count = t->bytes = 0;
    t->expires_at = 0;
}

static void transaction_free(struct servicebus *sb, struct sb_transaction *t) {
    clear_operations(sb, t);
    LIST_REMOVE(t, in_connection);
    free(t->failure);
    free(t);
}

void sb_transactions_expire(struct servicebus *sb) {
    for (struct sb_transaction *t = TAILQ_FIRST(&sb->transactions), *next;
         t != NULL && t->expires_at <= service_now(sb->service); t = next) {
        next = TAILQ_NEXT(t, in_all);
        clear_operations(sb, t);
        t->has_expired = true;
    }
}

static struct sb_transaction *find_any(const struct sb_link *l, struct span id) {
    sb_transactions_expire(l->sb);
    for (struct sb_transaction *t = LIST_FIRST(&l->connection->transactions); t != NULL;
         t = LIST_NEXT(t, in_connection))
        if (span_equal(id, span_of(t->id, sizeof t->id)))
            return t;
    return NULL;
}

static bool fail_unknown(struct sb_error *error) {
    return sb_fail(error, SB_UNKNOWN_TRANSACTION,
                   "The transaction was not declared, or was rolled back after %d seconds.",
                   TIMEOUT_MS / 1000);
}

static struct sb_transaction *find(const struct sb_link *l, struct span id,
                                   struct sb_error *error) {
    struct sb_transaction *t = find_any(l, id);
    if (t != NULL && !t->has_expired)
        return t;
    fail_unknown(error);
    return NULL;
}

/* -- operations ------------------------------------------------------------------------------ */

static void set_failure(struct sb_transaction *t, const struct sb_error *error) {
    if (t->failure != NULL)
        return;
    t->failure = mem_alloc(sizeof *t->failure);
    *t->failure = *error;
}

static void append(struct sb_transaction *t, struct operation *o, size_t count, size_t bytes) {
    struct servicebus *sb = t->coordinator->sb;
    if (t->expires_at == 0) {
        t->expires_at = service_now(sb->service) + TIMEOUT_MS;
        TAILQ_INSERT_TAIL(&sb->transactions, t, in_all);
    }
    STAILQ_INSERT_TAIL(&t->operations, o, link);
    t->operation_count += count;
    t->bytes += bytes;
    sb->transaction_bytes += bytes;
}

/* Takes ownership of the operation. */
static bool add(struct sb_transaction *t, struct operation *o, size_t count, size_t bytes,
                struct sb_error *error) {
    struct servicebus *sb = t->coordinator->sb;
    bytes += sizeof *o;
    if (t->operation_count + count > OPERATIONS_MAX || t->bytes + bytes > BYTES_MAX) {
        sb_fail(error, SB_QUOTA_EXCEEDED, "A transaction may have %d operations and %d bytes.",
                OPERATIONS_MAX, BYTES_MAX);
    } else if (sb->transaction_bytes + bytes > ALL_BYTES_MAX) {
        sb_fail(error, SB_SERVER_BUSY, "Open transactions hold too much memory.");
        sb_error_set_limit(error, SERVER_LIMIT_REQUEST_MEMORY);
    } else {
        append(t, o, count, bytes);
        return true;
    }
    operation_free(o);
    set_failure(t, error);
    return false;
}

static struct operation *operation_new(enum operation_kind kind) {
    struct operation *o = mem_alloc(sizeof *o);
    o->kind = kind;
    return o;
}

bool sb_transaction_send(struct sb_link *l, const struct amqp1_delivery *d,
                         struct sb_error *error) {
    struct sb_transaction *t = find(l, d->transaction, error);
    if (t == NULL)
        return false;
    struct operation *o = operation_new(OPERATION_SEND);
    bool is_valid = sb_batch_add_delivery(l->sb, &l->entity, &o->batch, d, error);
    if (!is_valid || o->batch.count == 0) {
        if (!is_valid && error->condition != SB_UNCACHED)
            set_failure(t, error);
        operation_free(o);
        return is_valid;
    }
    o->publish = sb_publish_of(l, o->batch.messages, o->batch.count);
    o->memory = spans_keep(o->publish.queue.n > 0 ? &o->publish.queue : &o->publish.topic, 1);
    size_t bytes = 0;
    for (const struct message_new *m = o->batch.messages; m < o->batch.messages + o->batch.count;
         m++)
        bytes += m->payload.n + m->headers.n + m->envelope.n;
    return add(t, o, o->batch.count, bytes, error);
}

bool sb_transaction_settle(struct sb_link *l, struct span id, const struct sb_lock *lock,
                           const struct sb_settlement *s, struct sb_error *error) {
    struct sb_transaction *t = find(l, id, error);
    if (t == NULL)
        return false;
    struct operation *o = operation_new(OPERATION_SETTLE);
    struct settle *item = &o->settle.item;
    o->is_presettled = s->is_presettled;
    if (!sb_settle_prepare(l->sb, &l->entity, lock, s, &o->amendment, item, error)) {
        set_failure(t, error);
        operation_free(o);
        return false;
    }
    struct span spans[] = {l->entity.name, item->error_class, item->error, o->amendment.headers,
                           o->amendment.envelope};
    enum { SPANS = sizeof spans / sizeof spans[0] };
    o->memory = spans_keep(spans, SPANS);
    o->settle.queue = spans[0];
    item->error_class = spans[1];
    item->error = spans[2];
    o->amendment = (struct amendment){spans[3], spans[4]};
    return add(t, o, 1, spans_bytes(spans, SPANS), error);
}

/* The limits do not apply: the number of locked messages bounds these operations. */
bool sb_transaction_hold(struct sb_link *l, struct span id, const struct sb_lock *lock) {
    struct sb_transaction *t = find_any(l, id);
    if (t == NULL)
        return false;
    assert(t->failure != NULL || t->has_expired);
    struct operation *o = operation_new(OPERATION_SETTLE);
    o->is_presettled = true;
    o->settle = (struct queue_settle){.queue = l->entity.name, .item = sb_settle_item(lock)};
    o->memory = spans_keep(&o->settle.queue, 1);
    append(t, o, 0, 0);
    return true;
}

bool sb_transaction_set_state(struct sb_link *l, struct span id, struct span session,
                              const struct span *state, struct sb_error *error) {
    struct sb_transaction *t = find(l, id, error);
    if (t == NULL)
        return false;
    struct operation *o = operation_new(OPERATION_SET_STATE);
    struct span spans[] = {l->entity.name, session, state != NULL ? *state : span_of(NULL, 0)};
    enum { SPANS = sizeof spans / sizeof spans[0] };
    o->memory = spans_keep(spans, SPANS);
    o->state = (struct key_state_change){
        .queue = spans[0], .key = spans[1], .state = spans[2], .removes = state == NULL};
    return add(t, o, 1, spans_bytes(spans, SPANS), error);
}

void sb_transactions_fail(const struct sb_connection *c) {
    static const struct sb_error revoked = {.condition = SB_UNAUTHORIZED,
                                            .description = "Access was revoked."};
    for (struct sb_transaction *t = LIST_FIRST(&c->transactions); t != NULL;
         t = LIST_NEXT(t, in_connection))
        set_failure(t, &revoked);
}

/* -- the coordinator ------------------------------------------------------------------------- */

static bool commit(struct servicebus *sb, const struct sb_transaction *t, struct sb_error *error) {
    if (t->failure != NULL)
        return sb_fail(error, SB_NOT_ALLOWED, "The transaction was rolled back. %s",
                       t->failure->description);
    size_t max = t->operation_count + 1;
    struct publish *publishes = mem_alloc(max * sizeof *publishes);
    struct queue_settle *settles = mem_alloc(max * sizeof *settles);
    struct key_state_change *states = mem_alloc(max * sizeof *states);
    struct transaction all = {.publishes = publishes, .settles = settles, .states = states};
    for (const struct operation *o = STAILQ_FIRST(&t->operations); o != NULL;
         o = STAILQ_NEXT(o, link)) {
        if (o->kind == OPERATION_SEND)
            publishes[all.publish_count++] = o->publish;
        else if (o->kind == OPERATION_SETTLE)
            settles[all.settle_count++] = o->settle;
        else
            states[all.state_count++] = o->state;
    }
    settler_flush(sb->service->settler);
    enum err e = engine_commit(sb->service->engine, service_now(sb->service), &all);
    free(publishes);
    free(settles);
    free(states);
    return sb_check(error, e, span_of(NULL, 0)) ||
           sb_fail(error, error->condition, "The transaction was rolled back: %s.",
                   error->condition == SB_MESSAGE_LOCK_LOST
                       ? "a lock has expired, or a message was already settled"
                   : error->condition == SB_NOT_FOUND ? "one of its queues or topics was deleted"
                                                      : err_text(e));
}

static bool declare(struct sb_link *l, const struct amqp1_value *fields, struct amqp1_state *state,
                    struct sb_error *error) {
    struct servicebus *sb = l->sb;
    if (amqp1_list_field(fields, 0).type != AMQP1_NULL)
        return sb_fail(error, SB_NOT_IMPLEMENTED, "Distributed transactions are not supported.");
    sb_transactions_expire(sb);
    unsigned open = 0;
    struct sb_transaction *oldest_expired = NULL;
    for (struct sb_transaction *t = LIST_FIRST(&l->connection->transactions); t != NULL;
         t = LIST_NEXT(t, in_connection)) {
        open++;
        if (t->has_expired)
            oldest_expired = t;
    }
    if (open >= OPEN_MAX && oldest_expired != NULL)
        transaction_free(sb, oldest_expired);
    else if (open >= OPEN_MAX)
        return sb_fail(error, SB_QUOTA_EXCEEDED, "A connection may have %d open transactions.",
                       OPEN_MAX);
    struct sb_transaction *t = mem_alloc(sizeof *t);
    /* The time keeps an id from before a restart from naming another transaction. */
    be_put32(t->id, (uint32_t)service_now(sb->service));
    be_put32(t->id + 4, ++sb->transactions_declared);
    t->coordinator = l;
    STAILQ_INIT(&t->operations);
    LIST_INSERT_HEAD(&l->connection->transactions, t, in_connection);
    *state = (struct amqp1_state){.outcome = AMQP1_DECLARED,
                                  .transaction = span_of(t->id, sizeof t->id)};
    return true;
}

static bool prefetch(struct engine *e, const struct sb_transaction *t, bool is_rollback) {
    for (const struct operation *o = STAILQ_FIRST(&t->operations); o != NULL;
         o = STAILQ_NEXT(o, link)) {
        const struct settle *item = &o->settle.item;
        if (o->kind == OPERATION_SETTLE &&
            !engine_prefetch_settle(e, item->id, is_rollback ? SETTLE_FAIL : item->action))
            return false;
    }
    return true;
}

static bool discharge(struct sb_link *l, const struct amqp1_value *fields, struct sb_error *error) {
    const struct amqp1_value id = amqp1_list_field(fields, 0), fail = amqp1_list_field(fields, 1);
    if (id.type != AMQP1_BINARY || (fail.type != AMQP1_BOOLEAN && fail.type != AMQP1_NULL))
        return sb_fail(error, SB_DECODE_ERROR, "The discharge is malformed.");
    struct sb_transaction *t = find_any(l, id.bytes);
    if (t == NULL)
        return fail_unknown(error);
    const bool commits = !t->has_expired && fail.number == 0;
    if (!sb_check_cached(error, prefetch(l->sb->service->engine, t, !commits)))
        return false;
    t->is_committed = commits && commit(l->sb, t, error);
    if (commits && !t->is_committed && error->condition == SB_UNCACHED)
        return false;
    bool is_done = t->has_expired ? fail_unknown(error) : t->is_committed || fail.number != 0;
    transaction_free(l->sb, t);
    return is_done;
}

static bool on_message(struct sb_link *l, const struct amqp1_delivery *d, struct amqp1_state *state,
                       struct sb_error *error) {
    struct amqp1_message m;
    if (amqp1_message_read(d->message, &m) && m.body.type == AMQP1_DESCRIBED) {
        const struct amqp1_value fields = amqp1_unwrap(&m.body);
        if (m.body.number == AMQP1_DECLARE)
            return declare(l, &fields, state, error);
        if (m.body.number == AMQP1_DISCHARGE)
            return discharge(l, &fields, error);
    }
    return sb_fail(error, SB_DECODE_ERROR, "A coordinator accepts only declare and discharge.");
}

static bool on_attach(struct sb_link *l, const struct amqp1_attach *attach,
                      struct sb_error *error) {
    (void)attach;
    (void)error;
    amqp1_accept(l->amqp, REQUEST_BYTES_MAX, span_of(NULL, 0), span_of(NULL, 0));
    return true;
}

static void on_release(struct sb_link *l) {
    for (struct sb_transaction *t = LIST_FIRST(&l->connection->transactions), *next; t != NULL;
         t = next) {
        next = LIST_NEXT(t, in_connection);
        if (t->coordinator == l)
            transaction_free(l->sb, t);
    }
}

const struct sb_link_type sb_coordinator = {
    .attach = on_attach, .message = on_message, .release = on_release};
