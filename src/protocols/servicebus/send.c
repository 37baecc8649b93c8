#include "protocols/servicebus/send.h"

#include "base/mem.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "engine/transaction.h"
#include "protocols/servicebus/transaction.h"
#include "wire/amqp1/writer.h"

#include <stdlib.h>

#define BATCH_FORMAT 0x80013700u /* each data section is a whole message */

enum { BATCH_BYTES_MAX = 1024 * 1024 };

/* An entity's requirements for new messages. */
struct intake {
    size_t bytes_max;
    bool deduplicates, is_partitioned, requires_session;
};

static bool read_intake(struct servicebus *sb, const struct sb_entity *to, struct intake *ret,
                        struct sb_error *error) {
    struct queue_view q;
    struct exchange_view x;
    *ret = (struct intake){.bytes_max = sb->service->limits.payload_bytes_most};
    if (to->kind == SB_TOPIC
            ? engine_exchange(sb->service->engine, to->name, &x) != OK
            : engine_queue_brief(sb->service->engine, to->name, &q) != OK || q.deleted_at != 0)
        return sb_fail_not_found(error, to->path);
    const struct sender_limits rules =
        to->kind == SB_TOPIC ? x.intake : effective_intake(q.effective);
    if (rules.refuses_sends)
        return sb_fail(error, SB_ENTITY_DISABLED,
                       "The messaging entity '%.*s' is currently disabled for sending.",
                       SB_TEXT(to->path));
    if (rules.message_bytes_max > 0 && rules.message_bytes_max < ret->bytes_max)
        ret->bytes_max = rules.message_bytes_max;
    ret->deduplicates = rules.deduplicates_by_id;
    ret->is_partitioned = rules.is_partitioned;
    ret->requires_session = to->kind != SB_TOPIC && q.effective->requires_key;
    return true;
}

/* -- converting ------------------------------------------------------------------------------ */

static bool read_schedule(const struct amqp1_message *m, int64_t now, struct message_new *ret,
                          struct sb_error *error) {
    int64_t at = amqp1_scheduled_time(m);
    if (at <= now)
        return true;
    ret->delay_ms = at - now;
    return ret->delay_ms <= (int64_t)LIMIT_DELAY_SECONDS * 1000 ||
           sb_fail(error, SB_ARGUMENT_OUT_OF_RANGE,
                   "A message can be scheduled at most 365 days ahead.");
}

static bool add_partition_key(struct servicebus *sb, const struct sb_entity *to,
                              struct message_new *m, struct sb_error *error) {
    struct publish p = {.may_postpone = true};
    *(to->kind == SB_TOPIC ? &p.topic : &p.queue) = to->name;
    enum err e = engine_partition_idempotency_key(sb->service->engine, service_now(sb->service), &p,
                                                  m, &sb->idempotency_key);
    return sb_check(error, e, to->path);
}

/* The spans point into `encoded`, the converter and sb->idempotency_key. */
static bool convert(struct servicebus *sb, const struct sb_entity *to, struct span encoded,
                    struct message_new *ret, struct sb_error *error) {
    struct intake intake;
    struct amqp1_message m;
    struct span id;
    if (!read_intake(sb, to, &intake, error))
        return false;
    if (encoded.n > intake.bytes_max) {
        sb_fail(error, SB_MESSAGE_TOO_LARGE, "The message has %zu bytes, but the limit is %zu.",
                encoded.n, intake.bytes_max);
        if (encoded.n > sb->service->limits.payload_bytes_most) /* not only the entity's limit */
            sb_error_set_limit(error, SERVER_LIMIT_SIZE);
        return false;
    }
    if (!amqp1_message_read(encoded, &m))
        return sb_fail(error, SB_DECODE_ERROR,
                       "The message is malformed, or nested more than %d levels deep.",
                       AMQP1_DEPTH_MAX);
    const char *invalid = amqp1_to_model(&sb->converter, &m, ret, &id);
    if (invalid != NULL)
        return sb_fail(error, SB_ARGUMENT_ERROR, "%s", invalid);
    if (intake.requires_session && ret->key.p == NULL) /* the empty id is valid */
        return sb_fail(error, SB_NOT_ALLOWED,
                       "The SessionId was not set on a message, but '%.*s' requires sessions.",
                       SB_TEXT(to->path));
    if (intake.deduplicates && id.n == 0 &&
        amqp1_list_field(&m.properties, AMQP1_MESSAGE_ID).bytes.n > 0)
        return sb_fail(
            error, SB_ARGUMENT_ERROR,
            "Duplicate detection needs a message id that is a text of at most 255 bytes.");
    if (to->routing_key.p != NULL)
        ret->routing_key = to->routing_key;
    if (intake.deduplicates)
        ret->idempotency_key = id;
    return read_schedule(&m, service_now(sb->service), ret, error) &&
           (!intake.is_partitioned || add_partition_key(sb, to, ret, error));
}

