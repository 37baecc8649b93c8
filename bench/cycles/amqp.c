/* AMQP 0-9-1: persistent messages to a quorum queue, with publisher confirms and cumulative acknowledgements. */
#include "cycle.h"
#include "pipeline.h"

#include "base/be.h"

enum { FRAME_MAX = 131072, FRAME_HEAD = 7, FRAME_END = 0xCE, TAGS = 1 << 20 };
enum { METHOD = 1, HEADER = 2, BODY = 3 };

/* Class and method. The reply to a request is the next number. */
enum {
    START = 10 << 16 | 10,
    START_OK = 10 << 16 | 11,
    TUNE = 10 << 16 | 30,
    TUNE_OK = 10 << 16 | 31,
    OPEN = 10 << 16 | 40,
    CLOSE = 10 << 16 | 50,
    CHANNEL_OPEN = 20 << 16 | 10,
    DECLARE = 50 << 16 | 10,
    QOS = 60 << 16 | 10,
    CONSUME = 60 << 16 | 20,
    PUBLISH = 60 << 16 | 40,
    DELIVER = 60 << 16 | 60,
    ACK = 60 << 16 | 80,
    REJECT = 60 << 16 | 90,
    SELECT = 85 << 16 | 10,
};

static uint32_t expected_method; /* 0: none */
static uint64_t delivery_tag, acknowledged_tag;

/* -- output ---------------------------------------------------------------------------------- */

static void add_short_string(struct buf *out, const char *text) {
    buf_add_byte(out, (uint8_t)strlen(text));
    buf_add_str(out, text);
}

/* Returns the offset of the frame, for end_frame. */
static size_t begin_frame(struct buf *out, uint8_t type, uint16_t channel) {
    buf_add_byte(out, type);
    be_add16(out, channel);
    be_add32(out, 0);
    return out->n - FRAME_HEAD;
}

static size_t begin_method(struct buf *out, uint16_t channel, uint32_t method) {
    size_t at = begin_frame(out, METHOD, channel);
    be_add32(out, method);
    return at;
}

static void end_frame(struct buf *out, size_t at) {
    be_put32(out->p + at + 3, (uint32_t)(out->n - at - FRAME_HEAD));
    buf_add_byte(out, FRAME_END);
}

static void encode_publish(struct span payload, struct buf *out) {
    size_t at = begin_method(out, 1, PUBLISH);
    be_add16(out, 0);
    add_short_string(out, "");
    add_short_string(out, cycle.queue);
    buf_add_byte(out, 0);
    end_frame(out, at);
    at = begin_frame(out, HEADER, 1);
    be_add32(out, 60 << 16);
    be_add64(out, payload.n);
    be_add16(out, 1 << 12); /* only the delivery mode follows */
    buf_add_byte(out, 2);
    end_frame(out, at);
    at = begin_frame(out, BODY, 1);
    buf_add_span(out, payload);
    end_frame(out, at);
}

/* -- input ----------------------------------------------------------------------------------- */

/* Single confirms may arrive out of order, before a cumulative one. */
static void on_confirm(uint64_t tag, bool is_multiple) {
    static bool is_confirmed[TAGS];
    static uint64_t oldest = 1;
    cycle_require(tag <= cycle.sent, "a confirm has an unknown tag");
    for (uint64_t t = is_multiple ? oldest : tag; t <= tag; t++) {
        cycle.confirmed += !is_confirmed[t % TAGS];
        is_confirmed[t % TAGS] = true;
    }
    for (; is_confirmed[oldest % TAGS]; oldest++)
        is_confirmed[oldest % TAGS] = false;
}

static void acknowledge_through(struct buf *out, uint64_t tag) {
    if (acknowledged_tag == tag)
        return;
    size_t at = begin_method(out, 1, ACK);
    be_add64(out, tag);
    buf_add_byte(out, 1); /* multiple */
    end_frame(out, at);
    acknowledged_tag = tag;
}

static void reject_delivery(struct buf *out) {
    acknowledge_through(out, delivery_tag - 1);
    size_t at = begin_method(out, 1, REJECT);
    be_add64(out, delivery_tag);
    buf_add_byte(out, 0); /* no requeue */
    end_frame(out, at);
    acknowledged_tag = delivery_tag;
}

/* A payload always fits into one frame. */
static void on_frame(struct connection *c, uint8_t type, struct span body) {
    uint32_t method = type == METHOD ? be_get32(body.p) : 0;
    if (type == BODY) {
        cycle_receive(body);
        if (cycle.reject_every > 0 && delivery_tag % cycle.reject_every == 0)
            reject_delivery(&c->out);
        else if (delivery_tag - acknowledged_tag >= cycle.window / 8)
            acknowledge_through(&c->out, delivery_tag);
    } else if (method == DELIVER) {
        delivery_tag = be_get64(body.p + 5 + body.p[4]);
    } else if (method == ACK) {
        on_confirm(be_get64(body.p + 4), (body.p[12] & 1) != 0);
    } else if (type == METHOD) {
        /* In a Close, the reason follows the code. */
        if (method != expected_method)
            cycle_fail("the broker sent an unexpected method",
                       span_after(body, body.n > 7 ? 7 : body.n));
        expected_method = 0;
    }
}

