/* Passing connections on: the server of net_world.h is the leader, and clients dial a relay on the same loop. */
#include "net_world.h"

#include "base/mem.h"
#include "net/relay.h"

#include <stdio.h>

enum { MIB = 1024 * 1024, SHORT_WAIT_MS = 500 };

static struct {
    struct relay *relay;
    struct listener *listener;
    int port;
    char leader[64];
    unsigned connections_max;
    int64_t wait_ms;
    size_t pending_most;
} standby;

/* -- what the loop thread does for a client ------------------------------------------------------ */

static void stand_by(struct world *w) {
    char error[200] = "";
    standby.relay = relay_new(w->loop, standby.connections_max, standby.wait_ms);
    const struct listener_config config = {
        .host = "127.0.0.1", .port = "0", .protocol = &relay_protocol, .ctx = standby.relay};
    standby.listener = listener_new(w->loop, &config, error, sizeof error);
    CHECK(standby.listener != NULL);
    if (standby.listener == NULL)
        return;
    standby.port = (int)strtol(strrchr(listener_address(standby.listener), ':') + 1, NULL, 10);
}

static void stand_by_no_more(struct world *w) {
    (void)w;
    relay_free(standby.relay);
    listener_free(standby.listener);
}

static void lead(struct world *w) {
    (void)w;
    relay_to(standby.relay, standby.leader);
}

static void nobody_leads(struct world *w) {
    (void)w;
    relay_to(standby.relay, NULL);
}

static void note_pending(struct conn *c, void *ctx) {
    (void)ctx;
    if (conn_out_pending(c) > standby.pending_most)
        standby.pending_most = conn_out_pending(c);
}

static void look_at_pending(struct world *w) {
    (void)w;
    listener_each(standby.listener, note_pending, NULL);
}

/* -- a case -------------------------------------------------------------------------------------- */

static void (*the_client)(struct world *w);

static void client_of_relay(struct world *w) {
    command(w, stand_by);
    the_client(w);
    command(w, stand_by_no_more);
}

static void with_relay(struct world *w, void (*client)(struct world *w)) {
    the_client = client;
    standby.pending_most = 0;
    if (standby.connections_max == 0)
        standby.connections_max = 100;
    if (standby.wait_ms == 0)
        standby.wait_ms = RELAY_WAIT_MS;
    with_server(w, "127.0.0.1", 65536, client_of_relay);
    standby.connections_max = 0;
    standby.wait_ms = 0;
}

static void lead_at(struct world *w, const char *host, int port) {
    snprintf(standby.leader, sizeof standby.leader, "%s:%d", host, port);
    command(w, lead);
}

static void lead_here(struct world *w) {
    lead_at(w, "127.0.0.1", w->port);
}

static bool says_hello(int fd) {
    char text[6] = "";
    send_all(fd, "hello", 5);
    return receive_all(fd, text, 5) == 5 && strcmp(text, "hello") == 0;
}

/* -- bytes --------------------------------------------------------------------------------------- */

static void hello_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    for (int i = 0; i < 100; i++)
        CHECK(says_hello(fd));
    shutdown(fd, SHUT_WR);
    CHECK(is_at_end(fd));
    close(fd);
    CHECK(wait_for(&w->closed, 1));
}

static void passes_both_ways(void) {
    struct world w = {0};
    with_relay(&w, hello_client);
    CHECK_EQ(w.ended, 1);
}

struct sender {
    int fd;
    size_t n;
    uint8_t *bytes;
};

static void *run_sender(void *ctx) {
    const struct sender *s = ctx;
    send_all(s->fd, s->bytes, s->n);
    return NULL;
}

static void slow_reader_client(struct world *w) {
    lead_here(w);
    const size_t n = 8 * MIB;
    struct sender s = {.fd = dial_port(standby.port, SMALL_BUFFER), .n = n, .bytes = mem_alloc(n)};
    uint8_t *in = mem_alloc(n);
    for (size_t i = 0; i < n; i++)
        s.bytes[i] = (uint8_t)(i * 31 >> 7);
    pthread_t thread;
    pthread_create(&thread, NULL, run_sender, &s);
    size_t got = 0;
    for (size_t part = n / 64; got < n; got += part) {
        nap();
        CHECK_EQ(receive_all(s.fd, in + got, part), part);
    }
    CHECK(memcmp(in, s.bytes, n) == 0);
    pthread_join(thread, NULL);
    shutdown(s.fd, SHUT_WR);
    CHECK(is_at_end(s.fd));
    close(s.fd);
    free(s.bytes);
    free(in);
}

