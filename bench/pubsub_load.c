/* pubsub_load: how many messages per second complete a Pub/Sub cycle over gRPC.
 *
 *   pubsub_load PORT NAME MESSAGES SIZE WINDOW BATCH STREAMS
 *
 * It creates the topic and subscription NAME on 127.0.0.1. One connection keeps WINDOW messages unconfirmed, in Publish calls of BATCH.
 * Another has STREAMS StreamingPulls, each with WINDOW as flow control. Like the SDKs, it answers each response with a ModifyAckDeadline call
 * and an Acknowledge call. The run ends when every acknowledgement is confirmed. Prints JSON. */
#include "base/be.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "grpc/wire.h"
#include "wire/pubsub/codec.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define PUBLISHER "/google.pubsub.v1.Publisher/"
#define SUBSCRIBER "/google.pubsub.v1.Subscriber/"

enum { SILENCE_MS = 60000, WINDOW_BYTES = 1 << 30, DEADLINE_SECONDS = 600, BATCH_MAX = 1000 };

struct client {
    int fd;
    nghttp2_session *h2;
    struct buf out;
};

struct call {
    struct buf request;
    size_t sent;
    struct deframer deframer;
    bool is_stream, is_ok;
    uint64_t *counter, amount; /* added when the call succeeds */
};

static struct client publisher, subscriber;
static char topic[300], subscription[300];
static uint64_t confirmed, acknowledged, extended, created;

static void require(bool condition, const char *what) {
    if (!condition) {
        fprintf(stderr, "pubsub_load: %s\n", what);
        exit(1);
    }
}

/* -- calls ----------------------------------------------------------------------------------- */

static ssize_t read_request(nghttp2_session *h2, int32_t id, uint8_t *out, size_t bytes_max,
                            uint32_t *flags, nghttp2_data_source *source, void *ctx) {
    (void)h2, (void)id, (void)ctx;
    struct call *c = source->ptr;
    size_t n = c->request.n - c->sent < bytes_max ? c->request.n - c->sent : bytes_max;
    memcpy(out, c->request.p + c->sent, n);
    c->sent += n;
    if (c->sent == c->request.n)
        *flags = NGHTTP2_DATA_FLAG_EOF | (c->is_stream ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0);
    return (ssize_t)n;
}

