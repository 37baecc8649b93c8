/* Sessions: their windows, and the dispositions of their deliveries.
 *
 * S1 The backlog is empty, or its first frame is a transfer and the peer's window is closed.
 * S2 Dispositions and flows never enter the backlog: the peer may need them to open its window. A link's
 *    first credit is withheld while its attach is there. */
#include "amqp1/internal.h"

#include "base/be.h"
#include "base/mem.h"

#include <stdlib.h>

static const struct amqp1_hooks *hooks_of(const struct amqp1_session *s) {
    return s->connection->config.hooks;
}

/* -- output ---------------------------------------------------------------------------------- */

static void count_transfer(struct amqp1_session *s) {
    s->next_outgoing_id++;
    s->peer_window--;
}

void amqp1_session_write(struct amqp1_session *s, struct amqp1_frame *f) {
    struct amqp1_connection *c = s->connection;
    bool is_transfer = f->kind == AMQP1_TRANSFER;
    f->channel = s->channel;
    if (s->backlog.n == 0 && (!is_transfer || s->peer_window > 0)) {
        amqp1_write(c, f, amqp1_output(c));
        if (is_transfer)
            count_transfer(s);
        return;
    }
    size_t before = s->backlog.n;
    amqp1_write(c, f, &s->backlog);
    c->backlog_bytes += s->backlog.n - before;
    amqp1_check_buffered(c);
}

static void send_backlog(struct amqp1_session *s) {
    enum { DESCRIPTOR_AT = 10 }; /* in a frame that amqp1_frame_write made */
    size_t n = 0;
    for (; n < s->backlog.n; n += be_get32(s->backlog.p + n)) {
        if (s->backlog.p[n + DESCRIPTOR_AT] != AMQP1_TRANSFER)
            continue;
        if (s->peer_window == 0)
            break;
        count_transfer(s);
    }
    if (n == 0 || s->connection->phase == AMQP1_CLOSED)
        return;
    buf_add(amqp1_output(s->connection), s->backlog.p, n);
    s->connection->backlog_bytes -= n;
    buf_consume(&s->backlog, n);
    if (s->backlog.n > 0)
        return;
    buf_release(&s->backlog);
    for (uint32_t i = 0; i < s->local_links.cap; i++) {
        struct amqp1_link *l = s->local_links.items[i];
        if (l == NULL || !l->is_attach_queued)
            continue;
        l->is_attach_queued = false;
        if (l->role == AMQP1_RECEIVER && l->credit > 0)
            amqp1_session_write_flow(s, l);
    }
}

void amqp1_session_write_flow(struct amqp1_session *s, const struct amqp1_link *l) {
    s->incoming_window = AMQP1_WINDOW;
    const struct amqp1_frame f = {
        .kind = AMQP1_FLOW,
        .channel = s->channel,
        .flow = {.next_incoming_id = s->is_begun ? (int64_t)s->next_incoming_id : AMQP1_ABSENT,
                 .incoming_window = AMQP1_WINDOW,
                 .next_outgoing_id = s->next_outgoing_id,
                 .outgoing_window = AMQP1_WINDOW,
                 .handle = l != NULL ? (int64_t)l->handle : AMQP1_ABSENT,
                 .delivery_count = l != NULL ? (int64_t)l->delivery_count : AMQP1_ABSENT,
                 .credit = l != NULL ? (int64_t)l->credit : AMQP1_ABSENT,
                 .drain = l != NULL && l->is_draining}};
    amqp1_write(s->connection, &f, amqp1_output(s->connection));
}

static void write_disposition(struct amqp1_link *l, uint32_t id, const struct amqp1_state *state,
                              bool is_settled) {
    struct amqp1_connection *c = l->session->connection;
    const struct amqp1_frame f = {.kind = AMQP1_DISPOSITION,
                                  .channel = l->session->channel,
                                  .disposition = {l->role, id, id, is_settled, *state}};
    amqp1_write(c, &f, amqp1_output(c));
}

void amqp1_report(struct amqp1_link *l, uint32_t id, const struct amqp1_state *state) {
    write_disposition(l, id, state, false);
}

void amqp1_settle(struct amqp1_link *l, uint32_t id, const struct amqp1_state *state) {
    struct amqp1_connection *c = l->session->connection;
    if (state->outcome != AMQP1_ACCEPTED || state->transaction.p != NULL) {
        write_disposition(l, id, state, true);
        return;
    }
    if (c->accepting != l->session || c->accepting_role != l->role || c->accepting_last + 1 != id) {
        (void)amqp1_output(c);
        c->accepting = l->session;
        c->accepting_role = l->role;
        c->accepting_first = id;
    }
    c->accepting_last = id;
}

