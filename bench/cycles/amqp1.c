/* AMQP 1.0: durable messages, sent unsettled. The receiver accepts each delivery and keeps a window of credit. */
#include "cycle.h"
#include "pipeline.h"

#include "amqp1/connection.h"
#include "base/be.h"
#include "wire/amqp1/writer.h"

#include <stdio.h>
#include <sys/socket.h>

struct endpoint {
    struct amqp1_connection amqp;
    struct amqp1_link *link;
};

static struct endpoint sender, receiver;
static bool is_closing;

static void on_opened(struct amqp1_connection *c, const struct amqp1_open *open) {
    (void)open;
    char address[100];
    snprintf(address, sizeof address, "/queues/%s", cycle.queue);
    struct amqp1_attach attach = {.name = span_str("cycles"),
                                  .role = c->user == &sender ? AMQP1_SENDER : AMQP1_RECEIVER,
                                  .source.kind = AMQP1_SOURCE,
                                  .target.kind = AMQP1_TARGET};
    (c->user == &sender ? &attach.target : &attach.source)->address = span_str(address);
    amqp1_attach(amqp1_begin(c), &attach, c->user);
}

static void on_attached(struct amqp1_link *l, const struct amqp1_attach *attach) {
    (void)attach;
    ((struct endpoint *)l->user)->link = l;
}

static void on_flow(struct amqp1_link *l) {
    (void)l; /* the main loop sends */
}

/* The payload is the last section. Searching for its descriptor avoids decoding the annotations before it. */
static struct span find_payload(struct span message) {
    static const uint8_t data[] = {0x00, 0x53, AMQP1_DATA};
    enum { VBIN8 = 0xA0, VBIN32 = 0xB0 };
    for (const uint8_t *p; (p = memmem(message.p, message.n, data, sizeof data)) != NULL;) {
        message = span_after(message, (size_t)(p - message.p) + sizeof data);
        if (message.n > 5 && message.p[0] == VBIN8 && message.p[1] == message.n - 2)
            return span_after(message, 2);
        if (message.n > 5 && message.p[0] == VBIN32 && be_get32(message.p + 1) == message.n - 5)
            return span_after(message, 5);
    }
    cycle_fail("a message has no data section", span_str(""));
}

static void on_message(struct amqp1_link *l, const struct amqp1_delivery *d) {
    cycle_receive(find_payload(d->message));
    amqp1_settle(l, d->id, &(struct amqp1_state){.outcome = AMQP1_ACCEPTED});
}

static void on_outcome(struct amqp1_link *l, const struct amqp1_outcome *o) {
    (void)l;
    cycle_require(o->state->outcome == AMQP1_ACCEPTED, "a message was not accepted");
    cycle.confirmed++;
}

static void on_detached(struct amqp1_link *l, const struct amqp1_error *error) {
    (void)l;
    if (!is_closing)
        cycle_fail("a link was closed", error->condition);
}

static bool parse_frame(struct connection *c, struct span *in) {
    struct amqp1_connection *amqp = c == &publisher ? &sender.amqp : &receiver.amqp;
    bool has_parsed = amqp1_receive(amqp, in);
    if (amqp->phase == AMQP1_CLOSED)
        cycle_fail("a connection was closed", span_str(amqp->description));
    return has_parsed;
}

/* Swaps the buffers to avoid a copy. */
static void take_output(struct connection *c, struct endpoint *e) {
    struct buf *out = amqp1_output(&e->amqp), empty = c->out;
    if (empty.n == 0) {
        c->out = *out;
        *out = empty;
    }
}

static void exchange(bool has_more) {
    take_output(&publisher, &sender);
    take_output(&consumer, &receiver);
    pipeline_exchange(has_more || amqp1_output(&sender.amqp)->n > 0 ||
                      amqp1_output(&receiver.amqp)->n > 0);
}

static void open_link(struct connection *c, struct endpoint *e) {
    static const struct amqp1_hooks hooks = {.opened = on_opened,
                                             .attached = on_attached,
                                             .flow = on_flow,
                                             .message = on_message,
                                             .outcome = on_outcome,
                                             .detached = on_detached};
    const struct amqp1_config config = {.hooks = &hooks,
                                        .is_client = true,
                                        .container_id = span_str("cycles"),
                                        .login.mechanism = span_str("ANONYMOUS")};
    connection_open(c, parse_frame);
    amqp1_connection_init(&e->amqp, &config, e);
}

/* Waits for the server's end of the stream, so that it has read the last settlements. */
static void close_link(struct connection *c, struct endpoint *e) {
    amqp1_close(&e->amqp, NULL, NULL);
    buf_add_span(&c->out, buf_span(amqp1_output(&e->amqp)));
    cycle_require(send(c->fd, c->out.p, c->out.n, MSG_NOSIGNAL) == (ssize_t)c->out.n,
                  "cannot send");
    shutdown(c->fd, SHUT_WR);
    for (char rest[4096]; recv(c->fd, rest, sizeof rest, 0) > 0;)
        continue;
    connection_close(c);
    amqp1_connection_release(&e->amqp);
}

static void encode_message(struct span payload, struct buf *out) {
    amqp1_put_descriptor(out, AMQP1_HEADER);
    size_t mark = amqp1_begin_list(out);
    amqp1_put_bool(out, true); /* durable */
    amqp1_end(out, mark);
    amqp1_put_descriptor(out, AMQP1_DATA);
    amqp1_put_binary(out, payload);
}

static bool may_send(void) {
    return cycle_may_send(1) && amqp1_room(sender.link) > 0;
}

void run_amqp1(void) {
    cycle_prepare(encode_message, false);
    declare_amqp_queue();
    open_link(&publisher, &sender);
    open_link(&consumer, &receiver);
    while (sender.link == NULL || receiver.link == NULL)
        exchange(false);
    cycle_start();
    while (!cycle_is_done()) {
        while (amqp1_output(&sender.amqp)->n < PIPELINE_OUTPUT_BYTES && may_send()) {
            uint32_t tag = (uint32_t)cycle.sent;
            amqp1_send(sender.link, &(struct amqp1_delivery){.tag = span_of(&tag, sizeof tag),
                                                             .message = cycle_next_message()});
        }
        if (receiver.link->credit < cycle.window)
            amqp1_grant(receiver.link, (uint32_t)cycle.window, false);
        exchange(may_send());
    }
    cycle_report();
    is_closing = true;
    close_link(&publisher, &sender);
    close_link(&consumer, &receiver);
}
