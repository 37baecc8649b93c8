/* Invariants:
 * C1 A connection is freed only in on_closed, which no handler of a frame causes.
 * C2 Output is empty, or `commit` waits, or the connection is dirty.
 * C3 Reading pauses for the disk (`stall`), a prefetch, the body budget, or unread output. The end of each calls resume(). */
#include "protocols/servicebus/connection.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "model/rabbitmq/version.h"
#include "net/refusals.h"
#include "protocols/servicebus/link.h"
#include "service/failures.h"
#include "wire/amqp1/writer.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define CONNECTION_OF(pointer, member)                                                             \
    ((struct sb_connection *)(void *)((char *)(pointer)-offsetof(struct sb_connection, member)))

enum {
    IDLE_TIMEOUT_MS = 240000,
    AUTHENTICATION_MS = 20000,           /* from the open frame to the first token */
    UNAUTHENTICATED_ENDPOINTS_MAX = 64,  /* sessions and links before the first token */
    CONGESTED_BYTES = 2 * CONN_OUT_HIGH, /* deliveries stop here, and resume at CONN_OUT_HIGH */
    OUTPUT_KEEP_BYTES = 512 * 1024,
    WRITE_BYTES =
        256 * 1024, /* per write; the connection copies the part that the socket refuses */
    WINDOW_DECAY_MS = 1000,
};

/* -- output ---------------------------------------------------------------------------------- */

static void charge(struct sb_connection *c) {
    size_t without_credit = c->amqp.backlog_bytes + c->node_reply_bytes;
    conn_set_held(c->conn, byte_queue_footprint(&c->amqp.out) + without_credit, without_credit > 0);
}

void sb_connection_touch(struct sb_connection *c) {
    charge(c);
    if (!c->is_dirty)
        LIST_INSERT_HEAD(&c->sb->dirty, c, in_dirty);
    c->is_dirty = true;
}

static void untouch(struct sb_connection *c) {
    if (c->is_dirty)
        LIST_REMOVE(c, in_dirty);
    c->is_dirty = false;
}

static size_t unsent_bytes(const struct sb_connection *c) {
    return byte_queue_size(&c->amqp.out) + conn_out_pending(c->conn);
}

static size_t output_bytes(struct sb_connection *c) {
    (void)amqp1_output(&c->amqp); /* writes a pending disposition */
    return byte_queue_size(&c->amqp.out);
}

bool sb_connection_has_output(struct sb_connection *c) {
    return output_bytes(c) > 0;
}

bool sb_connection_is_congested(struct sb_connection *c) {
    bool is_congested = send_window_overrun(&c->window, unsent_bytes(c)) > CONGESTED_BYTES;
    c->is_starved |= is_congested;
    return is_congested;
}

bool sb_connection_is_broken(const struct sb_connection *c) {
    return c->amqp.phase == AMQP1_CLOSED && !c->amqp.is_closed_by_peer && !c->sb->is_draining;
}

static bool must_pause(const struct sb_connection *c) {
    size_t unsent_max = c->was_authenticated
                            ? LIMIT_AMQP_PRESSED + c->sb->service->limits.payload_bytes_most
                            : CONN_OUT_HIGH;
    return c->stall.link != NULL || c->is_postponed || reservation_is_waiting(&c->reservation) ||
           send_window_excess(&c->window, unsent_bytes(c)) > unsent_max;
}

static void resume(struct sb_connection *c) {
    if (c->is_starved && send_window_overrun(&c->window, unsent_bytes(c)) <= CONN_OUT_HIGH) {
        c->is_starved = false;
        sb_links_wake(c);
        loop_again(c->sb->service->loop);
    }
    if (c->is_paused && !must_pause(c)) {
        c->is_paused = false;
        conn_resume(c->conn);
    }
}