static nghttp2_nv field(const char *name, const char *value) {
    return (nghttp2_nv){pb_str(name).data, pb_str(value).data, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

/* A call without a counter is a stream. */
static void start_call(struct client *client, const char *path, struct span message,
                       uint64_t *counter, uint64_t amount) {
    struct call *c = mem_alloc(sizeof *c);
    *c = (struct call){.is_stream = counter == NULL, .counter = counter, .amount = amount};
    deframer_reset(&c->deframer);
    buf_init(&c->request, GRPC_PREFIX_BYTES + message.n);
    buf_add_byte(&c->request, 0);
    be_add32(&c->request, (uint32_t)message.n);
    buf_add_span(&c->request, message);
    const nghttp2_nv fields[] = {
        field(":method", "POST"),         field(":scheme", "http"),
        field(":authority", "localhost"), field(":path", path),
        field("te", "trailers"),          field("content-type", "application/grpc"),
    };
    const nghttp2_data_provider data = {.source.ptr = c, .read_callback = read_request};
    require(nghttp2_submit_request(client->h2, NULL, fields, sizeof fields / sizeof fields[0],
                                   &data, c) > 0,
            "cannot start a call");
}

static struct span encode(const void *message) {
    static struct buf bytes = {.max = SIZE_MAX};
    buf_clear(&bytes);
    pb_encode(message, &bytes);
    return buf_span(&bytes);
}

/* Cuts off a length-delimited field, and returns its number. Full decoding would copy every payload. */
static unsigned take_field(struct span *in, struct span *ret_value) {
    size_t length = 0, at = 1;
    for (unsigned shift = 0; at < in->n && shift < 35; shift += 7) {
        length |= (size_t)(in->p[at] & 127) << shift;
        if (in->p[at++] < 128)
            break;
    }
    require(in->n >= at + length && (in->p[0] & 7) == 2, "unexpected response");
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
    start_call(&subscriber, SUBSCRIBER "ModifyAckDeadline", encode(&receipt), &extended, count);
    start_call(&subscriber, SUBSCRIBER "Acknowledge", encode(&ack), &acknowledged, count);
}

static void on_response(struct span response) {
    ProtobufCBinaryData ids[BATCH_MAX];
    size_t count = 0;
    while (response.n > 0) {
        struct span received, id;
        if (take_field(&response, &received) == 1) {
            require(take_field(&received, &id) == 1, "a message has no ack id");
            ids[count++] = pb_bytes(id);
        }
        if (count == BATCH_MAX || (count > 0 && response.n == 0)) {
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
        fprintf(stderr, "pubsub_load: %s\n", (const char *)value);
    return 0;
}

static int on_close(nghttp2_session *h2, int32_t id, uint32_t error, void *ctx) {
    (void)error, (void)ctx;
    struct call *c = nghttp2_session_get_stream_user_data(h2, id);
    require(c->is_ok && !c->is_stream, "a call failed");
    *c->counter += c->amount;
    buf_release(&c->request);
    free(c);
    return 0;
}

/* -- connections ----------------------------------------------------------------------------- */

static void client_open(struct client *c, uint64_t port) {
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int on = 1;
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    require(connect(c->fd, (const struct sockaddr *)&address, sizeof address) == 0,
            "cannot connect");
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    buf_init(&c->out, SIZE_MAX);
    nghttp2_session_callbacks *callbacks;
    require(nghttp2_session_callbacks_new(&callbacks) == 0, "out of memory");
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    require(nghttp2_session_client_new(&c->h2, callbacks, NULL) == 0, "out of memory");
    nghttp2_session_callbacks_del(callbacks);
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES};
    nghttp2_submit_settings(c->h2, NGHTTP2_FLAG_NONE, &window, 1);
    nghttp2_session_set_local_window_size(c->h2, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES);
}

static struct pollfd client_write(struct client *c) {
    const uint8_t *frames;
    for (ssize_t n; (n = nghttp2_session_mem_send(c->h2, &frames)) > 0;)
        buf_add(&c->out, frames, (size_t)n);
    ssize_t n = c->out.n > 0 ? send(c->fd, c->out.p, c->out.n, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
    require(n >= 0 || errno == EAGAIN, "the connection is broken");
    if (n > 0)
        buf_consume(&c->out, (size_t)n);
    return (struct pollfd){.fd = c->fd, .events = c->out.n > 0 ? POLLIN | POLLOUT : POLLIN};
}

static void client_read(struct client *c) {
    static uint8_t input[1 << 20];
    ssize_t n = recv(c->fd, input, sizeof input, 0);
    require(n > 0 && nghttp2_session_mem_recv(c->h2, input, (size_t)n) == n,
            "the connection is broken");
}

static void exchange(void) {
    struct pollfd fds[] = {client_write(&publisher), client_write(&subscriber)};
    require(poll(fds, 2, SILENCE_MS) > 0, "the server is silent");
    for (unsigned i = 0; i < 2; i++) {
        if ((fds[i].revents & ~POLLOUT) != 0)
            client_read(i == 0 ? &publisher : &subscriber);
    }
}

/* -- the run --------------------------------------------------------------------------------- */

static void subscribe(const char *name, uint64_t window, uint64_t streams) {
    snprintf(topic, sizeof topic, "projects/bench/topics/%s", name);
    snprintf(subscription, sizeof subscription, "projects/bench/subscriptions/%s", name);
    Ps__Topic t = PS__TOPIC__INIT;
    Ps__Subscription s = PS__SUBSCRIPTION__INIT;
    Ps__StreamingPullRequest pull = PS__STREAMING_PULL_REQUEST__INIT;
    t.name = s.topic = pb_str(topic);
    s.name = pull.subscription = pb_str(subscription);
    s.ack_deadline_seconds = pull.stream_ack_deadline_seconds = DEADLINE_SECONDS;
    pull.max_outstanding_messages = (int64_t)window;
    start_call(&publisher, PUBLISHER "CreateTopic", encode(&t), &created, 1);
    while (created < 1)
        exchange();
    start_call(&subscriber, SUBSCRIBER "CreateSubscription", encode(&s), &created, 1);
    while (created < 2)
        exchange();
    for (uint64_t i = 0; i < streams; i++)
        start_call(&subscriber, SUBSCRIBER "StreamingPull", encode(&pull), NULL, 0);
}

static void encode_batch(uint64_t size, uint64_t batch, struct buf *out) {
    Ps__PubsubMessage message = PS__PUBSUB_MESSAGE__INIT, *messages[BATCH_MAX];
    message.data = (ProtobufCBinaryData){.len = size, .data = memset(mem_alloc(size), 'x', size)};
    for (uint64_t i = 0; i < batch; i++)
        messages[i] = &message;
    Ps__PublishRequest request = PS__PUBLISH_REQUEST__INIT;
    request.topic = pb_str(topic);
    request.messages = messages;
    request.n_messages = batch;
    pb_encode(&request, out);
    free(message.data.data);
}

static uint64_t argument(const char *text, uint64_t max) {
    uint64_t value = 0;
    require(number_parse(span_str(text), max, &value) && value > 0, "an argument is out of range");
    return value;
}

int main(int argc, char **argv) {
    require(argc == 8, "usage: pubsub_load PORT NAME MESSAGES SIZE WINDOW BATCH STREAMS");
    uint64_t port = argument(argv[1], UINT16_MAX), messages = argument(argv[3], UINT32_MAX);
    uint64_t window = argument(argv[5], 100000);
    uint64_t batch = argument(argv[6], window < BATCH_MAX ? window : BATCH_MAX);
    struct buf request = {.max = SIZE_MAX};
    client_open(&publisher, port);
    client_open(&subscriber, port);
    subscribe(argv[2], window, argument(argv[7], 100));
    encode_batch(argument(argv[4], 1 << 20), batch, &request);

    int64_t began_us = clock_monotonic_us();
    uint64_t published = 0;
    while (published < messages || confirmed < published || acknowledged < published) {
        for (; published < messages && published + batch - confirmed <= window; published += batch)
            start_call(&publisher, PUBLISHER "Publish", buf_span(&request), &confirmed, batch);
        exchange();
    }
    double seconds = (double)(clock_monotonic_us() - began_us) / 1e6;
    printf("{\"messages_per_second\": %.0f, \"generator_busy\": %.2f}\n",
           (double)published / seconds, (double)clock() / CLOCKS_PER_SEC / seconds);
    buf_release(&request);
    return 0;
}