static bool parse_frame(struct connection *c, struct span *in) {
    if (in->n < FRAME_HEAD)
        return false;
    size_t bytes = be_get32(in->p + 3);
    cycle_require(bytes <= FRAME_MAX, "the server does not speak AMQP 0-9-1");
    if (in->n <= FRAME_HEAD + bytes)
        return false;
    on_frame(c, in->p[0], span_of(in->p + FRAME_HEAD, bytes));
    *in = span_after(*in, FRAME_HEAD + bytes + 1);
    return true;
}

/* -- set-up ---------------------------------------------------------------------------------- */

static void expect(uint32_t method) {
    for (expected_method = method; expected_method != 0;)
        pipeline_exchange(false);
}

/* Ends the method that begins at `at`, and waits for its reply. */
static void call(struct buf *out, size_t at) {
    end_frame(out, at);
    expect(be_get32(out->p + at + FRAME_HEAD) + 1);
}

static void open_channel(struct connection *c) {
    struct buf *out = &c->out;
    connection_open(c, parse_frame);
    buf_add(out, "AMQP\0\0\x09\x01", 8);
    expect(START);
    size_t at = begin_method(out, 0, START_OK);
    be_add32(out, 0); /* no client properties */
    add_short_string(out, "PLAIN");
    be_add32(out, 12);
    buf_add(out, "\0guest\0guest", 12);
    add_short_string(out, "en_US");
    end_frame(out, at);
    expect(TUNE);
    at = begin_method(out, 0, TUNE_OK);
    be_add16(out, 1);
    be_add32(out, FRAME_MAX);
    be_add16(out, 0); /* no heartbeats */
    end_frame(out, at);
    at = begin_method(out, 0, OPEN);
    add_short_string(out, "/");
    be_add16(out, 0);
    call(out, at);
    at = begin_method(out, 1, CHANNEL_OPEN);
    buf_add_byte(out, 0);
    call(out, at);
}

/* The reply shows that the broker has read the last acknowledgements. */
static void close_connection(struct connection *c) {
    size_t at = begin_method(&c->out, 0, CLOSE);
    be_add16(&c->out, 200);
    add_short_string(&c->out, "");
    be_add32(&c->out, 0);
    call(&c->out, at);
    connection_close(c);
}

static void add_argument(struct buf *out, const char *name, const char *value) {
    add_short_string(out, name);
    buf_add_byte(out, 'S');
    be_add32(out, (uint32_t)strlen(value));
    buf_add_str(out, value);
}

static void declare(struct buf *out, const char *queue, const char *dead_letter_queue) {
    size_t at = begin_method(out, 1, DECLARE);
    be_add16(out, 0);
    add_short_string(out, queue);
    buf_add_byte(out, 2); /* durable */
    be_add32(out, 0);
    size_t table = out->n;
    add_argument(out, "x-queue-type", "quorum");
    if (dead_letter_queue != NULL) {
        add_argument(out, "x-dead-letter-exchange", "");
        add_argument(out, "x-dead-letter-routing-key", dead_letter_queue);
    }
    be_put32(out->p + table - 4, (uint32_t)(out->n - table));
    call(out, at);
}

void declare_amqp_queue(void) {
    const char *dead_letter_queue = cycle.reject_every > 0 ? "cycles-dead" : NULL;
    open_channel(&publisher);
    if (dead_letter_queue != NULL)
        declare(&publisher.out, dead_letter_queue, NULL);
    declare(&publisher.out, cycle.queue, dead_letter_queue);
    close_connection(&publisher);
}

static void consume(struct buf *out) {
    size_t at = begin_method(out, 1, QOS);
    be_add32(out, 0);
    be_add16(out, (uint16_t)cycle.window);
    buf_add_byte(out, 0);
    call(out, at);
    at = begin_method(out, 1, CONSUME);
    be_add16(out, 0);
    add_short_string(out, cycle.queue);
    add_short_string(out, "");
    buf_add_byte(out, 0);
    be_add32(out, 0);
    call(out, at);
}

void run_amqp(void) {
    cycle_prepare(encode_publish, false);
    declare_amqp_queue();
    open_channel(&publisher);
    size_t at = begin_method(&publisher.out, 1, SELECT);
    buf_add_byte(&publisher.out, 0);
    call(&publisher.out, at);
    open_channel(&consumer);
    consume(&consumer.out);
    pipeline_run();
    acknowledge_through(&consumer.out, delivery_tag);
    close_connection(&publisher);
    close_connection(&consumer);
}
