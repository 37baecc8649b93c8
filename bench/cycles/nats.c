/* NATS JetStream: a work queue in file storage, with publish acknowledgements, and a push consumer that acknowledges each message. */
#include "cycle.h"
#include "pipeline.h"

#include <stdio.h>
#include <stdlib.h>

#define REPLIES "replies"
#define DELIVERIES "deliveries"

static unsigned pongs;

static void encode_publish(struct span payload, struct buf *out) {
    buf_printf(out, "PUB %s " REPLIES " %zu\r\n", cycle.queue, payload.n);
    buf_add_span(out, payload);
    buf_add_str(out, "\r\n");
}

static bool starts_with(struct span text, const char *prefix) {
    return text.n >= strlen(prefix) && memcmp(text.p, prefix, strlen(prefix)) == 0;
}

/* `head` is "MSG SUBJECT SID [REPLY]". */
static void on_message(struct connection *c, struct span head, struct span payload) {
    if (c == &publisher) {
        if (memmem(payload.p, payload.n, "\"error\"", 7) != NULL)
            cycle_fail("JetStream refused a request", payload);
        cycle.confirmed++;
        return;
    }
    cycle_receive(payload);
    const uint8_t *space = memrchr(head.p, ' ', head.n);
    buf_add_str(&c->out, "PUB");
    buf_add_span(&c->out, span_after(head, (size_t)(space - head.p)));
    buf_add_str(&c->out, " 0\r\n\r\n"); /* an empty reply is an acknowledgement */
}

static bool parse_operation(struct connection *c, struct span *in) {
    const uint8_t *newline = memchr(in->p, '\n', in->n);
    if (newline == NULL)
        return false;
    size_t bytes = (size_t)(newline - in->p) + 1;
    if (starts_with(*in, "MSG ")) {
        const uint8_t *space = memrchr(in->p, ' ', bytes);
        struct span payload = span_of(newline + 1, strtoul((const char *)space, NULL, 10));
        bytes += payload.n + 2;
        if (in->n < bytes)
            return false;
        on_message(c, span_of(in->p, (size_t)(space - in->p)), payload);
    } else if (starts_with(*in, "PING")) {
        buf_add_str(&c->out, "PONG\r\n");
    } else if (starts_with(*in, "PONG")) {
        pongs++;
    } else if (!starts_with(*in, "INFO")) {
        cycle_fail("the server sent an unexpected operation", span_of(in->p, bytes));
    }
    *in = span_after(*in, bytes);
    return true;
}

/* Waits until the server has read all earlier output. */
static void ping(struct connection *c) {
    buf_add_str(&c->out, "PING\r\n");
    for (pongs = 0; pongs == 0;)
        pipeline_exchange(false);
}

static void subscribe(struct connection *c, const char *subject) {
    connection_open(c, parse_operation);
    buf_printf(&c->out, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\n", subject);
    ping(c);
}

/* Succeeds if the same stream or consumer exists. */
static void create(const char *kind, const char *suffix, const char *config) {
    buf_printf(&publisher.out, "PUB $JS.API.%s.CREATE.%s%s " REPLIES " %zu\r\n%s\r\n", kind,
               cycle.queue, suffix, strlen(config), config);
    while (cycle.confirmed == 0)
        pipeline_exchange(false);
    cycle.confirmed = 0;
}

void run_nats(void) {
    char config[512];
    cycle_prepare(encode_publish, false);
    subscribe(&publisher, REPLIES);
    snprintf(config, sizeof config,
             "{\"name\":\"%s\",\"retention\":\"workqueue\",\"storage\":\"file\"}", cycle.queue);
    create("STREAM", "", config);
    snprintf(config, sizeof config,
             "{\"stream_name\":\"%s\",\"config\":{\"durable_name\":\"worker\",\"deliver_subject\":"
             "\"" DELIVERIES "\",\"ack_policy\":\"explicit\",\"max_ack_pending\":%u}}",
             cycle.queue, (unsigned)cycle.window);
    create("CONSUMER", ".worker", config);
    subscribe(&consumer, DELIVERIES);
    pipeline_run();
    ping(&consumer);
}
