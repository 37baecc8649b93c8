#include "pipeline.h"

#include "cycle.h"

#include "cli/bench/load.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

enum { READ_BYTES = 256 * 1024 };

struct connection publisher = {.fd = -1}, consumer = {.fd = -1};

void connection_open(struct connection *c, bool (*parse)(struct connection *c, struct span *in)) {
    char error[200];
    *c = (struct connection){.fd = load_dial("127.0.0.1", cycle.port, error, sizeof error),
                             .in.max = SIZE_MAX,
                             .out.max = SIZE_MAX,
                             .parse = parse};
    cycle_require(c->fd >= 0, error);
}

void connection_close(struct connection *c) {
    close(c->fd);
    c->fd = -1;
    buf_release(&c->in);
    buf_release(&c->out);
}

static struct pollfd connection_write(struct connection *c, bool has_more) {
    ssize_t n = c->out.n > 0 ? send(c->fd, c->out.p, c->out.n, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
    if (n < 0 && errno != EAGAIN)
        cycle_fail("cannot send", span_str(strerror(errno)));
    if (n > 0)
        buf_consume(&c->out, (size_t)n);
    return (struct pollfd){.fd = c->fd,
                           .events = c->out.n > 0 || has_more ? POLLIN | POLLOUT : POLLIN};
}

static void connection_read(struct connection *c) {
    ssize_t n = read(c->fd, buf_reserve(&c->in, READ_BYTES), READ_BYTES);
    cycle_require(n > 0, "the server closed a connection");
    c->in.n += (size_t)n;
    struct span rest = buf_span(&c->in);
    while (c->parse(c, &rest))
        continue;
    buf_consume(&c->in, c->in.n - rest.n);
}

void pipeline_exchange(bool has_more) {
    struct pollfd fds[] = {connection_write(&publisher, has_more),
                           connection_write(&consumer, false)};
    if (poll(fds, 2, LOAD_STALL_MS) <= 0) {
        char counts[100];
        snprintf(counts, sizeof counts,
                 "%" PRIu64 " sent, %" PRIu64 " confirmed, %" PRIu64 " received", cycle.sent,
                 cycle.confirmed, cycle.received);
        cycle_fail("the server does not respond", span_str(counts));
    }
    if ((fds[0].revents & ~POLLOUT) != 0)
        connection_read(&publisher);
    if ((fds[1].revents & ~POLLOUT) != 0)
        connection_read(&consumer);
}

void pipeline_run(void) {
    cycle_start();
    while (!cycle_is_done()) {
        while (publisher.out.n < PIPELINE_OUTPUT_BYTES && cycle_may_send(1))
            buf_add_span(&publisher.out, cycle_next_message());
        pipeline_exchange(cycle_may_send(1));
    }
    cycle_report();
}