static void passes_much_to_a_slow_reader(void) {
    struct world w = {0};
    with_relay(&w, slow_reader_client);
}

static void waiting_reader_client(struct world *w) {
    enum { REPLIES = 40 };
    lead_here(w);
    int fd = dial_port(standby.port, SMALL_BUFFER);
    char asks[REPLIES] = {0};
    send_all(fd, asks, sizeof asks);
    for (int i = 0; i < PATIENCE_MS && standby.pending_most <= CONN_OUT_HIGH; i++) {
        nap(); /* until the relay reads no more */
        command(w, look_at_pending);
    }
    char *p = mem_alloc(MIB);
    for (int i = 0; i < REPLIES; i++)
        CHECK_EQ(receive_all(fd, p, MIB), MIB);
    free(p);
    close(fd);
}

static void holds_a_bounded_amount(void) {
    struct world w = {.is_replying_big = true, .reply_bytes = MIB};
    with_relay(&w, waiting_reader_client);
    CHECK(standby.pending_most > CONN_OUT_HIGH);
    CHECK(standby.pending_most <= CONN_OUT_HIGH + 65536);
}

/* The leader reads nothing for a while. */
static void slow_leader_client(struct world *w) {
    lead_here(w);
    const size_t n = 32 * MIB;
    struct sender s = {.fd = dial_port(standby.port, 0), .n = n, .bytes = mem_alloc(n)};
    pthread_t thread;
    pthread_create(&thread, NULL, run_sender, &s);
    CHECK(wait_for(&w->readable, 1));
    for (int i = 0; i < 50; i++)
        nap();
    CHECK_EQ(w->readable, 1);
    command(w, resume);
    char *in = mem_alloc(n);
    CHECK_EQ(receive_all(s.fd, in, n), n);
    pthread_join(thread, NULL);
    shutdown(s.fd, SHUT_WR);
    CHECK(is_at_end(s.fd));
    close(s.fd);
    free(s.bytes);
    free(in);
}

static void passes_much_to_a_slow_leader(void) {
    struct world w = {.is_pausing_first = true};
    with_relay(&w, slow_leader_client);
}

/* -- ends ---------------------------------------------------------------------------------------- */

static void half_open_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    char text[6] = "";
    send_all(fd, "hello", 5);
    shutdown(fd, SHUT_WR);
    CHECK_EQ(receive_all(fd, text, 5), 5);
    CHECK(wait_for(&w->ended, 1));
    struct pollfd p = {.fd = fd, .events = POLLIN};
    CHECK_EQ(poll(&p, 1, 20), 0); /* the other way is open still */
    command(w, finish);
    CHECK(is_at_end(fd));
    close(fd);
}

static void the_clients_end_leaves_the_other_way_open(void) {
    struct world w = {.is_waiting_for_all = true, .wanted = 5};
    with_relay(&w, half_open_client);
}

static void end_out(struct world *w) {
    buf_add_str(conn_out(w->conn), "bye");
    conn_end_out(w->conn);
}

static void half_open_leader_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    char text[4] = "";
    CHECK(says_hello(fd));
    command(w, end_out);
    CHECK_EQ(receive_all(fd, text, 4), 3);
    size_t before = w->input_bytes;
    send_all(fd, "more", 4);
    for (int i = 0; i < PATIENCE_MS && w->input_bytes < before + 4; i++)
        nap();
    CHECK_EQ(w->input_bytes, before + 4);
    shutdown(fd, SHUT_WR);
    CHECK(wait_for(&w->closed, 1));
    close(fd);
}

static void the_leaders_end_leaves_the_other_way_open(void) {
    struct world w = {0};
    with_relay(&w, half_open_leader_client);
    CHECK_EQ(w.ended, 1);
}

static void idle_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    char text[4] = "";
    CHECK(says_hello(fd));
    command(w, end_out);
    CHECK_EQ(receive_all(fd, text, 4), 3);
    CHECK(wait_for(&w->closed, 1));
    close(fd);
}

