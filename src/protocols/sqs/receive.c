/* ReceiveMessage: what there is at once, or, when there is nothing, what comes within its time (struct waiter). */
#include "protocols/sqs/access.h"
#include "protocols/sqs/attributes.h"
#include "protocols/sqs/bindings.h"
#include "protocols/sqs/fifo.h"
#include "protocols/sqs/handle.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/settings.h"
#include "wire/sqs/md5.h"
#include "wire/sqs/sign.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "engine/unseen_failures.h"
#include "model/dialect/workflow.h"
#include "net/loop.h"
#include "net/refusals.h"
#include "service/consumers/long_poll.h"
#include "service/consumers/reply_limit.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { MESSAGES_MOST = 10, VISIBILITY_MOST = 43200 };
#define BYTES_MOST (2 * SQS_MESSAGE_MAX) /* of one reply, unless its first message is larger */

struct receive {
    struct claim claim;
    int64_t wait_ms;
    bool is_never_hidden;          /* VisibilityTimeout 0 */
    const struct json *system;     /* names of system attributes */
    const struct json *attributes; /* and of the others */
    bool has_attempt;              /* ReceiveRequestAttemptId, of a FIFO queue: */
    struct hash128 attempt;
};

/* -- what is told of a message ------------------------------------------------------------------- */

static void note_claim(void *ctx, const struct history_entry *entry) {
    int64_t *first = ctx;
    if (*first == 0 && entry->event == EVENT_CLAIMED)
        *first = entry->at;
}

/* When it was first received; its story knows, unless that is now. */
static int64_t first_received_at(struct call *c, uint64_t id) {
    int64_t first = 0;
    uint32_t omitted;
    if (engine_history(c->service->engine, c->queue_name, id, note_claim, &first, &omitted) != OK ||
        first == 0)
        return c->now;
    return first;
}

struct system_attributes {
    struct answer *out;
    const struct json *names;
    bool has_some;
};

static void put_system(struct system_attributes *s, const char *name, struct span value) {
    if (value.n == 0 || !names_ask_for(s->names, name) || !text_is_plain(value))
        return;
    if (!s->has_some)
        answer_map(s->out, "Attributes", "Attribute");
    s->has_some = true;
    answer_entry_text(s->out, span_str(name), value);
}

static void put_system_number(struct system_attributes *s, const char *name, int64_t n) {
    char text[24];
    snprintf(text, sizeof text, "%lld", (long long)n);
    put_system(s, name, span_str(text));
}

/* It begins again for one that was sent again, and goes on in a dead-letter queue: programs give up by it. */
static uint32_t receives_of(const struct message_view *m) {
    bool was_sent_again = m->redrive_count > 0 && m->reason == REASON_NONE;
    return m->deliveries - (was_sent_again ? m->deliveries_before : 0);
}

/* By what a message is known in its FIFO queue. One that came from another queue is no duplicate there: it goes by its
 * own id. */
static void put_fifo(struct system_attributes *s, const struct message_view *m,
                     struct span deduplication) {
    char sequence[SEQUENCE_TEXT], id[UUID_TEXT];
    struct hex_digest hash;
    fifo_sequence(m->id, sequence);
    put_system(s, "SequenceNumber", span_str(sequence));
    if (!names_ask_for(s->names, "MessageDeduplicationId"))
        return;
    if (m->origin.n > 0) {
        message_id_write(m->created_at, message_first_id(m), id);
        deduplication = span_str(id);
    } else if (deduplication.n == 0) {
        hash = sign_hash(m->payload);
        deduplication = span_str(hash.text);
    }
    put_system(s, "MessageDeduplicationId", deduplication);
}

static void answer_system(struct call *c, const struct receive *r, const struct message_view *m,
                          int64_t first_received, const struct attributes *a) {
    if (json_count(r->system) == 0)
        return;
    struct system_attributes s = {.out = &c->out, .names = r->system};
    struct buf *arn = &c->sqs->texts;
    buf_clear(arn);
    if (m->origin.n > 0)
        put_arn(c, m->origin, arn);
    put_system(&s, "SenderId", span_str(c->sqs->settings->account));
    put_system_number(&s, "SentTimestamp", m->created_at);
    put_system_number(&s, "ApproximateReceiveCount", receives_of(m));
    put_system_number(&s, "ApproximateFirstReceiveTimestamp", first_received);
    put_system(&s, "MessageGroupId", m->key);
    if (c->is_fifo)
        put_fifo(&s, m, a->deduplication);
    put_system(&s, "AWSTraceHeader", a->trace);
    put_system(&s, "DeadLetterQueueSourceArn", buf_span(arn));
    if (s.has_some)
        answer_close(&c->out);
}