/* If the socket is full, on_drained continues. A closed connection hands over everything, to close after it. */
static void send_durable(struct sb_connection *c) {
    while (c->durable_bytes > 0 &&
           (conn_out_pending(c->conn) <= CONN_OUT_HIGH || c->amqp.phase == AMQP1_CLOSED)) {
        struct span piece = byte_queue_take(&c->amqp.out, MIN(c->durable_bytes, WRITE_BYTES));
        conn_write(c->conn, piece);
        c->durable_bytes -= piece.n;
        c->seen_bytes -= piece.n;
        c->waiting_bytes -= MIN(c->waiting_bytes, piece.n);
    }
    byte_queue_trim(&c->amqp.out, OUTPUT_KEEP_BYTES + 4 * c->window.bytes);
    charge(c);
}

static void flush(struct sb_connection *c) {
    struct service *s = c->sb->service;
    size_t bytes = output_bytes(c);
    untouch(c);
    if (bytes > c->seen_bytes) {
        c->seen_bytes = bytes;
        c->seen_position = service_position(s);
    }
    if (bytes > c->durable_bytes && service_is_committed(s, c->seen_position)) {
        barrier_cancel(&s->barrier, &c->commit);
        c->durable_bytes = bytes;
    } else if (bytes > c->durable_bytes && c->commit.link == NULL) {
        c->waiting_bytes = bytes;
        service_wait(s, &c->commit);
    }
    send_durable(c);
    if (output_bytes(c) == 0 && c->amqp.phase == AMQP1_CLOSED && !c->awaits_disconnect)
        conn_close_after_flush(c->conn, CLOSE_DONE);
    else
        resume(c);
}

static void on_commit(struct barrier_waiter *w) {
    struct sb_connection *c = CONNECTION_OF(w, commit);
    bool had_window = c->window.bytes > 0;
    if (c->is_starved && conn_out_pending(c->conn) == 0)
        send_window_grow(&c->sb->service->bodies, &c->window);
    if (!had_window && c->window.bytes > 0)
        loop_timer_start(&c->decay, WINDOW_DECAY_MS);
    c->durable_bytes = c->waiting_bytes;
    flush(c);
}

/* A connection that flush() touches again goes to the front, and waits for the next iteration. */
void sb_connections_flush(struct servicebus *sb) {
    for (struct sb_connection *c = LIST_FIRST(&sb->dirty), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, in_dirty);
        flush(c);
    }
}

void sb_connection_close(struct sb_connection *c, const char *condition, const char *description) {
    amqp1_close(&c->amqp, condition, description);
    c->awaits_disconnect = false;
    sb_connection_touch(c);
    loop_again(c->sb->service->loop);
}

void sb_connection_drain(struct sb_connection *c) {
    if (c->awaits_disconnect && unsent_bytes(c) == 0)
        conn_close(c->conn, CLOSE_SHUTDOWN);
    else
        sb_connection_close(c, "amqp:connection:forced", "the server is shutting down");
}

/* -- authentication -------------------------------------------------------------------------- */

void sb_connection_log_failure(struct sb_connection *c, const char *what,
                               const struct sb_error *error) {
    struct service *s = c->sb->service;
    const struct failed_request f = {
        .protocol = "servicebus",
        .peer = conn_peer(c->conn),
        .user = sb_access_name(c->sb, &c->access),
        .what = span_str(what),
        .why = span_str(error->description),
        .code = (unsigned)sb_error_status(error),
        .is_warning = error->condition == SB_UNAUTHORIZED || sb_error_status(error) == 503,
    };
    failures_tell(s->failures, loop_now(s->loop), &f);
    sb_error_note_refusal(error, s->loop, f.peer);
}

void sb_connection_reauthorize(struct sb_connection *c) {
    bool needs_deadline = !sb_access_is_authenticated(c->sb, &c->access);
    c->was_authenticated |= !needs_deadline;
    if (c->amqp.phase == AMQP1_OPENED && needs_deadline != c->has_deadline) {
        c->has_deadline = needs_deadline;
        conn_set_deadline(c->conn, needs_deadline ? AUTHENTICATION_MS : 0);
    }
}

