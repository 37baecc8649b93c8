/* Replies in pieces, over a real socket: what a client sees, and how much waits for one that does not read. */
#include "check.h"
#include "net_client.h"

#include "http/server.h"
#include "http/stream.h"
#include "net/loop.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* LONG exceeds the socket buffers of a client that has not read yet. */
enum { PIECE = 64 * 1024, LONG = 32 * 1024 * 1024, HEARD = 400 };

/* One connection, and the stream it asks for. */
struct toy {
    struct http_server http;
    struct loop *loop;
    struct connection *connection;
    struct stream stream;
    size_t left, waiting_most;
    enum stream_ending ending;
    int port, drained;
    atomic_int closed;
    atomic_int is_full; /* there was no room once */
};

static void write_on(struct stream *s) {
    static uint8_t piece[PIECE];
    struct toy *t = (struct toy *)(void *)((char *)s - offsetof(struct toy, stream));
    memset(piece, 'x', sizeof piece);
    while (t->left > 0 && stream_has_room(s)) {
        size_t n = t->left < sizeof piece ? t->left : sizeof piece;
        stream_write(s, span_of(piece, n));
        t->left -= n;
        size_t waiting = conn_out_pending(s->conn);
        t->waiting_most = waiting > t->waiting_most ? waiting : t->waiting_most;
    }
    if (t->left == 0)
        stream_end(s, t->ending);
    else
        t->is_full = 1;
}

static void is_gone(struct stream *s) {
    ((struct toy *)(void *)((char *)s - offsetof(struct toy, stream)))->closed++;
}

static void drain(struct stream *s) {
    struct toy *t = (struct toy *)(void *)((char *)s - offsetof(struct toy, stream));
    t->drained++;
    stream_write(s, span_str("bye"));
    stream_end(s, STREAM_LEAVES);
}

static void wait_on(struct stream *s) {
    (void)s; /* nothing is there yet */
}

/* -- the handler ----------------------------------------------------------------------------- */

static void *opened(void *self, struct connection *k) {
    struct toy *t = self;
    t->connection = k;
    return t;
}

static void closed(void *user) {
    loop_stop(((struct toy *)user)->loop);
}

static bool is_ready(void *user) {
    (void)user;
    return true;
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    (void)user, (void)r, (void)reply;
    return true;
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    struct toy *t = user;
    reply->content_type = "text/toy";
    buf_add_str(reply->body, "first");
    if (span_equal_str(r->path, "/whole"))
        return OUTCOME_REPLY;
    t->stream = (struct stream){.more = write_on, .closed = is_gone};
    t->left = span_equal_str(r->path, "/long") ? LONG : 3;
    t->ending = span_equal_str(r->path, "/breaks") ? STREAM_BREAKS : STREAM_IS_WHOLE;
    if (span_equal_str(r->path, "/events"))
        t->stream = (struct stream){.more = wait_on, .closed = is_gone, .drain = drain};
    reply->stream = &t->stream;
    return OUTCOME_REPLY;
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self, (void)k;
    (void)title, (void)detail;
    reply->status = status;
}

static int64_t now(void *self) {
    (void)self;
    return 0;
}

static const struct http_handler handler = {
    .opened = opened,
    .closed = closed,
    .is_ready = is_ready,
    .admits = admits,
    .handle = handle,
    .refuse = refuse,
    .now = now,
};

/* -- its client ------------------------------------------------------------------------------ */

enum reading { READS, READS_LATE, READS_NEVER, HEARS_OF_THE_END };

struct talk {
    struct toy *toy;
    const char *says;
    enum reading how;
    char heard[HEARD + 1]; /* the first of it */
    size_t bytes, exes;    /* all of it; of these x */
};

static bool hear(struct talk *talk, int fd) {
    static char in[PIECE];
    ssize_t n = recv(fd, in, sizeof in, 0);
    CHECK(n >= 0 || errno != EAGAIN); /* the transfer has stalled */
    if (n <= 0)
        return false;
    for (size_t i = 0; i < (size_t)n; i++, talk->bytes++) {
        talk->exes += in[i] == 'x';
        if (talk->bytes < HEARD)
            talk->heard[talk->bytes] = in[i];
    }
    return true;
}

static void *run_client(void *ctx) {
    struct talk *talk = ctx;
    int fd = dial_port(talk->toy->port, 0);
    size_t n = strlen(talk->says);
    CHECK_EQ(send(fd, talk->says, n, MSG_NOSIGNAL), (ssize_t)n);
    if (talk->how == READS_LATE || talk->how == READS_NEVER)
        CHECK(wait_for(&talk->toy->is_full, 1));
    if (talk->how == READS_NEVER)
        CHECK(wait_for(&talk->toy->closed, 1));
    while (talk->how == HEARS_OF_THE_END && strstr(talk->heard, "first") == NULL)
        hear(talk, fd);
    if (talk->how == HEARS_OF_THE_END)
        loop_wake(talk->toy->loop);
    if (talk->how == READS)
        shutdown(fd, SHUT_WR);
    while (talk->how != READS_NEVER && hear(talk, fd))
        continue;
    close(fd);
    return NULL;
}

