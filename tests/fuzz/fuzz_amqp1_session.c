/* The input as everything that a peer sends to an AMQP 1.0 server, and then to a client. The hooks use every
 * operation. Each link is released once, and the output consists of valid frames within the peer's limit. */
#include "amqp1/connection.h"

#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct amqp1_state accepted = {.outcome = AMQP1_ACCEPTED};

static bool on_authenticate(struct amqp1_connection *c, struct span mechanism,
                            struct span response) {
    (void)c;
    (void)mechanism;
    return response.n != 1;
}

static void on_opened(struct amqp1_connection *c, const struct amqp1_open *peer) {
    (void)peer;
    struct amqp1_session *s = c->config.is_client ? amqp1_begin(c) : NULL;
    if (s != NULL)
        amqp1_attach(s, &(struct amqp1_attach){.name = span_str("r0"), .role = AMQP1_SENDER},
                     mem_alloc(1));
}

static void on_detached(struct amqp1_link *l, const struct amqp1_error *error) {
    (void)error;
    free(l->user); /* the sanitizers report a missing or repeated call */
}

static void detach(struct amqp1_link *l) {
    on_detached(l, NULL);
    amqp1_detach(l, &(struct amqp1_error){.condition = span_str("amqp:not-allowed")});
}

/* The length of the name decides between accepting, holding and refusing. */
static void on_attached(struct amqp1_link *l, const struct amqp1_attach *peer) {
    if (l->user != NULL)
        return;
    l->user = mem_alloc(1);
    if (peer->name.n == 3) {
        detach(l);
    } else if (peer->name.n != 4) {
        amqp1_accept(l, 1000, peer->source.filter, peer->properties);
        if (l->role == AMQP1_RECEIVER)
            amqp1_grant(l, 5, peer->name.n == 5);
    }
}

static void on_flow(struct amqp1_link *l) {
    static const uint8_t message[700];
    for (int i = 0; l->role == AMQP1_SENDER && i < 4 && amqp1_room(l) > 0; i++)
        amqp1_send(l, &(struct amqp1_delivery){.tag = span_str("t"),
                                               .message = span_of(message, sizeof message)});
    if (l->role == AMQP1_SENDER)
        amqp1_drained(l);
}

static void on_message(struct amqp1_link *l, const struct amqp1_delivery *d) {
    assert(d->message.n <= 1000);
    if (d->format == 1)
        detach(l);
    else
        amqp1_settle(l, d->id, &accepted);
}

static void on_outcome(struct amqp1_link *l, const struct amqp1_outcome *o) {
    amqp1_settle(l, o->id, o->state);
    if (o->state->outcome == AMQP1_REJECTED)
        detach(l);
    else
        on_flow(l);
}

static void check_output(struct amqp1_connection *c) {
    struct buf *out = amqp1_output(c);
    struct amqp1_frame f;
    for (struct span rest = buf_span(out); rest.n > 0;) {
        if (memcmp(rest.p, "AMQP", 4) == 0) {
            rest =
                span_of(rest.p + AMQP1_PROTOCOL_HEADER_BYTES, rest.n - AMQP1_PROTOCOL_HEADER_BYTES);
            continue;
        }
        enum amqp1_frame_result result = amqp1_frame_read(&rest, c->peer_frame_bytes_max, &f);
        assert(result == AMQP1_FRAME_OK);
    }
    buf_clear(out);
}

static void run(struct span in, bool is_client) {
    static const char *const mechanisms[] = {"MSSBCBS", NULL};
    static const struct amqp1_hooks hooks = {on_authenticate, on_opened,  on_attached, on_flow,
                                             on_message,      on_outcome, NULL,        on_detached};
    const struct amqp1_config config = {
        .hooks = &hooks, .is_client = is_client, .mechanisms = mechanisms};
    struct amqp1_connection c;
    amqp1_connection_init(&c, &config, NULL);
    while (amqp1_receive(&c, &in))
        check_output(&c);
    amqp1_tick(&c, 0, false);
    check_output(&c);
    amqp1_connection_release(&c);
    assert(c.link_count == 0 && c.partial_bytes == 0 && c.backlog_bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    run(span_of(data, size), false);
    run(span_of(data, size), true);
    return 0;
}
