/* The socket to the leader, beside the client's connection:
 *
 *     WAITING --> CONNECTING --> VERIFYING --> OPEN --> CLOSING --> freed
 *        ^             |             |                     ^ |
 *        |             +-------------+--- not reached -----+ |
 *        +------------- the client is still there -----------+
 *
 * VERIFYING waits for the leader to acknowledge its key (net/forwarded.h). A process that has restarted at the same address
 * has another key, and a frozen one does not answer, so their clients can still go to the next leader.
 *
 * Invariants:
 * R1 What a client sends is not taken out of its conn before the state is OPEN.
 * R2 The client is paused while the leader is not to get more: it is not OPEN, or libuv owns `rest`.
 * R3 A passage without a client is closing, or has a `rest` for the leader. */
#include "net/relay.h"

#include "base/mem.h"
#include "net/conn_internal.h"
#include "net/destination.h"

#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    TRY_MS = 3000,    /* for an address to answer, before the next one is tried */
    KEEPALIVE_S = 60, /* as for a client */
};

struct passage {
    struct relay *relay; /* NULL: it was freed */
    struct passage *next, **link;
    struct conn *client; /* NULL: gone, or nothing but its last output is left */
    int64_t until;       /* it waits */
    enum { WAITING, CONNECTING, VERIFYING, OPEN, CLOSING } state;
    unsigned attempt;           /* the destination's */
    bool is_probe_only;         /* over the limit: the leader answers only a health check */
    bool is_shut;               /* the leader gets no more */
    bool leader_ended;          /* it sends no more */
    uint64_t moved, moved_seen; /* bytes, to notice a standstill */
    uint8_t *rest;              /* what the leader's socket did not take at once */
    uv_tcp_t leader;
    uv_connect_t connecting;
    uv_write_t writing;
};

struct relay {
    struct loop *loop;
    struct destination leader;
    struct passage *passages;
    unsigned count, connections_max;
    unsigned probe_count; /* among `count` */
    unsigned connecting;
    unsigned attempt_seen; /* reached another server than this one */
    int64_t wait_ms;
    int64_t heard_ms;   /* the leader's latest report; 0: unknown */
    bool awaits_report; /* a connection was refused since then */
    char key[FORWARDED_KEY_DIGITS + 1];
    struct listener_config fallback; /* without a protocol: none */
};

/* -- the end of a passage -------------------------------------------------------------------- */

static void start(struct passage *p);

static void free_passage(struct passage *p) {
    if (p->relay != NULL) {
        p->relay->count--;
        p->relay->probe_count -= p->is_probe_only;
        *p->link = p->next;
        if (p->next != NULL)
            p->next->link = p->link;
    }
    free(p);
}

static void on_leader_closed(uv_handle_t *handle) {
    struct passage *p = handle->data;
    if (p->client == NULL) {
        free_passage(p);
        return;
    }
    p->state = WAITING;
    start(p);
}

static void close_leader(struct passage *p) {
    if (p->state == CONNECTING && p->relay != NULL)
        p->relay->connecting--;
    if (p->state == WAITING) {
        free_passage(p);
    } else if (p->state != CLOSING) {
        p->state = CLOSING;
        uv_close((uv_handle_t *)&p->leader, on_leader_closed);
    }
}

/* It still gets what came from the leader. */
static void let_client_go(struct passage *p, enum close_reason reason) {
    struct conn *c = p->client;
    p->client = NULL;
    conn_set_user(c, NULL);
    conn_close_after_flush(c, reason);
}

static void end(struct passage *p, enum close_reason reason) {
    if (p->client != NULL)
        let_client_go(p, reason);
    close_leader(p);
}

/* R1: the client's input is still complete. A client that has closed its side has usually given up. */
static void transfer(struct passage *p, const struct listener_config *config) {
    struct conn *c = p->client;
    if (config->protocol == NULL || conn_is_ended(c) || c->finishing) {
        conn_close(c, CLOSE_TIMEOUT);
        return;
    }
    p->client = NULL;
    if (p->state == CONNECTING && p->relay->leader.is_down)
        destination_pause(&p->relay->leader);
    close_leader(p);
    conn_transfer(c, config);
}

/* Both sides have said their last. */
static void close_when_over(struct passage *p) {
    if (p->is_shut && p->leader_ended && conn_out_pending(p->client) == 0)
        end(p, CLOSE_DONE);
}

/* -- to the leader --------------------------------------------------------------------------- */