/* Returns true if the payload is not valid SQS text, and was encoded in base64. */
static bool answer_body(struct call *c, uint64_t id, struct span payload) {
    const char *known_md5 = digests_find(c->sqs->digests, id, payload);
    char md5[MD5_TEXT];
    struct buf encoded;
    buf_init(&encoded, SIZE_MAX);
    bool is_encoded = known_md5 == NULL && !text_is_plain(payload);
    if (is_encoded) {
        base64_encode(payload, &encoded);
        payload = buf_span(&encoded);
    }
    if (known_md5 == NULL)
        md5_of(payload, md5);
    answer_str(&c->out, "MD5OfBody", known_md5 != NULL ? known_md5 : md5);
    answer_text(&c->out, "Body", payload);
    buf_release(&encoded);
    return is_encoded;
}

/* Sets its receipt. False if the message has become unreadable. */
static bool answer_message(struct call *c, const struct receive *r, uint64_t id,
                           int64_t received_at, struct handle *ret) {
    bool wants_first = names_ask_for(r->system, "ApproximateFirstReceiveTimestamp");
    int64_t first_received = wants_first ? first_received_at(c, id) : 0;
    struct message_view m;
    if (engine_message(c->service->engine, c->queue_name, id, &m) != OK)
        return false;
    struct handle h = {id, m.deliveries, received_at, handle_of_queue(c->queue_name),
                       m.lease_origin};
    char text[UUID_TEXT];
    message_id_write(m.created_at, message_first_id(&m), text);
    if (laravel_may_give_up(m.payload, effective_delivery_limit(c->queue.effective, false)))
        engine_note_unseen_fetch(c->service->engine, c->now, c->queue_name, FEEDBACK_LARAVEL);

    answer_item(&c->out);
    answer_str(&c->out, "MessageId", text);
    buf_clear(&c->sqs->texts);
    handle_write(&h, &c->sqs->texts);
    answer_text(&c->out, "ReceiptHandle", buf_span(&c->sqs->texts));
    struct attributes a;
    attributes_of_message(&m, r->attributes, &a);
    if (answer_body(c, id, m.payload))
        attributes_mark_encoding(r->attributes, "base64", &a);
    else if (m.provenance.n > 0 && metadata_unpack(m.envelope).flags & ENVELOPE_NULL_PAYLOAD)
        attributes_mark_encoding(r->attributes, "null", &a);
    answer_system(c, r, &m, first_received, &a);
    attributes_answer(&a, &c->out);
    attributes_release(&a);
    answer_close(&c->out);
    *ret = h;
    return true;
}

/* Never hidden: back at once, but received all the same. Where receives are counted, that may have been the last. */
static void give_back(struct call *c, const struct handle *handles, size_t n) {
    bool is_counted = c->queue.policy->deliveries_max > 0;
    for (size_t i = 0; i < n; i++) {
        const struct settle item = {
            .action = is_counted ? SETTLE_FAIL : SETTLE_RETURN,
            .id = handles[i].id,
            .error_class = span_str(is_counted ? "returned" : ""),
            .error = span_str(is_counted ? "it was received with a VisibilityTimeout of 0" : "")};
        enum err result;
        (void)!engine_settle(c->service->engine, c->now, c->queue_name, &item, 1, &result);
    }
}

/* The number of messages that the request and the queue's limit on messages in flight allow. */
static size_t allowed_count(const struct call *c, const struct receive *r) {
    uint64_t max = (uint64_t)c->sqs->settings->inflight_max;
    uint64_t inflight = c->queue.count[STATE_PROCESSING];
    return inflight < max ? (size_t)MIN(r->claim.count, max - inflight) : 0;
}

static void answer_messages(struct call *c, const struct receive *r, const uint64_t *ids,
                            size_t n) {
    struct handle handles[MESSAGES_MOST];
    answer_list(&c->out, "Messages", "Message");
    size_t count = 0;
    for (size_t i = 0; i < n; i++) {
        if (answer_message(c, r, ids[i], c->now, &handles[count]))
            count++;
        else
            consumers_withdraw(c->service->consumers, c->queue_name, ids[i]);
    }
    answer_close(&c->out);
    if (r->has_attempt && count > 0)
        attempts_note(&c->sqs->attempts, c->now, r->attempt, handles, count);
    if (r->is_never_hidden)
        give_back(c, handles, count);
}

