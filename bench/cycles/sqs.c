/* Amazon SQS, JSON protocol: SendMessage, ReceiveMessage, DeleteMessage, or their batch forms. Only the required headers are sent. */
#include "cycle.h"
#include "turns.h"

#include "cli/bench/reply.h"

enum { BATCH_MAX = 10 };

/* Returns the offset of the body, for end_request. */
static size_t begin_request(struct buf *out, const char *operation, bool is_batch) {
    buf_add_str(out, "POST / HTTP/1.1\r\nHost: 127.0.0.1:");
    buf_add_str(out, cycle.port);
    buf_add_str(out, "\r\nContent-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS.");
    buf_add_str(out, operation);
    buf_add_str(out, is_batch ? "Batch" : "");
    buf_add_str(out, "\r\nContent-Length:        \r\n\r\n");
    return out->n;
}

/* Fills in the length, so that the body need not be copied. */
static void end_request(struct buf *out, size_t body_at) {
    buf_add_byte(out, '}');
    uint8_t *digit = out->p + body_at - strlen("\r\n\r\n");
    for (size_t n = out->n - body_at; n > 0; n /= 10)
        *--digit = (uint8_t)('0' + n % 10);
}

static size_t begin_queue_request(struct buf *out, const char *operation, bool is_batch) {
    size_t body_at = begin_request(out, operation, is_batch);
    buf_add_str(out, "{\"QueueUrl\":\"http://127.0.0.1:");
    buf_add_str(out, cycle.port);
    buf_add_str(out, "/000000000000/");
    buf_add_str(out, cycle.queue);
    buf_add_byte(out, '"');
    return body_at;
}

/* Adds a member to the request, or the i-th entry to its batch. */
static void add_entry(struct buf *out, unsigned i, const char *name, struct span value) {
    if (cycle.batch > 1) {
        buf_add_str(out, i == 0 ? ",\"Entries\":[{\"Id\":\"" : ",{\"Id\":\"");
        buf_add_u64(out, i);
        buf_add_byte(out, '"');
    }
    buf_add_str(out, ",\"");
    buf_add_str(out, name);
    buf_add_str(out, "\":\"");
    buf_add_span(out, value);
    buf_add_byte(out, '"');
    if (cycle.batch > 1)
        buf_add_str(out, i + 1 == cycle.batch ? "}]" : "}");
}

static void encode_body(struct span payload, struct buf *out) {
    buf_add_span(out, payload);
}

static void add_send(struct buf *out) {
    size_t body_at = begin_queue_request(out, "SendMessage", cycle.batch > 1);
    for (unsigned i = 0; i < cycle.batch; i++)
        add_entry(out, i, "MessageBody", cycle_next_message());
    end_request(out, body_at);
}

static void add_receive(struct buf *out) {
    size_t body_at = begin_queue_request(out, "ReceiveMessage", false);
    buf_add_str(out, ",\"MaxNumberOfMessages\":");
    buf_add_u64(out, cycle.batch);
    end_request(out, body_at);
}

/* Searches for receipt handles only between the payloads. */
static void add_delete(struct span received, struct buf *out) {
    size_t body_at = begin_queue_request(out, "DeleteMessage", cycle.batch > 1), after = 0;
    unsigned handles = 0;
    for (unsigned i = 0; i <= cycle.batch; i++) {
        struct span handle, gap = i < cycle.batch
                                      ? turns_receive_json(received, "\"Body\":", &after)
                                      : span_of(received.p + after, received.n - after);
        for (size_t at = 0;
             http_reply_find(gap, "\"ReceiptHandle\":", &at) && http_reply_text(gap, &at, &handle);)
            add_entry(out, handles++, "ReceiptHandle", handle);
    }
    cycle_require(handles == cycle.batch, "a message has no receipt handle");
    end_request(out, body_at);
}

/* A failed entry of a batch has a code. */
static void check_entries(struct span body, const char *quoted_name, uint64_t count) {
    for (size_t at = 0; count > 0 && http_reply_find(body, quoted_name, &at);)
        count--;
    if (count > 0 || http_reply_find(body, "\"Code\":", &(size_t){0}))
        cycle_fail("an entry failed", body);
}

static bool on_reply(unsigned connection, enum step step, struct span bytes, struct buf *next) {
    (void)connection;
    struct span body;
    if (!turns_http_body(bytes, &body))
        return false;
    if (step == STEP_SEND) {
        check_entries(body, "\"MessageId\":", cycle.batch);
        add_receive(next);
    } else if (step == STEP_RECEIVE) {
        add_delete(body, next);
    } else if (cycle.batch > 1) {
        check_entries(body, "\"Id\":", cycle.batch);
    }
    return true;
}

static bool is_complete(struct span reply) {
    return turns_http_body(reply, &(struct span){0});
}

void run_sqs(void) {
    cycle_require(cycle.batch <= BATCH_MAX, "an SQS batch has at most 10 messages");
    cycle_prepare(encode_body, true);
    struct buf create = {.max = SIZE_MAX};
    size_t body_at = begin_request(&create, "CreateQueue", false);
    buf_printf(&create, "{\"QueueName\":\"%s\"", cycle.queue);
    end_request(&create, body_at);
    turns_request_once(buf_span(&create), is_complete);
    buf_release(&create);
    turns_run(&(struct turns){.send = add_send, .reply = on_reply});
}