/* -- begin and end --------------------------------------------------------------------------- */

static struct amqp1_session *session_new(struct amqp1_connection *c, int64_t remote_channel) {
    uint32_t channel = id_table_first_free(&c->local_sessions);
    if (channel > c->peer_channel_max || channel >= AMQP1_SESSIONS_MAX)
        return NULL;
    struct amqp1_session *s = mem_alloc(sizeof *s);
    s->connection = c;
    s->channel = (uint16_t)channel;
    s->incoming_window = AMQP1_WINDOW;
    s->peer_handle_max = AMQP1_SESSION_LINKS_MAX - 1;
    buf_init(&s->backlog, SIZE_MAX);
    id_table_set(&c->local_sessions, channel, s);
    c->session_count++;
    struct amqp1_frame f = {.kind = AMQP1_BEGIN,
                            .begin = {.remote_channel = remote_channel,
                                      .incoming_window = AMQP1_WINDOW,
                                      .outgoing_window = AMQP1_WINDOW,
                                      .handle_max = AMQP1_SESSION_LINKS_MAX - 1}};
    amqp1_session_write(s, &f);
    return s;
}

struct amqp1_session *amqp1_begin(struct amqp1_connection *c) {
    return session_new(c, AMQP1_ABSENT);
}

static void receive_begin(struct amqp1_connection *c, uint16_t channel,
                          const struct amqp1_begin *b) {
    struct amqp1_session *s = NULL;
    if (channel < AMQP1_SESSIONS_MAX && id_table_get(&c->remote_sessions, channel) == NULL)
        s = b->remote_channel == AMQP1_ABSENT
                ? session_new(c, channel)
                : id_table_get(&c->local_sessions, (uint32_t)b->remote_channel);
    if (s == NULL || s->is_begun) {
        amqp1_close(c, "amqp:connection:framing-error",
                    "the channel is in use or exceeds channel-max");
        return;
    }
    id_table_set(&c->remote_sessions, channel, s);
    s->is_begun = true;
    s->next_incoming_id = b->next_outgoing_id;
    s->peer_window = b->incoming_window;
    if (b->handle_max < s->peer_handle_max)
        s->peer_handle_max = b->handle_max;
}

static void free_links(struct amqp1_session *s, const struct amqp1_error *error) {
    sent_release(&s->sent);
    for (uint32_t i = 0; i < s->local_links.cap; i++)
        if (s->local_links.items[i] != NULL)
            amqp1_link_free(s->local_links.items[i], error);
}

void amqp1_session_free(struct amqp1_session *s, const struct amqp1_error *error) {
    struct amqp1_connection *c = s->connection;
    free_links(s, error);
    (void)amqp1_output(c); /* `accepting` may point to this session */
    amqp1_write(c, &(struct amqp1_frame){.kind = AMQP1_END, .channel = s->channel}, &c->out.back);
    id_table_set(&c->local_sessions, s->channel, NULL);
    c->session_count--;
    id_table_release(&s->local_links);
    id_table_release(&s->remote_links);
    c->backlog_bytes -= s->backlog.n;
    buf_release(&s->backlog);
    sent_release(&s->sent);
    free(s);
}

/* -- input ----------------------------------------------------------------------------------- */

static bool is_blocked(const struct amqp1_session *s) {
    return s->peer_window == 0 || s->sent.live >= AMQP1_UNSETTLED_MAX;
}

static void wake_senders(struct amqp1_session *s) {
    for (uint32_t i = 0; i < s->local_links.cap; i++) {
        struct amqp1_link *l = s->local_links.items[i];
        if (l != NULL && l->role == AMQP1_SENDER && !l->is_detached &&
            (l->credit > 0 || l->is_draining))
            hooks_of(s)->flow(l);
    }
}

static struct amqp1_link *find_link(const struct amqp1_session *s, uint32_t handle) {
    struct amqp1_link *l = id_table_get(&s->remote_links, handle);
    if (l == NULL)
        amqp1_close(s->connection, "amqp:session:unattached-handle", "the handle has no link");
    return l;
}

