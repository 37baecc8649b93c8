/* Pub/Sub over gRPC: Publish and StreamingPull, on a new topic and subscription that are deleted afterwards. Like the SDKs, the
 * subscriber answers each response with a ModifyAckDeadline call and an Acknowledge call. */
#include "cycle.h"
#include "pipeline.h"

#include "base/be.h"
#include "base/mem.h"
#include "protocols/grpc/wire.h"
#include "wire/pubsub/codec.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define PUBLISHER "/google.pubsub.v1.Publisher/"
#define SUBSCRIBER "/google.pubsub.v1.Subscriber/"

enum { WINDOW_BYTES = 1 << 30, DEADLINE_SECONDS = 600 };

struct call {
    struct buf request;
    size_t sent;
    struct deframer deframer;
    bool is_stream, is_ok;
    uint64_t *counter, amount; /* added when the call succeeds */
};

static nghttp2_session *publisher_h2, *consumer_h2;
static char topic[128], subscription[128];
static uint64_t acknowledged, extended;
static size_t unsent_bytes; /* of all requests */

/* -- calls ----------------------------------------------------------------------------------- */

static ssize_t read_request(nghttp2_session *h2, int32_t id, uint8_t *out, size_t bytes_max,
                            uint32_t *flags, nghttp2_data_source *source, void *ctx) {
    (void)h2, (void)id, (void)ctx;
    struct call *c = source->ptr;
    size_t n = c->request.n - c->sent < bytes_max ? c->request.n - c->sent : bytes_max;
    memcpy(out, c->request.p + c->sent, n);
    c->sent += n;
    unsent_bytes -= n;
    if (c->sent == c->request.n) {
        *flags = NGHTTP2_DATA_FLAG_EOF | (c->is_stream ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0);
        buf_release(&c->request);
    }
    return (ssize_t)n;
}