/* The client's, once all that it sent was passed on. */
static void pass_end(struct passage *p) {
    bool is_due = p->rest == NULL && conn_is_ended(p->client) && conn_in(p->client).n == 0;
    if (is_due && !p->is_shut) {
        p->is_shut = true;
        uv_os_fd_t fd;
        if (uv_fileno((uv_handle_t *)&p->leader, &fd) == 0)
            (void)shutdown(fd, SHUT_WR); /* when that fails, reading tells */
    }
    close_when_over(p);
}

static void on_written(uv_write_t *request, int status) {
    struct passage *p = request->data;
    free(p->rest);
    p->rest = NULL;
    if (p->state == CLOSING)
        return;
    if (p->client == NULL) {
        close_leader(p);
        return;
    }
    if (status != 0)
        p->is_shut = true;
    conn_resume(p->client);
    pass_end(p);
}

static void write_rest(struct passage *p, struct span rest) {
    p->rest = mem_grow(NULL, rest.n);
    memcpy(p->rest, rest.p, rest.n);
    p->writing.data = p;
    uv_buf_t all = {.base = (char *)p->rest, .len = rest.n};
    if (uv_write(&p->writing, (uv_stream_t *)&p->leader, &all, 1, on_written) == 0) {
        conn_pause(p->client);
        return;
    }
    free(p->rest);
    p->rest = NULL;
    p->is_shut = true;
}

/* A leader that takes no more may have said why: its last words are read before the client goes. */
static void on_readable(struct conn *c) {
    struct passage *p = conn_user(c);
    if (p->state != OPEN) {
        conn_pause(c);
        return;
    }
    struct span in = conn_in(c);
    if (!p->is_shut) {
        uv_buf_t all = {.base = (char *)(uintptr_t)in.p, .len = in.n};
        int n = uv_try_write((uv_stream_t *)&p->leader, &all, 1);
        size_t sent = n > 0 ? (size_t)n : 0;
        if (n < 0 && n != UV_EAGAIN)
            p->is_shut = true;
        else if (sent < in.n)
            write_rest(p, span_of(in.p + sent, in.n - sent));
    }
    p->moved += in.n;
    conn_consume(c, in.n);
    pass_end(p);
}

static void on_ended(struct conn *c) {
    struct passage *p = conn_user(c);
    if (p->state == OPEN)
        pass_end(p);
    else if (conn_in(c).n == 0)
        conn_close(c, CLOSE_PEER); /* it wanted nothing */
}

/* -- from the leader ------------------------------------------------------------------------- */

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf) {
    (void)suggested;
    struct passage *p = handle->data;
    *ret_buf = (uv_buf_t){.base = (char *)conn_loop(p->client)->read_buf, .len = LOOP_READ_BYTES};
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b) {
    struct passage *p = stream->data;
    if (n > 0) {
        p->moved += (uint64_t)n;
        conn_write(p->client, span_of(b->base, (size_t)n));
        if (!conn_has_room(p->client))
            uv_read_stop(stream); /* until drained() */
    } else if (n == UV_EOF) {
        p->leader_ended = true;
        conn_end_out(p->client);
        conn_set_deadline(p->client, p->relay->wait_ms);
        close_when_over(p);
    } else if (n < 0) {
        end(p, conn_reason_of((int)n));
    }
}

static void on_drained(struct conn *c) {
    struct passage *p = conn_user(c);
    if (p->leader_ended)
        close_when_over(p);
    else
        uv_read_start((uv_stream_t *)&p->leader, on_alloc, on_read);
}

/* -- reaching the leader --------------------------------------------------------------------- */

static void start_all(struct relay *r) {
    for (struct passage *p = r->passages, *next; p != NULL; p = next) {
        next = p->next;
        start(p);
    }
}

static void set_deadline(struct passage *p) {
    int64_t ms = p->until - loop_now(p->relay->loop);
    if (p->state == CONNECTING && ms > TRY_MS)
        ms = TRY_MS;
    conn_set_deadline(p->client, ms > 0 ? ms : 1);
}

/* The leader may have told an address that means another machine here, as 127.0.0.1 does. */
static bool is_circle(struct passage *p) {
    struct relay *r = p->relay;
    uv_os_fd_t fd;
    if (r->attempt_seen == p->attempt || uv_fileno((uv_handle_t *)&p->leader, &fd) != 0)
        return false;
    if (listener_is_reached_by(p->client->listener, fd))
        return true;
    r->attempt_seen = p->attempt;
    return false;
}

/* The send buffer of a new socket always has room for the header. */
static bool send_client_address(struct passage *p) {
    if (p->relay->key[0] == '\0')
        return true;
    struct forwarded header;
    if (p->is_probe_only)
        forwarded_init_probe(&header, p->relay->key, conn_peer(p->client));
    else
        forwarded_init(&header, p->relay->key, conn_peer(p->client));
    uv_buf_t all = {.base = (char *)&header, .len = sizeof header};
    return uv_try_write((uv_stream_t *)&p->leader, &all, 1) == (int)sizeof header;
}

