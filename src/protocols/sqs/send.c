/* SendMessage and SendMessageBatch. */
#include "engine/prefetch.h"
#include "net/refusals.h"
#include "protocols/sqs/attributes.h"
#include "protocols/sqs/batch.h"
#include "protocols/sqs/fifo.h"
#include "protocols/sqs/handle.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/profile.h"
#include "wire/sqs/md5.h"
#include "wire/sqs/sign.h"

#include <stdio.h>

enum { DELAY_MOST = 900 };

struct outgoing {
    struct span body, group;
    int64_t delay_s; /* -1: the queue's */
    struct attributes attributes;
    struct buf headers, envelope;
    struct buf key; /* to a FIFO queue: by which duplicates are known */
    uint64_t id;
    int64_t sent_at; /* when that was: a duplicate has the first one's */
};

static void release(struct outgoing *m) {
    attributes_release(&m->attributes);
    buf_release(&m->headers);
    buf_release(&m->envelope);
    buf_release(&m->key);
}

static bool refuse_of_type(struct call *c, const char *name, struct span value) {
    return call_fail(c, FAULT_INVALID_PARAMETER,
                     "Value %.*s for parameter %s is invalid. Reason: The request include "
                     "parameter that is not valid for this queue type.",
                     SPAN_ARGS(value), name);
}

/* Its place in the queue, and what makes it one that was sent before. */
static bool read_place(struct call *c, const struct profile *p, const struct json *in,
                       struct outgoing *m) {
    struct span given;
    if (!member_id(c, in, "MessageGroupId", &m->group) ||
        !member_id(c, in, "MessageDeduplicationId", &given))
        return false;
    if (!c->is_fifo)
        return given.p == NULL || refuse_of_type(c, "MessageDeduplicationId", given);
    if (m->delay_s > 0) {
        char text[24];
        snprintf(text, sizeof text, "%lld", (long long)m->delay_s);
        return refuse_of_type(c, "DelaySeconds", span_str(text));
    }
    m->delay_s = -1;
    if (!fifo_check_message(c, p, in))
        return false;
    struct hex_digest hash;
    if (given.p == NULL)
        hash = sign_hash(m->body);
    fifo_put_key(p, m->group, given.p != NULL ? given : span_str(hash.text), &m->key);
    m->attributes.deduplication = given;
    return true;
}

static bool check_size(struct call *c, const struct outgoing *m, bool is_batched) {
    size_t bytes = m->body.n + m->attributes.size, most = c->service->limits.payload_bytes_max;
    if (bytes > most && c->connection != NULL)
        refusal_note(c->service->loop, SERVER_LIMIT_SIZE, connection_peer(c->connection));
    if (bytes > SQS_MESSAGE_MAX_LEAST) { /* else no queue refuses it */
        size_t queue_most = (size_t)c->queue.effective->sqs.message_bytes_max;
        most = queue_most < most ? queue_most : most;
    }
    if (bytes > most || m->headers.n > LIMIT_HEADERS_OF_AMQP)
        return call_fail(
            c, FAULT_INVALID_PARAMETER,
            "One or more parameters %s. Reason: Message must be shorter than %zu bytes.",
            is_batched ? "cannot be validated" : "are invalid", most);
    return true;
}

static bool read_body(struct call *c, const struct json *in, size_t position, struct span *ret) {
    const struct json *body = member(in, "MessageBody");
    if (position > 0 && json_is(body, JSON_STRING) && json_string(body).n == 0)
        return call_fail(c, FAULT_EMPTY_VALUE,
                         "No Value Found for SendMessageBatchRequestEntry.%zu.MessageBody.",
                         position);
    return member_needed(c, in, "MessageBody", ret);
}

/* `position` counts a batch's entries from 1, and is 0 for a single send. False: the call failed. In any case `release`. */
static bool read(struct call *c, const struct profile *p, const struct json *in, size_t position,
                 struct outgoing *m) {
    *m = (struct outgoing){.sent_at = c->now};
    buf_init(&m->headers, SIZE_MAX);
    buf_init(&m->envelope, SIZE_MAX);
    buf_init(&m->key, SIZE_MAX);
    if (!attributes_read(c, in, &m->attributes) || !read_body(c, in, position, &m->body) ||
        !member_number(c, in, "DelaySeconds", 0, DELAY_MOST, -1,
                       "DelaySeconds must be >= 0 and <= 900.", &m->delay_s) ||
        !read_place(c, p, in, m))
        return false;
    if (!text_is_plain(m->body))
        return call_fail(c, FAULT_INVALID_MESSAGE_CONTENTS, NULL);
    if (m->attributes.trace.p == NULL)
        m->attributes.trace = request_header(c->request, "X-Amzn-Trace-Id");
    if (!text_is_plain(m->attributes.trace))
        m->attributes.trace = span_of(NULL, 0);
    attributes_put_headers(&m->attributes, &m->headers);
    attributes_put_envelope(&m->attributes, &m->envelope);
    return check_size(c, m, position > 0);
}

static struct message_new message_of(const struct outgoing *m) {
    return (struct message_new){.payload = m->body,
                                .headers = buf_span(&m->headers),
                                .envelope = buf_span(&m->envelope),
                                .key = m->group,
                                .idempotency_key = buf_span(&m->key),
                                .delay_ms = m->delay_s < 0 ? -1 : m->delay_s * 1000,
                                .ttl_ms = -1};
}