static void who_stays_after_the_leaders_end_is_closed(void) {
    struct world w = {0};
    standby.wait_ms = SHORT_WAIT_MS;
    with_relay(&w, idle_client);
}

static void reset_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    CHECK(says_hello(fd));
    reset_and_close(fd);
    CHECK(wait_for(&w->closed, 1));
}

static void a_reset_ends_the_leaders_side(void) {
    struct world w = {0};
    with_relay(&w, reset_client);
}

static void leader_closes_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    send_all(fd, "hello", 5);
    CHECK(is_at_end(fd));
    close(fd);
}

static void a_leader_that_closes_ends_the_client(void) {
    struct world w = {.close_in = IN_READABLE};
    with_relay(&w, leader_closes_client);
}

static void client_that_does_not_listen(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    send_all(fd, "hello", 5);
    CHECK(is_at_end(fd));
    char *p = mem_alloc(MIB);
    int i = 0;
    while (i < 200 && send(fd, p, MIB, MSG_NOSIGNAL) > 0)
        i++;
    CHECK(i < 200);
    free(p);
    close(fd);
}

static void a_leader_that_closed_is_sent_no_more(void) {
    struct world w = {.close_in = IN_READABLE};
    with_relay(&w, client_that_does_not_listen);
}

/* -- who leads ----------------------------------------------------------------------------------- */

static void early_client(struct world *w) {
    int fd = dial_port(standby.port, 0), gone = dial_port(standby.port, 0);
    send_all(fd, "early", 5);
    send_all(gone, "x", 1);
    close(gone);
    struct pollfd p = {.fd = fd, .events = POLLIN};
    CHECK_EQ(poll(&p, 1, 20), 0);
    lead_here(w);
    char text[6] = "";
    CHECK_EQ(receive_all(fd, text, 5), 5);
    CHECK(strcmp(text, "early") == 0);
    CHECK(says_hello(fd));
    close(fd);
}

static void waits_until_somebody_leads(void) {
    struct world w = {0};
    with_relay(&w, early_client);
}

static void change_client(struct world *w) {
    lead_here(w);
    int fd = dial_port(standby.port, 0);
    CHECK(says_hello(fd));
    lead_here(w); /* no change */
    CHECK(says_hello(fd));
    lead_at(w, "localhost", w->port);
    CHECK(is_at_end(fd));
    close(fd);
    fd = dial_port(standby.port, 0);
    CHECK(says_hello(fd));
    command(w, nobody_leads);
    CHECK(is_at_end(fd));
    close(fd);
}

static void connections_end_when_the_leader_changes(void) {
    struct world w = {0};
    with_relay(&w, change_client);
    CHECK_EQ(w.opened, 2);
}

/* A port that nobody listens on. */
static int closed_port(void) {
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t n = sizeof a;
    CHECK_EQ(bind(fd, (struct sockaddr *)&a, n), 0);
    CHECK_EQ(getsockname(fd, (struct sockaddr *)&a, &n), 0);
    close(fd);
    return ntohs(a.sin_port);
}

static struct listener *late;
static int late_port;

static void open_late(struct world *w) {
    char port[8], error[200] = "";
    snprintf(port, sizeof port, "%d", late_port);
    const struct listener_config config = {.host = "127.0.0.1",
                                           .port = port,
                                           .protocol = &test_protocol,
                                           .ctx = w,
                                           .in_bytes_max = 65536};
    late = listener_new(w->loop, &config, error, sizeof error);
    CHECK(late != NULL);
}

static void close_late(struct world *w) {
    (void)w;
    listener_free(late);
}

static void late_leader_client(struct world *w) {
    enum { CLIENTS = 20 };
    int fds[CLIENTS];
    late_port = closed_port();
    lead_at(w, "127.0.0.1", late_port);
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = dial_port(standby.port, 0);
        send_all(fds[i], "x", 1);
    }
    struct pollfd p = {.fd = fds[0], .events = POLLIN};
    int turns = w->turns;
    CHECK_EQ(poll(&p, 1, 300), 0);
    CHECK(w->turns - turns < 200); /* it is not busy */
    command(w, open_late);
    for (int i = 0; i < CLIENTS; i++) {
        char x = 0;
        CHECK_EQ(receive_all(fds[i], &x, 1), 1);
        CHECK(says_hello(fds[i]));
        close(fds[i]);
    }
    command(w, close_late);
}

