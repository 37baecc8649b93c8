/* amqp1_load: durable cycles per second over plain AMQP 1.0: sent, accepted, delivered and settled.
 *
 *   amqp1_load PORT QUEUE MESSAGES SIZE WINDOW
 *
 * The sender keeps WINDOW messages unsettled, and the receiver keeps up to WINDOW credit. One thread serves both
 * connections. The queue must exist on 127.0.0.1. */
#include "amqp1/connection.h"
#include "wire/amqp1/writer.h"

#include "base/clock.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { SILENCE_MS = 60000, READ_BYTES = 256 * 1024 };

struct peer {
    struct amqp1_connection connection;
    struct amqp1_link *link;
    enum amqp1_role role;
    int socket;
    struct buf in;
};

static char address[300];
static uint32_t total, window, sent, accepted, received;

static _Noreturn void fail(const char *what, const char *why) {
    fprintf(stderr, "amqp1_load: %s: %s\n", what, why);
    exit(1);
}

static void on_opened(struct amqp1_connection *c, const struct amqp1_open *open) {
    (void)open;
    const struct peer *p = c->user;
    struct amqp1_attach attach = {.name = span_str("load"),
                                  .role = p->role,
                                  .source.kind = AMQP1_SOURCE,
                                  .target.kind = AMQP1_TARGET};
    (p->role == AMQP1_SENDER ? &attach.target : &attach.source)->address = span_str(address);
    amqp1_attach(amqp1_begin(c), &attach, c->user);
}

static void on_attached(struct amqp1_link *l, const struct amqp1_attach *attach) {
    (void)attach;
    ((struct peer *)l->user)->link = l;
}

static void on_flow(struct amqp1_link *l) {
    (void)l; /* the main loop sends */
}

static void on_message(struct amqp1_link *l, const struct amqp1_delivery *d) {
    amqp1_settle(l, d->id, &(struct amqp1_state){.outcome = AMQP1_ACCEPTED});
    received++;
}

static void on_outcome(struct amqp1_link *l, const struct amqp1_outcome *o) {
    (void)l;
    if (o->state->outcome != AMQP1_ACCEPTED)
        fail("a message", "not accepted");
    accepted++;
}

static void on_detached(struct amqp1_link *l, const struct amqp1_error *error) {
    (void)l;
    if (error->condition.n > 0)
        fprintf(stderr, "amqp1_load: %.*s\n", (int)error->condition.n,
                (const char *)error->condition.p);
    if (received < total)
        fail(address, "the link was closed");
}

static void peer_connect(struct peer *p, uint16_t port, enum amqp1_role role) {
    static const struct amqp1_hooks hooks = {.opened = on_opened,
                                             .attached = on_attached,
                                             .flow = on_flow,
                                             .message = on_message,
                                             .outcome = on_outcome,
                                             .detached = on_detached};
    const struct amqp1_config config = {.hooks = &hooks,
                                        .is_client = true,
                                        .container_id = span_str("amqp1_load"),
                                        .login.mechanism = span_str("ANONYMOUS")};
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    *p = (struct peer){.role = role, .socket = socket(AF_INET, SOCK_STREAM, 0), .in.max = SIZE_MAX};
    if (connect(p->socket, (const struct sockaddr *)&to, sizeof to) != 0 ||
        setsockopt(p->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0)
        fail("connect", strerror(errno));
    amqp1_connection_init(&p->connection, &config, p);
}

/* Returns the events to wait for. */
static short peer_write(struct peer *p) {
    struct buf *out = amqp1_output(&p->connection);
    ssize_t n = out->n > 0 ? send(p->socket, out->p, out->n, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
    if (n < 0 && errno != EAGAIN)
        fail("send", strerror(errno));
    if (n > 0)
        buf_consume(out, (size_t)n);
    return out->n > 0 ? POLLIN | POLLOUT : POLLIN;
}

static void peer_read(struct peer *p) {
    ssize_t n = read(p->socket, buf_reserve(&p->in, READ_BYTES), READ_BYTES);
    if (n <= 0)
        fail("read", n < 0 ? strerror(errno) : "the server closed the connection");
    p->in.n += (size_t)n;
    struct span rest = buf_span(&p->in);
    while (amqp1_receive(&p->connection, &rest))
        continue;
    buf_consume(&p->in, p->in.n - rest.n);
    if (p->connection.phase == AMQP1_CLOSED)
        fail(p->connection.condition, p->connection.description);
}

static void exchange(struct peer peers[static 2]) {
    struct pollfd events[2];
    for (int i = 0; i < 2; i++)
        events[i] = (struct pollfd){.fd = peers[i].socket, .events = peer_write(&peers[i])};
    if (poll(events, 2, SILENCE_MS) <= 0)
        fail("poll", "the server is silent");
    for (int i = 0; i < 2; i++)
        if (events[i].revents & ~POLLOUT)
            peer_read(&peers[i]);
}

/* Waits for the server's end of the stream, so that it has read the last settlements. */
static void peer_close(struct peer *p) {
    amqp1_close(&p->connection, NULL, NULL);
    while (peer_write(p) & POLLOUT)
        poll(&(struct pollfd){.fd = p->socket, .events = POLLOUT}, 1, SILENCE_MS);
    shutdown(p->socket, SHUT_WR);
    while (read(p->socket, buf_reserve(&p->in, READ_BYTES), READ_BYTES) > 0)
        continue;
    close(p->socket);
    amqp1_connection_release(&p->connection);
    buf_release(&p->in);
}

static struct buf durable_message(size_t size) {
    struct buf message = {.max = SIZE_MAX}, payload = {.max = SIZE_MAX};
    memset(buf_reserve(&payload, size), 'x', size);
    amqp1_put_descriptor(&message, AMQP1_HEADER);
    size_t mark = amqp1_begin_list(&message);
    amqp1_put_bool(&message, true);
    amqp1_end(&message, mark);
    amqp1_put_descriptor(&message, AMQP1_DATA);
    amqp1_put_binary(&message, span_of(payload.p, size));
    buf_release(&payload);
    return message;
}

int main(int argc, char **argv) {
    if (argc != 6)
        fail("usage", "amqp1_load PORT QUEUE MESSAGES SIZE WINDOW");
    snprintf(address, sizeof address, "/queues/%s", argv[2]);
    total = (uint32_t)strtoul(argv[3], NULL, 10);
    window = (uint32_t)strtoul(argv[5], NULL, 10);
    struct buf message = durable_message(strtoul(argv[4], NULL, 10));
    struct peer peers[2], *sender = &peers[0], *receiver = &peers[1];
    peer_connect(sender, (uint16_t)strtoul(argv[1], NULL, 10), AMQP1_SENDER);
    peer_connect(receiver, (uint16_t)strtoul(argv[1], NULL, 10), AMQP1_RECEIVER);
    while (sender->link == NULL || receiver->link == NULL)
        exchange(peers);
    int64_t start_us = clock_monotonic_us();
    while (received < total || accepted < total) {
        for (; sent < total && sent - accepted < window && amqp1_room(sender->link) > 0; sent++)
            amqp1_send(sender->link, &(struct amqp1_delivery){.tag = span_of(&sent, sizeof sent),
                                                              .message = buf_span(&message)});
        if (receiver->link->credit < window)
            amqp1_grant(receiver->link, window, false);
        exchange(peers);
    }
    printf("%.0f cycles/s\n", total * 1e6 / (double)(clock_monotonic_us() - start_us));
    peer_close(sender);
    peer_close(receiver);
    buf_release(&message);
    return 0;
}