/* PLAIN's response is an unused identity, the name and the password, separated by NULs. */
static bool on_authenticate(struct amqp1_connection *amqp, struct span mechanism,
                            struct span response) {
    struct sb_connection *c = amqp->user;
    if (!span_equal_str(mechanism, "PLAIN"))
        return true;
    const uint8_t *first = response.n > 0 ? memchr(response.p, 0, response.n) : NULL;
    size_t rest = first != NULL ? response.n - (size_t)(first + 1 - response.p) : 0;
    const uint8_t *second = rest > 0 ? memchr(first + 1, 0, rest) : NULL;
    if (second != NULL) {
        struct span name = span_of(first + 1, (size_t)(second - first - 1));
        if (sb_access_add_password(c->sb, &c->access, name, span_of(second + 1, rest - name.n - 1)))
            return true;
    }
    sb_connection_log_failure(
        c, "login",
        &(struct sb_error){.condition = SB_UNAUTHORIZED, .description = "login was refused"});
    return false;
}

/* RabbitMQ's clients select a vhost with the host name. */
static bool is_other_vhost(struct span hostname) {
    const struct span prefix = span_str("vhost:");
    return hostname.n >= prefix.n && span_equal(span_of(hostname.p, prefix.n), prefix) &&
           !span_equal_str(hostname, "vhost:/");
}

static void on_amqp_opened(struct amqp1_connection *amqp, const struct amqp1_open *peer) {
    struct sb_connection *c = amqp->user;
    if (is_other_vhost(peer->hostname)) {
        amqp1_close(amqp, "amqp:not-implemented", "AMQP 1.0 serves only the vhost /");
        return;
    }
    const struct amqp1_value properties = amqp1_decode(peer->properties);
    const struct amqp1_value product = amqp1_map_get(&properties, "product");
    const struct amqp1_value version = amqp1_map_get(&properties, "version");
    if (amqp1_is_text(&product))
        snprintf(c->client, sizeof c->client, "%.*s %.*s", SB_TEXT(product.bytes),
                 SB_TEXT(amqp1_text(&version)));
    if (!span_is_utf8(span_str(c->client)))
        c->client[0] = '\0';
    conn_set_deadline(c->conn, 0);
    sb_connection_reauthorize(c);
    loop_timer_start(&c->tick, 0);
}

/* -- input ----------------------------------------------------------------------------------- */

static void reserve_partial(struct sb_connection *c) {
    size_t bytes = c->amqp.partial_bytes;
    if (bytes > LIMIT_BODY_UNRESERVED || c->reservation.wanted > 0)
        reservation_resize(&c->reservation, bytes > LIMIT_BODY_UNRESERVED ? bytes : 0);
}

static void receive(struct sb_connection *c) {
    struct service *s = c->sb->service;
    struct span in = conn_in(c->conn);
    size_t offered = in.n;
    unsigned frames = 0;
    bool has_yielded = false;
    bool was_open = c->amqp.phase == AMQP1_OPENED;
    if (c->stall.link == NULL && service_is_behind(s))
        service_wait(s, &c->stall);
    while (!(c->is_paused = must_pause(c)) && frames < LIMIT_AMQP_FRAMES && !has_yielded) {
        if (c->amqp.partial_bytes == 0)
            c->partial_since = loop_now(s->loop);
        if (!amqp1_receive(&c->amqp, &in))
            break;
        frames++;
        reserve_partial(c);
        if (!c->was_authenticated &&
            c->amqp.session_count + c->amqp.link_count > UNAUTHENTICATED_ENDPOINTS_MAX)
            amqp1_close(&c->amqp, "amqp:unauthorized-access",
                        "too many sessions and links before the first token");
        has_yielded = in.n > 0 && frames % AMQP_FRAMES_PER_YIELD == 0 && conn_yield(c->conn);
    }
    settler_flush(c->sb->service->settler);
    sb_connection_touch(c);
    bool is_closed = c->amqp.phase == AMQP1_CLOSED;
    conn_consume(c->conn, is_closed ? offered : offered - in.n);
    if (is_closed && was_open && c->amqp.is_closed_by_peer) {
        c->awaits_disconnect = true;
        conn_set_deadline(c->conn, LIMIT_AMQP_GRACE_MS);
    } else if (is_closed && was_open) {
        struct sb_error error;
        sb_fail(&error, SB_DECODE_ERROR, "%s", c->amqp.description);
        sb_connection_log_failure(c, "connection", &error);
    }
    if (c->is_paused)
        conn_pause(c->conn);
    else if (frames == LIMIT_AMQP_FRAMES && in.n > 0)
        conn_resume(c->conn);
    else if (!has_yielded && conn_is_ended(c->conn))
        sb_connection_close(c, NULL, NULL);
}