bool sb_batch_add(struct servicebus *sb, const struct sb_entity *to, struct sb_batch *b,
                  struct span encoded, struct sb_error *error) {
    struct message_new m;
    if (b->count == SB_BATCH_MESSAGES_MAX)
        return sb_fail(error, SB_QUOTA_EXCEEDED, "A batch may have at most %d messages.",
                       SB_BATCH_MESSAGES_MAX);
    if (!convert(sb, to, encoded, &m, error))
        return false;
    if (b->count == b->cap) {
        b->cap = b->cap > 0 ? 2 * b->cap : 16;
        b->messages = mem_grow(b->messages, b->cap * sizeof *b->messages);
        b->memory = mem_grow(b->memory, b->cap * sizeof *b->memory);
    }
    struct span spans[] = {m.payload,         m.headers,  m.key,
                           m.idempotency_key, m.envelope, m.routing_key};
    b->memory[b->count] = spans_keep(spans, sizeof spans / sizeof spans[0]);
    m.payload = spans[0];
    m.headers = spans[1];
    m.key = spans[2];
    m.idempotency_key = spans[3];
    m.envelope = spans[4];
    m.routing_key = spans[5];
    b->messages[b->count++] = m;
    return true;
}

bool sb_batch_add_delivery(struct servicebus *sb, const struct sb_entity *to, struct sb_batch *b,
                           const struct amqp1_delivery *d, struct sb_error *error) {
    struct amqp1_message outer;
    if (d->format == 0)
        return sb_batch_add(sb, to, b, d->message, error);
    if (d->format != BATCH_FORMAT)
        return sb_fail(error, SB_NOT_IMPLEMENTED, "The message format 0x%x is not supported.",
                       d->format);
    if (!amqp1_message_read(d->message, &outer) ||
        (outer.body_kind != AMQP1_DATA && outer.body_kind != 0))
        return sb_fail(error, SB_DECODE_ERROR, "A batch must consist of data sections.");
    for (struct amqp1_value section; amqp1_body_next(&outer.encoded_body, &section);)
        if (!sb_batch_add(sb, to, b, section.bytes, error))
            return false;
    return true;
}

void sb_batch_release(struct sb_batch *b) {
    for (size_t i = 0; i < b->count; i++)
        free(b->memory[i]);
    free(b->memory);
    free(b->messages);
    *b = (struct sb_batch){0};
}

/* -- publishing ------------------------------------------------------------------------------ */

/* The same rule as in principal_publisher, for each grant that covers the queue's path. */
static bool may_write(const struct publisher *p, struct span queue) {
    const struct sb_entity entity = {.kind = SB_QUEUE, .path = queue, .name = queue};
    return sb_access_find(p->context, p->credentials, ACTION_PRODUCE, &entity) != NULL ||
           sb_access_find(p->context, p->credentials, ACTION_ROUTE_TO, &entity) != NULL;
}

struct publish sb_publish_of(const struct sb_link *l, const struct message_new *messages,
                             size_t count) {
    const struct sb_entity *to = &l->entity;
    struct publish p = {.messages = messages,
                        .count = count,
                        .may_postpone = true,
                        .deduplicates_strictly = true,
                        .publisher = {.may_write = may_write,
                                      .context = l->sb,
                                      .credentials = &l->connection->access}};
    *(to->kind == SB_TOPIC ? &p.topic : &p.queue) = to->name;
    return p;
}