static void tries_again_until_the_leader_listens(void) {
    struct world w = {0};
    with_relay(&w, late_leader_client);
}

static void no_leader_client(struct world *w) {
    lead_at(w, "127.0.0.1", closed_port());
    int fd = dial_port(standby.port, 0);
    CHECK(is_at_end(fd));
    close(fd);
    lead_at(w, "no such name", 1);
    fd = dial_port(standby.port, 0);
    CHECK(is_at_end(fd));
    close(fd);
    command(w, nobody_leads);
    fd = dial_port(standby.port, 0);
    CHECK(is_at_end(fd));
    close(fd);
}

static void waits_only_so_long(void) {
    struct world w = {0};
    standby.wait_ms = SHORT_WAIT_MS;
    with_relay(&w, no_leader_client);
    CHECK_EQ(w.opened, 0);
}

static void count_connections(struct world *w) {
    (void)w;
    standby.pending_most = listener_count(standby.listener);
}

/* Another leader would have the same loopback address, so the standby must not ask for a hand-over. */
static void check_not_cut_off(struct world *w) {
    (void)w;
    CHECK(!relay_is_cut_off(standby.relay));
}

static void circle_client(struct world *w) {
    lead_at(w, "127.0.0.1", standby.port);
    int fd = dial_port(standby.port, 0);
    send_all(fd, "hello", 5);
    struct pollfd p = {.fd = fd, .events = POLLIN};
    CHECK_EQ(poll(&p, 1, 250), 0);
    command(w, count_connections);
    CHECK(standby.pending_most < 5);
    command(w, check_not_cut_off);
    lead_here(w);
    char text[5];
    CHECK_EQ(receive_all(fd, text, 5), 5);
    close(fd);
}

static void does_not_pass_to_itself(void) {
    struct world w = {0};
    with_relay(&w, circle_client);
    CHECK_EQ(w.opened, 1);
}

static void nothing_said_client(struct world *w) {
    int fd = dial_port(standby.port, 0);
    shutdown(fd, SHUT_WR);
    CHECK(is_at_end(fd));
    close(fd);
    lead_here(w);
}

static void who_ends_without_a_word_does_not_wait(void) {
    struct world w = {0};
    with_relay(&w, nothing_said_client);
    CHECK_EQ(w.opened, 0);
}

static void crowd_client(struct world *w) {
    lead_here(w);
    int first = dial_port(standby.port, 0), second = dial_port(standby.port, 0);
    CHECK(says_hello(first));
    CHECK(says_hello(second));
    int third = dial_port(standby.port, 0);
    CHECK(is_at_end(third));
    close(third);
    close(first);
    CHECK(wait_for(&w->closed, 1));
    close(second);
}

static void has_a_maximum_of_connections(void) {
    struct world w = {0};
    standby.connections_max = 2;
    with_relay(&w, crowd_client);
    CHECK_EQ(w.opened, 2);
}

static void stays_open_client(struct world *w) {
    lead_here(w);
    w->left_open = dial_port(standby.port, 0);
    CHECK(says_hello(w->left_open));
    command(w, nobody_leads);
    lead_at(w, "localhost", w->port);
}

static void ends_with_connections_of_every_kind(void) {
    struct world w = {0};
    with_relay(&w, stays_open_client);
}

int main(void) {
    RUN(passes_both_ways);
    RUN(passes_much_to_a_slow_reader);
    RUN(holds_a_bounded_amount);
    RUN(passes_much_to_a_slow_leader);
    RUN(the_clients_end_leaves_the_other_way_open);
    RUN(the_leaders_end_leaves_the_other_way_open);
    RUN(who_stays_after_the_leaders_end_is_closed);
    RUN(a_reset_ends_the_leaders_side);
    RUN(a_leader_that_closes_ends_the_client);
    RUN(a_leader_that_closed_is_sent_no_more);
    RUN(waits_until_somebody_leads);
    RUN(connections_end_when_the_leader_changes);
    RUN(tries_again_until_the_leader_listens);
    RUN(waits_only_so_long);
    RUN(does_not_pass_to_itself);
    RUN(who_ends_without_a_word_does_not_wait);
    RUN(has_a_maximum_of_connections);
    RUN(ends_with_connections_of_every_kind);
    return check_done();
}
