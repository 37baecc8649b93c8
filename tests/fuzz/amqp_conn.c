#include "fuzz/amqp_conn.h"

#include "protocols/amqp/front.h"

#include <assert.h>

void *conn_user(const struct conn *c) {
    return c->user;
}
void conn_set_user(struct conn *c, void *user) {
    c->user = user;
}
struct loop *conn_loop(const struct conn *c) {
    (void)c;
    return NULL;
}
struct span conn_in(const struct conn *c) {
    return buf_span(&c->in);
}
void conn_consume(struct conn *c, size_t n) {
    /* the bytes stay where they are until the callback returns */
    c->in.p += n;
    c->in.n -= n;
    c->in.cap -= n;
}
void conn_set_in_max(struct conn *c, size_t n) {
    (void)c;
    (void)n;
}
void conn_set_out_hold(struct conn *c, size_t n) {
    (void)c;
    (void)n;
}
void conn_pause(struct conn *c) {
    c->is_paused = true;
}
void conn_resume(struct conn *c) {
    c->is_paused = false;
    c->wants_run = true;
}
/* Yields at every chance, as under contention. */
bool conn_yield(struct conn *c) {
    c->wants_run = true;
    return true;
}
bool conn_is_ended(const struct conn *c) {
    return c->is_ended;
}
struct buf *conn_out(struct conn *c) {
    return &c->out;
}
void conn_flush(struct conn *c) {
    if (c->reads) {
        buf_add_span(&c->got, buf_span(&c->out));
        buf_clear(&c->out);
    }
    c->is_over = c->is_over || c->out.n > CONN_OUT_HIGH;
}
void conn_write(struct conn *c, struct span bytes) {
    buf_add_span(&c->out, bytes);
    conn_flush(c);
}
size_t conn_out_pending(const struct conn *c) {
    return c->out.n;
}
struct reply_account *conn_account(struct conn *c) {
    static struct reply_budget unlimited = {.bytes_max = SIZE_MAX};
    c->account.budget = &unlimited;
    return &c->account;
}
void conn_set_held(struct conn *c, size_t bytes, bool awaits_peer) {
    (void)awaits_peer;
    reply_account_set(conn_account(c), bytes);
}
void conn_set_deadline(struct conn *c, int64_t after_ms) {
    (void)c;
    (void)after_ms;
}
void conn_close(struct conn *c, enum close_reason reason) {
    assert(c->is_open);
    c->is_open = false;
    reply_account_release(conn_account(c));
    amqp_protocol.closed(c, reason);
}
void conn_close_after_flush(struct conn *c, enum close_reason reason) {
    (void)reason;
    c->is_finishing = true;
}
void conn_hand_over(struct conn *c, const struct protocol *protocol, void *ctx) {
    (void)protocol;
    (void)ctx;
    conn_close(c, CLOSE_SHUTDOWN);
}
bool conn_is_tls(const struct conn *c) {
    (void)c;
    return false;
}
bool conn_is_local(const struct conn *c) {
    (void)c;
    return true;
}

const char *conn_peer(const struct conn *c) {
    (void)c;
    return "127.0.0.1:1";
}
const char *close_reason_text(enum close_reason r) {
    (void)r;
    return "";
}