/* Conversion has checked that the queue exists. */
bool sb_publish(const struct sb_link *l, const struct message_new *messages, size_t count,
                struct enqueued *ret, struct sb_error *error) {
    const struct sb_entity *to = &l->entity;
    const struct publish p = sb_publish_of(l, messages, count);
    enum err e = engine_publish(l->sb->service->engine, service_now(l->sb->service), &p, ret);
    if (e == ERR_TOO_LARGE && to->kind == SB_TOPIC)
        return sb_fail(
            error, SB_MESSAGE_TOO_LARGE,
            "The copies for the subscriptions of '%.*s' are too large, or their rules take "
            "too many steps. Send smaller batches, or simplify the rules.",
            SB_TEXT(to->path));
    return sb_check(error, e, to->path);
}

/* A batch may exceed the size of one publish, and is still atomic. */
static bool publish_batch(const struct sb_link *l, const struct sb_batch *b,
                          struct sb_error *error) {
    if (b->count <= LIMIT_BATCH) {
        struct enqueued results[LIMIT_BATCH];
        return b->count == 0 || sb_publish(l, b->messages, b->count, results, error);
    }
    struct publish parts[SB_BATCH_MESSAGES_MAX / LIMIT_BATCH];
    struct transaction t = {.publishes = parts};
    for (size_t at = 0; at < b->count; at += LIMIT_BATCH)
        parts[t.publish_count++] = sb_publish_of(
            l, b->messages + at, b->count - at < LIMIT_BATCH ? b->count - at : LIMIT_BATCH);
    return sb_check(error, engine_commit(l->sb->service->engine, service_now(l->sb->service), &t),
                    l->entity.path);
}

static bool on_message(struct sb_link *l, const struct amqp1_delivery *d, struct amqp1_state *state,
                       struct sb_error *error) {
    if (d->transaction.p != NULL)
        return sb_transaction_send(l, d, error);
    if (d->format == 0) { /* without copying it into a batch */
        struct message_new m;
        struct enqueued result;
        if (!convert(l->sb, &l->entity, d->message, &m, error) ||
            !sb_publish(l, &m, 1, &result, error))
            return false;
        if (l->entity.is_rabbitmq && result.queues == 0 && !result.duplicate)
            state->outcome = AMQP1_RELEASED; /* how RabbitMQ reports an unroutable message */
        return true;
    }
    struct sb_batch b = {0};
    bool is_sent =
        sb_batch_add_delivery(l->sb, &l->entity, &b, d, error) && publish_batch(l, &b, error);
    sb_batch_release(&b);
    return is_sent;
}

static bool on_attach(struct sb_link *l, const struct amqp1_attach *attach,
                      struct sb_error *error) {
    (void)attach;
    struct intake intake;
    if (l->entity.is_subscription || l->entity.is_dead_letter)
        return sb_fail(error, SB_NOT_ALLOWED,
                       "Messages cannot be sent to a subscription or a dead-letter queue.");
    if (!read_intake(l->sb, &l->entity, &intake, error))
        return false;
    struct buf *properties = &l->sb->additions;
    buf_clear(properties);
    size_t mark = amqp1_begin_map(properties);
    amqp1_put_symbol(properties, span_str("com.microsoft:max-message-batch-size"));
    amqp1_put_ulong(properties,
                    intake.bytes_max < BATCH_BYTES_MAX ? intake.bytes_max : BATCH_BYTES_MAX);
    amqp1_end(properties, mark);
    amqp1_accept(l->amqp, intake.bytes_max, span_of(NULL, 0), buf_span(properties));
    l->amqp->message_bytes_max +=
        LIMIT_HEADERS; /* the Python SDK does not count a batch's outer sections */
    return true;
}

const struct sb_link_type sb_sender = {
    .action = ACTION_PRODUCE, .attach = on_attach, .message = on_message};