static void on_readable(struct conn *conn) {
    struct sb_connection *c = conn_user(conn);
    c->sb->service->is_streamed |= c->commit.link != NULL;
    receive(c);
}

/* Input that arrived before the disconnect is still processed. */
static void on_ended(struct conn *conn) {
    struct sb_connection *c = conn_user(conn);
    if (!c->is_paused || conn_in(conn).n == 0)
        receive(c);
    if (conn_in(conn).n == 0)
        sb_connection_close(c, NULL, NULL);
}

static void on_drained(struct conn *conn) {
    send_durable(conn_user(conn));
    resume(conn_user(conn));
}

static void on_stall(struct barrier_waiter *w) {
    resume(CONNECTION_OF(w, stall));
}

bool sb_connection_admit_reply(struct sb_connection *c, size_t bytes) {
    return reply_admit(conn_account(c->conn), bytes, &c->memory);
}

static void on_memory(struct reply_waiter *w) {
    loop_timer_start(&CONNECTION_OF(w, memory)->retry, 0);
}

void sb_connection_postpone(struct sb_connection *c) {
    amqp1_postpone(&c->amqp);
    c->is_postponed = c->is_paused = true;
    if (c->memory.account == NULL)
        loop_timer_start(&c->retry, PREFETCH_RETRY_MS);
}

void sb_connection_retry_flow(struct sb_connection *c) {
    loop_timer_start(&c->retry, PREFETCH_RETRY_MS);
}

static void on_retry(struct loop_timer *t) {
    struct sb_connection *c = CONNECTION_OF(t, retry);
    c->is_postponed = false;
    reply_wait_cancel(&c->memory);
    sb_links_wake(c);
    resume(c);
}

static void on_reserved(void *ctx) {
    struct sb_connection *c = ctx;
    sb_connection_touch(c); /* flush() resumes it */
    loop_again(c->sb->service->loop);
}

static void on_tick(struct loop_timer *t) {
    struct sb_connection *c = CONNECTION_OF(t, tick);
    struct service *s = c->sb->service;
    int64_t now = loop_now(s->loop);
    bool waits_for_server =
        c->stall.link != NULL || c->is_postponed || reservation_is_waiting(&c->reservation);
    if (waits_for_server)
        c->partial_since = now;
    if (reservation_is_contended(&c->reservation) &&
        now - c->partial_since > s->limits.request_timeout_ms)
        amqp1_close(&c->amqp, "amqp:connection:forced", "a message was incomplete for too long");
    loop_timer_start(t, amqp1_tick(&c->amqp, now, waits_for_server));
    sb_connection_touch(c);
    loop_again(s->loop);
}

static void on_decay(struct loop_timer *t) {
    struct sb_connection *c = CONNECTION_OF(t, decay);
    send_window_decay(&c->sb->service->bodies, &c->window, byte_queue_size(&c->amqp.out));
    byte_queue_trim(&c->amqp.out, 4 * c->window.bytes);
    if (c->window.bytes > 0)
        loop_timer_start(t, WINDOW_DECAY_MS);
}

/* If it only awaits the disconnect, its close frame is already written. */
static void on_expired(struct conn *conn) {
    sb_connection_close(conn_user(conn), "amqp:unauthorized-access",
                        "the client did not authenticate in time");
}

/* -- life ------------------------------------------------------------------------------------ */