static nghttp2_nv field(const char *name, const char *value) {
    return (nghttp2_nv){pb_str(name).data, pb_str(value).data, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

/* A call without a counter is a stream. The caller appends the message to `request`. */
static struct call *new_call(uint64_t *counter, uint64_t amount) {
    struct call *c = mem_alloc(sizeof *c);
    *c = (struct call){.is_stream = counter == NULL, .counter = counter, .amount = amount};
    deframer_reset(&c->deframer);
    buf_init(&c->request, SIZE_MAX);
    buf_add_byte(&c->request, 0);
    be_add32(&c->request, 0);
    return c;
}

static void submit(nghttp2_session *h2, const char *path, struct call *c) {
    be_put32(c->request.p + 1, (uint32_t)(c->request.n - GRPC_PREFIX_BYTES));
    unsent_bytes += c->request.n;
    const nghttp2_nv fields[] = {
        field(":method", "POST"),         field(":scheme", "http"),
        field(":authority", "localhost"), field(":path", path),
        field("te", "trailers"),          field("content-type", "application/grpc"),
    };
    const nghttp2_data_provider data = {.source.ptr = c, .read_callback = read_request};
    cycle_require(
        nghttp2_submit_request(h2, NULL, fields, sizeof fields / sizeof fields[0], &data, c) > 0,
        "cannot start a call");
}

static void start_call(const char *path, const void *message, uint64_t *counter, uint64_t amount) {
    struct call *c = new_call(counter, amount);
    pb_encode(message, &c->request);
    submit(consumer_h2, path, c);
}

/* Cuts off a length-delimited field, and returns its number. Full decoding would copy every payload. */
static unsigned take_field(struct span *in, struct span *ret_value) {
    size_t length = 0, at = 1;
    for (unsigned shift = 0; at < in->n && shift < 35; shift += 7) {
        length |= (size_t)(in->p[at] & 127) << shift;
        if (in->p[at++] < 128)
            break;
    }
    cycle_require(in->n >= at + length && (in->p[0] & 7) == 2, "unexpected response");
    unsigned number = in->p[0] >> 3;
    *ret_value = span_of(in->p + at, length);
    *in = span_of(in->p + at + length, in->n - at - length);
    return number;
}

static void settle(ProtobufCBinaryData *ids, size_t count) {
    Ps__ModifyAckDeadlineRequest receipt = PS__MODIFY_ACK_DEADLINE_REQUEST__INIT;
    Ps__AcknowledgeRequest ack = PS__ACKNOWLEDGE_REQUEST__INIT;
    ack.subscription = receipt.subscription = pb_str(subscription);
    ack.ack_ids = receipt.ack_ids = ids;
    ack.n_ack_ids = receipt.n_ack_ids = count;
    receipt.ack_deadline_seconds = DEADLINE_SECONDS;
    start_call(SUBSCRIBER "ModifyAckDeadline", &receipt, &extended, count);
    start_call(SUBSCRIBER "Acknowledge", &ack, &acknowledged, count);
}

static void on_response(struct span response) {
    ProtobufCBinaryData ids[CYCLE_BATCH_MAX];
    size_t count = 0;
    while (response.n > 0) {
        struct span received, id, message, data;
        if (take_field(&response, &received) == 1) {
            cycle_require(take_field(&received, &id) == 1, "a message has no ack id");
            cycle_require(take_field(&received, &message) == 2, "a message is missing");
            cycle_require(take_field(&message, &data) == 1, "a message has no data");
            cycle_receive(data);
            ids[count++] = pb_bytes(id);
        }
        if (count == CYCLE_BATCH_MAX || (count > 0 && response.n == 0)) {
            settle(ids, count);
            count = 0;
        }
    }
}

static int on_data(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *data, size_t n,
                   void *ctx) {
    (void)flags, (void)ctx;
    struct call *c = nghttp2_session_get_stream_user_data(h2, id);
    struct span input = span_of(data, n), message;
    while (c->is_stream && input.n > 0) {
        if (deframer_next(&c->deframer, &input, UINT32_MAX, &message) == DEFRAMED_MESSAGE) {
            on_response(message);
            c->deframer.prefix_bytes = c->deframer.partial.n = 0;
        }
    }
    return 0;
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *ctx) {
    (void)flags, (void)ctx;
    struct call *c = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
    if (span_equal_str(span_of(name, name_bytes), "grpc-status"))
        c->is_ok = value_bytes == 1 && value[0] == '0';
    else if (span_equal_str(span_of(name, name_bytes), "grpc-message") && value_bytes > 0)
        fprintf(stderr, "cycles: %s\n", (const char *)value);
    return 0;
}

static int on_close(nghttp2_session *h2, int32_t id, uint32_t error, void *ctx) {
    (void)error, (void)ctx;
    struct call *c = nghttp2_session_get_stream_user_data(h2, id);
    cycle_require(c->is_ok && !c->is_stream, "a call failed");
    *c->counter += c->amount;
    buf_release(&c->request);
    free(c);
    return 0;
}

/* -- connections ----------------------------------------------------------------------------- */

static bool parse_frames(struct connection *c, struct span *in) {
    nghttp2_session *h2 = c == &publisher ? publisher_h2 : consumer_h2;
    cycle_require(nghttp2_session_mem_recv(h2, in->p, in->n) == (ssize_t)in->n, "HTTP/2 failed");
    *in = span_after(*in, in->n);
    return false;
}

static nghttp2_session *open_session(struct connection *c) {
    connection_open(c, parse_frames);
    nghttp2_session *h2;
    nghttp2_session_callbacks *callbacks;
    cycle_require(nghttp2_session_callbacks_new(&callbacks) == 0, "out of memory");
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    cycle_require(nghttp2_session_client_new(&h2, callbacks, NULL) == 0, "out of memory");
    nghttp2_session_callbacks_del(callbacks);
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES};
    nghttp2_submit_settings(h2, NGHTTP2_FLAG_NONE, &window, 1);
    nghttp2_session_set_local_window_size(h2, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES);
    return h2;
}

static void take_output(struct connection *c, nghttp2_session *h2) {
    const uint8_t *frames;
    for (ssize_t n; (n = nghttp2_session_mem_send(h2, &frames)) > 0;)
        buf_add(&c->out, frames, (size_t)n);
}

/* Requests that HTTP/2 flow control holds back count as output. */
static void exchange(bool has_more) {
    take_output(&publisher, publisher_h2);
    take_output(&consumer, consumer_h2);
    pipeline_exchange(has_more && unsent_bytes < PIPELINE_OUTPUT_BYTES);
}

/* -- the run --------------------------------------------------------------------------------- */

static void call_and_wait(const char *path, const void *message) {
    static uint64_t replies;
    replies = 0;
    start_call(path, message, &replies, 1);
    while (replies == 0)
        exchange(false);
}

/* The names are unique, because Google's emulator may deliver to the closed streams of an earlier subscription with the same name. */
static void subscribe(void) {
    snprintf(topic, sizeof topic, "projects/bench/topics/%s-%d", cycle.queue, getpid());
    snprintf(subscription, sizeof subscription, "projects/bench/subscriptions/%s-%d", cycle.queue,
             getpid());
    Ps__Topic t = PS__TOPIC__INIT;
    Ps__Subscription s = PS__SUBSCRIPTION__INIT;
    Ps__StreamingPullRequest pull = PS__STREAMING_PULL_REQUEST__INIT;
    t.name = s.topic = pb_str(topic);
    s.name = pull.subscription = pb_str(subscription);
    s.ack_deadline_seconds = pull.stream_ack_deadline_seconds = DEADLINE_SECONDS;
    pull.max_outstanding_messages = (int64_t)cycle.window;
    call_and_wait(PUBLISHER "CreateTopic", &t);
    call_and_wait(SUBSCRIBER "CreateSubscription", &s);
    for (uint64_t i = 0; i < cycle.streams; i++)
        start_call(SUBSCRIBER "StreamingPull", &pull, NULL, 0);
}

/* Reconnects first, to end the streams. Both requests consist of a name in field 1, like a topic. */
static void unsubscribe(void) {
    connection_close(&consumer);
    nghttp2_session_del(consumer_h2);
    consumer_h2 = open_session(&consumer);
    Ps__Topic request = PS__TOPIC__INIT;
    request.name = pb_str(subscription);
    call_and_wait(SUBSCRIBER "DeleteSubscription", &request);
    request.name = pb_str(topic);
    call_and_wait(PUBLISHER "DeleteTopic", &request);
}

/* One element of the repeated field `messages`. Protobuf merges concatenated encodings. */
static void encode_message(struct span payload, struct buf *out) {
    Ps__PubsubMessage message = PS__PUBSUB_MESSAGE__INIT, *messages = &message;
    Ps__PublishRequest request = PS__PUBLISH_REQUEST__INIT;
    message.data = pb_bytes(payload);
    request.messages = &messages;
    request.n_messages = 1;
    pb_encode(&request, out);
}

static void publish(void) {
    struct call *c = new_call(&cycle.confirmed, cycle.batch);
    Ps__PublishRequest request = PS__PUBLISH_REQUEST__INIT;
    request.topic = pb_str(topic);
    pb_encode(&request, &c->request);
    for (uint64_t i = 0; i < cycle.batch; i++)
        buf_add_span(&c->request, cycle_next_message());
    submit(publisher_h2, PUBLISHER "Publish", c);
}

void run_pubsub(void) {
    cycle_require(cycle.batch <= cycle.window, "the batch is larger than the window");
    cycle_prepare(encode_message, false);
    publisher_h2 = open_session(&publisher);
    consumer_h2 = open_session(&consumer);
    subscribe();
    cycle_start();
    while (!cycle_is_done() || acknowledged < cycle.received || extended < cycle.received) {
        while (publisher.out.n + unsent_bytes < PIPELINE_OUTPUT_BYTES &&
               cycle_may_send(cycle.batch))
            publish();
        exchange(cycle_may_send(cycle.batch));
    }
    cycle_report();
    unsubscribe();
}