/* A duplicate is answered as the first one was, which may be anywhere by now. */
static void accepted(struct call *c, struct outgoing *m, const struct enqueued *done) {
    struct message_view first;
    m->id = done->id;
    if (done->duplicate &&
        engine_message_in_parts(c->service->engine, span_of(NULL, 0), done->id, &first, NULL) == OK)
        m->sent_at = first.created_at;
}

static void answer(struct call *c, const struct outgoing *m) {
    char text[UUID_TEXT];
    message_id_write(m->sent_at, m->id, text);
    answer_str(&c->out, "MessageId", text);
    answer_str(&c->out, "MD5OfMessageBody", digests_add(c->sqs->digests, m->id, m->body));
    if (m->attributes.n > 0) {
        attributes_md5(&m->attributes, text);
        answer_str(&c->out, "MD5OfMessageAttributes", text);
    }
    if (m->attributes.trace.n > 0 && request_header(c->request, "X-Amzn-Trace-Id").p == NULL) {
        attributes_trace_md5(&m->attributes, text);
        answer_str(&c->out, "MD5OfMessageSystemAttributes", text);
    }
    if (c->is_fifo) {
        fifo_sequence(m->id, text);
        answer_str(&c->out, "SequenceNumber", text);
    }
}

static bool prefetch_duplicates(struct call *c, const struct message_new *items, size_t count) {
    struct engine *e = c->service->engine;
    uint64_t ids[BATCH_MAX];
    size_t n = 0;
    for (size_t i = 0; i < count; i++) {
        const struct span key = items[i].idempotency_key;
        n += key.n > 0 && engine_key_find(e, c->now, c->queue_name, key, &ids[n]) == OK;
    }
    c->comes_again = n > 0 && !engine_prefetch(e, ids, n, PREFETCH_VIEW);
    return !c->comes_again;
}

static bool publish(struct call *c, const struct message_new *items, size_t count,
                    struct enqueued *ret) {
    const struct publish p = {.queue = c->queue_name,
                              .messages = items,
                              .count = count,
                              .may_postpone = true,
                              .deduplicates_strictly = true,
                              .publisher = principal_publisher(c->service, &c->principal)};
    return prefetch_duplicates(c, items, count) &&
           call_check(c, engine_publish(c->service->engine, c->now, &p, ret));
}

void send_message(struct call *c) {
    struct profile p = {0}; /* only a FIFO queue's is wanted */
    struct outgoing m;
    if (c->is_fifo)
        profile_of(c, &p);
    if (read(c, &p, c->in, 0, &m)) {
        const struct message_new item = message_of(&m);
        struct enqueued done;
        if (publish(c, &item, 1, &done)) {
            accepted(c, &m, &done);
            answer(c, &m);
        }
    }
    release(&m);
    profile_release(&p);
}

/* -- many -------------------------------------------------------------------------------------- */

static void answer_one(struct call *c, void *ctx, size_t i) {
    answer(c, &((const struct outgoing *)ctx)[i]);
}

/* Those that are good, all or none. */
static bool enqueue(struct call *c, const struct batch *b, struct outgoing *all) {
    struct message_new items[BATCH_MAX];
    struct enqueued done[BATCH_MAX];
    size_t n = 0, bytes = 0;
    for (size_t i = 0; i < b->n; i++) {
        bytes += all[i].body.n + all[i].attributes.size;
        if (b->entries[i].fault == FAULT_NONE)
            items[n++] = message_of(&all[i]);
    }
    if (bytes > SQS_MESSAGE_MAX)
        return call_fail(c, FAULT_BATCH_REQUEST_TOO_LONG,
                         "Batch requests cannot be longer than %d bytes. You have sent %zu bytes.",
                         SQS_MESSAGE_MAX, bytes);
    if (n == 0)
        return true;
    if (!publish(c, items, n, done))
        return false;
    for (size_t i = 0, k = 0; i < b->n; i++) {
        if (b->entries[i].fault == FAULT_NONE)
            accepted(c, &all[i], &done[k++]);
    }
    return true;
}

/* What is wrong with one entry is its failure alone; but a FIFO queue takes none when one has no place in it. */
static bool read_all(struct call *c, struct batch *b, struct outgoing *all) {
    struct profile p = {0};
    bool is_good = true;
    if (c->is_fifo)
        profile_of(c, &p);
    for (size_t i = 0; i < b->n && is_good; i++)
        is_good = !c->is_fifo || fifo_check_message(c, &p, b->entries[i].in);
    for (size_t i = 0; i < b->n && is_good; i++) {
        if (!read(c, &p, b->entries[i].in, i + 1, &all[i]))
            batch_note(c, b, i);
    }
    profile_release(&p);
    return is_good;
}

void send_message_batch(struct call *c) {
    struct batch b;
    struct outgoing all[BATCH_MAX] = {0};
    if (batch_read(c, &b, "SendMessageBatchRequestEntry")) {
        if (read_all(c, &b, all) && enqueue(c, &b, all))
            batch_answer(c, &b, "SendMessageBatchResultEntry", answer_one, all);
        for (size_t i = 0; i < b.n; i++)
            release(&all[i]);
    }
    batch_release(&b);
}