static void on_wake(void *ctx) {
    http_server_drain(&((struct toy *)ctx)->http);
}

static struct talk converse(struct toy *t, const char *says, enum reading how) {
    *t = (struct toy){.loop = loop_new()};
    const struct http_limits limits = {.body_bytes_max = 1000,
                                       .connections_max = 1,
                                       .request_timeout_ms = PATIENCE_MS,
                                       .idle_timeout_ms = how == READS_NEVER ? 1 : PATIENCE_MS};
    http_server_init(&t->http, &handler, t, &limits);
    const struct listener_config config = {.host = "127.0.0.1",
                                           .port = "0",
                                           .protocol = &http_protocol,
                                           .ctx = &t->http,
                                           .in_bytes_max = 100000};
    char error[200];
    struct listener *l = listener_new(t->loop, &config, error, sizeof error);
    t->port = (int)strtol(strrchr(listener_address(l), ':') + 1, NULL, 10);
    struct talk talk = {.toy = t, .says = says, .how = how};
    pthread_t client;
    loop_on_wake(t->loop, on_wake, t);
    pthread_create(&client, NULL, run_client, &talk);
    loop_run(t->loop);
    pthread_join(client, NULL);
    listener_free(l);
    CHECK_EQ(t->http.inflight, 0);
    http_server_release(&t->http);
    loop_free(t->loop);
    return talk;
}

/* -- what it hears --------------------------------------------------------------------------- */

#define HEAD_OF(length)                                                                            \
    "HTTP/1.1 200 OK\r\nDate: Thu, 01 Jan 1970 00:00:00 GMT\r\nContent-Type: text/toy" length      \
    "\r\n\r\n"
#define CHUNKED "\r\nTransfer-Encoding: chunked"

static void hears(const char *says, const char *wanted, int closed) {
    struct toy t;
    struct talk talk = converse(&t, says, READS);
    CHECK(strcmp(talk.heard, wanted) == 0);
    if (strcmp(talk.heard, wanted) != 0)
        printf("# heard: %s\n", talk.heard);
    CHECK_EQ(t.closed, closed);
}

static void the_next_request_follows_the_last_chunk(void) {
    hears("GET /short HTTP/1.1\r\n\r\nGET /whole HTTP/1.1\r\n\r\n",
          HEAD_OF(CHUNKED) "5\r\nfirst\r\n3\r\nxxx\r\n0\r\n\r\n" HEAD_OF(
              "\r\nContent-Length: 5") "first",
          0);
}

static void old_clients_get_no_chunks(void) {
    hears("GET /short HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
          HEAD_OF("\r\nConnection: close") "firstxxx", 0);
}

static void a_head_has_no_pieces(void) {
    hears("HEAD /short HTTP/1.1\r\n\r\nGET /whole HTTP/1.1\r\n\r\n",
          HEAD_OF(CHUNKED) HEAD_OF("\r\nContent-Length: 5") "first", 1);
}

static void a_break_can_be_seen(void) {
    hears("GET /breaks HTTP/1.1\r\n\r\nGET /whole HTTP/1.1\r\n\r\n",
          HEAD_OF(CHUNKED) "5\r\nfirst\r\n3\r\nxxx\r\n", 0);
}

static void what_waits_for_a_reader_is_bounded(void) {
    struct toy t;
    struct talk talk = converse(&t, "GET /long HTTP/1.1\r\nConnection: close\r\n\r\n", READS_LATE);
    CHECK(t.is_full);
    CHECK(t.waiting_most <= STREAM_HIGH + PIECE + 100);
    CHECK_EQ(talk.exes, LONG + 1); /* of "text" */
}

static void who_reads_nothing_is_cut_off(void) {
    struct toy t;
    converse(&t, "GET /long HTTP/1.1\r\n\r\n", READS_NEVER);
    CHECK_EQ(t.closed, 1);
    CHECK(t.left > 0);
}

static void a_stream_without_end_ends_with_the_server(void) {
    struct toy t;
    struct talk talk = converse(&t, "GET /events HTTP/1.1\r\n\r\n", HEARS_OF_THE_END);
    CHECK_EQ(t.drained, 1);
    CHECK(strstr(talk.heard, "first\r\n3\r\nbye\r\n0\r\n\r\n") != NULL);
}

int main(void) {
    RUN(the_next_request_follows_the_last_chunk);
    RUN(old_clients_get_no_chunks);
    RUN(a_head_has_no_pieces);
    RUN(a_break_can_be_seen);
    RUN(what_waits_for_a_reader_is_bounded);
    RUN(who_reads_nothing_is_cut_off);
    RUN(a_stream_without_end_ends_with_the_server);
    return check_done();
}
