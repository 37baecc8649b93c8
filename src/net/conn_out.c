/* A connection's output. The common reply is one write call on a socket with room; only what does
 * not fit goes through libuv's queue, in memory handed over to it. */
#include "base/logging.h"
#include "base/mem.h"
#include "net/conn.h"
#include "net/conn_internal.h"

#include <linux/sockios.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
    TLS_CHUNK_BYTES =
        48 * 1024, /* encrypted at a time, so that a slow reader's reply is not held twice */
    /* What a TLS session answers by itself while the peer reads nothing (key updates): more is an
       attack. */
    QUEUED_BYTES_MAX = 64 * 1024,
};

struct buf *conn_out(struct conn *c) {
    return &c->out;
}

size_t conn_out_pending(const struct conn *c) {
    size_t n = c->out.n - c->out_start;
    if (c->sending != NULL)
        n += uv_stream_get_write_queue_size((const uv_stream_t *)&c->tcp) + c->sending->queued.n;
    return n;
}

void conn_set_out_hold(struct conn *c, size_t n) {
    c->out_hold = n > CONN_OUT_HIGH ? n : CONN_OUT_HIGH;
}

bool conn_has_room(struct conn *c) {
    size_t pending = conn_out_pending(c);
    if (pending == 0 || (pending <= CONN_OUT_HIGH && !reply_is_under_pressure(&c->account)))
        return true;
    c->over_high = true;
    c->over_hold |= c->out_hold == CONN_OUT_HIGH;
    return false;
}

static void empty(struct buf *b) {
    if (b->cap > CONN_KEEP_BYTES)
        buf_release(b);
    else
        buf_clear(b);
}

/* Never closes here: the caller may be in the middle of its work on c. */
static void fail(struct conn *c, int uv_error) {
    if (c->failed)
        return;
    c->failed = true;
    if (!c->finishing)
        c->reason = conn_reason_of(uv_error);
    conn_schedule(c);
}

/* -- reply memory ---------------------------------------------------------------------------- */

struct reply_budget *conn_reply_budgets(struct loop *loop) {
    return loop->replies;
}

struct reply_account *conn_account(struct conn *c) {
    return &c->account;
}

enum reply_class conn_reply_class(const struct conn *c) {
    return (enum reply_class)(c->account.budget - c->loop->replies);
}

void conn_set_reply_class(struct conn *c, enum reply_class class) {
    if (c->account.budget != &c->loop->replies[class])
        reply_account_move(&c->account, &c->loop->replies[class]);
}

/* A buffer counts whole until its last byte is sent. */
static void charge(struct conn *c) {
    if (!c->closing)
        reply_account_set(&c->account, c->held_bytes + c->out.n +
                                           (c->sending != NULL ? c->sending->bytes.n : 0));
}

void conn_set_held(struct conn *c, size_t bytes, bool awaits_peer) {
    c->awaits_peer = awaits_peer;
    if (bytes == c->held_bytes)
        return;
    c->held_bytes = bytes;
    charge(c);
}

/* The kernel takes more only when a third of its buffer is free, so a slow reader shows only in that buffer. */
static size_t kernel_pending(const struct conn *c) {
    uv_os_fd_t fd;
    int bytes;
    bool ok = uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0 && ioctl(fd, SIOCOUTQ, &bytes) == 0;
    return ok ? (size_t)bytes : 0;
}

bool conn_must_yield_memory(struct conn *c, int64_t now) {
    size_t unread = c->sending != NULL ? conn_out_pending(c) + kernel_pending(c) : 0;
    if (!reply_account_must_close(&c->account, unread + (c->awaits_peer ? c->held_bytes : 0), now))
        return false;
    log_warn("closing a connection that does not read peer=%s unsent_bytes=%zu: other replies are "
             "waiting for memory (memory-max)",
             c->peer, c->account.bytes);
    return true;
}

/* -- the slow way ---------------------------------------------------------------------------- */

static void sending_free(struct sending *s) {
    buf_release(&s->bytes);
    buf_release(&s->queued);
    free(s);
}

static void on_written(uv_write_t *req, int status);

static int sending_start(struct sending *s, size_t from) {
    uv_buf_t rest = {.base = (char *)s->bytes.p + from, .len = s->bytes.n - from};
    return uv_write(&s->req, (uv_stream_t *)&s->c->tcp, &rest, 1, on_written);
}

bool conn_say_last(struct conn *c) {
    if (conn_out_pending(c) == 0 && c->tls != NULL && !c->tls_ended) {
        c->tls_ended = true;
        tls_close(c->tls, &c->loop->wire);
        conn_send(c, &c->loop->wire);
    }
    return conn_out_pending(c) == 0;
}

bool conn_shut(struct conn *c) {
    if (c->shut)
        return true;
    c->shut = true;
    /* Nothing is left to be written, so libuv's way over the next turn would only cost more. */
    uv_os_fd_t fd;
    return uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0 && shutdown(fd, SHUT_WR) == 0;
}

static void end_out(struct conn *c) {
    if (conn_say_last(c) && !conn_shut(c))
        fail(c, UV_EPIPE);
}

/* Everything was handed to the socket. */
static void all_sent(struct conn *c) {
    if (c->finishing) {
        conn_finish_step(c);
        return;
    }
    if (c->ending)
        end_out(c);
    if (conn_out_pending(c) > 0)
        return; /* the end of a TLS session */
    if (!c->over_high)
        return;
    c->over_high = c->over_hold = false;
    if (c->protocol->drained != NULL)
        c->protocol->drained(c);
    conn_schedule(c); /* for input that was held back */
}