/* Returns true if the call has messages or an error. As at Amazon, a long poll does not fail when too many are in flight. */
static bool take(struct call *c, struct receive *r) {
    uint64_t ids[MESSAGES_MOST];
    struct claim claim = r->claim;
    size_t n = 0;
    claim.count = allowed_count(c, r);
    if (claim.count == 0) {
        refusal_note(c->service->loop, SERVER_LIMIT_SQS_MESSAGES, connection_peer(c->connection));
        return r->wait_ms == 0 &&
               !call_fail(c, FAULT_OVER_LIMIT,
                          "The maximum number of in flight messages of a queue, %llu, is reached.",
                          (unsigned long long)c->sqs->settings->inflight_max);
    }
    enum err e = consumers_fetch_within(c->service->consumers, connection_account(c->connection),
                                        c->queue_name, &claim, NULL, ids, &n);
    if (e == ERR_MEMORY_FULL && r->wait_ms == 0)
        r->wait_ms = REPLY_DELAY_MS;
    if (e != ERR_MEMORY_FULL && !call_check(c, e))
        return true;
    if (n > 0)
        answer_messages(c, r, ids, n);
    return n > 0;
}

/* Nobody has received, deleted or changed it since. */
static bool is_as_given(struct call *c, const struct handle *h, int64_t given_at) {
    struct message_view m;
    return engine_message(c->service->engine, c->queue_name, h->id, &m) == OK &&
           m.state == STATE_PROCESSING && m.deliveries == h->lease && m.updated_at == given_at;
}

/* The same messages as by an attempt of that id, hidden from now on; false: as if there was none. */
static bool repeat(struct call *c, const struct receive *r) {
    struct attempt *a =
        r->has_attempt ? attempts_find(&c->sqs->attempts, c->now, r->attempt) : NULL;
    struct settle items[MESSAGES_MOST];
    enum err results[MESSAGES_MOST];
    for (size_t i = 0; a != NULL && i < a->n; i++) {
        c->comes_again = !engine_prefetch(c->service->engine, &a->handles[i].id, 1, PREFETCH_ALL);
        if (c->comes_again)
            return true;
        if (!is_as_given(c, &a->handles[i], a->given_at))
            return false;
        items[i] = (struct settle){
            .action = SETTLE_EXTEND, .id = a->handles[i].id, .lease_ms = r->claim.lease_ms};
    }
    if (a == NULL || !call_check(c, engine_settle(c->service->engine, c->now, c->queue_name, items,
                                                  a->n, results)))
        return a != NULL;
    a->given_at = c->now;
    answer_list(&c->out, "Messages", "Message");
    for (size_t i = 0; i < a->n; i++)
        (void)answer_message(c, r, a->handles[i].id, a->handles[i].received_at,
                             &(struct handle){0});
    answer_close(&c->out);
    return true;
}

/* The queue may be gone: the claim says so. */
static void view_again(struct call *c) {
    (void)!engine_queue_brief(c->service->engine, c->queue_name, &c->queue);
}

/* -- who waits ----------------------------------------------------------------------------------- */

struct waiter {
    struct long_poll poll; /* first */
    struct later later;
    struct call call; /* without its request */
    struct credential credential;
    struct receive receive;
    struct json *in; /* its names are here */
    uint8_t region[SQS_REGION_MAX];
};

static void waiter_end(struct waiter *w) {
    connection_set_later(w->call.connection, NULL);
    long_poll_stop(&w->poll);
    json_free(w->in);
    free(w);
}

static struct room on_room(struct consumer *consumer, bool is_urgent) {
    (void)is_urgent;
    struct waiter *w = (struct waiter *)consumer;
    struct call *c = &w->call;
    c->now = service_now(c->service);
    view_again(c);
    if (!access_recheck(c, &w->credential))
        return (struct room){.refusal = ERR_REFUSED};
    return (struct room){.messages = (uint32_t)allowed_count(c, &w->receive), .bytes = BYTES_MOST};
}