static void open_passage(struct passage *p) {
    p->state = OPEN;
    conn_set_deadline(p->client, 0);
    uv_read_start((uv_stream_t *)&p->leader, on_alloc, on_read);
    conn_resume(p->client);
    pass_end(p);
}

static void on_verified(uv_stream_t *stream, ssize_t n, const uv_buf_t *b) {
    struct passage *p = stream->data;
    if (n > 0) {
        size_t ack_bytes =
            b->base[0] == FORWARDED_ACK; /* a server at its limit may refuse at once */
        if ((size_t)n > ack_bytes)
            conn_write(p->client, span_of(b->base + ack_bytes, (size_t)n - ack_bytes));
        uv_read_stop(stream);
        open_passage(p);
    } else if (n < 0 && p->relay->heard_ms != 0) {
        p->relay->awaits_report = true;
        close_leader(p);
    } else if (n < 0) {
        end(p, CLOSE_PEER);
    }
}

static void on_connected(uv_connect_t *request, int status) {
    struct passage *p = request->data;
    if (p->state == CLOSING)
        return;
    struct relay *r = p->relay;
    bool ok = status == 0 && !is_circle(p);
    if (ok && !send_client_address(p)) {
        status = UV_ECONNRESET;
        ok = false;
    }
    if (!ok) {
        destination_failed(&r->leader, p->attempt,
                           status != 0 ? uv_strerror(status) : "that is this server itself");
        r->awaits_report |= status == UV_ECONNREFUSED && r->leader.is_down && r->heard_ms != 0;
        close_leader(p);
        return;
    }
    r->connecting--;
    if (r->key[0] == '\0') {
        open_passage(p);
    } else {
        p->state = VERIFYING;
        set_deadline(p);
        uv_read_start((uv_stream_t *)&p->leader, on_alloc, on_verified);
    }
    if (r->leader.is_down) {
        r->leader.is_down = false;
        start_all(r);
    }
}

static bool is_loopback(const struct sockaddr *a) {
    const struct sockaddr_in *in = (const struct sockaddr_in *)(const void *)a;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)(const void *)a;
    return a->sa_family == AF_INET ? ntohl(in->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET
                                   : IN6_IS_ADDR_LOOPBACK(&in6->sin6_addr);
}

/* Connects, if there is an address to try. */
static void start(struct passage *p) {
    struct relay *r = p->relay;
    if (p->state != WAITING || (r->leader.is_down && r->connecting > 0))
        return; /* one tries for all */
    if (r->awaits_report)
        return;
    const struct sockaddr *to = destination_address(&r->leader);
    if (to == NULL)
        return;
    if (is_loopback(to) && !address_is_loopback(conn_peer(p->client))) {
        /* There it would be taken for a client on this machine, who may do more. */
        destination_warn(&r->leader, "it listens on loopback only");
        end(p, CLOSE_LIMIT);
        return;
    }
    p->state = CONNECTING;
    p->attempt = r->leader.attempt;
    r->connecting++;
    uv_tcp_init(&r->loop->uv, &p->leader);
    p->leader.data = p->connecting.data = p;
    int failed = uv_tcp_connect(&p->connecting, &p->leader, to, on_connected);
    if (failed != 0) {
        destination_failed(&r->leader, p->attempt, uv_strerror(failed));
        close_leader(p);
        return;
    }
    uv_tcp_nodelay(&p->leader, 1);
    uv_tcp_keepalive(&p->leader, 1, KEEPALIVE_S);
    set_deadline(p);
}

bool relay_is_cut_off(const struct relay *r) {
    return r->count > 0 && r->leader.text != NULL && r->leader.is_down &&
           !address_is_loopback(r->leader.text);
}

static void on_destination_ready(struct destination *d) {
    struct relay *r = (struct relay *)(void *)((char *)d - offsetof(struct relay, leader));
    start_all(r);
}

static void on_expired(struct conn *c) {
    struct passage *p = conn_user(c);
    if (p->state == OPEN) {
        uint64_t moved = p->moved - conn_out_pending(c);
        if (moved == p->moved_seen) {
            conn_close(c, CLOSE_TIMEOUT);
            return;
        }
        p->moved_seen = moved;
        conn_set_deadline(c, p->relay->wait_ms);
        return;
    }
    if (loop_now(p->relay->loop) >= p->until) {
        transfer(p, &p->relay->fallback);
        return;
    }
    if (p->state == CONNECTING) {
        destination_failed(&p->relay->leader, p->attempt, uv_strerror(UV_ETIMEDOUT));
        close_leader(p);
    }
    set_deadline(p);
}