static void on_written(uv_write_t *req, int status) {
    struct sending *s = req->data;
    struct conn *c = s->c;
    if (status == 0 && !c->closing && s->queued.n > 0) {
        buf_release(&s->bytes);
        s->bytes = s->queued;
        buf_init(&s->queued, s->bytes.max);
        status = sending_start(s, 0);
        if (status == 0)
            return;
    }
    c->sending = NULL;
    sending_free(s);
    if (c->closing)
        return;
    if (status != 0) {
        conn_close(c, c->finishing ? c->reason : conn_reason_of(status));
        return;
    }
    conn_flush(c);
    if (conn_out_pending(c) == 0)
        all_sent(c);
}

/* -- the fast way ---------------------------------------------------------------------------- */

static void send_later(struct conn *c, struct buf *b, size_t from) {
    struct sending *s = mem_alloc(sizeof *s);
    s->c = c;
    s->req.data = s;
    s->bytes = *b;
    buf_init(&s->queued, b->max);
    buf_init(b, b->max);
    int status = sending_start(s, from);
    if (status != 0) {
        sending_free(s);
        fail(c, status);
        return;
    }
    c->sending = s;
}

void conn_send(struct conn *c, struct buf *b) {
    if (b->n == 0 || c->failed) {
        empty(b);
        return;
    }
    if (c->sending != NULL) {
        if (c->sending->queued.n + b->n > QUEUED_BYTES_MAX)
            fail(c, UV_ENOBUFS);
        else
            buf_add_span(&c->sending->queued, buf_span(b));
        empty(b);
        return;
    }

    uv_buf_t all = {.base = (char *)b->p, .len = b->n};
    int n = uv_try_write((uv_stream_t *)&c->tcp, &all, 1);
    if (n == UV_EAGAIN)
        n = 0;
    if (n < 0) {
        fail(c, n);
        empty(b);
    } else if ((size_t)n == b->n) {
        empty(b);
    } else {
        send_later(c, b, (size_t)n);
    }
}

static void flush_tls(struct conn *c) {
    while (c->out_start < c->out.n && c->sending == NULL && !c->failed) {
        size_t n = c->out.n - c->out_start;
        if (n > TLS_CHUNK_BYTES)
            n = TLS_CHUNK_BYTES;
        if (tls_send(c->tls, span_of(c->out.p + c->out_start, n), &c->loop->wire) != TLS_OK) {
            buf_clear(&c->loop->wire);
            fail(c, UV_EPROTO);
            return;
        }
        c->out_start += n;
        conn_send(c, &c->loop->wire);
    }
    if (c->out_start == c->out.n) {
        c->out_start = 0;
        empty(&c->out);
    } else if (c->out_start >= c->out.n / 2) {
        buf_consume(&c->out, c->out_start);
        c->out_start = 0;
    }
}

static void note_pending(struct conn *c) {
    size_t pending = conn_out_pending(c);
    if (pending > CONN_OUT_HIGH)
        c->over_high = true;
    if (pending > c->out_hold)
        c->over_hold = true;
    charge(c);
}

/* True if new output may go to the socket without passing through c->out. */
static bool can_bypass_out(const struct conn *c) {
    return c->tls == NULL && c->out.n == 0 && c->sending == NULL && !c->failed && !c->shut &&
           !c->closing;
}

void conn_send_after(struct conn *c, struct buf *b) {
    if (b->n > CONN_KEEP_BYTES && c->tls == NULL)
        conn_flush(c);
    if (can_bypass_out(c)) {
        c->active = true;
        conn_send(c, b);
        note_pending(c);
        return;
    }
    buf_add_span(&c->out, buf_span(b));
    empty(b);
    conn_flush(c);
}

void conn_write(struct conn *c, struct span bytes) {
    if (can_bypass_out(c)) {
        uv_buf_t all = {.base = (char *)(uintptr_t)bytes.p, .len = bytes.n};
        int n = uv_try_write((uv_stream_t *)&c->tcp, &all, 1);
        c->active = true;
        if (n < 0 && n != UV_EAGAIN) {
            fail(c, n);
            return;
        }
        size_t sent = n > 0 ? (size_t)n : 0;
        bytes = span_of(bytes.p + sent, bytes.n - sent);
    }
    if (bytes.n == 0)
        return;
    buf_add_span(&c->out, bytes);
    conn_flush(c);
}

void conn_end_out(struct conn *c) {
    conn_flush(c);
    c->ending = true;
    end_out(c);
    if (conn_out_pending(c) > 0)
        c->over_high = true;
}

void conn_flush(struct conn *c) {
    if (c->closing)
        return;
    c->active = true;
    if (c->failed || c->shut || c->tls_ended) {
        buf_release(&c->out);
        c->out_start = 0;
    } else if (c->tls != NULL) {
        if (tls_is_ready(c->tls))
            flush_tls(c);
    } else if (c->sending == NULL) {
        conn_send(c, &c->out);
    }
    note_pending(c);
}

void conn_send_tls_end(struct conn *c) {
    struct buf *wire = &c->loop->wire;
    tls_close(c->tls, wire);
    if (wire->n > 0) {
        uv_buf_t all = {.base = (char *)wire->p, .len = wire->n};
        (void)uv_try_write((uv_stream_t *)&c->tcp, &all, 1);
        buf_clear(wire);
    }
}