static void answer(struct waiter *w, const uint64_t *ids, size_t n, enum err e) {
    struct call *c = &w->call;
    struct reply r;
    c->now = service_now(c->service);
    reply_init(&r, &c->sqs->later_body);
    wire_begin(c, r.body);
    if (n > 0)
        answer_messages(c, &w->receive, ids, n);
    else if (access_recheck(c, &w->credential) && e != ERR_NO_QUEUE)
        (void)!call_check(c, e);
    struct call done = *c;
    uint8_t region[SQS_REGION_MAX];
    memcpy(region, w->region, sizeof region);
    done.region = span_of(region, c->region.n);
    waiter_end(w);
    call_complete(&done, &r);
    connection_answer(done.connection, &r);
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    answer((struct waiter *)c, ids, n, OK);
}

static void on_ended(struct consumer *c, enum err why) {
    answer((struct waiter *)c, NULL, 0, why);
}

static struct waiter *waiter_of(struct later *l) {
    return (struct waiter *)(void *)((char *)l - offsetof(struct waiter, later));
}

static void on_closed(struct later *l) {
    waiter_end(waiter_of(l));
}

static void on_drain(struct later *l) {
    consumer_end(&waiter_of(l)->poll.consumer, OK);
}

static void wait(struct call *c, const struct receive *r) {
    struct service *s = c->service;
    struct waiter *w = mem_alloc(sizeof *w);
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended};
    w->poll.consumer.account = connection_account(c->connection);
    if (!call_check(c, long_poll_start(&w->poll, s, &ops, c->queue_name, &r->claim, r->wait_ms))) {
        free(w);
        return;
    }
    c->waits = true;
    w->in = c->tree;
    c->tree = NULL;
    w->receive = *r;
    w->call = *c;
    w->call.request = NULL;
    w->call.in = NULL;
    access_save(c, &w->credential);
    memcpy(w->region, c->region.p, c->region.n);
    w->call.region = span_of(w->region, c->region.n);
    w->call.queue_name = w->poll.consumer.queue;
    /* A client that is gone must be given nothing. */
    w->later = (struct later){.closed = on_closed, .drain = on_drain, .ends_with_peer = true};
    connection_set_later(c->connection, &w->later);
}

/* -- the request --------------------------------------------------------------------------------- */

static bool read_request(struct call *c, struct receive *r) {
    const struct json *old; /* the same names, as they were asked for before 2024 */
    const struct effective_policy *p = c->queue.effective;
    int64_t wait_s = p->sqs.wait_s, visibility_s = p->sqs.is_never_hidden ? 0 : -1, count;
    if (!member_number(c, c->in, "MaxNumberOfMessages", 1, MESSAGES_MOST, 1,
                       "Must be between 1 and 10, if provided.", &count) ||
        !member_number(c, c->in, "WaitTimeSeconds", 0, LIMIT_WAIT_SECONDS, wait_s,
                       "Must be >= 0 and <= 20, if provided.", &wait_s) ||
        !member_number(c, c->in, "VisibilityTimeout", 0, VISIBILITY_MOST, visibility_s,
                       "Must be >= 0 and <= 43200, if provided.", &visibility_s) ||
        !member_list(c, c->in, "AttributeNames", &old) ||
        !member_list(c, c->in, "MessageSystemAttributeNames", &r->system) ||
        !member_list(c, c->in, "MessageAttributeNames", &r->attributes))
        return false;
    r->wait_ms = wait_s * 1000;
    r->is_never_hidden = visibility_s == 0;
    r->claim.count = (size_t)count;
    r->claim.lease_ms = visibility_s > 0 ? visibility_s * 1000 : 0;
    r->claim.bytes_max = BYTES_MOST;
    r->claim.may_wrap_tasks = true;
    if (json_count(r->system) == 0)
        r->system = old;
    struct span attempt = span_of(NULL, 0);
    if (c->is_fifo && !member_id(c, c->in, "ReceiveRequestAttemptId", &attempt))
        return false;
    r->has_attempt = attempt.n > 0;
    r->attempt = attempt_key(c->queue_name, attempt);
    return true;
}

void receive_message(struct call *c) {
    struct receive r = {0};
    if (!read_request(c, &r))
        return;
    const struct worker_who who = {.protocol = "sqs",
                                   .queue = c->queue_name,
                                   .address = span_str(connection_peer(c->connection))};
    r.claim.holder = workers_ask(&c->service->workers, c->now, &who);
    if (c->queue.waiting > 0) {
        consumers_serve_queue(c->service->consumers, c->queue_name);
        view_again(c);
    }
    connection_begin_delivery(c->connection);
    if (!repeat(c, &r) && !take(c, &r) && r.wait_ms > 0 && !c->service->draining)
        wait(c, &r);
}