/* -- a client -------------------------------------------------------------------------------- */

static bool on_opened(struct conn *c, void *ctx) {
    struct relay *r = ctx;
    bool is_over = r->count - r->probe_count >= r->connections_max || conn_is_probe_only(c);
    bool has_probes = r->fallback.protocol != NULL && r->fallback.protocol->answers_probes;
    if (is_over && !(has_probes && conn_use_reserve(c)))
        return false;
    struct passage *p = mem_alloc(sizeof *p);
    p->relay = r;
    p->client = c;
    p->until = loop_now(r->loop) + r->wait_ms;
    p->next = r->passages;
    if (p->next != NULL)
        p->next->link = &p->next;
    p->link = &r->passages;
    r->passages = p;
    r->count++;
    p->is_probe_only = is_over;
    r->probe_count += is_over;
    conn_set_user(c, p);
    conn_set_in_max(c, LOOP_READ_BYTES);
    conn_set_out_hold(c, CONN_OUT_MAX); /* the ways do not wait for each other */
    set_deadline(p);
    start(p);
    return true;
}

static void on_closed(struct conn *c, enum close_reason reason) {
    (void)reason;
    struct passage *p = conn_user(c);
    if (p == NULL)
        return; /* it was let go */
    p->client = NULL;
    if (p->state == CONNECTING && p->relay->leader.is_down)
        destination_pause(&p->relay->leader); /* it tried for all: another one will */
    if (p->state == OPEN && p->rest != NULL)
        uv_read_stop((uv_stream_t *)&p->leader); /* until it is written */
    else
        close_leader(p);
}

const struct protocol relay_protocol = {
    .name = "relay",
    .answers_probes = true,
    .opened = on_opened,
    .readable = on_readable,
    .ended = on_ended,
    .drained = on_drained,
    .expired = on_expired,
    .closed = on_closed,
};

/* -- a relay --------------------------------------------------------------------------------- */

struct relay *relay_new(struct loop *l, unsigned connections_max, int64_t wait_ms) {
    struct relay *r = mem_alloc(sizeof *r);
    r->loop = l;
    r->connections_max = connections_max;
    r->wait_ms = wait_ms;
    destination_init(&r->leader, l, on_destination_ready);
    return r;
}

void relay_free(struct relay *r) {
    if (r == NULL)
        return;
    destination_release(&r->leader);
    for (struct passage *p = r->passages, *next; p != NULL; p = next) {
        next = p->next;
        p->relay = NULL; /* its socket is closed later */
        end(p, CLOSE_SHUTDOWN);
    }
    free(r);
}

void relay_set_key(struct relay *r, const char *key) {
    snprintf(r->key, sizeof r->key, "%s", key);
}

void relay_set_leader_heard(struct relay *r, int64_t heard_ms) {
    bool is_due = r->awaits_report && heard_ms != r->heard_ms;
    r->heard_ms = heard_ms;
    if (is_due) {
        r->awaits_report = false;
        start_all(r);
    }
}

void relay_set_fallback(struct relay *r, const struct listener_config *config) {
    r->fallback = *config;
}

static void transfer_waiting(struct relay *r, const struct listener_config *config,
                             bool is_probe_only) {
    for (struct passage *p = r->passages, *next; p != NULL; p = next) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see free_passage change the head */
        next = p->next;
        if (p->client != NULL && p->state != OPEN && p->is_probe_only == is_probe_only)
            transfer(p, config);
    }
}

/* Probes go first: another client may displace one from the reserve, which would free its passage during the walk. */
void relay_transfer_waiting(struct relay *r, const struct listener_config *config) {
    transfer_waiting(r, config, true);
    transfer_waiting(r, config, false);
}

void relay_stop_waiting(struct relay *r) {
    if (r->fallback.protocol != NULL && (r->leader.text == NULL || r->leader.is_down))
        relay_transfer_waiting(r, &r->fallback);
}

void relay_to(struct relay *r, const char *address) {
    const char *before = r->leader.text;
    if (address == before || (address != NULL && before != NULL && strcmp(address, before) == 0))
        return;
    destination_set(&r->leader, address);
    r->awaits_report = false;
    for (struct passage *p = r->passages; p != NULL; p = p->next) {
        if (p->state == OPEN)
            end(p, CLOSE_SHUTDOWN);
        else if (p->state == CONNECTING || p->state == VERIFYING)
            close_leader(p);
    }
}