/* RabbitMQ's clients disconnect unless the product and version suit them. */
static void write_properties(const struct service *s, struct buf *out) {
    const struct {
        const char *name;
        struct span value;
    } entries[] = {{"product", s->amqp_product},
                   {"version", span_str(RABBITMQ_VERSION)},
                   {"platform", span_str("Nixie " NIXIE_VERSION)},
                   {"node", span_str("nixie")}};
    size_t mark = amqp1_begin_map(out);
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        amqp1_put_symbol(out, span_str(entries[i].name));
        amqp1_put_string(out, entries[i].value);
    }
    amqp1_end(out, mark);
}

static bool on_opened(struct conn *conn, void *listener_ctx) {
    static const char *const mechanisms[] = {"MSSBCBS", "PLAIN", "ANONYMOUS", NULL};
    static const struct amqp1_hooks hooks = {.authenticate = on_authenticate,
                                             .opened = on_amqp_opened,
                                             .attached = sb_link_on_attached,
                                             .flow = sb_link_on_flow,
                                             .message = sb_link_on_message,
                                             .outcome = sb_link_on_outcome,
                                             .detached = sb_link_on_detached};
    struct servicebus *sb = listener_ctx;
    struct service *s = sb->service;
    if (sb->is_draining)
        return false;
    if (sb->connection_count >= s->limits.connections_max) {
        refusal_note_connection(conn, false);
        return false;
    }
    struct sb_connection *c = mem_alloc(sizeof *c);
    buf_init(&c->properties, SIZE_MAX);
    write_properties(s, &c->properties);
    const struct amqp1_config config = {.hooks = &hooks,
                                        .container_id = span_str("nixie"),
                                        .capability = span_str("DELAYED_DELIVERY"),
                                        .properties = buf_span(&c->properties),
                                        .idle_timeout_ms = IDLE_TIMEOUT_MS,
                                        .mechanisms = mechanisms};
    amqp1_connection_init(&c->amqp, &config, c);
    c->sb = sb;
    c->conn = conn;
    consumer_group_init(&c->group);
    c->connected_at = service_now(s);
    c->access.is_local = conn_is_local(conn);
    c->commit.done = on_commit;
    c->stall.done = on_stall;
    c->memory.wake = on_memory;
    c->reservation = (struct reservation){
        .budget = &s->bodies, .class = BUDGET_LARGE, .granted = on_reserved, .ctx = c};
    loop_timer_init(s->loop, &c->tick, on_tick);
    loop_timer_init(s->loop, &c->retry, on_retry);
    loop_timer_init(s->loop, &c->decay, on_decay);
    LIST_INSERT_HEAD(&sb->connections, c, in_all);
    sb->connection_count++;
    conn_set_user(conn, c);
    conn_set_in_max(conn, LIMIT_AMQP_UNREAD);
    /* A client may write for as long as it likes before it reads; must_pause() is the limit. */
    conn_set_out_hold(conn, CONN_OUT_MAX);
    conn_set_deadline(conn, LIMIT_AMQP_HANDSHAKE_MS);
    return true;
}

static void on_closed(struct conn *conn, enum close_reason reason) {
    (void)reason;
    struct sb_connection *c = conn_user(conn);
    struct service *s = c->sb->service;
    amqp1_connection_release(&c->amqp);
    reservation_resize(&c->reservation, 0);
    send_window_release(&s->bodies, &c->window);
    untouch(c);
    barrier_cancel(&s->barrier, &c->commit);
    barrier_cancel(&s->barrier, &c->stall);
    loop_timer_close(&c->tick);
    loop_timer_close(&c->retry);
    loop_timer_close(&c->decay);
    sb_access_release(&c->access);
    buf_release(&c->properties);
    LIST_REMOVE(c, in_all);
    c->sb->connection_count--;
    free(c);
}

const struct protocol sb_protocol = {
    .name = "servicebus",
    .opened = on_opened,
    .readable = on_readable,
    .ended = on_ended,
    .drained = on_drained,
    .expired = on_expired,
    .closed = on_closed,
};