static void receive_flow(struct amqp1_session *s, const struct amqp1_flow *flow) {
    bool was_blocked = is_blocked(s), had_backlog = s->backlog.n > 0;
    uint32_t seen = flow->next_incoming_id != AMQP1_ABSENT ? (uint32_t)flow->next_incoming_id : 0;
    uint32_t in_flight = s->next_outgoing_id - seen;
    if (in_flight > INT32_MAX) /* the peer claims more than was sent */
        in_flight = 0;
    s->peer_window = flow->incoming_window > in_flight ? flow->incoming_window - in_flight : 0;
    send_backlog(s);
    if (flow->handle != AMQP1_ABSENT) {
        struct amqp1_link *l = find_link(s, (uint32_t)flow->handle);
        if (l != NULL && !l->is_detached)
            amqp1_link_receive_flow(l, flow);
    } else if (flow->echo) {
        amqp1_session_write_flow(s, NULL);
    }
    if ((was_blocked && !is_blocked(s)) || (had_backlog && s->backlog.n == 0))
        wake_senders(s);
}

/* A hook may send or detach, which appends to the list or makes holes, but moves no item. */
static void receive_outcomes(struct amqp1_session *s, const struct amqp1_disposition *d) {
    bool was_blocked = is_blocked(s);
    uint32_t end = s->sent.count;
    for (uint32_t i = sent_find(&s->sent, d->first, s->next_delivery_id); i < end; i++) {
        const struct sent item = s->sent.items[i];
        if (item.id - d->first > d->last - d->first)
            break;
        if (item.link == NULL)
            continue;
        sent_remove(&s->sent, i);
        item.link->unsettled--;
        hooks_of(s)->outcome(item.link,
                             &(struct amqp1_outcome){.id = item.id,
                                                     .is_settled = d->is_settled,
                                                     .tag = span_of(item.tag, item.tag_bytes),
                                                     .state = &d->state});
        if (s->connection->is_postponed) {
            sent_restore(&s->sent, i, item.link);
            item.link->unsettled++;
            break;
        }
    }
    sent_compact(&s->sent);
    if (was_blocked && !is_blocked(s))
        wake_senders(s);
}

static void receive_disposition(struct amqp1_session *s, const struct amqp1_disposition *d) {
    if (d->role == AMQP1_RECEIVER && (d->is_settled || d->state.outcome != 0))
        receive_outcomes(s, d);
    else if (d->role == AMQP1_SENDER && d->is_settled && hooks_of(s)->confirmed != NULL)
        hooks_of(s)->confirmed(s, d);
}

static void receive_transfer(struct amqp1_session *s, const struct amqp1_frame *f) {
    if (!s->connection->is_repeating) {
        s->next_incoming_id++;
        if (--s->incoming_window < AMQP1_WINDOW / 2)
            amqp1_session_write_flow(s, NULL);
    }
    struct amqp1_link *l = find_link(s, f->transfer.handle);
    if (l != NULL && !l->is_detached)
        amqp1_link_receive_transfer(l, f);
}

static void receive_detach(struct amqp1_session *s, const struct amqp1_detach *detach) {
    bool was_blocked = is_blocked(s);
    struct amqp1_link *l = find_link(s, detach->handle);
    if (l == NULL)
        return;
    id_table_set(&s->remote_links, detach->handle, NULL);
    amqp1_link_receive_detach(l, detach);
    sent_compact(&s->sent);
    if (was_blocked && !is_blocked(s))
        wake_senders(s);
}

void amqp1_session_receive(struct amqp1_connection *c, const struct amqp1_frame *f) {
    struct amqp1_session *s = id_table_get(&c->remote_sessions, f->channel);
    if (f->kind == AMQP1_BEGIN) {
        receive_begin(c, f->channel, &f->begin);
    } else if (s == NULL) {
        /* Microsoft's Python SDK detaches some links after it has ended their session. */
        if (f->kind != AMQP1_DETACH)
            amqp1_close(c, "amqp:illegal-state", "the channel has no session");
    } else if (f->kind == AMQP1_TRANSFER) {
        receive_transfer(s, f);
    } else if (f->kind == AMQP1_DISPOSITION) {
        receive_disposition(s, &f->disposition);
    } else if (f->kind == AMQP1_FLOW) {
        receive_flow(s, &f->flow);
    } else if (f->kind == AMQP1_ATTACH) {
        amqp1_link_receive_attach(s, f);
    } else if (f->kind == AMQP1_DETACH) {
        receive_detach(s, &f->detach);
    } else {
        id_table_set(&c->remote_sessions, f->channel, NULL);
        amqp1_session_free(s, &f->error);
    }
}
